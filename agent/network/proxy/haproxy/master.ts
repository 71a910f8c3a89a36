import { type Clock, sleep } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Layout } from './layout.ts';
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
const START_TIMEOUT_MS = 60_000;
/** How long a process that exists can refuse connections before it is replaced. */
const RESTART_GRACE_MS = 2000;
const MAX_OLD_WORKERS = 16;

/** Starts and reloads HAProxy's master process. */
export class Master {
  readonly #options: Options;

  constructor(options: Options) {
    this.#options = options;
  }

  /** Reports whether a worker is running. Waits for one that is about to start. */
  hasWorker(withinMs = RESTART_GRACE_MS): Promise<boolean> {
    const { process, layout, sockets } = this.#options;
    return this.#poll(withinMs, async () => {
      if (!(await process.isRunning())) return false;
      return (await sockets.accepts(layout.workerSocket)) || undefined;
    });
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
    if (!(await this.hasWorker(START_TIMEOUT_MS))) {
      throw new ShoalError('unavailable', 'HAProxy did not start: see its log for the reason');
    }
  }

  /** Starts a worker with the current files, and waits until the previous worker routes no more requests. */
  async reload(): Promise<void> {
    const before = await this.#poll(START_TIMEOUT_MS, async () => {
      return (await this.#options.process.isRunning()) && this.#processes();
    });
    if (before === false) throw new ShoalError('unavailable', 'HAProxy has no worker');
    await this.#ask('reload');
    let after = before;
    const isDone = await this.#poll(START_TIMEOUT_MS, async () => {
      after = (await this.#processes()) ?? before;
      if (after.reloads === before.reloads) return undefined;
      if (after.worker === before.worker) return false;
      if (!after.oldWorkers.includes(before.worker)) return true;
      return (await this.#ask(`@!${before.worker} show info`)).includes('Stopping: 1') || undefined;
    });
    if (!isDone) {
      throw new ShoalError('unavailable', 'HAProxy did not reload: see its log for the reason');
    }
    for (const pid of after.oldWorkers.slice(0, -MAX_OLD_WORKERS)) await this.#evict(pid);
  }

  /** Closes an old worker's streams, so that it exits. */
  async #evict(pid: string): Promise<void> {
    this.#options.log.warn('closing the connections of the oldest HTTP proxy worker', { pid });
    const streams = (await this.#ask(`@!${pid} show sess`)).matchAll(
      /^(0x[0-9a-f]+): .* fe=(?:https?|relay) /gm,
    );
    for (const [, id] of streams) await this.#ask(`@!${pid} shutdown session ${id}`);
  }

  async #processes(): Promise<Processes | undefined> {
    return parseProcesses(await this.#ask('show proc'));
  }

  /** Returns no output if the connection fails, which is normal while the master executes itself again. */
  #ask(command: string): Promise<string> {
    const { layout, sockets, log } = this.#options;
    return sockets.ask(layout.masterSocket, command).catch((error: unknown) => {
      log.debug('the HAProxy master did not respond', { command, error: messageOf(error) });
      return '';
    });
  }

  /** Repeats `check` until it returns a result. Returns false after the timeout. */
  async #poll<T>(timeoutMs: number, check: () => Promise<T | undefined>): Promise<T | false> {
    const { clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    for (;;) {
      const result = await check();
      if (result !== undefined || clock.monotonicMs() >= deadlineMs) return result ?? false;
      await sleep(clock, POLL_MS);
    }
  }
}
