import { createReadStream } from 'node:fs';
import { join } from 'node:path';
import { type Duplex, PassThrough, Readable } from 'node:stream';
import type { Clock } from '../../../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import { isBoolean, isString, objectWith, recordOf } from '../../../../shared/json/shape.ts';
import { unframedArchive } from '../../../../shared/volumes/backup-stream.ts';
import type { CopyKey } from '../../../containers/volume/io/staged-copies.ts';
import type { CopySpace, VolumeCopies } from '../../../containers/volume/io/volume-copies.ts';
import { failIfStalled } from '../../../containers/volume/stalled.ts';
import type { FileTool } from '../../../host/file-tool/io/file-tool.ts';

export type ReceiveDeps = Readonly<{
  copies: Pick<VolumeCopies, 'stage' | 'space'>;
  tool: FileTool;
  clock: Clock;
}>;

/** The node that has the volume, and the token that it issued to the leader. */
export type Source = Readonly<{ token: string; connect(signal: AbortSignal): Promise<Duplex> }>;

type Header = Readonly<{ isFinal: boolean; labels: Record<string, string> }>;

const HEADER = objectWith({ isFinal: isBoolean, labels: recordOf(isString) });
const STALLED = 'the copy made no progress';

/** Runs one pass into a staged copy. Yields the number of bytes received so far, and ends when the pass has succeeded. */
export function receiveVolume(
  deps: ReceiveDeps,
  key: CopyKey,
  source: Source,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  const progress = new PassThrough({ objectMode: true });
  const report = (bytes: string) => {
    if (!progress.writableNeedDrain) progress.write(Buffer.from(bytes));
  };
  deps.copies
    .stage(key, (path, active) => transfer(deps, path, source, report, active), signal)
    .then(
      () => progress.end(),
      (error: Error) => progress.destroy(error),
    );
  // The reader gets the error from the iterator, if it has not disconnected.
  return progress.on('error', () => undefined);
}

async function transfer(
  { copies, tool, clock }: ReceiveDeps,
  path: string,
  source: Source,
  report: (bytes: string) => void,
  cancelled: AbortSignal,
): Promise<Header['labels'] | undefined> {
  const done = new AbortController();
  const signal = AbortSignal.any([cancelled, done.signal]);
  const run = async (args: readonly string[], input?: Readable) => {
    const { output } = tool.start(args, signal, input);
    for await (const lines of failIfStalled(clock, output, signal, STALLED))
      report(Buffer.from(lines).toString().trim().split('\n').at(-1) ?? '0');
  };
  try {
    await run(['sync-index', path]);
    const socket = await source.connect(signal);
    const index = createReadStream(join(path, 'index'));
    index.on('error', (error) => socket.destroy(error));
    const close = () => {
      index.destroy();
      socket.destroy();
    };
    if (signal.aborted) close();
    signal.addEventListener('abort', close, { once: true });
    socket.write(source.token);
    index.pipe(socket, { end: false });

    let header: Header | undefined;
    // The source confirms the pass after its last operation, so the tool's success is not enough.
    let isConfirmed = false;
    async function* operations(): AsyncGenerator<Uint8Array> {
      for await (const message of unframedArchive(chunksOf(socket))) {
        if (header === undefined) header = parseHeader(message);
        else yield message;
      }
      isConfirmed = true;
    }
    await run(receiveArguments(path, copies.space()), Readable.from(operations()));
    if (!isConfirmed) throw new ShoalError('unavailable', 'the source did not confirm the copy');
    return header?.isFinal ? header.labels : undefined;
  } catch (error) {
    cancelled.throwIfAborted();
    if (!isShoalError(error, 'resource-exhausted')) throw error;
    throw new ShoalError(
      error.code,
      `the volume does not fit on the destination: ${error.message}`,
    );
  } finally {
    done.abort();
  }
}

/** The reader stops at the last message, so reaching the end of the connection is an error. */
async function* chunksOf(socket: Duplex): AsyncGenerator<Uint8Array> {
  const why = 'the connection to the source node was lost';
  try {
    yield* socket;
  } catch (error) {
    throw new ShoalError('unavailable', `${why}: ${messageOf(error)}`, { cause: error });
  }
  throw new ShoalError('unavailable', why);
}

function receiveArguments(path: string, { keptBytes, keptInodes }: CopySpace): string[] {
  return ['sync-receive', path, String(keptBytes), String(keptInodes)];
}

function parseHeader(message: Uint8Array): Header {
  const header: unknown = JSON.parse(Buffer.from(message).toString());
  if (!HEADER(header)) throw new ShoalError('internal', 'the source sent an invalid header');
  return header as Header;
}
