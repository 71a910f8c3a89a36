import type { Mount } from '../../shared/gen/containerd/types.ts';
import { Limiter } from '../../shared/limiter.ts';
import type { Attachment } from './io/attachment.ts';
import { type LifeRecord, NEW_LIFE, restingState } from './record.ts';
import type { ContainerConfig, ContainerEnd, ContainerState } from './types.ts';

type Waiter = Readonly<{ resolve: (end: ContainerEnd) => void; reject: (error: unknown) => void }>;

/** What this process knows of one container. Changes are made inside `serial`, one at a time. */
export class Entry {
  config: ContainerConfig;
  /** Relative to each hierarchy: where it was made, whatever the parent is today. */
  readonly cgroup: string;
  /** Containers of one value share a shim. */
  shimGroup: string | undefined;
  readonly serial = new Limiter(1);
  life: LifeRecord;
  state: ContainerState;
  /** From the snapshot's making, so that the first start need not ask for them. */
  mounts: readonly Mount[] | undefined;
  /** The kernel killed a process of it for lack of memory. */
  oomSeen = false;
  /** Shoal has sent SIGKILL during the current run. */
  wasKilled = false;
  /** containerd may still have an ended task of it. */
  taskLeft = false;
  /** containerd said that it took its last task away: nothing of it is left in cgroups or with the OCI runtime. */
  isClean = false;
  /** Execs with a terminal start one at a time, because the terminal's owner is set in a file of the container. */
  readonly terminalStarts = new Limiter(1);
  /** Nothing more will come into its log. */
  logsDone = true;
  /** containerd has its specification as its next start needs it. */
  isSpecified = false;
  /** Clients that attached before its next start. */
  readonly waiting = new Set<Attachment>();
  /** From its making on, before anything runs. */
  hasStreams = false;
  /** Of its terminal, as asked for last. */
  terminalSize: Readonly<{ width: number; height: number }> | undefined;
  /** On its way out: how it ended need not be kept. */
  removing = false;
  readonly #waiters = new Set<Waiter>();

  constructor(config: ContainerConfig, life: LifeRecord, cgroup: string) {
    this.config = config;
    this.cgroup = cgroup;
    this.life = life;
    this.state = restingState(life);
  }

  get alive(): boolean {
    return this.state.status === 'running' || this.state.status === 'paused';
  }

  /** It was alive when last heard of, and its end is not known yet. */
  get unresolved(): boolean {
    return this.life.startedAtMs > 0 && this.life.finishedAtMs === 0;
  }

  began(pid: number, startedAtMs: number, paused = false): void {
    // As in Docker, inspect keeps showing when the previous run ended.
    const { finishedAtMs } = this.life;
    this.life = { ...NEW_LIFE, startedAtMs };
    this.state = { ...this.life, finishedAtMs, status: paused ? 'paused' : 'running', pid };
    this.wasKilled = false;
    this.taskLeft = true;
    this.logsDone = false;
    this.removing = false; // that had failed
  }

  paused(isPaused: boolean): void {
    if (this.alive) this.state = { ...this.state, status: isPaused ? 'paused' : 'running' };
  }

  ended(life: LifeRecord): void {
    this.life = life;
    this.state = { ...restingState(life), status: 'exited' };
    const end = this.end();
    for (const waiter of this.#waiters) waiter.resolve(end);
    this.#waiters.clear();
  }

  failedToStart(error: string, exitCode: number): void {
    this.life = { ...this.life, error, exitCode };
    this.state = restingState(this.life);
  }

  gone(error: unknown): void {
    for (const waiter of this.#waiters) waiter.reject(error);
    this.#waiters.clear();
    this.endWaiting();
  }

  /** There will be nothing to read for them. */
  endWaiting(): void {
    for (const client of this.waiting) client.end();
    this.waiting.clear();
  }

  end(): ContainerEnd {
    const { exitCode, oomKilled, finishedAtMs, error } = this.life;
    return { exitCode, oomKilled, atMs: finishedAtMs, ...(error !== '' && { error }) };
  }

  /** Resolves at its next end. */
  nextEnd(signal: AbortSignal): Promise<ContainerEnd> {
    return new Promise((resolve, reject) => {
      if (signal.aborted) {
        reject(signal.reason);
        return;
      }
      const onAbort = () => {
        this.#waiters.delete(waiter);
        reject(signal.reason);
      };
      const leave = () => signal.removeEventListener('abort', onAbort);
      const waiter: Waiter = {
        resolve: (end) => {
          leave();
          resolve(end);
        },
        reject: (error) => {
          leave();
          reject(error);
        },
      };
      this.#waiters.add(waiter);
      signal.addEventListener('abort', onAbort, { once: true });
    });
  }
}
