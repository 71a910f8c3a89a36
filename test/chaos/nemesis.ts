import { setTimeout as sleep } from 'node:timers/promises';
import { unreachable } from '../../shared/unreachable.ts';
import type { ChaosCluster, Daemon } from './cluster.ts';
import type { History } from './history.ts';
import type { Fault, FaultKind } from './plan.ts';

/** Number of bulk writes after a disk is filled. Together they exceed the space that the log has preallocated. */
const BULK_WRITES = 45;
const BULK_BYTES = 200_000;
const BULK_WITHIN_MS = 4_000;
const LEADER_WITHIN_MS = 1_000;
const FREE_AGAIN_MS = 200;

type Recorder = Pick<History, 'now' | 'fault'>;

/** A fault as it happened. `toMs` is infinite until the fault has been reverted. */
export type InjectedFault = { kind: FaultKind; host: string; fromMs: number; toMs: number };

/** Injects the faults of a plan, at most one per host at a time, and reverts all of them at the end. */
export class Nemesis {
  /** Number of injected faults, by kind. */
  readonly done = new Map<FaultKind, number>();
  readonly injected: InjectedFault[] = [];
  readonly #cluster: ChaosCluster;
  readonly #history: Recorder;
  readonly #busy = new Set<string>();
  readonly #stopped = new Map<string, number>();
  #bulk = 0;

  constructor(cluster: ChaosCluster, history: Recorder) {
    this.#cluster = cluster;
    this.#history = history;
  }

  /** Resolves when the last fault has ended. If a fault cannot be injected, cancels the remaining ones and throws. */
  async run(faults: readonly Fault[]): Promise<void> {
    const startedAt = this.#history.now();
    const ending = new AbortController();
    const outcomes = faults.map(async (fault) => {
      try {
        const waitMs = Math.max(0, startedAt + fault.atMs - this.#history.now());
        await sleep(waitMs, undefined, { signal: ending.signal });
        await this.inject(fault, ending.signal);
      } catch (error) {
        ending.abort(error);
      }
    });
    await Promise.all(outcomes);
    ending.signal.throwIfAborted();
  }

  /** Reverts any faults that a failed run left behind. Healthy hosts are not affected. */
  async heal(): Promise<void> {
    for (const host of this.#cluster.hosts) await this.#healHost(host);
  }

  /** Runs `work` when the host has no fault, and keeps new faults away from the host meanwhile. */
  async withoutFaults<T>(host: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    while (this.#busy.has(host)) await sleep(FREE_AGAIN_MS, undefined, { signal });
    this.#busy.add(host);
    try {
      return await work();
    } finally {
      this.#busy.delete(host);
    }
  }

  /** Injects a fault now, and resolves when it has been reverted. */
  async inject(fault: Fault, signal: AbortSignal): Promise<void> {
    const host = await this.#claimHost(fault, signal);
    const injected = { kind: fault.kind, host, fromMs: this.#history.now(), toMs: Infinity };
    this.injected.push(injected);
    try {
      this.#history.fault(`${fault.kind} at ${host} (${fault.target}) for ${fault.forMs} ms`);
      this.done.set(fault.kind, (this.done.get(fault.kind) ?? 0) + 1);
      await this.#begin(fault, host);
      await sleep(fault.forMs, undefined, { signal });
      await this.#end(fault.kind, host);
      this.#history.fault(`${fault.kind} at ${host} is over`);
    } catch (error) {
      if (!signal.aborted) await this.#healHost(host);
      throw error;
    } finally {
      injected.toMs = this.#history.now();
      this.#busy.delete(host);
    }
  }

  async #healHost(host: string): Promise<void> {
    this.#cluster.makeRoom(host);
    await this.#cluster.local('thaw', '--host', host);
    await this.#cluster.local('start', '--host', host);
    this.#resume(host);
    await this.#cluster.mend(host);
  }

  /** Reserves the target host for a fault, or another host if the target already has one. */
  async #claimHost({ target }: Fault, signal: AbortSignal): Promise<string> {
    const { hosts } = this.#cluster;
    const leader = target === 'leader' ? await this.#leader() : undefined;
    const wanted = target === 'leader' ? leader : hosts[target];
    for (;;) {
      const free = hosts.filter((host) => !this.#busy.has(host));
      const host = free.find((one) => one === wanted) ?? free[0];
      if (host !== undefined) {
        this.#busy.add(host);
        return host;
      }
      // Every host already has a fault. On a slow machine, faults last longer than planned.
      await sleep(FREE_AGAIN_MS, undefined, { signal });
    }
  }

  async #leader(): Promise<string | undefined> {
    const answers = this.#cluster.hosts.map(async (host) => {
      const reply = await this.#cluster.ask(host, 'GET', '/nodes', undefined, LEADER_WITHIN_MS);
      if (reply.kind !== 'answer' || reply.status !== 200) throw new Error('no answer');
      const nodes = JSON.parse(reply.text) as {
        Description: { Hostname: string };
        ManagerStatus?: { Leader?: boolean };
      }[];
      const leader = nodes.find(({ ManagerStatus }) => ManagerStatus?.Leader === true);
      if (leader === undefined) throw new Error('no leader');
      return leader.Description.Hostname;
    });
    return Promise.any(answers).catch(() => undefined);
  }

  async #begin({ kind, degree }: Fault, host: string): Promise<void> {
    const cluster = this.#cluster;
    switch (kind) {
      case 'kill manager':
        return this.#signal(host, 'SIGKILL');
      case 'leader transfer':
        return this.#signal(host, 'SIGTERM');
      case 'pause manager':
        return this.#signal(host, 'SIGSTOP');
      case 'kill shoald':
        return this.#signal(host, 'SIGKILL', 'shoald');
      case 'power loss':
        return cluster.powerOff(host);
      case 'freeze host':
        await cluster.local('freeze', '--host', host);
        return;
      case 'partition':
        await cluster.local('partition', '--host', host);
        return;
      case 'deaf':
        return cluster.drop(host, 100, 0);
      case 'mute':
        return cluster.drop(host, 0, 100);
      case 'loss':
        return cluster.drop(host, degree, degree);
      case 'narrow link':
        return cluster.narrow(host, degree);
      case 'full disk':
        await cluster.fill(host);
        return this.#writeMuch(host);
      default:
        return unreachable(kind);
    }
  }

  async #end(kind: FaultKind, host: string): Promise<void> {
    const cluster = this.#cluster;
    switch (kind) {
      case 'kill manager':
      case 'kill shoald':
      case 'leader transfer':
        return; // The process is restarted by its supervisor.
      case 'pause manager':
        return this.#resume(host);
      case 'power loss':
        await cluster.local('start', '--host', host);
        return;
      case 'freeze host':
        await cluster.local('thaw', '--host', host);
        return;
      case 'partition':
      case 'deaf':
      case 'mute':
      case 'loss':
      case 'narrow link':
        return cluster.mend(host);
      case 'full disk':
        return cluster.makeRoom(host);
      default:
        return unreachable(kind);
    }
  }

  /** Signals one of the host's daemons. Does nothing if the daemon is not running. */
  async #signal(
    host: string,
    signal: 'SIGKILL' | 'SIGTERM' | 'SIGSTOP',
    daemon: Daemon = 'shoal-manager',
  ): Promise<void> {
    const pid = await this.#cluster.pidOf(host, daemon);
    if (pid === undefined) return;
    if (signal === 'SIGSTOP') this.#stopped.set(host, pid);
    sendSignal(pid, signal);
  }

  #resume(host: string): void {
    const pid = this.#stopped.get(host);
    this.#stopped.delete(host);
    if (pid !== undefined) sendSignal(pid, 'SIGCONT');
  }

  /** Grows the Raft log by creating large configs and removing them immediately. */
  async #writeMuch(host: string): Promise<void> {
    const until = this.#history.now() + BULK_WITHIN_MS;
    const data = Buffer.alloc(BULK_BYTES, 'x').toString('base64');
    for (let i = 0; i < BULK_WRITES && this.#history.now() < until; i++) {
      this.#bulk += 1;
      const body = { Name: `bulk-${this.#bulk}`, Labels: {}, Data: data };
      const reply = await this.#cluster.ask(
        host,
        'POST',
        '/configs/create',
        body,
        LEADER_WITHIN_MS,
      );
      if (reply.kind !== 'answer' || reply.status !== 201) continue;
      const { ID } = JSON.parse(reply.text) as { ID: string };
      await this.#cluster.ask(host, 'DELETE', `/configs/${ID}`, undefined, LEADER_WITHIN_MS);
    }
  }
}

function sendSignal(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    // The process exited after its pid was looked up.
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}
