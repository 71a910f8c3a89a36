// Runs programs on paths that users choose. A call on a file system that does not respond blocks its thread, possibly
// forever. Node has four threads for all file access and DNS lookups, and cannot exit while one of them is blocked.
// Only child processes therefore access such paths.

import { once } from 'node:events';
import { Limiter } from '../async/limiter.ts';
import { settleWithin } from '../async/settle-within.ts';
import { within } from '../async/within.ts';
import { ShoalError } from '../errors.ts';
import { hangableMountOf } from './file-systems.ts';
import {
  abandon,
  EXIT_GRACE_MS,
  ProgramError,
  type ProgramOptions,
  type ProgramResult,
  runProgram,
  startProcess,
} from './run-program.ts';
import { systemClock } from './system.ts';

export type PathOptions = Pick<ProgramOptions, 'timeoutMs' | 'signal' | 'killsGroup'>;

/** A program did not finish with a path in time. */
export class UnresponsivePathError extends ShoalError {
  constructor(path: string, timeoutMs: number) {
    const remedy = 'check its server or device, or unmount it';
    const why = `the file system did not respond within ${timeoutMs / 1000} s`;
    super('deadline-exceeded', `cannot access ${path}: ${why}: ${remedy}`);
  }
}

/** Allows for an automounter, or for a disk that has to spin up. */
const LOOKUP_TIMEOUT_MS = 30_000;
/**
 * Maximum number of processes on one file system, including killed ones that have not exited. Lookups and longer work
 * are counted separately, so that long copies delay no lookup.
 */
export const PROCESSES_PER_FILE_SYSTEM = 16;
const ENV = { PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', LC_ALL: 'C' };
const MAX_STDERR_CHARS = 4_000;

type Call = { callers: number; readonly cancel: AbortController; result: Promise<ProgramResult> };

const limiters = new Map<string, Limiter>();
/** The calls whose programs have not started. Only those can be joined, because a result must not predate its request. */
const queued = new Map<string, Call>();

/**
 * Runs a program that accesses `path`, like `runProgram`. Throws `UnresponsivePathError` after the timeout, which
 * includes the wait for other processes. On a file system that can hang, at most one process runs for each command line,
 * and the callers that wait for it share the next one. The program must therefore be idempotent.
 */
export async function runOnPath(
  path: string,
  command: string,
  args: readonly string[],
  { timeoutMs = LOOKUP_TIMEOUT_MS, signal, killsGroup = false }: PathOptions = {},
): Promise<ProgramResult> {
  signal?.throwIfAborted();
  const run = (options: ProgramOptions) =>
    runProgram(command, args, { env: ENV, killsGroup, ...options });
  const mount = hangableMountOf(path);
  if (mount === undefined) return run({ timeoutMs, signal });
  const pool = poolOf(mount.id, timeoutMs);
  const key = JSON.stringify([pool, command, args]);
  const call = queued.get(key) ?? enqueue(key, pool, run);
  call.callers += 1;
  try {
    const unresponsive = () => new UnresponsivePathError(path, timeoutMs);
    return await settleWithin(systemClock, timeoutMs, call.result, unresponsive, signal);
  } finally {
    call.callers -= 1;
    if (call.callers === 0) {
      if (queued.get(key) === call) queued.delete(key);
      call.cancel.abort();
      // Give a killed program time to exit, so that it does not overlap with the caller's next step.
      await Promise.allSettled([call.result]);
    }
  }
}

/** Like `runOnPath`, but returns only stdout, and throws a `ProgramError` unless the exit status is 0. */
export async function runCheckedOnPath(...call: Parameters<typeof runOnPath>): Promise<string> {
  const result = await runOnPath(...call);
  if (result.status !== 0) throw new ProgramError(call[1], result);
  return result.stdout;
}

export type StreamOptions = Readonly<{
  /** The program's stdin. A program with input must print little or nothing before the input ends. */
  input?: AsyncIterable<Uint8Array>;
  /** How long the program may make no progress. The time that the input or the reader takes does not count. */
  stallMs: number;
  signal: AbortSignal;
}>;

/** Runs a program that reads or writes `path` and yields its stdout. Throws like `runCheckedOnPath`. */
export async function* streamOnPath(
  path: string,
  command: string,
  args: readonly string[],
  { input, stallMs, signal }: StreamOptions,
): AsyncGenerator<Uint8Array, void, void> {
  const stalled = () => new UnresponsivePathError(path, stallMs);
  const step = <T>(work: Promise<T>) => settleWithin(systemClock, stallMs, work, stalled, signal);
  const mount = hangableMountOf(path);
  const finished = new AbortController();
  const gone = Promise.withResolvers<void>();
  try {
    const turn = Promise.withResolvers<void>();
    const hold = () => {
      turn.resolve();
      return gone.promise;
    };
    if (mount === undefined) turn.resolve();
    else
      withLimit(
        poolOf(mount.id, Number.POSITIVE_INFINITY),
        PROCESSES_PER_FILE_SYSTEM,
        hold,
        finished.signal,
      ).catch(turn.reject);
    await step(turn.promise);
  } catch (error) {
    finished.abort();
    gone.resolve();
    throw error;
  }
  const child = startProcess(command, args, { env: ENV });
  child.once('exit', () => gone.resolve()).once('error', () => gone.resolve());
  const closed = once(child, 'close');
  closed.catch(() => undefined); // The error is thrown when `closed` is awaited.
  try {
    await once(child, 'spawn');
    let stderr = '';
    child.stderr.on('data', (chunk) => {
      if (stderr.length < MAX_STDERR_CHARS) stderr += chunk;
    });
    // Listen before the program can exit, because Node then discards the output that has no reader.
    const output = child.stdout.on('readable', () => undefined)[Symbol.asyncIterator]();
    // The program can exit before it has read all input. Report its error, not the broken pipe.
    child.stdin.on('error', () => undefined);
    let broken: Error | null | undefined;
    for await (const part of input ?? []) {
      broken = await step(new Promise<typeof broken>((done) => child.stdin.write(part, done)));
      if (broken) break;
    }
    child.stdin.end();
    for (let next = await step(output.next()); !next.done; next = await step(output.next()))
      yield next.value;
    const [status] = await step(closed);
    if (status !== 0) throw new ProgramError(command, { status: status ?? -1, stdout: '', stderr });
    if (broken) throw broken;
  } finally {
    const isKilled = child.kill('SIGKILL');
    child.stdout?.destroy();
    // Wait for the exit, so that the program cannot create a file after the caller has cleaned up.
    if (isKilled && !(await within(systemClock, EXIT_GRACE_MS, gone.promise))) abandon(child);
  }
}

function poolOf(mountId: string, timeoutMs: number): string {
  return `${mountId} ${timeoutMs > LOOKUP_TIMEOUT_MS ? 'long' : 'lookup'}`;
}

function enqueue(
  key: string,
  pool: string,
  run: (options: ProgramOptions) => Promise<ProgramResult>,
): Call {
  const { promise: result, resolve, reject } = Promise.withResolvers<ProgramResult>();
  const call = { callers: 0, cancel: new AbortController(), result };
  const { signal } = call.cancel;
  queued.set(key, call);
  // The slots are held until the process is gone. The callers' deadlines abort the signal.
  const start = () =>
    new Promise<void>((onGone) => {
      if (queued.get(key) === call) queued.delete(key);
      resolve(run({ timeoutMs: Number.POSITIVE_INFINITY, signal, onGone }));
    });
  withLimit(key, 1, () => withLimit(pool, PROCESSES_PER_FILE_SYSTEM, start, signal), signal).catch(
    reject,
  );
  return call;
}

async function withLimit(
  key: string,
  limit: number,
  work: () => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const limiter = limiters.get(key) ?? new Limiter(limit);
  limiters.set(key, limiter);
  try {
    await limiter.run(work, signal);
  } finally {
    if (!limiter.busy && limiters.get(key) === limiter) limiters.delete(key);
  }
}
