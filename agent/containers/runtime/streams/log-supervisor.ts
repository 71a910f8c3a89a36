import { doubledMs } from '../../../../shared/async/backoff.ts';
import { within } from '../../../../shared/async/within.ts';
import { type Clock, sleep } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { ContainerDirectories } from '../io/container-directories.ts';
import { ContainerPipes } from './io/container-pipes.ts';
import type { LogHelper } from './io/log-helper.ts';
import { watchLogHelper } from './io/log-helper-watch.ts';

export type LogSupervisorDeps = Readonly<{
  folders: ContainerDirectories;
  logHelper: LogHelper;
  clock: Clock;
  log: Log;
}>;

type Supervision = { stop: AbortController; keepsStdin: boolean; pipes?: ContainerPipes };

/** Maximum time that a container's start waits for an unresponsive log helper. */
const GREETING_TIMEOUT_MS = 2_000;
const RESTART_BACKOFF = { firstMs: 50, lastMs: 5_000 };
/**
 * Maximum number of consecutive restarts of a container's log helper. The count is reset when a log helper has run for
 * `STABLE_MS`.
 */
const MAX_RESTARTS = 10;
const STABLE_MS = 60_000;

/** Replaces the log helper of a running container when it dies, without interrupting the container. */
export class LogSupervisor {
  readonly #deps: LogSupervisorDeps;
  /** Supervision state by container ID. */
  readonly #supervised = new Map<string, Supervision>();
  #isClosed = false;

  constructor(deps: LogSupervisorDeps) {
    this.#deps = deps;
  }

  /**
   * Starts monitoring the log helper of a running container. Resolves once the container would survive a crash of the
   * helper.
   */
  async supervise(id: string): Promise<void> {
    const { clock, log } = this.#deps;
    if (this.#isClosed) return;
    this.#supervised.get(id)?.stop.abort();
    const supervision: Supervision = { stop: new AbortController(), keepsStdin: true };
    const held = Promise.withResolvers<void>();
    this.#supervised.set(id, supervision);
    void this.#run(id, supervision, held.resolve)
      .catch((error) => {
        if (supervision.stop.signal.aborted) return;
        log.warn('failed to supervise the log helper of a container', {
          id,
          error: messageOf(error),
        });
      })
      .finally(() => {
        held.resolve();
        if (this.#supervised.get(id) === supervision) this.#supervised.delete(id);
      });
    await within(clock, GREETING_TIMEOUT_MS, held.promise);
  }

  /**
   * Closes shoald's copy of the container's stdin. Call this before attaching a client whose end of input must close
   * the container's stdin.
   */
  releaseStdin(id: string): void {
    const supervision = this.#supervised.get(id);
    if (supervision === undefined) return;
    supervision.keepsStdin = false;
    supervision.pipes?.releaseStdin();
  }

  /** Stops supervising all log helper processes. They keep running. */
  close(): void {
    this.#isClosed = true;
    for (const { stop } of this.#supervised.values()) stop.abort();
  }

  async #run(id: string, supervision: Supervision, onHeld: () => void): Promise<void> {
    const { folders, log } = this.#deps;
    const { signal } = supervision.stop;
    const watch = watchLogHelper(folders.directory(id));
    signal.addEventListener('abort', watch.close, { once: true });
    try {
      const helper = await watch.process;
      if (signal.aborted) return;
      if (helper === 'absent') {
        log.warn('container log helper is not running: restart the container to resume logging', {
          id,
        });
        return;
      }
      const pipes = new ContainerPipes(helper, folders.logs(id));
      supervision.pipes = pipes;
      if (!supervision.keepsStdin) pipes.releaseStdin();
      onHeld();
      if ((await watch.end) === 'died' && !signal.aborted) await this.#replace(id, pipes, signal);
    } finally {
      watch.close();
      supervision.pipes?.close();
    }
  }

  /** Starts a new log helper, and repeats that until a helper has read all of the container's output. */
  async #replace(id: string, pipes: ContainerPipes, signal: AbortSignal): Promise<void> {
    const { logHelper, clock, log } = this.#deps;
    for (let restarts = 1; restarts <= MAX_RESTARTS; restarts++) {
      log.warn('container log helper exited, restarting the helper', { id, restarts });
      if (restarts > 1) await sleep(clock, doubledMs(restarts - 1, RESTART_BACKOFF), signal);
      const startedMs = clock.monotonicMs();
      const code = await pipes.runHelper(logHelper.path, signal).catch((error) => {
        signal.throwIfAborted();
        log.warn('failed to start a container log helper', { id, error: messageOf(error) });
      });
      if (code === 0) return;
      if (clock.monotonicMs() - startedMs >= STABLE_MS) restarts = 0;
    }
    log.error('container log helper keeps crashing: restart the container to resume logging', {
      id,
    });
  }
}
