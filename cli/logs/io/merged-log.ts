import type { LogWarningJson } from '../../../shared/docker/api/merged-log.ts';
import { parseSignedDuration } from '../../../shared/docker/duration.ts';
import { printable } from '../../../shared/text/text.ts';
import { apiTime } from '../../command-line/time-flag.ts';
import { ConnectionLostError } from '../../engine/io/connection.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { OVERLAP_MS, recordTime } from '../../follow/delivered.ts';
import { followStream } from '../../follow/io/follow-stream.ts';
import { exitWith, printBatch, warn } from '../../output/io/output.ts';

export type RangeOptions = Readonly<{
  follow: boolean;
  tail: string;
  since: string;
  until: string;
}>;

type Timed = Readonly<{ Time: string }>;

/** A log that a manager merges from all nodes. */
export type MergedLog<E> = Readonly<{
  /** Completes "waiting for ...". */
  subject: string;
  /** The path of the request, with the parameters other than the range. */
  path: string;
  /** Recognizes the entries that an earlier response had. `rewind` is called before each request. */
  seen: Readonly<{ rewind(): void; isNew(entry: E): boolean }>;
  format(entry: E, json: string): string;
}>;

/** Prints a merged log, and sets the exit code if it is incomplete. With `follow`, resumes after an outage. */
export async function printMergedLog<E extends Timed>(
  engine: Engine,
  log: MergedLog<E>,
  range: RangeOptions,
): Promise<void> {
  const printer = new Printer(log, {
    ...range,
    since: apiTime(range.since),
    until: apiTime(range.until),
  });
  const path = (startMs?: number) => printer.nextPath(startMs);
  const read = (response: AsyncIterable<Uint8Array>) => printer.print(response);
  if (range.follow) await followStream(engine, { subject: log.subject, path, read });
  else await read(await engine.stream(path()));
  if (printer.hasFailed) exitWith(1);
}

/** Prints the responses for one command, without the entries that an earlier response had. */
class Printer<E extends Timed> {
  readonly #log: MergedLog<E>;
  readonly #range: RangeOptions;
  /** False once the log of a node could not be read. */
  #isComplete = true;
  #isNotFound = false;
  /** The times of the first and of the latest entry that were printed. */
  #printed: Readonly<{ first: string; latest: string }> | undefined;

  constructor(log: MergedLog<E>, range: RangeOptions) {
    this.#log = log;
    this.#range = range;
  }

  /** Whether entries are missing, or the request names something that neither exists nor has matching entries. */
  get hasFailed(): boolean {
    return !this.#isComplete || (this.#isNotFound && this.#printed === undefined);
  }

  /** Returns the path of the next request. `startMs` is the time of the first response, if there was one. */
  nextPath(startMs: number | undefined): string {
    const { follow, tail, since, until } = this.#range;
    const range =
      startMs === undefined ? { tail, since } : { tail: 'all', since: this.#resumeTime(startMs) };
    this.#log.seen.rewind();
    return `${this.#log.path}&${new URLSearchParams({ follow: follow ? '1' : '0', ...range, until })}`;
  }

  async print(response: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const texts of linesOf(response)) {
      const output: string[] = [];
      for (const text of texts) {
        const line = JSON.parse(text) as E | LogWarningJson;
        if ('Warning' in line) {
          await printBatch(output.splice(0));
          warn(printable(line.Warning));
          this.#isComplete &&= line.Incomplete !== true;
          this.#isNotFound ||= line.NotFound === true;
        } else if (this.#log.seen.isNew(line)) {
          this.#printed = { first: this.#printed?.first ?? line.Time, latest: line.Time };
          output.push(this.#log.format(line, text));
        }
      }
      await printBatch(output);
    }
  }

  #resumeTime(startMs: number): string {
    const { tail, since } = this.#range;
    if (this.#printed === undefined) {
      if (tail !== 'all') return recordTime(startMs);
      const agoMs = since === '0' ? undefined : parseSignedDuration(since);
      return agoMs === undefined ? since : recordTime(startMs - agoMs);
    }
    const { first, latest } = this.#printed;
    const recent = recordTime(Date.parse(latest) - OVERLAP_MS);
    // The entries arrive in the order of their times, except for those of a node that was unavailable.
    return this.#isComplete && recent > first ? recent : first;
  }
}

/** Yields the complete lines of each chunk, without heartbeats. */
async function* linesOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string[]> {
  const decoder = new TextDecoder();
  let rest = '';
  try {
    for await (const chunk of chunks) {
      const lines = (rest + decoder.decode(chunk, { stream: true })).split('\n');
      rest = lines.pop() ?? '';
      yield lines.filter((line) => line !== '');
    }
  } catch (cause) {
    const message = 'the daemon closed the connection before the end of the log';
    throw new ConnectionLostError(message, { cause });
  }
}
