import type { AccessLogLineJson } from '../../../shared/docker/api/access-log.ts';
import { parseSignedDuration } from '../../../shared/docker/duration.ts';
import { printable } from '../../../shared/text/text.ts';
import { ConnectionLostError } from '../../engine/io/connection.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { Delivered, OVERLAP_MS, recordTime } from '../../follow/delivered.ts';
import { followStream } from '../../follow/io/follow-stream.ts';
import { accessLine } from '../../output/access-lines.ts';
import { exitWith, printBatch, warn } from '../../output/io/output.ts';

export type AccessLogOptions = Readonly<{
  follow: boolean;
  tail: string;
  since: string;
  until: string;
  /** The encoded value of the query parameter. */
  filters: string;
  format: 'table' | 'json';
}>;

/** Prints the requests to HTTP routes. With `follow`, resumes after an outage. */
export async function printAccessLog(engine: Engine, options: AccessLogOptions): Promise<void> {
  const printer = new AccessPrinter(options);
  const path = (startMs?: number) => printer.nextPath(startMs);
  const read = (response: AsyncIterable<Uint8Array>) => printer.print(response);
  try {
    if (options.follow) await followStream(engine, { subject: 'the access log', path, read });
    else await read(await engine.stream(path()));
  } catch (error) {
    const isOld = error instanceof EngineError && error.message.includes('page not found');
    throw isOld ? new Error('this daemon has no access log: upgrade it') : error;
  }
  if (!printer.isComplete) exitWith(1);
}

/** Prints the responses for one command, without the requests that an earlier response had. */
class AccessPrinter {
  /** False once the log of a node could not be read. */
  isComplete = true;
  readonly #options: AccessLogOptions;
  readonly #delivered = new Delivered();
  /** The times of the first and of the latest request that were printed. */
  #printed: Readonly<{ first: string; latest: string }> | undefined;

  constructor(options: AccessLogOptions) {
    this.#options = options;
  }

  /** Returns the path of the next request. `startMs` is the time of the first response, if there was one. */
  nextPath(startMs: number | undefined): string {
    const { follow, tail, since, until, filters } = this.#options;
    const range =
      startMs === undefined ? { tail, since } : { tail: 'all', since: this.#resumeTime(startMs) };
    const query = new URLSearchParams({ follow: follow ? '1' : '0', ...range, until });
    this.#delivered.rewind('');
    return `/routes/logs?${query}&filters=${filters}`;
  }

  async print(response: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const texts of linesOf(response)) {
      const output: string[] = [];
      for (const text of texts) {
        const line = JSON.parse(text) as AccessLogLineJson;
        if ('Warning' in line) {
          await printBatch(output.splice(0));
          warn(printable(line.Warning));
          this.isComplete &&= line.Incomplete !== true;
        } else if (this.#delivered.skip(line.Node, line.Time, 1) === 0) {
          this.#printed = { first: this.#printed?.first ?? line.Time, latest: line.Time };
          output.push(this.#options.format === 'json' ? printable(text) : accessLine(line));
        }
      }
      await printBatch(output);
    }
  }

  #resumeTime(startMs: number): string {
    const { tail, since } = this.#options;
    if (this.#printed === undefined) {
      if (tail !== 'all') return recordTime(startMs);
      const agoMs = since === '0' ? undefined : parseSignedDuration(since);
      return agoMs === undefined ? since : recordTime(startMs - agoMs);
    }
    const { first, latest } = this.#printed;
    const recent = recordTime(Date.parse(latest) - OVERLAP_MS);
    // The requests arrive in the order of their times, except for those of a node that was unavailable.
    return this.isComplete && recent > first ? recent : first;
  }
}

/** Yields the complete lines of each chunk. */
async function* linesOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string[]> {
  const decoder = new TextDecoder();
  let rest = '';
  try {
    for await (const chunk of chunks) {
      const lines = (rest + decoder.decode(chunk, { stream: true })).split('\n');
      rest = lines.pop() ?? '';
      yield lines;
    }
  } catch (cause) {
    const message = 'the daemon closed the connection before the end of the log';
    throw new ConnectionLostError(message, { cause });
  }
}
