import test from 'ava';
import { type Branch, pollIntervals } from '../../../../manager/operations/git/pace.ts';
import { GitSource } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { MessageInitShape } from '../../../support/types.ts';

const NOW_MS = 100_000_000;
const IDLE = { commit: { sinceMs: NOW_MS - 3_600_000 } };

function branch(
  url: string,
  fields: MessageInitShape<typeof GitSource> = {},
  sinceOutageMs = Number.POSITIVE_INFINITY,
): Branch {
  const base = { settings: { url }, commit: { sinceMs: NOW_MS - 1_000 } };
  return { source: GitSource.fromPartial({ ...base, ...fields }), sinceOutageMs };
}

function seconds(...branches: Branch[]): number[] {
  const named = branches.map((one, n) => ({ ...one, source: { ...one.source, id: `s${n}` } }));
  return [...pollIntervals(named, NOW_MS).values()].map((ms) => ms / 1_000);
}

test('all branches of an active repository are polled fast, and a paused one is not polled', (t) => {
  const paused = branch('a:shop', { paused: 'yes' });
  t.deepEqual(
    seconds(branch('a:shop'), branch('a:shop', IDLE), branch('a:blog', IDLE), paused),
    [3, 3, 30],
  );
});

test('a branch is polled slowly during an attempt, and while the server denies it', (t) => {
  const deploying = branch('a:shop', { commit: { sinceMs: NOW_MS, attempt: 'x' } });
  const denied = branch('a:blog', { accessFailure: { kind: 'denied' } });
  t.deepEqual(seconds(deploying, denied), [30, 30]);
});

test('an outage slows the polls of that server for ten minutes', (t) => {
  const others = [branch('a:blog'), branch('b:wiki')];
  t.deepEqual(seconds(branch('a:shop', {}, 599_000), ...others), [30, 30, 3]);
  t.deepEqual(seconds(branch('a:shop', {}, 600_000), ...others), [3, 3, 3]);
});

test('active stacks share one poll per second, and none is slower than an idle one', (t) => {
  const first = (count: number) =>
    seconds(...Array.from({ length: count }, (_, n) => branch(`a:${n}`)))[0];
  t.deepEqual([3, 10, 100].map(first), [3, 10, 30]);
});
