import type { Clock } from '../../../shared/clock.ts';
import type { Timestamp } from '../../../shared/gen/buildkit/common.ts';
import type { StatusResponse } from '../../../shared/gen/buildkit/control.ts';
import type { BuildEvent, Vertex } from '../../builder/types.ts';

/** Maximum output that is buffered for clients. Beyond this, the oldest output is dropped. */
const MAX_OUTPUT_BYTES = 4 * 1024 * 1024;
/** Target size of one message. Clients reject messages that are much larger. */
const MAX_MESSAGE_BYTES = 1024 * 1024;
/** Estimated size of an entry, excluding its text. */
const ENTRY_BYTES = 128;
/** Time for which events are batched into one message. Clients do not redraw more often than this. */
const GATHER_MS = 100;

type Output = Extract<BuildEvent, { kind: 'log' | 'transfer' }>;

/**
 * Records the progress events of a build. Every client receives them from the beginning, regardless of when it
 * connects.
 */
export class ProgressLog {
  readonly #clock: Clock;
  /** Step and warning events are never dropped, because there are few and the display would be wrong without them. */
  readonly #steps: Exclude<BuildEvent, Output>[] = [];
  #output: Output[] = [];
  #outputBytes = 0;
  #dropped = 0;
  #hasEnded = false;
  readonly #watchers = new Set<() => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(event: BuildEvent): void {
    // BuildKit clients do not display instructions that only change the image configuration.
    if (event.kind === 'vertex' && event.vertex.name === '') return;
    if (event.kind === 'vertex' || event.kind === 'warning') this.#steps.push(event);
    else {
      this.#output.push(event);
      this.#outputBytes += bytesOf(event);
      if (this.#outputBytes > MAX_OUTPUT_BYTES) this.#dropOldest();
    }
    this.#wake();
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  end(): void {
    this.#hasEnded = true;
    this.#wake();
  }

  async *watch(signal: AbortSignal): AsyncGenerator<StatusResponse> {
    let steps = 0;
    let output = 0;
    while (!signal.aborted) {
      const isLast = this.#hasEnded;
      const missed = Math.max(0, this.#dropped - output);
      const begin = Math.max(0, output - this.#dropped);
      let end = begin;
      for (let bytes = 0; end < this.#output.length && bytes < MAX_MESSAGE_BYTES; end++) {
        bytes += bytesOf(this.#output[end] as Output);
      }
      const events = [...this.#steps.slice(steps), ...this.#output.slice(begin, end)];
      steps = this.#steps.length;
      output = this.#dropped + end;
      if (events.length > 0) yield responseOf(events, missed, this.#clock.now());
      else if (isLast) return;
      else await this.#waitForMore(signal);
    }
  }

  /** Drops the older half of the buffered build output at once, so that the remainder is rarely copied. */
  #dropOldest(): void {
    let count = 0;
    while (this.#outputBytes > MAX_OUTPUT_BYTES / 2 && count < this.#output.length - 1) {
      this.#outputBytes -= bytesOf(this.#output[count++] as Output);
    }
    this.#output = this.#output.slice(count);
    this.#dropped += count;
  }

  #wake(): void {
    for (const wake of [...this.#watchers]) wake();
  }

  #waitForMore(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const settle = () => {
        timer?.cancel();
        this.#watchers.delete(check);
        signal.removeEventListener('abort', settle);
        resolve();
      };
      let timer: ReturnType<Clock['after']> | undefined;
      const check = () => {
        if (this.#hasEnded) settle();
        else timer ??= this.#clock.after(GATHER_MS, settle);
      };
      this.#watchers.add(check);
      signal.addEventListener('abort', settle);
      if (signal.aborted) settle();
    });
  }
}

function bytesOf(event: Output): number {
  return ENTRY_BYTES + (event.kind === 'log' ? event.data.length : 0);
}

function responseOf(events: readonly BuildEvent[], missed: number, nowMs: number): StatusResponse {
  const response: StatusResponse = { vertexes: [], statuses: [], logs: [], warnings: [] };
  /** Position of each unfinished step in `response.vertexes`. A later state of the step overwrites the earlier one. */
  const open = new Map<string, number>();
  for (const event of events) {
    switch (event.kind) {
      case 'vertex': {
        const { id, completedMs } = event.vertex;
        const at = open.get(id) ?? response.vertexes.length;
        response.vertexes[at] = vertexOf(event.vertex);
        if (completedMs === undefined) open.set(id, at);
        else open.delete(id);
        break;
      }
      case 'warning':
        response.warnings.push({
          vertex: event.vertex,
          level: 1,
          short: Buffer.from(event.message),
          detail: [],
          url: '',
          info: undefined,
          ranges: event.line === undefined ? [] : [lineRange(event.line)],
        });
        break;
      case 'log': {
        const isFirst = response.logs.length === 0;
        const note = isFirst && missed > 0 ? `[${missed} chunks of output were dropped]\n` : '';
        response.logs.push({
          vertex: event.vertex,
          timestamp: timestamp(event.atMs),
          stream: event.stream === 'stdout' ? 1 : 2,
          msg:
            note === '' ? Buffer.from(event.data) : Buffer.concat([Buffer.from(note), event.data]),
        });
        break;
      }
      default:
        response.statuses.push({
          id: event.id,
          vertex: event.vertex,
          name: event.name,
          current: event.current,
          total: event.total,
          timestamp: timestamp(nowMs),
          started: timestamp(event.startedMs),
          completed: timestamp(event.completedMs),
        });
    }
  }
  return response;
}

function vertexOf(vertex: Vertex): StatusResponse['vertexes'][number] {
  return {
    digest: vertex.id,
    inputs: [...vertex.inputs],
    name: vertex.name,
    cached: vertex.isCached ?? false,
    started: timestamp(vertex.startedMs),
    completed: timestamp(vertex.completedMs),
    error: vertex.error ?? '',
  };
}

function lineRange(line: number): StatusResponse['warnings'][number]['ranges'][number] {
  return { start: { line, character: 0 }, end: { line, character: 0 } };
}

export function timestamp(ms: number): Timestamp;
export function timestamp(ms: number | undefined): Timestamp | undefined;
export function timestamp(ms: number | undefined): Timestamp | undefined {
  if (ms === undefined) return undefined;
  const seconds = Math.floor(ms / 1_000);
  return { seconds, nanos: Math.round((ms - seconds * 1_000) * 1e6) };
}
