import test from 'ava';
import { type Facts, step } from '../../../../manager/operations/git/step.ts';
import { GitSource } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Outcome } from '../../../../shared/git/protocol.ts';
import type { MessageInitShape } from '../../../support/types.ts';

type Source = MessageInitShape<typeof GitSource>;

const FACTS: Facts = {
  nowMs: 1_000,
  idleMs: 0,
  valuesRevision: 0,
  hasValue: (name) => name === 'STORED',
  isStackAbsent: false,
  isBusy: false,
  obstacle: () => undefined,
  newAttempt: () => ({ attempt: 'new', nodeId: 'n1' }),
};

const at = (state: string, commit: Source['commit'] = {}): Source => ({
  head: 'b',
  deployedCommit: 'a',
  hasDeployed: true,
  commit: { hash: 'b', state, ...commit },
});
const building = at('deploying', { attempt: 'old' });
const releasing = at('deploying', { release: 2 });
const found = (hash: string, syncs = 0) =>
  ({ poll: { syncs, result: { kind: 'found', hash } } }) as const;
const ended = (outcome?: Outcome) => ({ run: { attempt: 'old', subject: '', log: [], outcome } });
const failed = (keeps: boolean) => ({ release: { kind: 'failed', message: '', keeps } }) as const;
const stalled = { release: { kind: 'stalled', message: '' } } as const;

/** The result is `COMMIT STATE ATTEMPT, runs COMMIT`. */
const CASES: readonly (readonly [string, Source, Partial<Facts>, string])[] = [
  ['starts a new commit', at('deployed'), found('c'), 'c deploying new, runs a'],
  [
    'queues a commit behind other work',
    at('deployed'),
    { ...found('c'), isBusy: true },
    'c queued, runs a',
  ],
  [
    'starts nothing during a pause',
    { ...at('queued'), paused: 'x' },
    found('c'),
    'b queued, runs a',
  ],
  [
    'starts nothing before the poll after a pause',
    { ...at('queued'), head: '' },
    {},
    'b queued, runs a',
  ],
  ['waits for a requested poll', { ...at('queued'), syncsRequested: 1 }, {}, 'b queued, runs a'],
  [
    'starts the commit that a requested poll has found',
    { ...at('queued'), syncsRequested: 1 },
    found('c', 1),
    'c deploying new, runs a',
  ],
  ['fails a commit with an obstacle', at('queued'), { obstacle: () => 'x' }, 'b failed, runs a'],
  [
    'lets an attempt finish before a newer commit',
    building,
    { ...found('c'), ...ended() },
    'b deploying old, runs a',
  ],
  ["replaces a former leader's attempt", building, {}, 'b deploying new, runs a'],
  [
    "follows a former leader's release",
    at('deploying', { attempt: 'old', release: 2 }),
    { release: { kind: 'running' } },
    'b deploying, runs a',
  ],
  [
    'accepts a commit that needs no release',
    building,
    ended({ kind: 'done' }),
    'b deployed, runs b',
  ],
  [
    'skips to the commit that a download has found',
    building,
    ended({ kind: 'moved', hash: 'c' }),
    'c deploying new, runs a',
  ],
  [
    'waits for an approval',
    building,
    ended({ kind: 'waiting', questions: [], plan: [] }),
    'b waiting, runs a',
  ],
  [
    'trusts the release and not the client',
    at('deploying', { attempt: 'old', release: 2 }),
    { ...ended({ kind: 'done' }), ...failed(true) },
    'b failed, runs a',
  ],
  [
    'accepts a release whose client was lost',
    at('deploying', { attempt: 'old', release: 2 }),
    { ...ended({ kind: 'retry', message: '' }), release: { kind: 'deployed' } },
    'b deployed, runs b',
  ],
  [
    'records a release that ends during a pause',
    { ...releasing, paused: 'x' },
    { release: { kind: 'deployed' } },
    'b deployed, runs b',
  ],
  [
    'claims no commit after a failure without a rollback',
    releasing,
    failed(false),
    'b failed, runs none',
  ],
  [
    'does not retry for the values that the attempt has generated',
    releasing,
    { ...failed(true), valuesRevision: 7 },
    'b failed, runs a',
  ],
  ['keeps following a paused release', releasing, stalled, 'b deploying, runs a'],
  [
    'lets a fix replace a paused release',
    releasing,
    { ...stalled, ...found('c') },
    'c deploying new, runs none',
  ],
  ['leaves a failed commit', at('failed'), found('b'), 'b failed, runs a'],
  ['retries a failed commit on request', at('failed'), found('b', 1), 'b deploying new, runs a'],
  [
    'does not retry a commit that fails during the request',
    building,
    { ...found('b', 1), ...ended({ kind: 'failed', message: '' }) },
    'b failed, runs a',
  ],
  [
    'plans a waiting commit again with a value that it lacks',
    at('waiting', { missingValues: ['OTHER', 'STORED'] }),
    { valuesRevision: 7 },
    'b deploying new, runs a',
  ],
  [
    'retries a failed commit with a value that it lacks',
    at('failed', { missingValues: ['STORED'] }),
    { valuesRevision: 7 },
    'b deploying new, runs a',
  ],
  [
    'does not retry a commit that has already had the stored value',
    at('failed', { missingValues: ['STORED'], valuesRevision: 7 }),
    { valuesRevision: 7 },
    'b failed, runs a',
  ],
  [
    'does not retry a commit for a value that it does not lack',
    at('failed', { missingValues: ['OTHER'] }),
    { valuesRevision: 7 },
    'b failed, runs a',
  ],
  [
    'does not release a commit that was rolled back again for new values',
    at('failed', { release: 2 }),
    { ...failed(true), valuesRevision: 7 },
    'b failed, runs a',
  ],
  ['does not revert drift on request', at('deployed'), found('b', 1), 'b deployed, runs a'],
  [
    'does not deploy new values without a request',
    at('deployed'),
    { valuesRevision: 7 },
    'b deployed, runs a',
  ],
  [
    'deploys new values on request',
    at('deployed'),
    { ...found('b', 1), valuesRevision: 7 },
    'b deploying new, runs a',
  ],
  ['delays a retry', at('retrying', { retries: 2 }), { idleMs: 29_000 }, 'b retrying, runs a'],
  [
    'retries after the delay',
    at('retrying', { retries: 2 }),
    { idleMs: 30_000 },
    'b deploying new, runs a',
  ],
];

for (const [title, before, facts, expected] of CASES) {
  test(`step() ${title}`, (t) => {
    const { commit, deployedCommit } =
      step(GitSource.fromPartial(before), { ...FACTS, ...facts }) ?? {};
    const state = `${commit?.hash} ${commit?.state} ${commit?.attempt}`.trim();
    t.is(`${state}, runs ${deployedCommit || 'none'}`, expected);
  });
}

test('step() ends following only for a stack that has existed', (t) => {
  const facts = { ...FACTS, isStackAbsent: true };
  t.is(step(GitSource.fromPartial(at('deployed')), facts), undefined);
  t.truthy(step(GitSource.fromPartial({ ...at('failed'), hasDeployed: false }), facts));
});

test('step() records a repeated failure of the poll once', (t) => {
  const poll = (message: string) =>
    ({ syncs: 0, result: { kind: 'unreachable', message } }) as const;
  const first = step(GitSource.fromPartial(at('deployed')), { ...FACTS, poll: poll('after 3 ms') });
  t.deepEqual(first?.accessFailure, { kind: 'unreachable', message: 'after 3 ms', sinceMs: 1_000 });
  t.deepEqual(first && step(first, { ...FACTS, nowMs: 9_000, poll: poll('after 4 ms') }), first);
});
