import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import {
  closeSync,
  existsSync,
  openSync,
  readFileSync,
  realpathSync,
  statfsSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { hostname } from 'node:os';
import { settleWithin } from '../../async/settle-within.ts';
import { within } from '../../async/within.ts';
import { ShoalError } from '../../errors.ts';
import { abandon, type ChildProcess, EXIT_GRACE_MS, startProcess } from '../../io/run-program.ts';
import { systemClock } from '../../io/system.ts';
import type { ResticAccess } from '../restic-access.ts';
import { ResticError } from '../restic-output.ts';

export type ResticCall = Readonly<{
  access: ResticAccess;
  /** The environment, apart from that of `access`. */
  env: NodeJS.ProcessEnv;
  args: readonly string[];
  /** restic receives the end of its input only if this stream ends without an error. */
  input?: AsyncIterable<Uint8Array> | undefined;
  /** Set for a command that changes the repository, which must not outlive this process. */
  writes?: boolean;
  /** How long restic can make no progress. The time that the input or the reader takes does not count. */
  stallMs: number;
  signal?: AbortSignal | undefined;
  onStderr?: (stderr: string) => void;
}>;

const MAX_STDERR_CHARS = 16_000;
/** How long restic has to remove its lock after SIGINT. Version 0.18 does not exit while it waits for input. */
const INTERRUPT_GRACE_MS = 3_000;
/** Kills the process `$1` when stdin is closed. */
const GUARD = 'trap "" HUP INT TERM; read -r _; kill -KILL "$1"';
const MEMORY_DIRECTORY = '/dev/shm';
const TMPFS_MAGIC = 0x01021994;

/** Runs restic and yields its stdout. Throws a ResticError if it fails or stalls, and the error of a failed input. */
export async function* runRestic(call: ResticCall): AsyncGenerator<Uint8Array, void, void> {
  const { access, input, stallMs, signal } = call;
  signal?.throwIfAborted();
  const descriptors: number[] = [];
  let stop = async (): Promise<void> => undefined;
  try {
    let logPath: string | undefined;
    const options = access.options({
      fileWith: (content) => memoryFile(content, descriptors),
      log: () => (logPath ??= hasMemoryFiles() ? memoryFile('', descriptors) : undefined),
    });
    const env = { ...call.env, ...access.env };
    const child = startProcess('restic', [...options, ...call.args], { env });
    const guard = call.writes && child.pid !== undefined ? startGuard(child) : undefined;
    child.once('exit', () => guard?.kill('SIGKILL'));
    await Promise.all([started(child), guard && once(guard, 'spawn')]).catch((error: unknown) => {
      child.kill('SIGKILL');
      throw error;
    });
    const closed = new Promise<void>((resolve) => child.once('close', () => resolve()));
    stop = () => interrupt(child, closed);
    let stderr = '';
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      stderr = (stderr + text).slice(-MAX_STDERR_CHARS);
    });
    const failure = (summary: string) => {
      const log = logPath === undefined ? '' : readFileSync(logPath, 'utf8');
      return new ResticError(`${log.slice(-MAX_STDERR_CHARS)}\n${stderr}`, access.secrets, summary);
    };
    const stalled = () => failure(`no progress for ${stallMs / 1000} s`);
    const step = <T>(work: Promise<T>) => settleWithin(systemClock, stallMs, work, stalled, signal);
    // Listen before restic can exit, because Node then discards the output that has no reader.
    const output = child.stdout.on('readable', () => undefined)[Symbol.asyncIterator]();
    // restic can exit before it has read all input. Report its error, not the broken pipe.
    child.stdin.on('error', () => undefined);
    let broken: Error | null | undefined;
    for await (const part of input ?? []) {
      broken = await step(new Promise<typeof broken>((done) => child.stdin.write(part, done)));
      if (broken) break;
    }
    if (!broken) child.stdin.end();
    for (let next = await step(output.next()); !next.done; next = await step(output.next()))
      yield next.value;
    await step(closed);
    const { exitCode, signalCode } = child;
    if (exitCode !== 0) {
      const summary = signalCode
        ? `killed by ${signalCode}`
        : stderr
          ? ''
          : `exit code ${exitCode}`;
      throw failure(summary);
    }
    if (broken) throw broken;
    call.onStderr?.(stderr);
  } finally {
    await stop();
    for (const descriptor of descriptors) closeSync(descriptor);
  }
}

async function started(child: ChildProcess): Promise<void> {
  await once(child, 'spawn').catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
    throw new ShoalError(
      'failed-precondition',
      `restic is not installed on ${hostname()}: install version 0.14 or later, for example with "apt-get install restic"`,
    );
  });
}

/**
 * Starts a process that kills restic if this process dies. restic would take the closed pipe for the end of its input,
 * and store a truncated backup as a snapshot. The guard therefore keeps the pipe open until it has killed restic.
 */
function startGuard(child: ChildProcess): ChildProcess {
  return startProcess('/bin/sh', ['-c', GUARD, 'restic-guard', String(child.pid)], {
    env: {},
    stdio: ['pipe', 'ignore', 'ignore', child.stdin],
  });
}

/** Stops restic unless it has exited. Its input stays open, so that it cannot complete a snapshot. */
async function interrupt(child: ChildProcess, closed: Promise<void>): Promise<void> {
  child.stdout?.destroy();
  if (!child.kill('SIGINT') || (await within(systemClock, INTERRUPT_GRACE_MS, closed))) return;
  child.kill('SIGKILL');
  if (!(await within(systemClock, EXIT_GRACE_MS, closed))) abandon(child);
}

function hasMemoryFiles(): boolean {
  return (
    existsSync(MEMORY_DIRECTORY) &&
    statfsSync(MEMORY_DIRECTORY).type === TMPFS_MAGIC &&
    process.platform === 'linux'
  );
}

/**
 * Returns the path of a file that is only in memory, and only while its descriptor is open. ssh reads a key only from a
 * file, and closes the descriptors that it inherits.
 */
function memoryFile(content: string, descriptors: number[]): string {
  if (!hasMemoryFiles()) {
    throw new ShoalError(
      'failed-precondition',
      `passing an SSH key or certificates to restic requires Linux with a tmpfs on ${MEMORY_DIRECTORY}: add them to the configuration of this machine instead`,
    );
  }
  const path = `${MEMORY_DIRECTORY}/shoal-${randomUUID()}`;
  const descriptor = openSync(path, 'wx', 0o600);
  descriptors.push(descriptor);
  unlinkSync(path);
  writeFileSync(descriptor, content);
  return `${realpathSync('/proc/self')}/fd/${descriptor}`;
}
