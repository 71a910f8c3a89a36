import { closeSync, mkdirSync, openSync, readFileSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { Backoff } from '../../../../shared/async/backoff.ts';
import { type Clock, sleep, sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { replaceFileSync } from '../../../../shared/io/replace-file.ts';
import { type ChildProcess, startProcess } from '../../../../shared/io/run-program.ts';
import type { Log } from '../../../../shared/log.ts';
import { isDiskFault } from '../../../../shared/reasons/disk-errors.ts';
import { trimLog } from './trim-log.ts';

export type ProcessSpec = Readonly<{
  name: string;
  argv: readonly [string, ...string[]];
  env?: Readonly<Record<string, string>>;
  pidFile: string;
  /** File for the daemon's output. Defaults to this process's output. */
  logFile?: string;
  /** Resolves to the data for the daemon's stdin, which is then closed. `start` is the number of earlier starts. */
  input?: (start: number) => Promise<string>;
  /** Throws if the daemon must not be started yet. The check is retried later. */
  check?: () => Promise<void>;
}>;

const RESTART = { firstMs: 100, lastMs: 10_000 };
/** After a process has run this long, the restart backoff is reset. */
const STABLE_AFTER_MS = 10_000;
const POLL_MS = 250;
const TRIM_PERIOD_MS = 600_000;
/** Maximum wait after SIGKILL. A process can be stuck in the kernel, and the caller must still be able to respond. */
const KILL_WAIT_MS = 10_000;

/**
 * Keeps a daemon running in its own session, so that it outlives this process. After a restart of this process, the
 * running daemon is adopted through its PID file. Ending the supervision leaves the daemon running.
 */
export class Supervisor {
  readonly #spec: ProcessSpec;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #stopping = new AbortController();
  #loop: Promise<void> | undefined;
  #pid = 0;
  #starts = 0;
  #lastExit: string | undefined;

  constructor(spec: ProcessSpec, clock: Clock, log: Log) {
    this.#spec = spec;
    this.#clock = clock;
    this.#log = log.with({ process: spec.name });
  }

  get pid(): number {
    return this.#pid;
  }

  /** The last exit status in the form `code=1 signal=`, or undefined if the daemon has not exited. */
  get lastExit(): string | undefined {
    return this.#lastExit;
  }

  start(): void {
    this.#loop ??= this.#runAll().catch((error) => {
      if (!this.#stopping.signal.aborted)
        this.#log.error('process supervision stopped unexpectedly', { error: messageOf(error) });
    });
  }

  /** Stops supervising and leaves the daemon running. */
  async release(): Promise<void> {
    this.#stopping.abort(new Error('released'));
    await this.#loop;
  }

  /** Sends SIGTERM, and SIGKILL after `graceMs`. Returns when the daemon has exited or is stuck in the kernel. */
  async stop(graceMs: number): Promise<void> {
    await this.release();
    const pid = this.#pid || readPid(this.#spec.pidFile);
    if (pid === 0 || !isAlive(pid)) return;
    if (await this.#terminate(pid, graceMs)) rmSync(this.#spec.pidFile, { force: true });
  }

  /** Stops the daemon as `stop` does. The supervision continues, and starts it again. */
  async restart(graceMs: number): Promise<void> {
    if (this.#pid !== 0) await this.#terminate(this.#pid, graceMs);
  }

  /** Reports whether the process has exited. */
  async #terminate(pid: number, graceMs: number): Promise<boolean> {
    signal(pid, 'SIGTERM');
    const deadline = this.#clock.monotonicMs() + graceMs;
    while (isAlive(pid)) {
      const lateMs = this.#clock.monotonicMs() - deadline;
      if (lateMs > KILL_WAIT_MS) {
        this.#log.error('process did not exit after SIGKILL: it is stuck in the kernel', { pid });
        return false;
      }
      if (lateMs > 0) signal(pid, 'SIGKILL');
      await sleep(this.#clock, 20);
    }
    return true;
  }

  async #run(): Promise<void> {
    const { signal: stopping } = this.#stopping;
    const backoff = new Backoff(RESTART);
    while (!stopping.aborted) {
      const startedAt = this.#clock.monotonicMs();
      const adopted = readPid(this.#spec.pidFile);
      if (adopted !== 0 && isAlive(adopted)) {
        this.#pid = adopted;
        this.#starts++;
        this.#log.info('adopted running process', { pid: adopted });
        while (isAlive(adopted)) await sleep(this.#clock, POLL_MS, stopping);
      } else {
        try {
          await this.#spec.check?.();
          if (!stopping.aborted) await this.#runOnce(stopping);
        } catch (error) {
          this.#log.error('failed to start process', { error: messageOf(error) });
        }
      }
      if (stopping.aborted) return;
      this.#pid = 0;
      if (this.#clock.monotonicMs() - startedAt > STABLE_AFTER_MS) backoff.reset();
      const delayMs = backoff.next();
      this.#log.warn('process exited, restarting', { afterMs: delayMs });
      await sleep(this.#clock, delayMs, stopping);
    }
  }

  async #runAll(): Promise<void> {
    await Promise.all([this.#run(), this.#trimLogLoop()]);
  }

  async #trimLogLoop(): Promise<void> {
    const { logFile } = this.#spec;
    const { signal: stopping } = this.#stopping;
    while (logFile !== undefined && !stopping.aborted) {
      await trimLog(logFile).catch((error: unknown) =>
        this.#log.warn('failed to truncate the process log file', {
          file: logFile,
          error: messageOf(error),
        }),
      );
      await sleepOrAbort(this.#clock, TRIM_PERIOD_MS, stopping);
    }
  }

  /** Starts the daemon and waits until it exits or the supervision ends. */
  async #runOnce(stopping: AbortSignal): Promise<void> {
    const { argv, env, pidFile, logFile, input } = this.#spec;
    mkdirSync(dirname(pidFile), { recursive: true });
    const output = logFile === undefined ? 'inherit' : openOutput(logFile);
    let child: ChildProcess;
    try {
      child = startProcess(argv[0], argv.slice(1), {
        detached: true,
        stdio: [input === undefined ? 'ignore' : 'pipe', output, output],
        env: { ...process.env, ...env },
      });
    } finally {
      if (typeof output === 'number') closeSync(output);
    }
    const ended = new Promise<string>((resolve) => {
      child.once('exit', (code, by) => resolve(`code=${code ?? ''} signal=${by ?? ''}`));
      child.once('error', (error) => resolve(error.message));
    });
    if (child.pid !== undefined) {
      this.#pid = child.pid;
      try {
        writePid(pidFile, child.pid);
      } catch (error) {
        child.kill();
        throw error;
      }
      child.stdin?.on('error', (error) =>
        this.#log.warn('failed to write to the process stdin', { error: error.message }),
      );
      void input?.(this.#starts).then((text) => child.stdin?.end(text));
    }
    this.#starts++;
    child.unref();
    if (stopping.aborted) return;
    const released = Promise.withResolvers<undefined>();
    const release = () => released.resolve(undefined);
    stopping.addEventListener('abort', release, { once: true });
    const why = await Promise.race([ended, released.promise]);
    stopping.removeEventListener('abort', release);
    if (why === undefined) return;
    this.#lastExit = why;
    this.#log.warn('process exited', { why });
  }
}

/** Opens a daemon's log file. If the disk does not allow that, the daemon writes to the output of this process. */
function openOutput(logFile: string): number | 'inherit' {
  try {
    return openSync(logFile, 'a', 0o640);
  } catch (error) {
    if (isDiskFault(error)) return 'inherit';
    throw error;
  }
}

/** Writes a PID file atomically. A partial file would cause a second daemon to be started next to this one. */
export function writePid(pidFile: string, pid: number): void {
  replaceFileSync(pidFile, `${pid} ${startTime(pid)}\n`);
}

/** Returns the PID in the file, or 0 if that process has exited or its PID has been reused. */
export function readPid(pidFile: string): number {
  try {
    const [pid = '', started = ''] = readFileSync(pidFile, 'utf8').trim().split(' ');
    return startTime(Number(pid)) === started ? Number(pid) : 0;
  } catch {
    // No pid file, or no such process.
    return 0;
  }
}

/**
 * Returns field 22 of /proc/PID/stat, which together with the PID identifies a process. Throws if the process does not
 * exist.
 */
function startTime(pid: number): string {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19] ?? '';
}

function isAlive(pid: number): boolean {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const state = stat.slice(stat.lastIndexOf(')') + 2, stat.lastIndexOf(')') + 3);
    return state !== 'Z' && state !== 'X';
  } catch {
    return false;
  }
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}
