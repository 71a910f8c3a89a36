import { aborted } from '../../../shared/async/abort.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import { reasonText } from '../../../shared/reasons/text.ts';
import type { AssignmentSet } from './assignment-set.ts';
import {
  admitAfterBoot,
  type DiskState,
  isOnItsOwn,
  SEARCH_MS,
  type Search,
} from './boot-admission.ts';
import type { OwnItems, ReadOwnItems } from './saved-items.ts';
import type { TaskContainerDeps } from './task-container.ts';

export type BootGateDeps = Readonly<{
  /** Returns the time since shoald started. If omitted, the search begins with `run`. */
  uptimeMs?(): number;
  /** If omitted, the disk counts as unchecked. */
  diskState?(): DiskState;
  /** If omitted, the host has no manager. */
  readOwnItems?: ReadOwnItems;
  volumeCopies?: TaskContainerDeps['volumeCopies'];
  clock: Clock;
  log: Log;
}>;

/** Called when the node begins to use its saved assignments, and again if the store of its manager responds later. */
type UseSaved = (own: OwnItems | undefined) => void;

const POLL_MS = 250;
/** Interval at which a waiting task is checked and a failed manager is asked, after the search has ended. */
const SLOW_POLL_MS = 2_000;
/** The search lasts at least this long after the adoption, so that it includes a check-in even if shoald starts slowly. */
const MIN_SEARCH_MS = 4_000;
/** Time of the search after which tasks no longer wait for this host's manager, which first loads its log. */
const STORE_WAIT_MS = 3 * SEARCH_MS;

/** Collects the facts for `admitAfterBoot`, and holds tasks until it admits them. */
export class BootGate {
  readonly #set: AssignmentSet;
  readonly #deps: BootGateDeps;
  readonly #waiting = new Set<string>();
  readonly #wakers = new Set<AbortController>();
  #leader: Search['leader'] = 'none';
  #searchStartMs = 0;
  #seenMs: number | undefined;
  /** Whether the set has its final content, either from a session or from the disk and this host's manager. */
  #isPrepared = false;
  #hasHadLeader = false;
  #stopped: ReadonlySet<string> = new Set();
  #closed: AbortSignal | undefined;

  constructor(set: AssignmentSet, deps: BootGateDeps) {
    this.#set = set;
    this.#deps = deps;
  }

  /** Whether the node has the assignments of an open session. */
  get hasLeader(): boolean {
    return this.#leader === 'current';
  }

  isWaiting(taskId: string): boolean {
    return this.#waiting.has(taskId);
  }

  setLeader(leader: Search['leader']): void {
    if (this.hasLeader) this.#searchStartMs = this.#deps.clock.monotonicMs();
    this.#leader = leader;
    if (this.hasLeader) {
      this.#hasHadLeader = true;
      this.#isPrepared = true;
      this.#stopped = new Set();
    }
    this.wake();
  }

  seen(atMs: number): void {
    this.#seenMs = Math.max(this.#seenMs ?? atMs, atMs);
    this.wake();
  }

  /** Checks the waiting tasks again. */
  wake(): void {
    for (const waker of this.#wakers) waker.abort();
  }

  /** Looks for a leader, and falls back to the saved assignments. No task is admitted after the signal has aborted. */
  async run(useSaved: UseSaved, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#deps;
    const isOver = () => signal.aborted || this.#hasHadLeader;
    this.#closed = signal;
    const elapsedMs = Math.min(this.#deps.uptimeMs?.() ?? 0, SEARCH_MS - MIN_SEARCH_MS);
    this.#searchStartMs = clock.monotonicMs() - elapsedMs;
    // A node that joins has nothing to fall back to.
    while (this.#set.revision > 0 && !isOver()) {
      if (isOnItsOwn(this.#search())) {
        const own = await this.#readStore(signal);
        if (isOver()) return;
        const isLate = !this.#isPrepared && this.#search().searchMs >= STORE_WAIT_MS;
        if (own !== 'failed' || isLate) {
          if (!this.#isPrepared) log.warn('no leader was found, using the saved assignments');
          const items = own === 'failed' ? undefined : own;
          this.#stopped = new Set(items?.summary.stoppedTaskIds);
          useSaved(items);
          this.#isPrepared = true;
          this.wake();
          if (own !== 'failed') return;
        }
      }
      const isSlow = this.#isPrepared || this.#search().disk === 'restored';
      await sleepOrAbort(clock, isSlow ? SLOW_POLL_MS : POLL_MS, signal);
    }
  }

  /** Implements `RunnerDeps.untilAdmitted`. */
  async untilAdmitted(
    task: () => Task,
    note: (why: Reason) => void,
    signal: AbortSignal,
  ): Promise<'confirmed' | 'leaderless'> {
    const { id, serviceName } = task();
    let noted: Reason | undefined;
    this.#waiting.add(id);
    try {
      for (;;) {
        const waker = new AbortController();
        this.#wakers.add(waker);
        try {
          const outdatedVolume = this.hasLeader ? undefined : await this.#outdatedVolume(task());
          // The facts have changed during the check of the volumes.
          if (waker.signal.aborted) continue;
          const decision = this.#decide(task(), outdatedVolume);
          signal.throwIfAborted();
          if (decision.kind === 'start' && !this.#closed?.aborted)
            return this.hasLeader ? 'confirmed' : 'leaderless';
          if (decision.kind === 'wait' && !sameValue(decision.reason, noted)) {
            noted = decision.reason;
            const fields = { task: id, service: serviceName, reason: reasonText(noted) };
            this.#deps.log.info('a task waits after the boot', fields);
            note(noted);
          }
          await this.#pause(AbortSignal.any([signal, waker.signal]));
        } finally {
          this.#wakers.delete(waker);
        }
      }
    } finally {
      this.#waiting.delete(id);
    }
  }

  /** A closed gate sets no timer, because its tasks belong to the next `TaskManager`. */
  #pause(signal: AbortSignal): Promise<void> {
    if (this.#closed?.aborted) return aborted(signal);
    return sleepOrAbort(this.#deps.clock, SLOW_POLL_MS, signal);
  }

  /** The leader retires and replaces copies over a connection of its own, so their marks can be newer than the assignments. */
  async #outdatedVolume(task: Task): Promise<string | undefined> {
    for (const use of task.localVolumes?.uses ?? []) {
      const problem = this.#deps.volumeCopies?.restartProblem?.(use.name, use);
      if ((await problem?.catch(messageOf)) !== undefined) return use.name;
    }
    return undefined;
  }

  #decide(task: Task, outdatedVolume: string | undefined) {
    const nowMs = this.#deps.clock.monotonicMs();
    return admitAfterBoot(task, {
      ...this.#search(),
      ...(!this.#isPrepared && { leader: 'expected' }),
      contactAgeMs: this.#seenMs === undefined ? undefined : nowMs - this.#seenMs,
      isStopped: this.#stopped.has(task.id),
      outdatedVolume,
      hasSecret: (id) => this.#set.secret(id) !== undefined,
    });
  }

  #search(): Search {
    return {
      leader: this.#leader,
      searchMs: this.#deps.clock.monotonicMs() - this.#searchStartMs,
      disk: this.#deps.diskState?.() ?? 'unchecked',
    };
  }

  async #readStore(signal: AbortSignal): Promise<OwnItems | 'failed' | undefined> {
    const taskIds = this.#set.tasks().map(({ id }) => id);
    try {
      return await this.#deps.readOwnItems?.({ taskIds, revision: this.#set.revision }, signal);
    } catch (error) {
      this.#deps.log.debug('cannot read the store of the local manager', {
        error: messageOf(error),
      });
      return 'failed';
    }
  }
}
