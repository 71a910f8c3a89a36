import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { type ErrorCode, ShoalError } from '../../../../shared/errors.ts';
import { runOnPath } from '../../../../shared/io/run-on-path.ts';
import {
  abandon,
  type ChildProcess,
  EXIT_GRACE_MS,
  startProcess,
} from '../../../../shared/io/run-program.ts';
import { watchedFor } from '../watched-source.ts';

/** Maps the helper binary's exit codes, which `native/file-tool/tool.h` defines, to ShoalError codes. */
const CODES: Readonly<Record<number, ErrorCode>> = {
  3: 'not-found',
  4: 'invalid-argument',
  5: 'permission-denied', // ROOT_READ_ONLY: the container's root file system is read-only.
  6: 'permission-denied', // MOUNT_READ_ONLY: the destination is on a read-only mount.
  7: 'failed-precondition', // NOT_EMPTY: the volume to restore has files.
  8: 'resource-exhausted', // NO_SPACE
};
const MAX_STDERR_CHARS = 4_000;

export type OnWarning = (warning: string) => void;

/** One invocation of the file-tool binary, which reads and writes a container's files. */
export type ToolRun = Readonly<{
  /**
   * The stdout of the file-tool process. It throws at the end if the process failed. Ending the iteration early kills
   * the process.
   */
  output: AsyncGenerator<Uint8Array, void, void>;
  /** Resolves when the file-tool process succeeds and rejects when it fails. */
  ended: Promise<void>;
  /** Passes on what the process has printed to stderr, line by line. Call it after the process has succeeded. */
  reportWarnings(warn: OnWarning): Promise<void>;
}>;

/**
 * Runs the helper binary in `native/file-tool`, which reads and writes a container's files from inside the
 * container's root.
 */
export class FileTool {
  readonly #path: string;

  /** `path` is the path of `shoal-files`. */
  constructor(path: string) {
    this.#path = path;
  }

  /** Starts the file-tool binary. `input` is its entire stdin. If that stream fails, the run fails with its error. */
  start(args: readonly string[], signal: AbortSignal, input?: string | Readable): ToolRun {
    signal.throwIfAborted();
    const stdin = input === undefined ? 'ignore' : 'pipe';
    const child = startProcess(this.#path, args, { stdio: [stdin, 'pipe', 'pipe'], env: {} });
    const broken = new AbortController();
    const isStream = typeof input === 'object';
    const stderr = stderrOf(child);
    const within = isStream ? AbortSignal.any([signal, broken.signal]) : signal;
    const ended = waitForExit(child, stderr, within);
    // The file-tool process can exit before it has read all input. Report its error, not the broken pipe.
    child.stdin?.on('error', () => undefined);
    if (!isStream) child.stdin?.end(input);
    else if (child.stdin) input.on('error', (error) => broken.abort(error)).pipe(child.stdin);
    return { output: outputOf(child, ended), ended, reportWarnings: warningsOf(stderr) };
  }

  /** Runs the file-tool binary and returns its entire output. */
  async read(args: readonly string[], signal: AbortSignal, input?: string): Promise<Buffer> {
    const chunks: Uint8Array[] = [];
    for await (const chunk of this.start(args, signal, input).output) chunks.push(chunk);
    return Buffer.concat(chunks);
  }

  /** Runs a short command that accesses a user's `path`, with the limits of `runOnPath`. Returns its output as text. */
  async readAt(path: string, args: readonly string[], signal?: AbortSignal): Promise<string> {
    const { status, stdout, stderr } = await runOnPath(path, this.#path, args, { signal });
    if (status !== 0) throw failure(status, stderr);
    return stdout;
  }

  /**
   * Runs the file-tool binary with a stream as stdin. If the stream fails, the process is killed and its partial work
   * is not undone.
   */
  async feed(
    args: readonly string[],
    input: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
    warn?: OnWarning,
  ): Promise<void> {
    signal.throwIfAborted();
    const child = startProcess(this.#path, args, { stdio: ['pipe', 'ignore', 'pipe'], env: {} });
    const stderr = stderrOf(child);
    const ended = waitForExit(child, stderr, signal);
    let broken: unknown;
    const onBroken = (error: unknown) => {
      broken = error;
      // Kill the file-tool process before its stdin closes, which it could mistake for the end of the input.
      child.kill('SIGKILL');
    };
    const watched = watchedFor(input, onBroken);
    // The file-tool process can exit before it has read all input. Report its error, not the broken pipe.
    const feeding = pipeline(Readable.from(watched), child.stdin).catch(() => undefined);
    try {
      await ended;
    } catch (error) {
      throw broken ?? error;
    } finally {
      child.stdin.destroy();
    }
    await feeding;
    if (warn !== undefined) await warningsOf(stderr)(warn);
  }
}

async function* outputOf(
  child: ChildProcess,
  ended: Promise<void>,
): AsyncGenerator<Uint8Array, void, void> {
  try {
    for await (const chunk of child.stdout ?? []) yield chunk as Buffer;
    await ended;
  } catch (error) {
    // The output of an abandoned process is closed early. Report why it was abandoned.
    if (child.killed) await ended;
    throw error;
  } finally {
    child.kill('SIGKILL');
  }
}

/** Resolves when stderr is closed, which can be after the exit event. */
function stderrOf(child: ChildProcess): Promise<string> {
  let text = '';
  child.stderr?.on('data', (chunk) => {
    if (text.length < MAX_STDERR_CHARS) text += chunk;
  });
  return new Promise((resolve) => child.stderr?.once('close', () => resolve(text)));
}

function warningsOf(stderr: Promise<string>): ToolRun['reportWarnings'] {
  return async (warn) => {
    for (const line of (await stderr).split('\n')) if (line !== '') warn(line);
  };
}

function waitForExit(
  child: ChildProcess,
  stderr: Promise<string>,
  signal: AbortSignal,
): Promise<void> {
  const abandoned = Promise.withResolvers<null>();
  const stop = () => {
    child.kill('SIGKILL');
    // A process that waits for a file system may not exit until that responds.
    const late = setTimeout(() => {
      abandon(child);
      child.stdout?.destroy();
      abandoned.resolve(null);
    }, EXIT_GRACE_MS);
    child.once('exit', () => clearTimeout(late));
  };
  signal.addEventListener('abort', stop, { once: true });
  const code = new Promise<number | null>((resolve, reject) => {
    child.once('error', (cause) => {
      reject(new ShoalError('internal', `cannot run shoal-files: ${cause.message}`, { cause }));
    });
    // Use 'exit', because 'close' waits until all output has been read.
    child.once('exit', resolve);
  });
  const ended = (async () => {
    try {
      const result = await Promise.race([code, abandoned.promise]);
      if (result === 0) return;
      if (signal.aborted) throw signal.reason;
      throw failure(result, await stderr);
    } finally {
      signal.removeEventListener('abort', stop);
    }
  })();
  ended.catch(() => undefined); // Avoids an unhandled rejection. Callers that await `ended` still get the error.
  return ended;
}

function failure(code: number | null, stderr: string): ShoalError {
  const known = code === null ? undefined : CODES[code];
  return new ShoalError(
    known ?? 'internal',
    stderr || `the shoal-files helper exited with code ${code}`,
  );
}
