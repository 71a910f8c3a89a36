import { backoffMs } from '../../../shared/async/backoff.ts';
import { type Clock, sleep, sleepOrAbort, type Timer } from '../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { TaskStatusReport } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import type { TaskStatusBatch } from '../../../shared/gen/shoal/v1/peer.ts';
import type { TaskStatusChange } from '../../../shared/gen/shoal/v1/store.ts';
import type { Log } from '../../../shared/log.ts';
import { MAX_EXITS } from '../../../shared/model/service/restart-policy.ts';
import type { Random } from '../../../shared/random.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import { encodeReason } from '../../../shared/reasons/encoding.ts';
import { taskReason } from '../../../shared/reasons/read.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import type { ReadView } from '../../store/types.ts';
import type { DispatcherSession } from './session.ts';
import { hasStoredWrites } from './stored-description.ts';

/**
 * Average interval between batches under sustained load. Each batch is a Raft entry on every manager's disk, and when
 * many tasks start, the overhead per entry costs more CPU than the statuses do.
 */
const BATCH_PERIOD_MS = 80;
/** Number of batches that are sent without delay after a quiet period, because task starts and updates wait for them. */
const BURST_BATCHES = 4;
/** Maximum number of changes per batch. */
const BATCH_MAX_CHANGES = 1_000;
/**
 * Maximum number of unsent changes per session. A node runs a few hundred tasks, so exceeding it indicates a faulty
 * agent.
 */
const SESSION_MAX_CHANGES = 10_000;
const RETRY = { firstMs: 100, lastMs: 2_000 };

export type StatusRelayDeps = Readonly<{
  view: ReadView;
  /** Resolves when the replica has applied everything that was committed before the call. */
  barrier: (signal: AbortSignal) => Promise<unknown>;
  /** Sends a batch to the leader, and resolves when it is committed. */
  send: (batch: TaskStatusBatch, signal: AbortSignal) => Promise<void>;
  clock: Clock;
  random: Random;
  log: Log;
}>;

/** Maximum length of a status message or error. These can contain process output of any length. */
const TEXT_MAX_CHARACTERS = 2_048;

/** Maximum time for which statuses wait until their node's description is stored. */
export const DESCRIPTION_WAIT_MS = 5_000;

type Pending = { sequence: number; changes: Map<string, TaskStatusChange>; sinceMs: number };
type SessionBatch = Readonly<{ session: DispatcherSession; pending: Pending }>;

/**
 * Relays task statuses from agents to the leader in batches, and acknowledges them once they are committed. Queues only
 * the latest status of each task. Ignores statuses for tasks of other nodes.
 */
export class StatusRelay {
  readonly #deps: StatusRelayDeps;
  readonly #pending = new Map<DispatcherSession, Pending>();
  readonly #wakeup = new WakeSignal();

  constructor(deps: StatusRelayDeps) {
    this.#deps = deps;
  }

  add(session: DispatcherSession, report: TaskStatusReport): void {
    const sinceMs = this.#deps.clock.monotonicMs();
    const pending = this.#pending.get(session) ?? { sequence: 0, changes: new Map(), sinceMs };
    pending.sequence = Math.max(pending.sequence, report.sequence);
    for (const { taskId, status } of report.changes) {
      if (status !== undefined) pending.changes.set(taskId, { taskId, status: truncated(status) });
    }
    if (pending.changes.size > SESSION_MAX_CHANGES) {
      this.#pending.delete(session);
      const why = `more than ${SESSION_MAX_CHANGES} task status updates from this node are waiting to be sent to the leader`;
      session.close(new ShoalError('resource-exhausted', why));
      return;
    }
    this.#pending.set(session, pending);
    this.#wakeup.notify();
  }

  /** Continues with the statuses that wait for a node's description. Call it when the reported or the stored one changes. */
  recheck(session: DispatcherSession): void {
    if (this.#pending.has(session)) this.#wakeup.notify();
  }

  /** Drops the unsent statuses of a session. The agent reports them again in its next session. */
  forget(session: DispatcherSession): void {
    this.#pending.delete(session);
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, random, log } = this.#deps;
    let failures = 0;
    let alarm: Timer | undefined;
    signal.addEventListener('abort', () => alarm?.cancel(), { once: true });
    let nextAtMs = Number.NEGATIVE_INFINITY;
    while (!signal.aborted) {
      await this.#wakeup.wait(signal);
      const taken: SessionBatch[] = [];
      try {
        // Even without a delay, the timer lets reports that have already arrived join the batch.
        await sleep(clock, Math.max(0, nextAtMs - clock.monotonicMs()), signal);
        const burstFromMs = clock.monotonicMs() - (BURST_BATCHES - 1) * BATCH_PERIOD_MS;
        nextAtMs = Math.max(nextAtMs, burstFromMs) + BATCH_PERIOD_MS;
        this.#wakeup.clear();
        taken.push(...this.#take());
        await this.#relay(taken, signal);
        failures = 0;
        alarm?.cancel();
        if (this.#pending.entries().some(([session, pending]) => this.#isDue(session, pending)))
          this.#wakeup.notify();
        else if (this.#pending.size > 0)
          alarm = clock.after(RETRY.lastMs, () => this.#wakeup.notify());
      } catch (error) {
        if (signal.aborted) return;
        this.#requeue(taken);
        failures += 1;
        const code = error instanceof ShoalError ? error.code : 'internal';
        log.debug('failed to report task statuses, retrying', { code, error: messageOf(error) });
        await sleepOrAbort(clock, backoffMs(failures, RETRY, random), signal);
        this.#wakeup.notify();
      }
    }
  }

  /**
   * Takes the next batch of task statuses. A session in the batch contributes all of its pending statuses, so that one
   * sequence number acknowledges them all.
   */
  #take(): SessionBatch[] {
    const taken: SessionBatch[] = [];
    let count = 0;
    for (const [session, pending] of this.#pending) {
      if (!this.#isDue(session, pending)) continue;
      count += pending.changes.size;
      // Exceeding the limit would cost a second Raft entry for the few remaining statuses.
      if (count > BATCH_MAX_CHANGES && taken.length > 0) break;
      taken.push({ session, pending });
      this.#pending.delete(session);
    }
    return taken;
  }

  /**
   * Reports whether a session's statuses can be sent. The managers replace a task when they learn of its exit, so they must
   * know before then what it has written. The node's description reaches the leader separately, in a liveness digest.
   */
  #isDue({ nodeId, hello }: DispatcherSession, { sinceMs }: Pending): boolean {
    const { view, clock } = this.#deps;
    const isLate = clock.monotonicMs() >= sinceMs + DESCRIPTION_WAIT_MS;
    return isLate || hasStoredWrites(view, nodeId, hello?.description);
  }

  #requeue(taken: readonly SessionBatch[]): void {
    for (const { session, pending } of taken) {
      if (session.isClosed) continue;
      const newer = this.#pending.get(session);
      const changes = new Map([...pending.changes, ...(newer?.changes ?? [])]);
      this.#pending.set(session, {
        ...pending,
        sequence: newer?.sequence ?? pending.sequence,
        changes,
      });
    }
  }

  async #relay(taken: readonly SessionBatch[], signal: AbortSignal): Promise<void> {
    let changes = this.#ownTaskChanges(taken);
    // An unknown task may have been sent to the node by a manager that is ahead of this replica.
    if (changes.length < taken.reduce((count, { pending }) => count + pending.changes.size, 0)) {
      await this.#deps.barrier(signal);
      changes = this.#ownTaskChanges(taken);
    }
    for (let at = 0; at < changes.length; at += BATCH_MAX_CHANGES) {
      await this.#deps.send({ changes: changes.slice(at, at + BATCH_MAX_CHANGES) }, signal);
    }
    for (const { session, pending } of taken) session.acknowledge(pending.sequence);
  }

  #ownTaskChanges(taken: readonly SessionBatch[]): TaskStatusChange[] {
    const { view } = this.#deps;
    const changes: TaskStatusChange[] = [];
    for (const { session, pending } of taken) {
      for (const change of pending.changes.values()) {
        if (view.get('task', change.taskId)?.nodeId === session.nodeId) changes.push(change);
      }
    }
    return changes;
  }
}

function truncated(status: TaskStatus): TaskStatus {
  if (status.exits === undefined) return withShortTexts(status);
  const statuses = status.exits.statuses
    .slice(-MAX_EXITS)
    .map((exit) => withShortTexts({ ...exit, exits: undefined }));
  return { ...withShortTexts(status), exits: { statuses } };
}

function withShortTexts(status: TaskStatus): TaskStatus {
  const { message, err, reason } = status;
  const reasonLength = reason
    ? reason.code.length + reason.fields.length + reason.textHash.length
    : 0;
  if (Math.max(message.length, err.length, reasonLength) <= TEXT_MAX_CHARACTERS) return status;
  const clip = (text: string) => text.slice(0, TEXT_MAX_CHARACTERS);
  // The fields of the code contain the same long text, so they are shortened too.
  const known = taskReason(status);
  const texts = { message: clip(message), err: clip(err) };
  // JSON needs six characters for a control character, so a field can have to be much shorter than the text.
  const code = [TEXT_MAX_CHARACTERS, TEXT_MAX_CHARACTERS / 8]
    .map((length) => known && encodeReason(clipReason(known, length), texts.err || texts.message))
    .find((one) => one !== undefined && one.fields.length <= 2 * TEXT_MAX_CHARACTERS);
  return { ...status, ...texts, reason: code };
}

function clipReason(reason: Reason, length: number): Reason {
  const fields = Object.entries(reason).map(([name, value]) => [
    name,
    typeof value === 'string' ? value.slice(0, length) : value,
  ]);
  return Object.fromEntries(fields) as Reason;
}
