import type { Clock, Timer } from '../../../../shared/clock.ts';
import { FaultLog } from '../../../../shared/fault-log.ts';
import type { Log } from '../../../../shared/log.ts';
import type { RequestQueue } from '../queue/request-queue.ts';
import type { QueuePolicy } from '../queue/types.ts';
import type { Backlogs, RoutedTask } from '../types.ts';
import type { Layout } from './layout.ts';
import {
  boundOf,
  commandsFor,
  limitOf,
  readingOf,
  readSnapshots,
  type Snapshot,
  type Wanted,
} from './queue-commands.ts';
import { NO_LIMIT, RENEW_POLICIES } from './queue-rules.ts';
import { expectSuccess, parseStickTable, type Run } from './runtime-api.ts';
import { backendOf, type Change, type Tables } from './tables.ts';

/** The interval at which a backend is read and its policy is applied. */
export const TICK_MS = 250;
/** The time that the nodes get to report backlogs before a tick. A later report counts in the next tick. */
const REPORT_MS = 50;
/** A backend is read until it has had no traffic for this time. */
const IDLE_AFTER_MS = 15_000;

export type QueueRule = Pick<RequestQueue, 'update' | 'watched'>;

export type QueueLoopOptions = Readonly<{
  layout: Layout;
  backlogs: Backlogs;
  createQueue(fixedLimit: number | undefined): QueueRule;
  /** Called when requests start to wait for a backend. */
  onWaiting(): void;
  clock: Clock;
  log: Log;
}>;

export type QueueWorker = Readonly<{
  run: Run;
  /** Runs `work` while no update or sample uses the worker. */
  inTurn(work: () => Promise<void>): Promise<void>;
  /** False during a reload, and while the worker's state is unknown. */
  isReady(): boolean;
  taskOf(backend: string, server: string): RoutedTask | undefined;
}>;

/** A backend that had a policy since the previous sample. `bound` counts the requests that wait for a particular task. */
export type QueueWindow = Readonly<{ isSaturated: boolean; bound: number }>;

type Queue = {
  readonly owner: string | undefined;
  readonly baseLimit: number;
  readonly rule: QueueRule;
  policy: QueuePolicy | undefined;
  sinceMs: number;
  snapshot: Snapshot;
  readAtMs: number;
  trafficAtMs: number;
  isWaiting: boolean;
  window: { ticks: number; saturated: number; hadPolicy: boolean };
};

type Reports = ReturnType<Backlogs['take']>;

const NO_QUEUE: Wanted = { baseLimit: NO_LIMIT, policy: undefined, sinceMs: 0 };

/**
 * Passes the readings of the backends that have a queue and traffic to their rules, and applies the policies. Each policy
 * is compared with the worker's actual state, because the worker lifts the policies if shoald is late.
 */
export class QueueLoop {
  readonly #options: QueueLoopOptions;
  readonly #worker: QueueWorker;
  readonly #askFault: FaultLog;
  readonly #tickFault: FaultLog;
  /** By backend. */
  readonly #queues = new Map<string, Queue>();
  /** The queues that are read in each tick. Only these have a policy. */
  readonly #active = new Map<string, Queue>();
  /** Set from the scheduling of a tick until its end. */
  #timer: Timer | undefined;
  #isNewWorker = true;
  #isClosed = false;

  constructor(options: QueueLoopOptions, worker: QueueWorker) {
    this.#options = options;
    this.#worker = worker;
    const { log } = options;
    this.#askFault = new FaultLog(log, 'cannot ask the nodes for the backlogs of their tasks');
    this.#tickFault = new FaultLog(log, 'cannot update the request queues of the HTTP proxy');
  }

  /** Starts to read the backends that have a queue, and ignores the others. */
  notice(backends: Iterable<string>): void {
    for (const backend of backends) {
      const queue = this.#queues.get(backend);
      if (queue === undefined || this.#active.has(backend)) continue;
      queue.trafficAtMs = this.#options.clock.monotonicMs();
      this.#active.set(backend, queue);
    }
    this.#schedule(0);
  }

  /** Makes the next `prepare` read all counters again and restore the policies. */
  attach(): void {
    this.#isNewWorker = true;
  }

  /** Creates and removes queues. Call it in the turn of an update, before the worker receives the changes. */
  async prepare(desired: Tables, changes: readonly Change[]): Promise<void> {
    if (!this.#worker.isReady()) return;
    const changed = new Set(
      changes
        .filter(
          ({ table, key }) => table === 'queues' || (table === 'owners' && this.#queues.has(key)),
        )
        .map(({ key }) => key),
    );
    if (this.#isNewWorker) {
      for (const backend of [...desired.of('queues').keys(), ...this.#queues.keys()])
        changed.add(backend);
    }
    const snapshots = await this.#read([...changed]);
    for (const [backend, snapshot] of snapshots) this.#restart(backend, snapshot, desired);
    await this.#apply(snapshots);
    this.#isNewWorker = false;

    // Without a policy, the first task would receive all held requests.
    const growing = changes
      .filter(({ table, from }) => table === 'servers' && from === undefined)
      .map(({ key }) => backendOf(key))
      .filter((backend) => this.#queues.has(backend) && !this.#queues.get(backend)?.policy);
    await this.#updateHeld([...new Set(growing)]);
  }

  /** Returns the limit with which a server is added, or undefined if its backend has no queue. */
  limitOf(desired: Tables, key: string): number | undefined {
    const backend = backendOf(key);
    const queue = this.#worker.isReady() ? this.#queues.get(backend) : undefined;
    if (queue !== undefined) return limitOf(queue, key.slice(backend.length + 1));
    return Number(desired.of('queues').get(backend)) || undefined;
  }

  /** Lifts the policies before a reload. A worker that is stopping rejects these commands, and streams could block its queue. */
  async lift(): Promise<void> {
    const { layout } = this.#options;
    const snapshots = await this.#read([...this.#active.keys()]);
    const commands = [...snapshots].flatMap(([backend, snapshot]) => {
      const queue = this.#queues.get(backend) ?? NO_QUEUE;
      return commandsFor(layout, backend, snapshot, { ...queue, policy: undefined });
    });
    // A failure must not prevent the reload, so the outputs are ignored.
    await this.#worker.run(commands);
  }

  /** Returns the backends that had a policy since the previous call. */
  takeWindows(): Map<string, QueueWindow> {
    const windows = new Map<string, QueueWindow>();
    for (const [backend, queue] of this.#active) {
      const { ticks, saturated, hadPolicy } = queue.window;
      if (hadPolicy || queue.baseLimit < NO_LIMIT) {
        const isSaturated =
          ticks > 0 ? saturated > ticks / 2 : (queue.policy?.isSaturated ?? false);
        windows.set(backend, { isSaturated, bound: boundOf(queue.snapshot) });
      }
      queue.window = { ticks: 0, saturated: 0, hadPolicy: queue.policy !== undefined };
    }
    return windows;
  }

  /** Stops the ticks. The worker lifts the policies a few seconds later. */
  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#options.backlogs.close();
  }

  /** Takes the snapshot as the start of the next reading. Replaces the queue if its route or its setting has changed. */
  #restart(backend: string, snapshot: Snapshot, desired: Tables): void {
    const { clock, createQueue } = this.#options;
    const baseLimit = Number(desired.of('queues').get(backend));
    const owner = desired.of('owners').get(backend);
    const readAtMs = clock.monotonicMs();
    const known = this.#queues.get(backend);
    if (known?.baseLimit === baseLimit && known.owner === owner) {
      known.snapshot = snapshot;
      // An idle queue keeps its time, because the rule needs the length of the idle period.
      if (this.#active.has(backend)) known.readAtMs = readAtMs;
      return;
    }
    this.#queues.delete(backend);
    this.#active.delete(backend);
    if (!baseLimit) return;
    this.#queues.set(backend, {
      owner,
      baseLimit,
      rule: createQueue(baseLimit < NO_LIMIT ? baseLimit : undefined),
      policy: undefined,
      sinceMs: clock.now(),
      snapshot,
      readAtMs,
      trafficAtMs: readAtMs,
      isWaiting: false,
      window: { ticks: 0, saturated: 0, hadPolicy: false },
    });
    if ((snapshot.backend?.active ?? 0) + (snapshot.held?.current ?? 0) > 0) this.notice([backend]);
  }

  async #updateHeld(backends: readonly string[]): Promise<void> {
    if (backends.length === 0) return;
    const [output = ''] = await this.#worker.run(['show table held']);
    const held = parseStickTable(output);
    const holding = backends.filter((backend) => held.get(backend)?.current);
    this.notice(holding);
    await this.#update(holding, new Map());
  }

  #schedule(delayMs: number): void {
    if (this.#timer !== undefined || this.#active.size === 0 || this.#isClosed) return;
    const { clock } = this.#options;
    const watched = [...this.#active].flatMap(([backend, { rule }]) =>
      rule.watched.flatMap((server) => this.#worker.taskOf(backend, server) ?? []),
    );
    const tickAfter = (ms: number) => clock.after(ms, () => void this.#tick());
    const ask = () => {
      this.#timer = tickAfter(REPORT_MS);
      try {
        this.#options.backlogs.ask(watched);
        this.#askFault.succeeded();
      } catch (error) {
        this.#askFault.failed(error);
      }
    };
    this.#timer =
      watched.length > 0 ? clock.after(Math.max(0, delayMs - REPORT_MS), ask) : tickAfter(delayMs);
  }

  async #tick(): Promise<void> {
    const { clock, backlogs } = this.#options;
    let startMs = clock.monotonicMs();
    const reports = backlogs.take();
    try {
      await this.#worker.inTurn(async () => {
        if (this.#isClosed || this.#isNewWorker || !this.#worker.isReady()) return;
        startMs = clock.monotonicMs();
        // The rates of a very short reading would be random.
        const due = [...this.#active].filter(
          ([, { readAtMs }]) => startMs - readAtMs >= TICK_MS / 2,
        );
        await this.#update(
          due.map(([backend]) => backend),
          reports,
        );
        if (due.length > 0) this.#tickFault.succeeded();
      });
    } catch (error) {
      this.#tickFault.failed(error);
    }
    this.#timer = undefined;
    this.#schedule(Math.max(0, startMs + TICK_MS - clock.monotonicMs()));
  }

  async #update(backends: readonly string[], reports: Reports): Promise<void> {
    const snapshots = await this.#read(backends);
    for (const [backend, snapshot] of snapshots) {
      const queue = this.#queues.get(backend);
      if (queue !== undefined) this.#decide(backend, queue, snapshot, reports);
    }
    await this.#apply(snapshots);
  }

  #decide(backend: string, queue: Queue, snapshot: Snapshot, reports: Reports): void {
    const { clock, onWaiting } = this.#options;
    const nowMs = clock.monotonicMs();
    const backlogOf = (server: string) =>
      (reports.size > 0 && reports.get(this.#worker.taskOf(backend, server)?.taskId ?? '')) || 0;
    const elapsedMs = Math.max(1, nowMs - queue.readAtMs);
    const reading = readingOf(queue.snapshot, snapshot, elapsedMs, backlogOf);
    queue.snapshot = snapshot;
    queue.readAtMs = nowMs;
    queue.policy = queue.rule.update(reading);
    // The classes of the order last for 56 hours, and start again whenever no request has one.
    if (reading.waiting === 0) queue.sinceMs = clock.now();
    queue.window.ticks += 1;
    if (queue.policy?.isSaturated) queue.window.saturated += 1;
    queue.window.hadPolicy ||= queue.policy !== undefined;
    if (reading.waiting > 0 && !queue.isWaiting) onWaiting();
    queue.isWaiting = reading.waiting > 0;
    if (reading.arrived + reading.waiting > 0) queue.trafficAtMs = nowMs;
    if (nowMs - queue.trafficAtMs < IDLE_AFTER_MS) return;
    queue.policy = undefined;
    queue.window = { ticks: 0, saturated: 0, hadPolicy: false };
    this.#active.delete(backend);
  }

  #read(backends: readonly string[]): Promise<Map<string, Snapshot>> {
    return readSnapshots(this.#worker.run, this.#options.layout, backends);
  }

  async #apply(snapshots: ReadonlyMap<string, Snapshot>): Promise<void> {
    const commands = [...snapshots].flatMap(([backend, snapshot]) =>
      commandsFor(this.#options.layout, backend, snapshot, this.#queues.get(backend) ?? NO_QUEUE),
    );
    const hasPolicy = snapshots.keys().some((backend) => this.#queues.get(backend)?.policy);
    await expectSuccess(this.#worker.run, hasPolicy ? [RENEW_POLICIES, ...commands] : commands);
  }
}
