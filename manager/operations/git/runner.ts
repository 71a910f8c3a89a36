import { Limiter } from '../../../shared/async/limiter.ts';
import { sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { GitSource, Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isDown } from '../../../shared/model/node/down.ts';
import { maskOf } from '../../../shared/text/mask.ts';
import type { NodeGet } from '../../../shared/volumes/node-report.ts';
import type { Control } from '../../api/control/control.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import { logActions } from '../../model/services/git-logs.ts';
import { sourceActions, unfollowActions } from '../../model/services/git-sources.ts';
import { stateOf } from '../../model/services/releases.ts';
import { hasValue, valuesRevision } from '../../model/services/stack-values.ts';
import { valueMasksOf } from '../../model/services/value-masks.ts';
import { isDrill } from '../../model/volumes/drill.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import { historyOf, servicesOf } from '../releases/history.ts';
import { deployOn, pollOn } from './node-calls.ts';
import { obstacleOf, releaseProgress } from './observe.ts';
import { appendLog, storedOutcome } from './output.ts';
import { pollIntervals } from './pace.ts';
import { type Facts, type Poll, type Run, step, withResults } from './step.ts';

export type GitDeps = LeaderDeps &
  Readonly<{
    consensus: Pick<Consensus, 'status'>;
    control: Pick<Control, 'exclusively'>;
    getFromNode: NodeGet;
  }>;

/** The loop runs at least at this interval while a stack follows a branch. It is also the minimum time between two writes of a log. */
const TICK_MS = 2_000;
const CONCURRENT_POLLS = 4;

/** What this leader knows about a followed branch besides its record. */
type Follower = {
  polledAtMs: number;
  /** When a poll has last failed to reach the server. */
  outageAtMs: number;
  isPolling: boolean;
  /** `target` is what the poll has read, because the settings can change in the meantime. */
  poll: (Poll & Readonly<{ target: unknown }>) | undefined;
  run: Run | undefined;
  stop: AbortController | undefined;
  endedAtMs: number;
  /** The output that `run` gets at the next tick. */
  log: readonly string[];
  loggedAtMs: number;
};

/** Runs the leader loop that polls the followed branches and deploys their commits. Without such a branch, it has no timer. */
export function runGit(deps: GitDeps, signal: AbortSignal): Promise<void> {
  return new GitLoop(deps, signal).run();
}

class GitLoop {
  readonly #deps: GitDeps;
  readonly #signal: AbortSignal;
  readonly #wake = new WakeSignal();
  readonly #followers = new Map<string, Follower>();
  readonly #polls = new Limiter(CONCURRENT_POLLS);
  readonly #calls = new Set<Promise<void>>();

  constructor(deps: GitDeps, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
  }

  async run(): Promise<void> {
    const { store, clock, log } = this.#deps;
    const unsubscribe = store.onCommit(({ changes }) => {
      const follows = store.count('gitSource') > 0;
      if (changes.some(({ table }) => table === 'gitSource' || (follows && table === 'release')))
        this.#wake.notify();
    });
    try {
      while (!this.#signal.aborted) {
        let hasFailed = false;
        const stacks = [
          ...this.#followers.keys(),
          ...[...store.all('gitSource')].map(({ id }) => id),
        ];
        const report = (error: unknown, stack?: string) => {
          hasFailed = true;
          if (!this.#signal.aborted)
            log.warn('cannot advance a deployment from Git', { stack, error: messageOf(error) });
        };
        for (const stack of new Set(stacks))
          await this.#advance(stack).catch((error: unknown) => report(error, stack));
        let waitMs = TICK_MS;
        try {
          waitMs = this.#startPolls();
        } catch (error) {
          report(error);
        }
        if (hasFailed) await sleepOrAbort(clock, TICK_MS, this.#signal);
        const timer =
          this.#followers.size > 0 ? clock.after(waitMs, () => this.#wake.notify()) : undefined;
        await this.#wake.wait(this.#signal);
        timer?.cancel();
      }
    } finally {
      unsubscribe();
      await Promise.all(this.#calls);
    }
  }

  async #advance(stack: string): Promise<void> {
    const { store, control } = this.#deps;
    const follower = this.#followerOf(stack);
    const { poll } = follower;
    const decide = () => {
      const source = store.get('gitSource', stack);
      if (source === undefined) return { actions: [] };
      const facts = this.#facts(source, follower, poll);
      const next = step(source, facts);
      if (next === undefined) return { actions: unfollowActions(store, stack) };
      const actions = [
        ...(sameValue(source, next) ? [] : sourceActions(next)),
        ...logActions(store, stack, withResults(source, facts).commit),
      ];
      return { source, next, actions };
    };
    if (decide().actions.length > 0) {
      // Under the lock, no write of this loop makes a release or a user's request fail with a version conflict.
      await control.exclusively(async ({ writer }) => {
        const { source, next, actions } = decide();
        if (actions.length === 0) return;
        await writer.write(actions, this.#signal);
        if (next?.commit?.attempt && next.commit.attempt !== source?.commit?.attempt)
          this.#start(next, follower);
      }, this.#signal);
    }
    if (follower.poll === poll) follower.poll = undefined;
    const source = store.get('gitSource', stack);
    if (follower.run?.attempt !== source?.commit?.attempt) follower.stop?.abort();
    if (source === undefined) this.#followers.delete(stack);
  }

  #followerOf(stack: string): Follower {
    const never = Number.NEGATIVE_INFINITY;
    const follower = this.#followers.get(stack) ?? {
      ...{ polledAtMs: never, outageAtMs: never, isPolling: false, poll: undefined },
      ...{ run: undefined, stop: undefined, endedAtMs: never, log: [], loggedAtMs: never },
    };
    this.#followers.set(stack, follower);
    const nowMs = this.#deps.clock.monotonicMs();
    if (
      follower.run &&
      follower.run.log !== follower.log &&
      nowMs >= follower.loggedAtMs + TICK_MS
    ) {
      follower.run = { ...follower.run, log: follower.log };
      follower.loggedAtMs = nowMs;
    }
    return follower;
  }

  #facts(source: GitSource, { run, endedAtMs }: Follower, poll: Follower['poll']): Facts {
    const { store, clock, random } = this.#deps;
    const { id: stack, commit } = source;
    const [newest] = historyOf(store, stack);
    const isBuilding = (other: GitSource) =>
      other.id !== stack && Boolean(other.commit?.attempt) && other.commit?.release === 0;
    return {
      nowMs: clock.now(),
      poll: sameValue(poll?.target, targetOf(source)) ? poll : undefined,
      run,
      idleMs: clock.monotonicMs() - endedAtMs,
      release: commit?.release ? releaseProgress(store, stack, commit.release) : undefined,
      valuesRevision: valuesRevision(store, stack),
      hasValue: (name) => hasValue(store, stack, name),
      isStackAbsent: newest === undefined && servicesOf(store, stack).size === 0,
      isBusy:
        (newest !== undefined && stateOf(newest) === 'deploying') ||
        [...store.all('gitSource')].some(isBuilding),
      obstacle: () => obstacleOf(store, stack),
      newAttempt: () => ({ attempt: newId(random), nodeId: this.#builderOf(source).id }),
    };
  }

  /** Starts the polls that are due, and returns the time until the next round. */
  #startPolls(): number {
    const { store, clock } = this.#deps;
    if (isDrill(store)) return TICK_MS;
    const nowMs = clock.monotonicMs();
    const branches = [...this.#followers].flatMap(([stack, follower]) => {
      const source = store.get('gitSource', stack);
      return source ? { source, follower, sinceOutageMs: nowMs - follower.outageAtMs } : [];
    });
    const intervals = pollIntervals(branches, clock.now());
    let waitMs = TICK_MS;
    for (const { source, follower } of branches) {
      const intervalMs = intervals.get(source.id);
      if (intervalMs === undefined || follower.isPolling || follower.poll) continue;
      const dueInMs = follower.polledAtMs + intervalMs - nowMs;
      if (dueInMs <= 0 || source.syncsRequested > source.syncsDone) this.#poll(source, follower);
      else waitMs = Math.min(waitMs, Math.ceil(dueInMs));
    }
    return waitMs;
  }

  #poll(source: GitSource, follower: Follower): void {
    const { clock, getFromNode } = this.#deps;
    const node = this.#ownNode();
    follower.isPolling = true;
    follower.polledAtMs = clock.monotonicMs();
    this.#track(async () => {
      const result = await this.#polls.run(() => pollOn(getFromNode, node, source, this.#signal));
      if (result.kind === 'unreachable') follower.outageAtMs = clock.monotonicMs();
      follower.poll = { syncs: source.syncsRequested, result, target: targetOf(source) };
      follower.isPolling = false;
    });
  }

  #start(source: GitSource, follower: Follower): void {
    const { store, clock, getFromNode } = this.#deps;
    const node = store.get('node', source.nodeId) ?? this.#ownNode();
    const stop = new AbortController();
    follower.stop?.abort();
    follower.stop = stop;
    follower.log = [];
    let run: Run = { attempt: source.commit?.attempt ?? '', subject: '', log: follower.log };
    follower.run = run;
    const secrets = new Set([source.credential?.token ?? '']);
    let mask = maskOf([...secrets]);
    this.#track(async () => {
      const signal = AbortSignal.any([this.#signal, stop.signal]);
      for await (const event of deployOn(getFromNode, node, source, signal)) {
        if (signal.aborted) return;
        // The attempt can generate values, and it still has those that a user replaces.
        const { secrets: stored = [] } = valueMasksOf(store, source.id) ?? {};
        if (!stored.every((secret) => secrets.has(secret))) {
          for (const secret of stored) secrets.add(secret);
          mask = maskOf([...secrets]);
        }
        const { lines, subject = run.subject, outcome, images = run.images } = event;
        if (lines) follower.log = appendLog(follower.log, lines, mask);
        if (event.images) this.#wake.notify();
        run = { ...(follower.run ?? run), subject, images };
        if (outcome) {
          run = { ...run, log: follower.log, outcome: storedOutcome(outcome, mask) };
          follower.endedAtMs = clock.monotonicMs();
        }
        follower.run = run;
      }
    });
  }

  /** Returns the manager of the last attempt, which has the build cache, unless it is unavailable or has just failed. */
  #builderOf({ nodeId, commit }: GitSource): Node {
    const { store, consensus } = this.#deps;
    const node = store.get('node', nodeId);
    const isActive = consensus
      .status()
      .members.some(({ member, active }) => member.nodeId === nodeId && active);
    return node && isActive && !isDown(node) && !commit?.retries ? node : this.#ownNode();
  }

  #ownNode(): Node {
    const { members, raftId } = this.#deps.consensus.status();
    const own = members.find(({ member }) => member.raftId === raftId);
    const node = this.#deps.store.get('node', own?.member.nodeId ?? '');
    if (node === undefined) throw new Error('the node of this manager is not registered yet');
    return node;
  }

  /** Runs a call to a node in the background, and a round after it. */
  #track(call: () => Promise<void>): void {
    const running = call().finally(() => {
      this.#calls.delete(running);
      this.#wake.notify();
    });
    this.#calls.add(running);
  }
}

function targetOf({ settings, credential, meta }: GitSource): unknown {
  return [settings, credential, meta?.createdAtMs];
}
