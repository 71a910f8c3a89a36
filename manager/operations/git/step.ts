// Decides the next state of a followed branch. The runner stores that state, and then starts or stops the attempt that it names.

import { doubledMs } from '../../../shared/async/backoff.ts';
import type { CommitState } from '../../../shared/docker/api/git.ts';
import { GitCommit, type GitSource } from '../../../shared/gen/shoal/v1/objects.ts';
import type { BuiltImages, Outcome, PollResult } from '../../../shared/git/protocol.ts';
import { unreachable } from '../../../shared/unreachable.ts';
import { commitState, withoutAttempt } from '../../model/services/git-sources.ts';

/** An attempt that this leader has started. */
export type Run = Readonly<{
  attempt: string;
  subject: string;
  log: readonly string[];
  /** Set once the attempt has ended. */
  outcome?: Outcome | undefined;
  images?: BuiltImages | undefined;
}>;

/** `syncs` is the value of `syncsRequested` at the start of the poll. */
export type Poll = Readonly<{ syncs: number; result: PollResult }>;

/** The state of a commit's release, together with its automatic rollback. `keeps` is set if the earlier commit runs again. */
export type ReleaseProgress =
  | Readonly<{ kind: 'running' | 'deployed' }>
  | Readonly<{ kind: 'stalled'; message: string }>
  | Readonly<{ kind: 'failed'; message: string; keeps: boolean }>;

export type Facts = Readonly<{
  nowMs: number;
  /** A poll that has finished, and that is not recorded yet. */
  poll?: Poll | undefined;
  run?: Run | undefined;
  /** The time since this leader's last attempt for the stack has ended. */
  idleMs: number;
  /** Set if the commit has a release. */
  release?: ReleaseProgress | undefined;
  valuesRevision: number;
  /** Reports whether the stack has stored one of `GitCommit.missingValues`. */
  hasValue(name: string): boolean;
  /** Whether the stack has neither services nor releases. */
  isStackAbsent: boolean;
  /** Whether another stack is downloading or building, or a release of this stack is advancing. */
  isBusy: boolean;
  /** Returns why the stack must not be deployed from Git, if there is a reason. */
  obstacle(): string | undefined;
  /** Returns the id and the node of a new attempt. */
  newAttempt(): Readonly<{ attempt: string; nodeId: string }>;
}>;

const MAX_MISSING_VALUES = 200;
const RETRY_PAUSES = { firstMs: 15_000, lastMs: 120_000 };

/** Returns the next state, or undefined if the stack was removed and no longer follows the branch. */
export function step(source: GitSource, facts: Facts): GitSource | undefined {
  if (source.hasDeployed && facts.isStackAbsent) return undefined;
  const isSynced = facts.poll?.result.kind === 'found' && facts.poll.syncs > source.syncsDone;
  const observed = withResults(source, facts);
  if (source.paused !== '') return observed;
  // A failure that is new in this step is the answer to the request.
  const repeats = isSynced && observed.commit?.state === source.commit?.state;
  return started(queued(observed, facts, repeats), facts);
}

/** Returns the first half of a step, in which the commit has its final log and has not been replaced by a newer one. */
export function withResults(source: GitSource, facts: Facts): GitSource {
  return withRelease(withRun(withPoll(source, facts), facts), facts);
}

function withPoll(source: GitSource, { poll, nowMs }: Facts): GitSource {
  if (poll === undefined) return source;
  const { result } = poll;
  const polled = { ...source, syncsDone: Math.max(source.syncsDone, poll.syncs) };
  if (result.kind === 'found') return { ...polled, head: result.hash, accessFailure: undefined };
  const earlier = source.accessFailure;
  // The wording can differ in each poll, which must not cost a write.
  if (earlier?.kind === result.kind && poll.syncs <= source.syncsDone) return polled;
  return { ...polled, accessFailure: { ...result, sinceMs: earlier?.sinceMs ?? nowMs } };
}

function withRun(source: GitSource, { run, nowMs }: Facts): GitSource {
  const { commit } = source;
  if (commit === undefined || commit.attempt === '') return source;
  // An earlier leader has started the attempt.
  if (run?.attempt !== commit.attempt) return withoutAttempt(source);
  const { outcome, log, images = commit.images } = run;
  const shown = { ...commit, subject: run.subject || commit.subject, log: [...log], images };
  if (outcome === undefined) return { ...source, commit: shown };
  const ended = { ...shown, attempt: '' };
  if (commit.release > 0) return { ...source, commit: ended };
  switch (outcome.kind) {
    case 'done':
      return deployed(source, ended, nowMs);
    case 'failed':
      return {
        ...source,
        commit: lacking(inState(ended, 'failed', nowMs, outcome.message), outcome),
      };
    case 'moved':
      return { ...source, head: outcome.hash, commit: inState(ended, 'queued', nowMs) };
    case 'waiting': {
      const asked = { questions: [...outcome.questions], plan: [...outcome.plan] };
      return {
        ...source,
        commit: lacking({ ...inState(ended, 'waiting', nowMs), ...asked }, outcome),
      };
    }
    case 'retry': {
      const sinceMs = commit.retries > 0 ? commit.sinceMs : nowMs;
      const retrying = inState(ended, 'retrying', sinceMs, outcome.message);
      return { ...source, commit: { ...retrying, retries: commit.retries + 1 } };
    }
    default:
      return unreachable(outcome);
  }
}

function lacking(
  commit: GitCommit,
  outcome: Readonly<{ missingValues?: readonly string[] }>,
): GitCommit {
  return { ...commit, missingValues: (outcome.missingValues ?? []).slice(0, MAX_MISSING_VALUES) };
}

/** Only the release decides whether its commit has succeeded. The attempt ends first, so that its log is complete. */
function withRelease(source: GitSource, { release, nowMs }: Facts): GitSource {
  const { commit } = source;
  if (commit?.state !== 'deploying' || commit.attempt !== '' || release === undefined)
    return source;
  if (release.kind === 'deployed') return deployed(source, commit, nowMs);
  if (release.kind !== 'failed') {
    const message = release.kind === 'stalled' ? release.message : '';
    return { ...source, commit: { ...commit, message } };
  }
  const failed = inState(commit, 'failed', nowMs, release.message);
  return { ...source, commit: failed, deployedCommit: release.keeps ? source.deployedCommit : '' };
}

function deployed(source: GitSource, commit: GitCommit, nowMs: number): GitSource {
  return {
    ...source,
    // An approval covers one deployment.
    commit: { ...inState(commit, 'deployed', nowMs), approval: undefined, images: {} },
    deployedCommit: commit.hash,
    hasDeployed: true,
    images: commit.images,
  };
}

/** Queues the newest commit, or the same one again. `isSynced` is set if a user has requested the poll. */
function queued(source: GitSource, facts: Facts, isSynced: boolean): GitSource {
  const { head, commit } = source;
  const isStalled = facts.release?.kind === 'stalled' && commit?.attempt === '';
  if (head === '' || (commit?.state === 'deploying' && !isStalled)) return source;
  if (commit?.hash !== head)
    return withCommit(source, requeued(GitCommit.fromPartial({ hash: head }), facts.nowMs));
  if (!isDue(commit, facts, isSynced)) return source;
  const again = commit.retries > 0 ? { ...commit, state: 'queued' } : requeued(commit, facts.nowMs);
  return { ...source, commit: again };
}

function isDue(commit: GitCommit, facts: Facts, isSynced: boolean): boolean {
  const { valuesRevision, idleMs, hasValue } = facts;
  const hasNewValues = commit.valuesRevision !== valuesRevision;
  switch (commitState(commit)) {
    case 'retrying':
      return isSynced || idleMs >= doubledMs(commit.retries, RETRY_PAUSES);
    case 'failed':
    case 'waiting':
      // A commit whose release has failed lacks no value, so only a request puts it into production again.
      return isSynced || (hasNewValues && commit.missingValues.some(hasValue));
    case 'deployed':
      // Values often change in several steps, so only a request deploys them.
      return isSynced && hasNewValues;
    default:
      return false;
  }
}

function started(source: GitSource, facts: Facts): GitSource {
  const { commit } = source;
  if (commit?.state !== 'queued' || commit.hash !== source.head || facts.isBusy) return source;
  // The poll that a user has requested can find a newer commit.
  if (source.syncsRequested > source.syncsDone) return source;
  const fresh = { ...commit, valuesRevision: facts.valuesRevision, log: [] };
  const obstacle = facts.obstacle();
  if (obstacle !== undefined)
    return { ...source, commit: inState(fresh, 'failed', facts.nowMs, obstacle) };
  const { attempt, nodeId } = facts.newAttempt();
  return { ...source, nodeId, commit: { ...fresh, state: 'deploying', attempt } };
}

/** Replaces the commit. If the earlier one has an unfinished release, it is then unknown which commit the stack runs. */
export function withCommit(source: GitSource, commit: GitCommit | undefined): GitSource {
  const isUnfinished = source.commit?.state === 'deploying' && source.commit.release > 0;
  return { ...source, commit, deployedCommit: isUnfinished ? '' : source.deployedCommit };
}

/** Returns a commit that waits for a new attempt. It keeps its approval. */
export function requeued(commit: GitCommit, nowMs: number): GitCommit {
  return { ...inState(commit, 'queued', nowMs), attempt: '', release: 0, log: [] };
}

function inState(commit: GitCommit, state: CommitState, sinceMs: number, message = ''): GitCommit {
  return {
    ...commit,
    state,
    sinceMs,
    message,
    retries: 0,
    questions: [],
    plan: [],
    missingValues: [],
  };
}
