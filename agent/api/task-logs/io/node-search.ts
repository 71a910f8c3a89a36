import { within } from '../../../../shared/async/within.ts';
import { type Clock, sleep } from '../../../../shared/clock.ts';
import type { TaskLogEntryJson } from '../../../../shared/docker/api/task-logs.ts';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import { logTimeMs } from '../../../containers/runtime/streams/logs.ts';
import type { TaskLog, TaskLogs } from '../../../containers/task-logs/types.ts';
import type { Records } from '../../log-search/node-route.ts';
import { later, mergeByTime, timeTextOfMs } from '../../log-search/order.ts';
import { TAIL_TOO_LARGE, Tail } from '../../log-search/tail.ts';
import { endMs, lanesOf } from '../lanes.ts';
import { type Grep, logFilter, type TaskLogQuery } from '../query.ts';
import { entryBytes, type Gap, type TaskLogRecord } from '../records.ts';
import type { NodeTaskLogs } from '../routes.ts';
import { type Entries, LogReader, type Search } from './log-reader.ts';
import { Scanner } from './scanner.ts';

type Logs = Pick<TaskLogs, 'list' | 'open'>;
type Batches = AsyncGenerator<readonly TaskLogRecord[]>;

const MAX_SEARCHES = 64;
const MAX_GAPS = 20;
const POLL_MS = 250;
/** The time that a search waits for lines that have a timestamp but are not written yet, before a follower takes over. */
const SETTLE_MS = 300;
/** A follower that reconnects reads this period again, for the same reason. */
const OVERLAP_MS = 5_000;
/** The tolerance for the recorded period of a log. */
const SLACK_MS = 60_000;
const HEARTBEAT_MS = 1_000;
const STALL_MS = 60_000;
/** Encoding a burst of lines takes a few milliseconds. The pause after it leaves most of the thread to other work. */
const BURST = { lines: 1_000, pauseMs: 10 };

/** Searches and follows the logs of the running and ended tasks on this node. */
export class NodeSearch implements NodeTaskLogs {
  readonly #logs: Logs;
  readonly #clock: Clock;
  readonly #scanner = new Scanner();
  #searches = 0;

  constructor(logs: Logs, clock: Clock) {
    this.#logs = logs;
    this.#clock = clock;
  }

  patternProblem(grep: Grep, signal: AbortSignal): Promise<string | undefined> {
    return this.#scanner.patternProblem(grep, signal);
  }

  async *read(asked: TaskLogQuery, signal: AbortSignal): Records<TaskLogRecord> {
    if (this.#searches >= MAX_SEARCHES) {
      throw new ShoalError('resource-exhausted', 'too many log searches are in progress');
    }
    const now = timeTextOfMs(this.#clock.now());
    const precedesFollower = asked.isFollowed && !asked.follow;
    const query = precedesFollower ? { ...asked, until: now } : asked;
    const gaps: Gap[] = [];
    const onGap = (Gap: string) => void (gaps.length < MAX_GAPS && gaps.push({ Time: '', Gap }));
    const stop = new AbortController();
    const active = AbortSignal.any([signal, stop.signal]);
    const search = { logs: this.#logs, scanner: this.#scanner, query, signal: active, onGap };
    const batches = query.follow ? this.#follow(search) : this.#history(search);
    this.#searches += 1;
    try {
      if (precedesFollower) await sleep(this.#clock, SETTLE_MS, active);
      for await (const records of this.#paced(batches, active)) {
        yield gaps.length === 0 ? records : [...records, ...gaps.splice(0)];
      }
      yield gaps;
      return now;
    } finally {
      stop.abort();
      // Closes the files once the step in progress has finished. Its failure was reported, or no longer matters.
      void batches
        .return(undefined)
        .catch(() => undefined)
        .finally(() => this.#searches--);
    }
  }

  /** Passes batches on with pauses, and yields a sign of life about once a second while there is nothing else. */
  async *#paced(batches: Batches, signal: AbortSignal): Batches {
    const clock = this.#clock;
    let [lines, sentMs] = [0, clock.monotonicMs()];
    for (;;) {
      const next = batches.next();
      for (let waitedMs = 0; !(await within(clock, HEARTBEAT_MS, next)); waitedMs += HEARTBEAT_MS) {
        signal.throwIfAborted();
        if (waitedMs >= STALL_MS)
          throw new ShoalError('unavailable', 'the log files cannot be read in time');
        yield [];
      }
      const { done, value } = await next;
      signal.throwIfAborted();
      if (done) return;
      if (value.length === 0 && clock.monotonicMs() - sentMs < HEARTBEAT_MS) continue;
      yield value;
      sentMs = clock.monotonicMs();
      lines += value.length;
      if (lines >= BURST.lines)
        await sleep(clock, BURST.pauseMs * Math.floor(lines / BURST.lines), signal);
      lines %= BURST.lines;
    }
  }

  async *#history(search: Search): Batches {
    const { tail: count, isFollowed } = search.query;
    if (count === 0) return;
    const logs = await this.#select(search.query);
    async function* readOnce(log: TaskLog, read: (reader: LogReader) => Entries): Entries {
      const reader = new LogReader(search, log);
      try {
        yield* reportingFailure(search, log, read(reader));
      } finally {
        await reader.close();
      }
    }
    if (count === undefined) {
      return yield* merged(logs, (log) =>
        readOnce(log, (reader) => reader.readNew(!isFollowed || hasEnded(log))),
      );
    }
    const tail = new Tail(count, entryBytes);
    for (const log of logs.toSorted((a, b) => endMs(b) - endMs(a))) {
      if (endsBefore(log, later(search.query.after, tail.floor))) break;
      yield* readOnce(log, (reader) => reader.readLast(tail, count));
    }
    if (tail.isCut) search.onGap(TAIL_TOO_LARGE);
    yield* tail.batches();
  }

  async *#follow(search: Search): Batches {
    /** A log that was read to its end, or has failed, has no reader. */
    const readers = new Map<string, LogReader | undefined>();
    async function* readNew(log: TaskLog): Entries {
      const reader = readers.get(log.containerId) ?? new LogReader(search, log);
      readers.set(log.containerId, reader);
      const isRead = yield* reportingFailure(search, log, reader.readNew(hasEnded(log)));
      if (isRead && !hasEnded(log)) return;
      readers.set(log.containerId, undefined);
      await reader.close();
    }
    try {
      for (let previous: readonly TaskLog[] = []; ; ) {
        const Time = timeTextOfMs(this.#clock.now() - OVERLAP_MS);
        const logs = await this.#select(search.query);
        const listed = new Set(logs.map(({ containerId }) => containerId));
        // The open files of a log that was deleted can still have unread lines.
        const deleted = previous.filter(({ containerId }) => !listed.has(containerId));
        const unread = [
          ...logs,
          ...deleted.map((log) => ({ ...log, untilMs: this.#clock.now() })),
        ].filter(
          ({ containerId }) => !readers.has(containerId) || readers.get(containerId) !== undefined,
        );
        yield* merged(unread, readNew);
        for (const { containerId } of deleted) readers.delete(containerId);
        previous = logs;
        yield [{ Time, Progress: true }];
        await sleep(this.#clock, POLL_MS, search.signal);
      }
    } finally {
      await Promise.all(Array.from(readers.values(), (reader) => reader?.close()));
    }
  }

  async #select(query: TaskLogQuery): Promise<TaskLog[]> {
    const untilMs = query.until === '' ? Number.POSITIVE_INFINITY : logTimeMs(query.until);
    const selected = (await this.#logs.list()).filter(logFilter(query));
    return selected.filter(
      (log) => !endsBefore(log, query.after) && log.fromMs - SLACK_MS <= untilMs,
    );
  }
}

function hasEnded({ untilMs }: TaskLog): boolean {
  return untilMs !== undefined;
}

function endsBefore(log: TaskLog, time: string): boolean {
  return time !== '' && endMs(log) < logTimeMs(time) - SLACK_MS;
}

function merged(logs: readonly TaskLog[], read: (log: TaskLog) => Entries): Entries {
  async function* inTurn(lane: readonly TaskLog[]): Entries {
    for (const log of lane) yield* read(log);
  }
  return mergeByTime(lanesOf(logs).map(inTurn));
}

/** Yields the entries of a log, and returns whether it was readable. One damaged log does not end the search. */
async function* reportingFailure(
  { signal, onGap }: Search,
  log: TaskLog,
  entries: Entries,
): AsyncGenerator<readonly TaskLogEntryJson[], boolean> {
  try {
    signal.throwIfAborted();
    yield* entries;
    return true;
  } catch (error) {
    if (signal.aborted || isShoalError(error, 'invalid-argument')) throw error;
    onGap(`cannot read the log of ${log.taskName}: ${messageOf(error)}`);
    return false;
  }
}
