// Looks for a lasting second holder of a floating address, and for an address that stays dark. Each seed injects random faults
// into the hosts of world.ts. To search with new seeds, run: SHOAL_TEST_SEED=1000 SHOAL_TEST_CASES=2000 ava FILE
import test from 'ava';
import { NodeAvailability } from '../../../../shared/gen/shoal/v1/objects.ts';
import { plantedBugs, seeds } from '../../../support/sample.ts';
import { addressFixture } from './leader.ts';
import { type Bug, type Fault, type Host, TICK_MS, World } from './world.ts';

const { SHOAL_TEST_SEED = '1', SHOAL_TEST_CASES = '30' } = process.env;
const FAULTS: readonly Fault[] = [
  ...(['off', 'frozen', 'stalled', 'unplugged', 'no carrier'] as const),
  ...(['cut from peers', 'cut from visitors', 'daemon stopped'] as const),
];
const STEPS = 14;
/** A frozen host's lease, or the confirmation of a stalled one, lasts for 3 s. The rest allows for lost packets. */
const MAX_OVERLAP_MS = 6_000;
/** The longest way to a new holder: a stopped daemon is down after 15 s, and a gateway is silent after 4 s. */
const SETTLE_MS = 25_000;

async function simulate(seed: number, bug?: Bug): Promise<void> {
  const the = await addressFixture(2 + (seed % 4), '', seed);
  const world = new World(the, bug);
  const events: string[] = [];
  const pick = <T>(items: readonly T[]) => items[Math.floor(the.random.next() * items.length)] as T;
  const fail = (text: string) => {
    throw new Error(`seed ${seed}: ${text} at ${the.clock.monotonicMs()} ms\n${events.join('\n')}`);
  };
  /** Overlaps are counted from the last event, because each one can begin another. */
  const run = async (durationMs: number) => {
    for (let [passedMs, overlapMs] = [0, 0]; passedMs < durationMs; passedMs += TICK_MS) {
      await world.tick();
      overlapMs += world.answering.length > 1 ? TICK_MS : 0;
      if (overlapMs > MAX_OVERLAP_MS) fail(`${namesOf(world.answering)} hold the address`);
    }
  };
  const expectHolder = () => {
    const [holder, second] = world.answering;
    if (!holder?.canServe || second || world.announced !== holder)
      fail(`the address leads to ${world.announced?.id}, and is on [${namesOf(world.answering)}]`);
  };
  const stepOnce = async () => {
    const holder = world.hosts.find(({ id }) => id === the.status().holderId);
    const host = (the.random.next() < 0.6 && holder) || pick(world.hosts);
    const kind = pick(['fault', 'fault', 'fault', 'repair', 'repair', 'leader', 'drain'] as const);
    const target =
      kind === 'repair' ? (pick(world.hosts.filter(({ fault }) => fault)) ?? host) : host;
    if (kind === 'fault' || kind === 'repair')
      target.fault = kind === 'fault' ? pick(FAULTS) : undefined;
    if (kind === 'leader') await world.setLeader(!world.hasLeader || the.random.next() < 0.4);
    if (kind === 'drain' && world.hasLeader) {
      const availability = pick([
        NodeAvailability.DRAIN,
        NodeAvailability.DRAIN,
        NodeAvailability.ACTIVE,
      ]);
      await the.changeNode(host.id, ({ spec }) => ({ spec: { ...spec, availability } }));
    }
    events.push(
      `${the.clock.monotonicMs()} ms: ${kind} ${target.id} ${target.fault ?? ''}, leader: ${world.hasLeader}`,
    );
  };

  try {
    await world.setLeader(true);
    await run(10_000);
    expectHolder();
    const [first] = world.answering as [Host];
    first.fault = 'daemon stopped';
    await run(8_000);
    await world.setLeader(false);
    first.fault = undefined;
    await run(8_000);
    if (world.answering[0] !== first)
      fail('a restart and the loss of quorum have moved the address');
    await world.setLeader(true);
    for (let step = 0; step < STEPS; step++) {
      await stepOnce();
      const durationMs = pick([200, 1_000, 3_000, 5_000, SETTLE_MS]);
      await run(durationMs);
      if (durationMs === SETTLE_MS && world.hasLeader && world.hosts.some(({ fault }) => !fault))
        expectHolder();
    }
    // Without a leader, the address of a holder whose rival has disappeared must return.
    const holders = world.hosts.filter((host) => host.isOrderedToHold && host.fault !== 'off');
    await world.setLeader(false);
    for (const host of world.hosts) host.fault = host.fault === 'off' ? 'off' : undefined;
    await run(12_000);
    if (holders.length > 0) expectHolder();
    for (const host of world.hosts) host.fault = undefined;
    await world.setLeader(true);
    await run(12_000);
    expectHolder();
    if (world.announced?.id !== the.status().holderId) fail('the status names another holder');
  } finally {
    await world.setLeader(false);
  }
}

function namesOf(hosts: readonly Host[]): string {
  return hosts.map(({ id }) => id).join(' and ');
}

for (const number of seeds(Number(SHOAL_TEST_CASES))) {
  const seed = Number(SHOAL_TEST_SEED) + number - 1;
  test.serial(`a floating address has one holder, seed ${seed}`, (t) =>
    t.notThrowsAsync(simulate(seed)),
  );
}

for (const bug of plantedBugs<Bug>(['never yields', 'never expires', 'never resumes'])) {
  test.serial(`the simulation finds a holder that ${bug}`, async (t) => {
    const search = async () => {
      for (let seed = 1; seed <= 100; seed++) await simulate(seed, bug);
    };
    await t.throwsAsync(search, { message: /^seed \d+: / });
  });
}
