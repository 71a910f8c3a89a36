// Runs whole analyses on random traffic, with an evaluation in every second as on the leader.

import test from 'ava';
import {
  evaluateCanary,
  type Verdict,
} from '../../../../manager/integrations/traffic/canary-verdict.ts';
import {
  addCounts,
  type Counts,
  countsOf,
  emptyCounts,
} from '../../../../manager/integrations/traffic/counts.ts';
import { LATENCY_BOUNDS_MS } from '../../../../shared/model/http/latency.ts';
import type { CanaryAnalysis } from '../../../../shared/model/service/rollout-labels.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { abandonedRequests, routeSample } from '../../../support/traffic.ts';

const RULES: CanaryAnalysis = {
  periodMs: 30_000,
  errorTolerance: 0.01,
  latencyTolerance: 0.5,
  minRequests: 100,
  inconclusive: 'pause',
};
const RUNS = 200;

/**
 * Latency is log-normal around `medianMs`. The fraction `stalls` of the responses takes 2 s.
 * The fraction `hangs` of the requests is abandoned after `patienceMs`, by one of `clients`.
 */
type Version = Readonly<{
  errors?: number;
  medianMs?: number;
  stalls?: number;
  hangs?: number;
  patienceMs?: number;
  clients?: number;
}>;

const ABANDONED = new Map<string, Counts>();

/** Returns the counts of one abandoned request. They are cached, because the tests add millions of them. */
function abandonedRequest(waitMs: number, client: number): Counts {
  const key = `${waitMs} ${client}`;
  const counts =
    ABANDONED.get(key) ??
    countsOf(routeSample({ abandoned: abandonedRequests(1, waitMs, 1, client) }), 1_000) ??
    emptyCounts();
  ABANDONED.set(key, counts);
  return counts;
}

function serve(counts: Counts, requests: number, version: Version, random: SeededRandom): void {
  const {
    errors = 0,
    medianMs = 50,
    stalls = 0,
    hangs = 0,
    patienceMs = 2_000,
    clients = 1_000,
  } = version;
  for (let i = 0; i < requests; i++) {
    if (hangs > 0 && random.next() < hangs) {
      addCounts(counts, abandonedRequest(patienceMs, Math.floor(random.next() * clients)));
      continue;
    }
    const normal =
      Math.sqrt(-2 * Math.log(1 - random.next())) * Math.cos(2 * Math.PI * random.next());
    const latencyMs = random.next() < stalls ? 2_000 : medianMs * Math.exp(0.7 * normal);
    const bucket = LATENCY_BOUNDS_MS.findIndex((boundMs) => latencyMs <= boundMs);
    counts.latency[bucket] = (counts.latency[bucket] ?? 0) + 1;
    counts.errors += Number(random.next() < errors);
    counts.requests += 1;
    counts.timed += 1;
  }
}

/** Returns the verdict and its time. The canary gets `rate` requests per second, and the old version four times that. */
function analyze(
  seed: number,
  [rate, old, next]: readonly [number, Version, Version | ((second: number) => Version)],
  rules = RULES,
): Verdict & { second: number } {
  const random = new SeededRandom(seed);
  const [canary, stable] = [emptyCounts(), emptyCounts()];
  for (let second = 1; second <= 90; second++) {
    serve(canary, rate, typeof next === 'function' ? next(second) : next, random);
    serve(stable, 4 * rate, old, random);
    const elapsedMs = second * 1_000;
    const verdict = evaluateCanary(rules, {
      canary,
      stable,
      elapsedMs,
      previousMs: elapsedMs - 1_000,
    });
    if (verdict !== undefined) return { ...verdict, second };
  }
  throw new Error('no verdict after three periods');
}

// The last two columns are the maximum percentages of rollbacks and of promotions.
for (const [what, traffic, maxRollbacks, maxPromotions] of [
  ['equal versions with little traffic', [4, {}, {}], 0, 100],
  ['equal versions with 2% errors', [4, { errors: 0.02 }, { errors: 0.02 }], 0.5, 100],
  ['equal versions with 30% errors', [4, { errors: 0.3 }, { errors: 0.3 }], 2, 100],
  ['equal versions whose p95 is at a gap', [4, { stalls: 0.05 }, { stalls: 0.05 }], 2, 100],
  ['equal versions with 20% long polls', [10, { hangs: 0.2 }, { hangs: 0.2 }], 1, 100],
  [
    'equal versions and one client that abandons most requests',
    [20, { hangs: 0.7, clients: 1 }, { hangs: 0.7, clients: 1 }],
    0,
    100,
  ],
  ['a canary in which 20% of the requests hang', [10, {}, { hangs: 0.2 }], 100, 0],
  ['a canary that is 20% slower', [10, {}, { medianMs: 60 }], 0, 100],
  ['a canary at the error tolerance', [10, { errors: 0.01 }, { errors: 0.02 }], 2, 100],
  ['a canary with 5% errors and little traffic', [4, {}, { errors: 0.05 }], 100, 4],
  ['a canary with 5% errors', [10, { errors: 0.005 }, { errors: 0.05 }], 100, 0.5],
  ['a canary that is twice as slow', [10, {}, { medianMs: 100 }], 100, 0],
  ['a canary that stalls on 15% of its requests', [10, {}, { stalls: 0.15 }], 100, 0],
] as const) {
  test(`verdicts for ${what}`, (t) => {
    const percent = { rollback: 0, promote: 0, pause: 0 };
    for (let seed = 1; seed <= RUNS; seed++) percent[analyze(seed, traffic).action] += 100 / RUNS;
    t.log(percent);
    t.true(percent.rollback <= maxRollbacks);
    t.true(percent.promote <= maxPromotions);
    t.true(percent.pause <= 35);
  });
}

test('a canary that fails every request is rolled back early, with fewer than the minimum requests', (t) => {
  t.deepEqual(analyze(1, [2, {}, { errors: 1 }]), {
    action: 'rollback',
    reason: 'canary failed with 100% errors against 0% (10 canary and 40 other requests in 5s)',
    second: 5,
  });
});

test('a canary whose requests hang until the visitors leave is rolled back early', (t) => {
  t.deepEqual(analyze(1, [4, {}, { hangs: 1 }]), {
    action: 'rollback',
    reason:
      'canary failed with 100% abandoned requests against 0% (0 canary and 80 other requests in 5s)',
    second: 5,
  });
});

test("one client's abandoned requests neither fail a canary nor let it pass", (t) => {
  for (const inconclusive of ['pause', 'promote', 'rollback'] as const) {
    const verdict = analyze(1, [10, {}, { hangs: 0.5, clients: 1 }], { ...RULES, inconclusive });
    t.like(verdict, { action: 'pause', second: 90 });
    t.regex(verdict.reason, /abandoned requests against 0%, which could be from one client/);
  }
  const rules = { ...RULES, inconclusive: 'promote' } as const;
  t.is(analyze(1, [1, {}, { hangs: 1, clients: 1 }], rules).action, 'pause');
});

test('visitors who leave early do not count against a canary', (t) => {
  t.like(analyze(1, [10, {}, { hangs: 0.5, patienceMs: 300 }]), { action: 'promote', second: 30 });
});

test('a slow first second under heavy load does not roll back the canary', (t) => {
  const warmsUp = (second: number) => ({ medianMs: second === 1 ? 90 : 50 });
  const { reason, second } = analyze(1, [500, {}, warmsUp]);
  t.regex(
    reason,
    /^canary passed with 0% errors against 0% and a p95 latency of \d+ ms against \d+ ms/,
  );
  t.is(second, 30);
});

test('too little traffic extends the analysis, and then takes the configured action', (t) => {
  t.like(analyze(1, [2, {}, {}]), { action: 'promote', second: 60 });
  for (const inconclusive of ['pause', 'promote', 'rollback'] as const) {
    t.deepEqual(analyze(1, [0, {}, {}], { ...RULES, inconclusive }), {
      action: inconclusive,
      reason:
        'canary inconclusive with fewer than 100 requests for a version (0 canary and 0 other requests in 1m30s)',
      second: 90,
    });
  }
});
