// Converts the two volumes of a stack to replicated ones and back. The ledger checks every write.
import { isShoalError } from '../../../../shared/errors.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { isOpen } from '../../../../shared/maintenance/plan.ts';
import { isOpenPhase } from '../../../../shared/model/volume/replacement.ts';
import { isRedundant } from '../../../../shared/replication/record.ts';
import { STACK } from '../client.ts';
import { startCluster } from '../oracle/rules.ts';
import { type Outcome, outcomeOf } from '../outcome.ts';
import { restarted, stackSpec } from '../specs.ts';
import type { Code } from '../world/environment.ts';
import { FOLLOW, Steps } from './story.ts';

export const INTERRUPTIONS = ['leader', 'node', 'cancel'] as const;
type Kind = 'replicated' | 'local';

const VOLUMES = ['data', 'files'];

export class Shop extends Steps {
  #conversions = 0;

  get conversion() {
    return this.world.store.cluster()?.volumeReplacements.at(-1);
  }

  get records() {
    return VOLUMES.flatMap((name) => this.world.store.byName('volume', name)?.replication ?? []);
  }

  deployVersion(version: number): Promise<unknown> {
    return this.deploy([stackSpec('db', `db:${version}`, { data: VOLUMES, labels: FOLLOW })]);
  }

  convert(convertTo: Kind, limitBytes = 0): Promise<void> {
    const labels = { [STACK_LABEL]: STACK };
    const volumes = VOLUMES.map((volume) => ({ volume, convertTo, labels, limitBytes }));
    return this.replaceVolumes({ id: `conversion${++this.#conversions}`, volumes });
  }

  /** Waits until the database runs, and nothing is left of a conversion that has failed. */
  async untilSettled(): Promise<void> {
    const { world } = this;
    const isSettled = () =>
      !isOpenPhase(this.conversion?.phase ?? 'done') &&
      !this.isReleasing &&
      !isOpen(this.plan) &&
      this.ready('shop_db').length === 1 &&
      this.records.every(isRedundant) &&
      [...world.store.all('volume')].every(({ stagedFor }) => stagedFor === undefined);
    await world.until('the database', isSettled);
    await world.run(2_000);
    this.expect(this.records.length !== 1, 'only one of the volumes is replicated');
    const places = new Set(this.records.map(({ copies }) => copies.toSorted().join()));
    this.expect(places.size <= 1, 'the volumes of one service are on different nodes');
  }

  /** Cuts the power of the database's node, and expects it to continue on another. */
  async failOver(): Promise<void> {
    const host = this.world.host(this.records[0]?.primary || this.records[0]?.current[0] || '');
    host.die();
    await this.world.run(1_000);
    await this.world.until('the failover', () => this.ready('shop_db').length === 1, 60_000);
    host.repair();
    await this.untilSettled();
  }
}

export async function withShop(
  seed: number,
  code: Code | undefined,
  run: (shop: Shop) => Promise<void>,
) {
  const world = await startCluster({ seed, code, managers: 3, workers: 2 });
  return await outcomeOf(world, async () => {
    const shop = new Shop(world);
    for (const version of [1, 2]) {
      await shop.deployVersion(version);
      await shop.untilSettled();
    }
    await run(shop);
  });
}

/** Interrupts a conversion at its step `point`. Returns the number of steps too. */
export async function interruptConversion(
  kind: Kind,
  point: number,
  victim: (typeof INTERRUPTIONS)[number],
  code?: Code,
): Promise<Outcome & { points: number }> {
  let points = 0;
  const outcome = await withShop(point + 2, code, async (shop) => {
    const { world } = shop;
    if (kind === 'local') await shop.convert('replicated').then(() => shop.untilSettled());
    const host = world.host(shop.nodesOf('shop_db')[0] ?? '');
    const cancel = () => shop.replaceVolumes({ id: shop.conversion?.id ?? '', cancel: true });
    let isDue = false;
    world.reached = () => {
      isDue ||= points++ === point;
    };
    await shop.convert(kind);
    await world.until('the step', () => isDue || shop.conversion?.phase === 'done', 120_000, 5);
    if (isDue && victim === 'leader') world.changeLeader();
    if (isDue && victim === 'cancel') await cancel().catch(() => 'it is too late');
    if (isDue && victim === 'node') {
      host.die();
      await world.run(20_000);
      host.repair();
    }
    await shop.untilSettled();
    const { phase, problem } = shop.conversion ?? {};
    shop.expect(victim !== 'leader' || phase === 'done', `the conversion has failed: ${problem}`);
  });
  return { ...outcome, points };
}

/** Cuts the power as soon as the conversion has ended, and then rolls back to the releases before it. */
export function convertAndRollBack(seed: number, code?: Code): Promise<Outcome> {
  return withShop(seed, code, async (shop) => {
    await shop.convert('replicated');
    await shop.world.until('the conversion', () => shop.conversion?.phase === 'done');
    await shop.failOver();
    await shop
      .update('shop_db', (spec) => spec, { rollback: true })
      .catch(({ message }: Error) => shop.expect(false, `the rollback is refused: ${message}`));
    await shop.world.run(10_000);
    await shop.untilSettled();
    await shop.rollBack();
    await shop.untilSettled();
    await shop.failOver();
    await shop.convert('local');
    await shop.untilSettled();
    await shop.rollBack();
    await shop.untilSettled();
    shop.expect(shop.records.length === 0, 'the volumes are still replicated');
  });
}

/** Overlaps conversions with other requests and faults. */
export function runConversionHistory(seed: number, code?: Code): Promise<Outcome> {
  return withShop(seed, code, async (shop) => {
    const { world } = shop;
    const { random, hosts } = world;
    const home = () => shop.nodesOf('shop_db')[0] ?? random.pick(hosts).id;
    const convert = () => shop.convert(shop.records.length > 0 ? 'local' : 'replicated');
    const repair = async () => {
      for (const host of hosts) host.repair();
      for (const { id } of hosts) await shop.activate(id);
    };
    const requests = [
      ...[convert, convert, convert, repair],
      () => shop.deployVersion(random.between(1, 3)),
      () => shop.rollBack(),
      () => shop.update('shop_db', restarted),
      () => shop.drain(home()),
      () => shop.reboot(home()),
      async () => world.changeLeader(),
      async () => hosts.every(({ isOn }) => isOn) && world.host(home()).die(),
    ];
    world.hasFaults = true;
    for (let step = 0; step < 12; step++) {
      if (hosts.some(({ isOn }) => !isOn) && world.leader === undefined) await repair();
      await random
        .pick(requests)()
        .catch((error: unknown) => {
          if (!isShoalError(error) || error.code === 'internal') throw error;
          world.journal.note('operator', error.message);
        });
      await world.run(random.pick([10, 300, 2_000, 8_000, 15_000]));
    }
    world.hasFaults = false;
    await repair();
    if (isOpen(shop.plan)) await shop.changePlan({ action: 'cancel' });
    await shop.untilSettled();
  });
}
