// The faults of hosts, links, disks and leaders. Each ends after a random time, except the loss of a host.
import { OverlayReach, type Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Host } from './world/host.ts';
import type { World } from './world/world.ts';

/** Starts a fault on a host. `endsBy` registers what ends it. `aim` is a task that it must affect. */
type Fault = (world: World, host: Host, endsBy: (end: () => void) => void, aim?: Task) => void;

const FAULTS = {
  election: (world) => world.changeLeader(),
  'power loss': (_, host, endsBy) => {
    host.die();
    endsBy(() => host.repair());
  },
  partition: (_, host, endsBy) => {
    host.partition();
    endsBy(() => host.repair());
  },
  'daemon crash': (_, host) => {
    host.hasFailed = true;
    host.restartDaemon(200, 5_000);
  },
  goodbye: (world, host) => {
    world.depart(host);
    host.restartDaemon(2_500, 5_000);
  },
  'container crash': (world, host, _, aim) =>
    host.tasks.kill(({ id }) => (aim ? id === aim.id : world.random.chance(0.5))),
  'broken installer': (_, host, endsBy) => {
    host.isBroken = true;
    endsBy(() => host.repair());
  },
  'no registry': (world, _, endsBy) => {
    const hosts = world.members.filter(() => world.random.chance(0.7));
    for (const host of hosts) host.canPull = false;
    endsBy(() => {
      for (const host of hosts) host.canPull = true;
    });
  },
  'blocked overlay port': (_, host, endsBy) => {
    host.describe({ overlayReach: OverlayReach.UNREACHABLE });
    endsBy(() => host.describe({ overlayReach: undefined }));
  },
  'full disk': (_, host, endsBy) => {
    host.disk.freeBytes = 10;
    host.describe({ diskPressure: 'the disk is full' });
    endsBy(() => {
      host.disk.freeBytes = 1000;
      host.describe({ diskPressure: undefined });
    });
  },
  'lost disk': (_, host) => {
    if (!host.isManager) host.destroy();
  },
} satisfies Record<string, Fault>;

export type FaultName = keyof typeof FAULTS;
export const FAULT_NAMES = Object.keys(FAULTS) as FaultName[];

export class Nemesis {
  readonly #world: World;
  readonly #ends = new Set<() => void>();

  constructor(world: World) {
    this.#world = world;
  }

  inject(name: FaultName, aim?: Task): void {
    const world = this.#world;
    const { random, journal, clock } = world;
    const host = aim ? world.host(aim.nodeId) : random.pick(world.members);
    if (host.hasAbandonedJoin) return;
    journal.note('fault', `${name} on ${host.id}`);
    journal.count(name);
    FAULTS[name](
      world,
      host,
      (repair) => {
        const end = () => {
          if (!this.#ends.delete(end)) return;
          journal.note('fault', `end of ${name} on ${host.id}`);
          repair();
        };
        this.#ends.add(end);
        clock.after(random.pick([2_000, 8_000, 30_000]), end);
      },
      aim,
    );
  }

  heal(): void {
    for (const end of [...this.#ends]) end();
  }
}
