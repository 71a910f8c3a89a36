// Checks that no live host is marked as down because its own thread or the leader's was stalled, and that a dead host
// is still detected soon after the leader resumes.
//
// Uses `hosts.ts`. The leader repeatedly stalls for up to 8 s. Other hosts stall for up to 1.5 s, which keeps their
// silence under three heartbeat periods. Then one host dies, and the leader stalls once more. A seed determines each
// run.
import test from 'ava';
import { NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { randomInt } from '../../../../shared/random.ts';
import { openHosts } from './hosts.ts';

const LEADER = 'm2';
const WORKERS = ['w1', 'w2', 'w3', 'w4'];
const LEADER_STALL_MS = 8_000;
const STALL_MS = 1_500;
/** Time between two stalls of a host, which is enough to send a heartbeat. */
const REST_MS = 1_000;
/**
 * Allows twice the usual 3 s for a host that was late before, plus one period and the digest delay if a manager died.
 */
const FOUND_WITHIN_MS = 8_500;

for (let seed = 1; seed <= 40; seed++) {
  test(`stalls mark no node down, and dead nodes are still detected, seed ${seed}`, async (t) => {
    const hosts = await openHosts(seed, WORKERS, (id) =>
      id === LEADER || id > 'w2' ? LEADER : 'm1',
    );
    const { clock, random, history, ids } = hosts;
    const downs = () => history.filter(({ state }) => state === NodeState.DOWN);
    await clock.advance(5_000);
    const restedAtMs = new Map<string, number>();
    while (clock.monotonicMs() < 60_000) {
      const nowMs = clock.monotonicMs();
      const rested = ids.filter((id) => nowMs >= (restedAtMs.get(id) ?? 0));
      const id = rested[randomInt(random, 0, rested.length)] ?? LEADER;
      const durationMs = randomInt(random, 100, id === LEADER ? LEADER_STALL_MS : STALL_MS);
      hosts.stall(id, durationMs);
      restedAtMs.set(id, nowMs + durationMs + REST_MS);
      await clock.advance(randomInt(random, 100, 2_000));
    }
    t.deepEqual(downs(), []);

    const victim = ['m1', ...WORKERS][randomInt(random, 0, 5)] ?? 'm1';
    hosts.kill(victim);
    await clock.advance(randomInt(random, 0, 3_000));
    const stallMs = randomInt(random, 100, LEADER_STALL_MS);
    hosts.stall(LEADER, stallMs);
    const runsAtMs = clock.monotonicMs() + stallMs;
    await clock.advance(stallMs + 20_000);
    t.deepEqual(
      downs().map(({ nodeId }) => nodeId),
      [victim],
    );
    const tookMs = (downs()[0]?.atMs ?? Number.POSITIVE_INFINITY) - runsAtMs;
    t.true(tookMs <= FOUND_WITHIN_MS, `it took ${tookMs} ms`);
    await hosts.close();
  });
}
