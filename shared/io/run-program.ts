// The only module of the daemons that creates child processes. A rule in biome.json enforces this.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import type { Readable } from 'node:stream';
import { ShoalError } from '../errors.ts';

export type ProgramOptions = Readonly<{
  /** Defaults to 30 s. `Infinity` is for a program that has to finish before its caller can safely continue. */
  timeoutMs?: number | undefined;
  signal?: AbortSignal | undefined;
  input?: string | undefined;
  /** Defaults to the environment of this process. */
  env?: NodeJS.ProcessEnv | undefined;
  cwd?: string;
  uid?: number;
  gid?: number;
  /** An open file that the program receives as descriptor 3. */
  extraFd?: number | undefined;
  /** Runs the program in its own process group, so that its children are killed with it. */
  killsGroup?: boolean;
  /** True if a user has chosen the executable, which can therefore be on a file system that does not respond. */
  isUserProgram?: boolean;
  /** Keeps only this many bytes of stdout and of stderr. By default, more than 256 MiB of output is an error. */
  keepBytes?: number;
  /** Receives the output so far if the program is killed after the timeout or an abort. */
  onKilled?: (output: Pick<ProgramResult, 'stdout' | 'stderr'>) => void;
  /** Called once when the program no longer runs. For a program that cannot be killed, that is after the rejection. */
  onGone?: () => void;
}>;

/** `status` is -1 if a signal has killed the program. */
export type ProgramResult = Readonly<{
  status: number;
  killedBy?: NodeJS.Signals;
  stdout: string;
  stderr: string;
}>;

/** A program exited with a status other than 0. */
export class ProgramError extends ShoalError {
  readonly result: ProgramResult;
  constructor(command: string, result: ProgramResult) {
    super('internal', `${command} failed: ${result.stderr.trim() || exitReason(result)}`);
    this.result = result;
  }
}

const TIMEOUT_MS = 30_000;
/** How long to wait for a killed program to exit, and for the output of a program whose children keep its pipes open. */
export const EXIT_GRACE_MS = 1_000;
const MAX_OUTPUT_BYTES = 256 * 1024 * 1024;

/**
 * Runs a program without a shell and returns its output and exit status, even if that is not 0. Throws Node's error if
 * the program cannot be started, `deadline-exceeded` after the timeout, and the signal's reason after an abort. In the
 * last two cases the program is killed. The call also returns if the program is blocked in the kernel and does not exit.
 */
export async function runProgram(
  command: string,
  args: readonly string[],
  options: ProgramOptions = {},
): Promise<ProgramResult> {
  const { timeoutMs = TIMEOUT_MS, signal, keepBytes } = options;
  const child = launch(command, args, options);
  const stopped = Promise.withResolvers<{ reason: unknown }>();
  const stop = (reason: unknown) => stopped.resolve({ reason });
  const fail = (why: string, code: 'deadline-exceeded' | 'resource-exhausted') =>
    stop(new ShoalError(code, `${command} ${why}`));
  const onExcess = () => {
    if (keepBytes === undefined) fail('printed too much output', 'resource-exhausted');
  };
  const stdout = collect(child.stdout, keepBytes ?? MAX_OUTPUT_BYTES, onExcess);
  const stderr = collect(child.stderr, keepBytes ?? MAX_OUTPUT_BYTES, onExcess);
  const closed = new Promise<void>((resolve) => child.once('close', () => resolve()));
  void closed.then(options.onGone);
  const exited = new Promise<undefined>((resolve, reject) => {
    child.once('exit', () => resolve(undefined)).on('error', reject);
  });
  const onAbort = () => stop(signal?.reason);
  signal?.addEventListener('abort', onAbort, { once: true });
  const cancelTimer = afterPendingEvents(timeoutMs, () =>
    fail(`timed out after ${timeoutMs / 1000} s`, 'deadline-exceeded'),
  );
  try {
    const interrupted = await Promise.race([exited, stopped.promise]);
    if (interrupted !== undefined) kill(child, options.killsGroup === true);
    const isClosed = await new Promise<boolean>((resolve) => {
      const cancel = afterPendingEvents(EXIT_GRACE_MS, () => resolve(false));
      void closed.then(cancel).then(() => resolve(true));
    });
    if (!isClosed && interrupted !== undefined) abandon(child);
    else for (const stream of child.stdio) stream?.destroy();
    const { exitCode, signalCode } = child;
    const result = { status: exitCode ?? -1, stdout: stdout(), stderr: stderr() };
    if (interrupted !== undefined) {
      options.onKilled?.(result);
      throw interrupted.reason;
    }
    if (options.isUserProgram) throwIfNotExecuted(command, result);
    return signalCode === null ? result : { ...result, killedBy: signalCode };
  } finally {
    cancelTimer();
    signal?.removeEventListener('abort', onAbort);
  }
}

/** Like `runProgram`, but returns only stdout, and throws a `ProgramError` unless the exit status is 0. */
export async function runChecked(
  command: string,
  args: readonly string[],
  options?: ProgramOptions,
): Promise<string> {
  const result = await runProgram(command, args, options);
  if (result.status !== 0) throw new ProgramError(command, result);
  return result.stdout;
}

/**
 * Like `runChecked`, but blocks this process. Use it only to query or configure the host once, and never with a program
 * that accesses a user's path.
 */
export function runCheckedSync(
  command: string,
  args: readonly string[],
  { timeoutMs = TIMEOUT_MS, env, input }: Pick<ProgramOptions, 'timeoutMs' | 'env' | 'input'> = {},
): string {
  const limit = { timeout: timeoutMs, killSignal: 'SIGKILL' } as const;
  return execFileSync(command, args, { ...limit, env, input, encoding: 'utf8', stdio: 'pipe' });
}

/** Starts a process that has no deadline, because it is a daemon or serves a stream. The caller has to stop it. */
export const startProcess = spawn;
export type { ChildProcess };

/** Stops waiting for a process that did not exit when it was killed, so that it cannot keep this process running. */
export function abandon(child: ChildProcess): void {
  child.unref();
  child.stdin?.destroy();
  for (const stream of [child.stdout, child.stderr]) (stream as Socket | null)?.unref();
}

export function exitReason({ status, killedBy }: ProgramResult): string {
  return killedBy === undefined ? `exit code ${status}` : `killed by ${killedBy}`;
}

function launch(command: string, args: readonly string[], options: ProgramOptions): ChildProcess {
  const { signal, input, env, cwd, uid, gid, extraFd, killsGroup, isUserProgram } = options;
  // spawn() blocks until the executable is loaded, so `nice` loads a user's program. It does not change the priority.
  const [program, argv] = isUserProgram
    ? ['/usr/bin/nice', ['-n', '0', '--', command, ...args]]
    : [command, args];
  try {
    signal?.throwIfAborted();
    const stdin = input === undefined ? 'ignore' : 'pipe';
    const child = spawn(program, argv, {
      env,
      cwd,
      uid,
      gid,
      detached: killsGroup,
      stdio: [stdin, 'pipe', 'pipe', ...(extraFd === undefined ? [] : [extraFd])],
    });
    // A program can exit before it has read all input. Its exit status reports whether that is a failure.
    child.stdin?.on('error', () => undefined).end(input);
    return child;
  } catch (error) {
    options.onGone?.();
    throw error;
  }
}

/** Throws the error that spawn() would have reported if `nice` could not execute the program. */
function throwIfNotExecuted(command: string, { status, stderr }: ProgramResult): void {
  const code = { 126: 'EACCES', 127: 'ENOENT' }[status];
  if (code !== undefined && /^(\/usr\/bin\/)?nice: /.test(stderr))
    throw Object.assign(new Error(`spawn ${command} ${code}`), { code });
}

/** Keeps the first `maxBytes` of a stream. Returns a function that returns them as text. */
function collect(stream: Readable | null, maxBytes: number, onExcess: () => void): () => string {
  const chunks: Buffer[] = [];
  let bytes = 0;
  stream?.on('data', (chunk: Buffer) => {
    if (bytes < maxBytes) chunks.push(chunk.subarray(0, maxBytes - bytes));
    bytes += chunk.length;
    if (bytes > maxBytes) onExcess();
  });
  return () => Buffer.concat(chunks).toString();
}

function kill(child: ChildProcess, killsGroup: boolean): void {
  if (!killsGroup || child.pid === undefined) return void child.kill('SIGKILL');
  try {
    process.kill(-child.pid, 'SIGKILL');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

/**
 * Calls `expire` after a delay, and returns a function that cancels the call. If this process was suspended, the exits
 * and the output of that time are handled first.
 */
function afterPendingEvents(delayMs: number, expire: () => void): () => void {
  if (delayMs === Number.POSITIVE_INFINITY) return () => undefined;
  let immediate: NodeJS.Immediate | undefined;
  const timer = setTimeout(() => {
    immediate = setImmediate(expire);
  }, delayMs);
  return () => {
    clearTimeout(timer);
    clearImmediate(immediate);
  };
}
