import { admitted } from '../../../../manager/model/nodes/host-pool.ts';
import type { HostProgram } from '../../../../manager/operations/host-pool/program.ts';
import { createAction, updateAction } from '../../../../manager/store/tables.ts';
import { sleep } from '../../../../shared/clock.ts';
import type { Environment, Machine } from './environment.ts';

const CALL_MS = 300;
const BOOT_MS = 2_000;

/** A model of the operator's program for the host pool, and of the cloud behind it. */
export class Provider implements HostProgram {
  /** The machines that exist, by name. A machine has no host until it has joined. */
  readonly machines = new Map<string, Machine | undefined>();
  /** The machines that were requested after the backup of a recovery, which the recovered cluster cannot know. */
  readonly orphans = new Set<string>();
  readonly #requested = new Set<string>();
  readonly #world: Environment;

  constructor(world: Environment) {
    this.#world = world;
  }

  async call(...[action, { text }]: Parameters<HostProgram['call']>): Promise<string | undefined> {
    const world = this.#world;
    const { name } = JSON.parse(text) as { name: string };
    this.#requested.add(name);
    await sleep(world.clock, CALL_MS);
    if (world.fault(0.1)) return 'the provider is unavailable';
    if (action === 'remove') {
      const host = this.machines.get(name);
      this.machines.delete(name);
      if (host === undefined) return undefined;
      for (const observer of world.observers) observer.deleting?.(host);
      host.destroy();
    } else if (!this.machines.has(name)) {
      this.machines.set(name, undefined);
      this.#joinLater(name);
    }
    return undefined;
  }

  restored(): void {
    const pool = this.#world.store.cluster()?.hostPool?.hosts ?? [];
    for (const name of this.#requested)
      if (!pool.some((host) => host.name === name)) this.orphans.add(name);
  }

  #joinLater(name: string): void {
    const world = this.#world;
    world.clock.after(BOOT_MS, () => {
      const cluster = world.store.cluster();
      const record = cluster?.hostPool?.hosts.find((one) => one.name === name);
      if (cluster === undefined || !record?.joinSecret || !this.machines.has(name)) return;
      if (world.leader === undefined) return this.#joinLater(name);
      const host = world.addHost((node) => {
        const joined = admitted(cluster, node, record);
        return [updateAction('cluster', joined.cluster), createAction('node', joined.node)];
      });
      host.reportsContents = true;
      host.wake();
      this.machines.set(name, host);
    });
  }
}
