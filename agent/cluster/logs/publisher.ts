import type { Clock } from '../../../shared/clock.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import type { LogSubscriptionChange } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { LogMessage, LogSubscription } from '../../../shared/gen/shoal/v1/logs.ts';
import type { Log } from '../../../shared/log.ts';
import type { ContainerdRuntime } from '../../containers/runtime/runtime.ts';
import { logTimeMs, matchLine } from '../../containers/runtime/streams/logs.ts';
import type { LogQuery } from '../../containers/runtime/types.ts';
import type { Session } from '../session/types.ts';
import { linesAfter } from './lines-after.ts';
import { MergedStream } from './merge.ts';
import { blockMessages, type LineFilter, lineMessages } from './messages.ts';
import { lastBlocks, type RunTimes, runQuery } from './run-log.ts';

/** The container that has a task's log. `run` is set if the task only records an earlier run of that container. */
export type LogSource = Readonly<{
  containerId: string;
  serviceId: string;
  run?: RunTimes | undefined;
}>;

export type LogPublisherDeps = Readonly<{
  runtime: Pick<ContainerdRuntime, 'logBlocks' | 'get'>;
  session: Pick<Session, 'publishLogs'>;
  nodeId: string;
  /** Returns the container and service of a task, or undefined if the task has no container. */
  find(taskId: string): LogSource | undefined;
  clock: Pick<Clock, 'now'>;
  log: Log;
}>;

type Batch = readonly LogMessage[];
type Open = {
  readonly end: AbortController;
  readonly merged: MergedStream<Batch>;
  readonly tasks: Set<string>;
  /** Error messages for the tasks whose logs could not be read completely. */
  readonly failures: string[];
};

/** Sends the logs of this host's tasks to the managers, with one stream per subscription. */
export class LogPublisher {
  readonly #deps: LogPublisherDeps;
  readonly #open = new Map<string, Open>();

  constructor(deps: LogPublisherDeps) {
    this.#deps = deps;
  }

  /**
   * Applies a manager's request to open a log subscription, add tasks to a subscription in follow mode, or close one.
   */
  handle(change: LogSubscriptionChange): void {
    const subscription = change.subscription;
    if (subscription === undefined) return;
    const { id } = subscription;
    if (change.close) {
      this.#open.get(id)?.end.abort(new Error('the log subscription was closed'));
      return;
    }
    if (subscription.options === undefined) return;
    const open = this.#open.get(id) ?? this.#start(subscription);
    for (const taskId of change.taskIds) this.#add(open, taskId, subscription);
    if (!subscription.options.follow) open.merged.finish();
  }

  close(): void {
    for (const { end } of this.#open.values()) end.abort(new Error('the agent is shutting down'));
  }

  #start({ id, resume }: LogSubscription): Open {
    const { session, log } = this.#deps;
    const end = new AbortController();
    const open: Open = {
      end,
      merged: new MergedStream(end.signal),
      tasks: new Set(),
      failures: [],
    };
    this.#open.set(id, open);
    session
      .publishLogs(id, readAll(open), resume !== undefined, open.end.signal)
      .catch((error) =>
        log.warn('cannot send task logs to the manager', {
          subscription: id,
          error: messageOf(error),
        }),
      )
      .finally(() => {
        open.end.abort();
        this.#open.delete(id);
      });
    return open;
  }

  #add(open: Open, taskId: string, subscription: LogSubscription): void {
    if (open.tasks.has(taskId)) return;
    open.tasks.add(taskId);
    open.merged.add(this.#lines(taskId, subscription, open.end.signal), (cause) => {
      // A task whose container was removed, for example by a prune, has no log.
      if (open.end.signal.aborted || isShoalError(cause, 'not-found')) return;
      const error = messageOf(cause);
      open.failures.push(`cannot read the log of task ${taskId}: ${error}`);
      this.#deps.log.warn('cannot read the log of a task', { task: taskId, error });
    });
  }

  async *#lines(
    taskId: string,
    subscription: LogSubscription,
    signal: AbortSignal,
  ): AsyncGenerator<Batch> {
    const found = this.#deps.find(taskId);
    if (found === undefined) return;
    const { nodeId, runtime, clock } = this.#deps;
    const { containerId, serviceId, run } = found;
    const seen = subscription.resume?.seen.find((position) => position.taskId === taskId);
    const isUnseen = linesAfter(seen);
    const toMessages = subscription.acceptsBlocks === true ? blockMessages : lineMessages;
    const whole = queryOf(subscription, seen?.at);
    if (run !== undefined) {
      const container = await runtime.get(containerId);
      if (container === undefined) return;
      const query = runQuery(whole, run, container);
      const blocks = runtime.logBlocks(containerId, { ...query, tail: -1 }, signal);
      for await (const { block, skipped } of lastBlocks(blocks, query)) {
        let matched = 0;
        const isWanted: LineFilter = (line) =>
          matchLine(line, query) === 'show' && ++matched > skipped && isUnseen(line);
        yield toMessages({ nodeId, serviceId, taskId }, block, isWanted);
      }
      return;
    }
    const { followedMs = 0 } = subscription;
    const isLate = followedMs > 0 && whole.tail >= 0;
    for (const query of isLate ? splitAt(whole, clock.now() - followedMs) : [whole]) {
      const isWanted: LineFilter = (line) => matchLine(line, query) === 'show' && isUnseen(line);
      for await (const block of runtime.logBlocks(containerId, query, signal))
        yield toMessages({ nodeId, serviceId, taskId }, block, isWanted);
    }
  }
}

/** Splits a query into the tail of the lines before `startMs`, and all lines from then on. */
function splitAt(query: LogQuery, startMs: number): LogQuery[] {
  const sinceMs = Math.floor(startMs);
  // Both limits are inclusive.
  const before = { ...query, follow: false, untilMs: sinceMs - 0.001 };
  const after = { ...query, tail: -1, sinceMs: Math.max(query.sinceMs, sinceMs) };
  return query.tail === 0 ? [after] : [before, after];
}

/** Yields all lines, then throws if any task's log could not be read. */
async function* readAll({ merged, failures }: Open): AsyncGenerator<Batch> {
  yield* merged;
  if (failures.length > 0) throw new Error(failures.join(', '));
}

function queryOf({ options, resume }: LogSubscription, seenAt: string | undefined): LogQuery {
  const { stdout = false, stderr = false, follow = false, tail = -1, sinceNs = 0 } = options ?? {};
  const both = !stdout && !stderr;
  const sinceMs = sinceNs / 1e6;
  return {
    stdout: stdout || both,
    stderr: stderr || both,
    follow,
    // When a log stream resumes, send everything after the last line that the manager received. The tail limit was
    // applied when the stream first started.
    tail: seenAt === undefined ? (resume?.tail ?? tail) : -1,
    sinceMs: seenAt === undefined ? sinceMs : Math.max(sinceMs, Math.floor(logTimeMs(seenAt))),
    untilMs: 0,
  };
}
