// A replicated volume fills up or hangs. Each host runs the production monitor of its use.
import type { Replication } from '../../../../shared/gen/shoal/v1/replication.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { silentLog } from '../../../../shared/log.ts';
import type { Outcome } from '../outcome.ts';
import type { Code } from '../world/environment.ts';
import { type Shop, withShop } from './conversions.ts';

const GIB = 2 ** 30;
const BYTES_PER_SECOND = 2 ** 24;

/** The device of the volume `data` on its primary. */
class Device {
  usedBytes = 0;
  /** The node on which requests do not complete. */
  hangsOn = '';
  #writes = 0;
  readonly #shop: Shop;

  constructor(shop: Shop) {
    this.#shop = shop;
    for (const { id } of shop.world.hosts) this.#monitor(id);
  }

  get record(): Replication {
    return this.#shop.records[0] as Replication;
  }

  /** Writes at a steady rate, and returns whether everything has fitted. */
  async fill(toBytes: number): Promise<boolean> {
    while (this.usedBytes < toBytes) {
      if (this.usedBytes + BYTES_PER_SECOND > this.record.capacityBytes) return false;
      this.usedBytes += BYTES_PER_SECOND;
      this.#writes++;
      await this.#shop.world.run(1_000);
    }
    return true;
  }

  #monitor(nodeId: string): void {
    const { world } = this.#shop;
    const { code, store, clock, random } = world;
    const writer = {
      write: async (actions: readonly StoreAction[]) => {
        world.commit('usage', actions);
        return store.index;
      },
    };
    const monitor = new code.UsageMonitor({
      nodeId,
      volumeId: store.byName('volume', 'data')?.id ?? '',
      meter: {
        requests: () => ({
          inFlight: Number(this.hangsOn === nodeId),
          reads: 0,
          writes: this.#writes,
        }),
        space: async () => ({
          usedBytes: this.usedBytes,
          freeBytes: this.record.capacityBytes - this.usedBytes,
        }),
      },
      diskFreeBytes: () => 0,
      mounted: () =>
        world.host(nodeId).isConnected && this.record.primary === nodeId ? this.record : undefined,
      propose: (proposal, signal) =>
        code.proposeReplication({ store, writer, random }, nodeId, proposal, signal),
      clock,
      log: silentLog,
    });
    world.watch(monitor.run(new AbortController().signal));
  }
}

async function replicate(shop: Shop, limitBytes = 0): Promise<Device> {
  await shop.convert('replicated', limitBytes);
  await shop.untilSettled();
  return new Device(shop);
}

const USAGE_STORIES = {
  async 'a volume fills up to its limit, across a failover'(shop: Shop) {
    const device = await replicate(shop, 5 * GIB);
    for (const gibibytes of [2, 4.5]) {
      shop.expect(await device.fill(gibibytes * GIB), 'the volume is full below its limit');
      shop.world.changeLeader();
      await shop.failOver();
    }
    shop.expect(device.record.sizeBytes <= 5 * GIB, 'the volume exceeds its limit');
  },
  async 'a volume fills up, and the disk of its other copy is small'(shop: Shop) {
    const device = await replicate(shop);
    const { copies, primary } = device.record;
    const host = shop.world.host(copies.find((id) => id !== primary) ?? '');
    const { storage } = host.description;
    const space = { freeBytes: 6 * GIB, reservedBytes: 4 * GIB };
    host.describe({
      storage: storage?.replication && {
        ...storage,
        replication: { ...storage.replication, ...space },
      },
    });
    await device.fill(8 * GIB);
    shop.expect(device.usedBytes > 2.5 * GIB, 'the volume is full although the disk has space');
    const { freeBytes = 0 } = host.description.storage?.replication ?? {};
    shop.expect(freeBytes >= space.reservedBytes, 'the volume has filled the disk');
  },
  async 'a volume is idle, and then hangs'(shop: Shop) {
    const { world } = shop;
    const device = await replicate(shop);
    const isStalled = () =>
      [...world.store.all('alert')].some(({ kind }) => kind === 'writes-stalled');
    shop.expect(!(await world.reaches(isStalled, 90_000)), 'an idle volume counts as stalled');
    device.hangsOn = device.record.primary;
    await world.until('the problem', isStalled, 75_000);
    world.host(device.hangsOn).die();
    await world.until('the problem to end', () => !isStalled(), 60_000);
  },
};

export type UsageStory = keyof typeof USAGE_STORIES;
export const USAGE_STORY_NAMES = Object.keys(USAGE_STORIES) as UsageStory[];

export function runUsageStory(name: UsageStory, seed: number, code?: Code): Promise<Outcome> {
  return withShop(seed, code, USAGE_STORIES[name]);
}
