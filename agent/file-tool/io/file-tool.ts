import { type ChildProcess, spawn } from 'node:child_process';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { type ErrorCode, ShoalError } from '../../../shared/errors.ts';
import { watchedFor } from '../../../shared/watched-source.ts';

/** The tool's exit codes, as `../tool.h` has them. */
const CODES: Readonly<Record<number, ErrorCode>> = {
  3: 'not-found',
  4: 'invalid-argument',
  5: 'permission-denied', // the root is read-only
  6: 'permission-denied', // the mount is
};
const MOST_COMPLAINT_CHARS = 4_000;

/** A run of the tool. */
export type ToolRun = Readonly<{
  /** What it writes; ends with its error, if there is one. Leaving the loop ends the tool. */
  output: AsyncGenerator<Uint8Array, void, void>;
  /** Resolves when the tool has done all, and rejects when it has not. */
  ended: Promise<void>;
}>;

/** The program that reads and writes containers' files from inside of their roots. */
export class FileTool {
  readonly #path: string;

  /** `path`: of what `../build.sh` makes. */
  constructor(path: string) {
    this.#path = path;
  }

  /** `input`: its whole stdin. */
  start(args: readonly string[], signal: AbortSignal, input?: string): ToolRun {
    signal.throwIfAborted();
    const stdin = input === undefined ? 'ignore' : 'pipe';
    const child = spawn(this.#path, args, { stdio: [stdin, 'pipe', 'pipe'], env: {} });
    const ended = endOf(child, signal);
    // It may end before it has read all: then its own words count.
    child.stdin?.on('error', () => undefined).end(input);
    return { output: outputOf(child, ended), ended };
  }

  /** Its whole output. */
  async read(args: readonly string[], signal: AbortSignal, input?: string): Promise<Buffer> {
    const chunks: Uint8Array[] = [];
    for await (const chunk of this.start(args, signal, input).output) chunks.push(chunk);
    return Buffer.concat(chunks);
  }

  /** Runs it with `input`. When that breaks off the tool is ended, and what it has done stays. */
  async feed(
    args: readonly string[],
    input: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<void> {
    signal.throwIfAborted();
    const child = spawn(this.#path, args, { stdio: ['pipe', 'ignore', 'pipe'], env: {} });
    const ended = endOf(child, signal);
    let broken: unknown;
    const onBroken = (error: unknown) => {
      broken = error;
      // Before its input is closed, which it could take for the end.
      child.kill('SIGKILL');
    };
    const watched = watchedFor(input, onBroken);
    // It may refuse before it has read all: then its own words count.
    const feeding = pipeline(Readable.from(watched), child.stdin).catch(() => undefined);
    try {
      await ended;
    } catch (error) {
      throw broken ?? error;
    } finally {
      child.stdin.destroy();
    }
    await feeding;
  }
}

async function* outputOf(
  child: ChildProcess,
  ended: Promise<void>,
): AsyncGenerator<Uint8Array, void, void> {
  try {
    for await (const chunk of child.stdout ?? []) yield chunk as Buffer;
    await ended;
  } finally {
    child.kill('SIGKILL');
  }
}

function endOf(child: ChildProcess, signal: AbortSignal): Promise<void> {
  let complaint = '';
  child.stderr?.on('data', (chunk) => {
    if (complaint.length < MOST_COMPLAINT_CHARS) complaint += chunk;
  });
  const stop = () => child.kill('SIGKILL');
  signal.addEventListener('abort', stop, { once: true });
  // Its last words may come after its end.
  const told = new Promise<void>((resolve) => child.stderr?.once('close', () => resolve()));
  const code = new Promise<number | null>((resolve, reject) => {
    child.once('error', (error: NodeJS.ErrnoException) => {
      reject(error.code === 'ENOENT' ? missing() : error);
    });
    // Not 'close': that waits until somebody has read all output.
    child.once('exit', resolve);
  });
  const ended = (async () => {
    try {
      const result = await code;
      if (result === 0) return;
      if (signal.aborted) throw signal.reason;
      await told;
      throw failure(result, complaint);
    } finally {
      signal.removeEventListener('abort', stop);
    }
  })();
  ended.catch(() => undefined); // whoever waits for it is told
  return ended;
}

function failure(code: number | null, complaint: string): ShoalError {
  const known = code === null ? undefined : CODES[code];
  return new ShoalError(known ?? 'internal', complaint || `the file tool ended with ${code}`);
}

function missing(): ShoalError {
  return new ShoalError(
    'unimplemented',
    'files of containers cannot be reached on this host: its file tool is missing. Install gcc and libc6-dev, then run "shoal setup"',
  );
}
