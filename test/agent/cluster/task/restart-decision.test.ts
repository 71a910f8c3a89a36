import test from 'ava';
import {
  decideRestart,
  NO_RESTARTS,
  type RunEnd,
} from '../../../../agent/cluster/task/restart-decision.ts';
import type { RestartPolicy } from '../../../../shared/model/service/restart-policy.ts';

const ANY: RestartPolicy = { condition: 'any', delayMs: undefined, maxAttempts: 0, windowMs: 0 };
const crash: Partial<RunEnd> = {};
const success: Partial<RunEnd> = { cause: 'success' };
const host: Partial<RunEnd> = { cause: 'host' };
const request: Partial<RunEnd> = { cause: 'request' };
const stable: Partial<RunEnd> = { ranMs: 30_000 };
const at = (atMs: number): Partial<RunEnd> => ({ atMs });

function play(policy: Partial<RestartPolicy>, ends: readonly Partial<RunEnd>[]) {
  let counts = NO_RESTARTS;
  const results = ends.map((given) => {
    const end: RunEnd = { cause: 'failure', atMs: 0, ranMs: 10, wasReady: true, ...given };
    const decision = decideRestart({ ...ANY, ...policy }, counts, end);
    if (decision.kind === 'end') return decision.isExhausted ? 'exhausted' : 'end';
    counts = decision.counts;
    return decision.delayMs;
  });
  return { results: results.join(' '), counts };
}

/** Each row has a title, the policy, the ends of successive runs, and the resulting delays. */
const CASES: readonly (readonly [string, Partial<RestartPolicy>, Partial<RunEnd>[], string])[] = [
  ['backs off', {}, Array(6).fill(crash), '100 1000 5000 10000 30000 30000'],
  ['resets the backoff after a long run', {}, [crash, crash, stable, crash], '100 1000 100 1000'],
  ['uses a configured delay', { delayMs: 7 }, [crash, success, stable], '7 7 7'],
  ['skips the delay for a request and a reboot', { delayMs: 7 }, [request, host], '0 0'],
  ['applies "on-failure"', { condition: 'on-failure' }, [crash, host, success], '100 0 end'],
  ['applies "none"', { condition: 'none' }, [request, host, crash, success], '0 end end end'],
  ['limits the attempts', { maxAttempts: 2 }, [crash, stable, crash], '100 100 exhausted'],
  [
    'uses no attempt for a request or a reboot',
    { maxAttempts: 1 },
    [request, host, crash, request, host, crash],
    '0 0 100 0 0 exhausted',
  ],
  [
    'counts only the attempts in the window',
    { maxAttempts: 2, windowMs: 100, delayMs: 1 },
    [at(0), at(60), at(120), at(150)],
    '1 1 1 exhausted',
  ],
];

for (const [title, policy, ends, expected] of CASES)
  test(`decideRestart() ${title}`, (t) => {
    t.is(play(policy, ends).results, expected);
  });

test('decideRestart() counts a long run that never became ready as one more failure', (t) => {
  const unready = { ...stable, wasReady: false };
  t.is(play({}, [unready, unready, unready]).counts.failures, 3);
  t.is(play({}, [unready, unready, stable]).counts.failures, 1);
});
