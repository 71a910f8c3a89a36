import { frame } from '../../../../shared/docker/stream-frames.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { LogMessage } from '../../../../shared/gen/shoal/v1/logs.ts';
import { NODE_ID_LABEL, SERVICE_ID_LABEL, TASK_ID_LABEL } from '../../../../shared/labels/names.ts';
import { detailsOf } from '../../../containers/log-drivers/origin.ts';
import type { LogLine, LogQuery } from '../../../containers/runtime/types.ts';
import {
  type Call,
  HttpError,
  isTrue,
  MULTIPLEXED_STREAM,
  RAW_STREAM,
  type Reply,
  rpcError,
} from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { isInRange, nanoseconds, type TimeRange, timeRange } from '../query/times.ts';
import { logChunk, type OutputLine } from '../streams/log-chunk.ts';
import { LineJoiner } from '../streams/log-lines.ts';
import { findContainer } from './find-container.ts';

type Deps = Pick<EngineDeps, 'access' | 'clock' | 'host' | 'runtime'>;

export function logRoutes(deps: Deps): Route[] {
  return [
    ['GET /containers/{id}/logs', (call) => containerLogs(deps, call)],
    ['GET /services/{id}/logs', (call) => clusterLogs(deps, call, 'service')],
    ['GET /tasks/{id}/logs', (call) => clusterLogs(deps, call, 'task')],
  ];
}

type LogOptions = LogQuery & Readonly<{ timestamps: boolean; details: boolean; range: TimeRange }>;

function optionsOf(call: Call, nowMs: number): LogOptions {
  const flag = (name: string) => isTrue(call.query.get(name));
  const stdout = flag('stdout');
  const stderr = flag('stderr');
  if (!stdout && !stderr) {
    throw new HttpError(400, 'Bad parameters: you must choose at least one stream');
  }
  const tail = call.query.get('tail') ?? 'all';
  const range = timeRange(call.query, nowMs);
  return {
    stdout,
    stderr,
    follow: flag('follow'),
    tail: /^\d+$/.test(tail) ? Number(tail) : -1, // As in Docker, any non-numeric value means all lines.
    // Log readers compare whole milliseconds, so widen the time range to whole milliseconds. `filterByTime` then
    // applies the exact range.
    sinceMs: Number((range.sinceNs ?? 0n) / 1_000_000n),
    untilMs: range.untilNs === undefined ? 0 : Number(range.untilNs / 1_000_000n) + 1,
    range,
    timestamps: flag('timestamps'),
    details: flag('details'),
  };
}

/** Drops the log lines whose timestamps are outside `range`. */
function filterByTime<T extends Readonly<{ at: string }>>(
  batches: AsyncIterable<readonly T[]>,
  range: TimeRange,
): AsyncIterable<readonly T[]> {
  if (range.sinceNs === undefined && range.untilNs === undefined) return batches;
  return (async function* () {
    for await (const batch of batches) {
      yield batch.filter(({ at }) => isInRange(nanoseconds(at), range));
    }
  })();
}

function logsReply(call: Call, tty: boolean, chunks: AsyncIterable<Uint8Array>): Reply {
  const contentType = !tty && call.api >= 42 ? MULTIPLEXED_STREAM : RAW_STREAM;
  return { kind: 'stream', status: 200, contentType, chunks };
}

async function containerLogs(deps: Deps, call: Call): Promise<Reply> {
  const options = optionsOf(call, deps.clock.now());
  const { config } = await findContainer(deps.runtime, call.params.id ?? '');
  const details = options.details ? `${detailsOf(config, deps.host.hostname)} ` : '';
  const lines = filterByTime(deps.runtime.logs(config.id, options, call.signal), options.range);
  const chunks = containerChunks(lines, { ...options, details }, config.tty, call.signal);
  return logsReply(call, config.tty, chunks);
}

/** Formats a container's log lines for the client. */
export async function* containerChunks(
  batches: AsyncIterable<readonly LogLine[]>,
  options: Readonly<{ timestamps: boolean; details: string }>,
  tty: boolean,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  let continues = false;
  const outputOf = (line: LogLine): OutputLine => {
    // Only the first part of a long line gets the timestamp and details.
    const time = options.timestamps ? `${line.at} ` : '';
    const head = continues ? '' : `${time}${options.details}`;
    continues = line.partial;
    return {
      stream: line.stream,
      head,
      data: line.data,
      hasNewline: !line.partial && !line.isOpen,
    };
  };
  try {
    for await (const batch of batches) yield logChunk(batch.map(outputOf), tty);
  } catch (error) {
    if (!signal.aborted) yield failure(error, tty);
  }
}

/**
 * Formats an error with Docker's wording for a response that has already started. Stream 3 carries daemon errors and
 * makes the CLI exit with an error. A TTY log is not multiplexed, so it gets plain text.
 */
function failure(error: unknown, tty: boolean): Uint8Array {
  const text = Buffer.from(`Error grabbing logs: ${messageOf(error)}\n`);
  return tty ? text : frame(3, text);
}

async function clusterLogs(deps: Deps, call: Call, kind: 'service' | 'task'): Promise<Reply> {
  const options = optionsOf(call, deps.clock.now());
  const control = deps.access.control(call.caller);
  const found = await control.get(kind, call.params.id ?? '', call.signal);
  const spec = 'serviceId' in found ? found.spec : found.spec?.task;
  const tty = spec?.container?.tty ?? false;
  const selector =
    kind === 'service'
      ? { serviceIds: [found.id], taskIds: [] }
      : { serviceIds: [], taskIds: [found.id] };
  const batches = control.serviceLogs(
    {
      id: '',
      selector,
      options: {
        stdout: options.stdout,
        stderr: options.stderr,
        follow: options.follow,
        tail: options.tail,
        sinceNs: Math.round(options.sinceMs * 1e6),
      },
      resume: undefined,
      batched: true,
    },
    call.signal,
  );
  // As in Swarm, `until` does not apply to service logs.
  const lines = filterByTime(batches, { ...options.range, untilNs: undefined });
  return logsReply(call, tty, clusterChunks(lines, options, tty, call.signal));
}

async function* clusterChunks(
  batches: AsyncIterable<readonly LogMessage[]>,
  options: LogOptions,
  tty: boolean,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  // Consecutive lines usually belong to one task, and therefore have the same details.
  let last = { taskId: '', details: '' };
  const outputOf = (message: LogMessage): OutputLine => {
    const { taskId, stream, at, data, partial } = message;
    if (options.details && taskId !== last.taskId)
      last = { taskId, details: `${messageDetails(message)} ` };
    const head = options.timestamps ? `${at} ${last.details}` : last.details;
    return { stream: stream === 2 ? 2 : 1, head, data, hasNewline: !partial };
  };
  const joiner = new LineJoiner();
  try {
    for await (const batch of batches) {
      const lines = batch
        .map((message) => joiner.push(message))
        .filter((line) => line !== undefined);
      yield logChunk(lines.map(outputOf), tty);
    }
    yield logChunk(joiner.rest().map(outputOf), tty);
  } catch (error) {
    if (signal.aborted) return;
    yield logChunk(joiner.rest().map(outputOf), tty);
    yield failure(rpcError(error), tty);
  }
}

/**
 * Returns the details prefix that identifies a line's origin. The CLI parses and strips this prefix, and fails without
 * it.
 */
export function messageDetails(message: LogMessage): string {
  return [
    `${NODE_ID_LABEL}=${encodeURIComponent(message.nodeId)}`,
    `${SERVICE_ID_LABEL}=${encodeURIComponent(message.serviceId)}`,
    `${TASK_ID_LABEL}=${encodeURIComponent(message.taskId)}`,
  ].join(',');
}
