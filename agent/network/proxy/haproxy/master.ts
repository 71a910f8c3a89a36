import { type Clock, sleep } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Layout } from './layout.ts';
import { PROBE_MS, Progress } from './liveness.ts';
import { type Processes, parseProcesses, type Sockets } from './runtime-api.ts';
import type { ProxyProcess } from './types.ts';

type Options = Readonly<{
  process: ProxyProcess;
  layout: Layout;
  sockets: Sockets;
  clock: Clock;
  log: Log;
}>;

const POLL_MS = 10;
const OBSERVE_MS = 500;
/** Maximum time for a start or a reload that keeps using the CPU. */
const MAX_LOAD_MS = 30 * 60_000;
const MAX_OLD_WORKERS = 16;
const STALLED = Symbol('stalled');

/** Starts and reloads HAProxy's master process. */
export class Master {
  readonly #options: Options;

  constructor(options: Options) {
    this.#options = options;
  }

  /** Reports whether a worker is running. Waits for a start or a reload that makes progress. */
  async hasWorker(): Promise<boolean> {
    return (await this.#poll(() => this.#settledProcesses())) !== STALLED;
  }

  /** Reports whether a worker accepts a connection and does not respond. */
  async isSilent(): Promise<boolean> {
    const { layout, sockets } = this.#options;
    return (
      (await this.#ask('show version', layout.workerSocket)) === '' &&
      (await sockets.accepts(layout.workerSocket))
    );
  }

  async start(): Promise<void> {
    const { process, layout } = this.#options;
    await process.start([
      '-W',
      '-db',
      '-S',
      `${layout.masterSocket},mode,600`,
      '-f',
      layout.config,
    ]);
    if (!(await this.hasWorker())) {
      throw new ShoalError('unavailable', 'HAProxy did not start: see its log for the reason');
    }
  }

  /**
   * Starts a worker with the current files and binary, and waits until the previous worker routes no more requests.
   * Kills a master that hangs.
   */
  async reload(): Promise<void> {
    const { process, log } = this.#options;
    const before = await this.#poll(() => this.#settledProcesses());
    const pid = process.activity()?.pid;
    const result = before === STALLED ? STALLED : await this.#reloadFrom(before, pid);
    if (result === true) return;
    if (result === STALLED && pid !== undefined && process.activity()?.pid === pid) {
      log.warn('restarting the HTTP proxy because its reload makes no progress');
      process.kill();
    }
    throw new ShoalError('unavailable', 'HAProxy did not reload: see its log for the reason');
  }

  /** Reports whether an earlier worker still runs. Also true if the master does not respond. */
  async hasOldWorkers(): Promise<boolean> {
    return (await this.#processes())?.oldWorkers.length !== 0;
  }

  /** Closes the streams of the oldest workers if there are too many, so that they exit. */
  async evictOldWorkers(): Promise<void> {
    for (const pid of (await this.#processes())?.oldWorkers.slice(0, -MAX_OLD_WORKERS) ?? []) {
      this.#options.log.warn('closing the connections of the oldest HTTP proxy worker', { pid });
      const streams = (await this.#ask(`@!${pid} show sess`)).matchAll(
        /^(0x[0-9a-f]+): .* fe=(?:https?|relay) /gm,
      );
      for (const [, id] of streams) await this.#ask(`@!${pid} shutdown session ${id}`);
    }
  }

  async #reloadFrom(before: Processes, pid: number | undefined): Promise<boolean | typeof STALLED> {
    // From version 3.1, the master refuses a reload until it has noticed that the current worker is ready.
    const asked = await this.#poll(async () =>
      (await this.#ask('reload')).includes('still in progress') ? undefined : true,
    );
    if (asked === STALLED) return STALLED;
    return this.#poll(async () => {
      const after = await this.#settledProcesses();
      if (after === undefined) return undefined;
      if (after.reloads <= before.reloads) {
        // After a crash, the new master counts from zero.
        return this.#options.process.activity()?.pid === pid ? undefined : false;
      }
      if (after.worker === before.worker) return after.failures > 0 ? false : undefined;
      if (!after.oldWorkers.includes(before.worker)) return true;
      return (await this.#ask(`@!${before.worker} show info`)).includes('Stopping: 1') || undefined;
    });
  }

  /** Returns the processes if the master's newest worker is the one that responds. It can still be loading otherwise. */
  async #settledProcesses(): Promise<Processes | undefined> {
    const processes = await this.#processes();
    if (processes === undefined) return undefined;
    const info = await this.#ask('show info', this.#options.layout.workerSocket);
    return info.includes(`\nPid: ${processes.worker}\n`) ? processes : undefined;
  }

  async #processes(): Promise<Processes | undefined> {
    return parseProcesses(await this.#ask('show proc'));
  }

  /** Returns no output if the connection fails, which is normal while the master executes itself again. */
  #ask(command: string, socket = this.#options.layout.masterSocket): Promise<string> {
    const { sockets, log } = this.#options;
    return sockets.ask(socket, command, PROBE_MS).catch((error: unknown) => {
      log.debug('HAProxy did not respond', { command, error: messageOf(error) });
      return '';
    });
  }

  /** Repeats `check` until it returns a result, or until the process is gone or has stopped working. */
  async #poll<T>(check: () => Promise<T | undefined>): Promise<T | typeof STALLED> {
    const { clock, process } = this.#options;
    const progress = new Progress();
    const deadlineMs = clock.monotonicMs() + MAX_LOAD_MS;
    let observeAtMs = clock.monotonicMs() + OBSERVE_MS;
    while (await process.isRunning()) {
      const result = await check();
      if (result !== undefined) return result;
      const nowMs = clock.monotonicMs();
      if (nowMs >= observeAtMs) {
        if (nowMs >= deadlineMs || progress.hasStalled(process.activity(), nowMs)) break;
        observeAtMs = nowMs + OBSERVE_MS;
      }
      await sleep(clock, POLL_MS);
    }
    return STALLED;
  }
}
