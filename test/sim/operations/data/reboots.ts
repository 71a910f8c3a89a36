// The reboots of the search for lost data. They run beside the user's commands, and often strike in the middle of one.
import { isUpdating } from '../../../../manager/model/services/service-policy.ts';
import { sleep } from '../../../../shared/clock.ts';
import { isOpenPhase } from '../../../../shared/model/volume/replacement.ts';
import type { Host } from '../world/host.ts';
import type { World } from '../world/world.ts';
import type { CommandName } from './commands.ts';

const MOVES = ['volume move', 'volume move of uploads', 'node drain'] as const;
const RESTORES = ['volume empty', 'volume revert'] as const;
/** The points at which a reboot begins, each with the commands that lead to it. Most are calls of the copier. */
const POINTS = {
  now: ['deploy', 'deploy --keep-data', 'restart', 'run a job', 'run a client', 'volume use'],
  'planned reboot': ['cluster reboot'],
  'after first pass': MOVES,
  'before final pass': MOVES,
  'after final pass': MOVES,
  'before retire': MOVES,
  'before swap': RESTORES,
  'after swap': RESTORES,
} satisfies Record<string, readonly CommandName[]>;
const DRAWN = [...Array(5).fill('now'), ...Object.keys(POINTS)] as (keyof typeof POINTS)[];
/** The longest wait for a point. */
const WAIT_MS = 8_000;
/** The first duration ends before the host starts anything without a leader. */
const ALONE_MS = [3_000, 11_000, 11_000, 20_000];

export class Reboots {
  readonly #world: World;
  #point: Readonly<{ name: string; reach(host?: Host): void }> | undefined;
  #isActive = false;

  constructor(world: World) {
    this.#world = world;
    world.reached = (name) => this.#point?.name === name && this.#point.reach();
    world.observers.push({
      restarting: ({ id }) =>
        this.#point?.name === 'planned reboot' && this.#point.reach(world.host(id)),
    });
  }

  get isActive(): boolean {
    return this.#isActive;
  }

  /**
   * Begins a reboot in the background, and returns the command that it is meant to interrupt. It prefers the source of a move
   * or the node of a restore to the host that `pick` returns.
   */
  start(pick: () => Host): CommandName {
    const world = this.#world;
    const name = world.random.pick(DRAWN);
    const reach = (planned?: Host) => {
      timer.cancel();
      this.#point = undefined;
      const locations = [...world.store.sorted('location')];
      const restored = (world.store.cluster()?.volumeReplacements ?? [])
        .filter(({ phase }) => isOpenPhase(phase))
        .flatMap(({ volumes }) => volumes.map(({ volume }) => volume));
      const moving = locations.find(({ move, isArriving }) => move !== undefined || isArriving);
      const from = moving?.isArriving
        ? world.store.byKey('location', 'current', moving.id)[0]
        : moving;
      const { nodeId } = from ?? locations.find(({ volume }) => restored.includes(volume)) ?? {};
      const source = world.members.find(({ id }) => id === nodeId);
      if (moving) world.journal.count('reboots during a move');
      if (restored.length > 0) world.journal.count('reboots during a restore');
      if ([...world.store.all('service')].some(isUpdating))
        world.journal.count('reboots during an update');
      world.watch(this.#reboot(planned ?? source ?? pick(), planned !== undefined));
    };
    const timer = world.clock.after(
      name === 'now' ? world.random.between(0, 1_500) : WAIT_MS,
      reach,
    );
    this.#point = { name, reach };
    this.#isActive = true;
    return world.random.pick<CommandName>(POINTS[name]);
  }

  async #reboot(host: Host, isPlanned: boolean): Promise<void> {
    const world = this.#world;
    const { random, clock, journal } = world;
    const kind = random.pick(['cut off', 'cut off', 'without a leader', 'with a leader']);
    const unreachable = {
      'cut off': [host],
      'without a leader': random.shuffled(world.managers).slice(0, 2),
    }[kind];
    journal.note('fault', `${host.id} reboots ${kind}`);
    journal.count(`reboots ${kind}`);
    for (const one of unreachable ?? []) one.partition();
    if (!isPlanned) {
      await sleep(clock, random.pick([0, 0, 300, 3_000]));
      if (random.chance(0.3)) await this.#shutDown(host);
      if (host.tasks.running.some((task) => task.jobIteration !== undefined || task.preStart))
        journal.count('reboots during a job');
      host.die();
    }
    await sleep(clock, isPlanned ? 6_000 : random.between(500, 4_000));
    host.powerOn();
    await sleep(clock, random.pick(ALONE_MS));
    if (random.chance(0.3)) {
      host.tasks.kill(() => random.chance(0.5));
      await sleep(clock, 1_000);
    }
    for (const one of unreachable ?? []) one.repair();
    journal.note('fault', `end of the reboot of ${host.id}`);
    this.#isActive = false;
  }

  /** Lets the daemon report the files of its tasks, and close its session. */
  async #shutDown(host: Host): Promise<void> {
    const world = this.#world;
    if (!host.isConnected) return;
    host.tasks.announceShutdown();
    host.wake();
    await sleep(world.clock, 100);
    world.depart(host);
  }
}
