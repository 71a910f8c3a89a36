import type { ServiceMemory } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { SampleBatch } from '../../../shared/gen/shoal/v1/peer.ts';
import { memoryBytesOf } from '../../../shared/model/node/size.ts';
import { hasRunFor, SETTLING_MS } from '../../../shared/model/service/settling.ts';
import type { LeaderDeps, LoopBody, Round, Unit } from '../../model/loop/loop.ts';
import type { Account } from '../../scheduling/scheduler/account.ts';
import { settledSizeOf } from '../../scheduling/scheduler/sizes.ts';
import { scaleDecisionAction } from '../../store/tables.ts';
import type { ChangeBatch } from '../../store/types.ts';
import { nextSize, outgrows, raises } from './estimate.ts';

/** Nodes repeat their reports every five minutes. */
const ALL_REPORTED_MS = 6 * 60_000;
const REPORT_TTL_MS = 2 * ALL_REPORTED_MS;
/** Minimum interval between rounds, and the number of services in one. */
const PERIOD_MS = 1_000;
const BATCH_SIZE = 1_000;
/** An evaluation reads the reports of all nodes, so reports that cannot raise a size cause only one in this time. */
const REVIEW_MS = 60_000;

type Deps = LeaderDeps & Readonly<{ account?: Pick<Account, 'mirror'> }>;
type Current = Readonly<{ currentBytes: number; settledBytes: number }>;
type Report = ServiceMemory & Readonly<{ atMs: number }>;

/** Stores the size of each service's tasks, so that it outlives their nodes. Without reports, it does nothing. */
export class SizeLoop implements LoopBody {
  readonly name = 'task-sizes';
  readonly #deps: Deps;
  /** By service and node. */
  readonly #reports = new Map<string, Map<string, Report>>();
  readonly #reviewedAtMs = new Map<string, number>();
  /** The services to evaluate, each with the current use of its largest tasks. */
  #due = new Map<string, Current>();
  #writing = new Map<string, Current>();
  #startedAtMs = 0;
  #nextRoundMs = 0;
  #wake: () => void = () => undefined;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** A node is trusted only about the services that it runs, and only up to its own size. */
  report({ nodes }: SampleBatch): void {
    const { store, clock } = this.#deps;
    const wasIdle = this.#due.size === 0;
    for (const { nodeId, samples } of nodes) {
      const maxBytes = memoryBytesOf(store.get('node', nodeId)?.description);
      for (const { taskId, serviceId, sizeBytes = 0 } of samples?.samples ?? []) {
        const stored = store.get('autoscaling', serviceId)?.size;
        if (!(sizeBytes <= maxBytes && outgrows(sizeBytes, settledSizeOf(stored) ?? 0))) continue;
        const task = store.get('task', taskId);
        if (task?.nodeId !== nodeId || task.serviceId !== serviceId) continue;
        const settledBytes = hasRunFor(task, SETTLING_MS, clock.now()) ? sizeBytes : 0;
        if (settledBytes > 0 || outgrows(sizeBytes, stored?.peakBytes ?? 0))
          this.#mark(serviceId, { currentBytes: sizeBytes, settledBytes });
      }
      if (samples?.memory === undefined) continue;
      const hasTask = this.#serviceCheck(nodeId);
      for (const report of samples.memory.services) {
        const { serviceId, typicalBytes, peakBytes, settledBytes = 0, observedMs } = report;
        const isPossible = Math.min(typicalBytes, observedMs) >= 0 && typicalBytes <= peakBytes;
        if (!isPossible || !hasTask(serviceId) || !store.get('service', serviceId)) continue;
        const reports = this.#reports.get(serviceId) ?? new Map<string, Report>();
        this.#reports.set(serviceId, reports);
        const bounded = {
          serviceId,
          observedMs,
          isReset: report.isReset,
          atMs: clock.monotonicMs(),
          typicalBytes: Math.min(typicalBytes, maxBytes),
          peakBytes: Math.min(peakBytes, maxBytes),
          settledBytes: Math.min(settledBytes, maxBytes),
        };
        reports.set(nodeId, bounded);
        const sinceMs = bounded.atMs - (this.#reviewedAtMs.get(serviceId) ?? -Infinity);
        if (sinceMs >= REVIEW_MS || raises(store.get('autoscaling', serviceId)?.size, bounded))
          this.#mark(serviceId, { currentBytes: 0, settledBytes: 0 });
      }
    }
    if (wasIdle && this.#due.size > 0) this.#wake();
  }

  start(wake: () => void): void {
    this.#wake = wake;
    this.#startedAtMs = this.#deps.clock.monotonicMs();
  }

  onCommit({ changes }: ChangeBatch): boolean {
    for (const { table, action, object } of changes) {
      if (table !== 'service' || action !== 'remove') continue;
      this.#reports.delete(object.id);
      this.#reviewedAtMs.delete(object.id);
    }
    return false;
  }

  decide(): Round {
    const { store, clock } = this.#deps;
    if (this.#due.size === 0) return { units: [] };
    const monotonicMs = clock.monotonicMs();
    if (monotonicMs < this.#nextRoundMs)
      return { units: [], wakeInMs: this.#nextRoundMs - monotonicMs };
    this.#nextRoundMs = monotonicMs + PERIOD_MS;
    this.#writing = new Map(this.#due.entries().take(BATCH_SIZE));
    const units: Unit[] = [];
    for (const [serviceId, current] of this.#writing) {
      this.#due.delete(serviceId);
      const service = store.get('service', serviceId);
      if (service === undefined) continue;
      this.#reviewedAtMs.set(serviceId, monotonicMs);
      const isComplete = monotonicMs - this.#startedAtMs >= ALL_REPORTED_MS;
      const evidence = {
        reports: this.#recentReports(serviceId, monotonicMs),
        ...current,
        isComplete,
      };
      const size = nextSize(store.get('autoscaling', serviceId)?.size, evidence, clock.now());
      if (size === undefined) continue;
      const serviceName = service.spec?.name ?? '';
      units.push([
        scaleDecisionAction({ serviceId, serviceName, size, record: undefined, memory: undefined }),
      ]);
    }
    return { units, wakeInMs: this.#due.size > 0 ? PERIOD_MS : undefined };
  }

  failed(): void {
    for (const [serviceId, current] of this.#writing) this.#mark(serviceId, current);
  }

  /** Returns a function that reports whether a node has a task of a service, which may have exited. */
  #serviceCheck(nodeId: string): (serviceId: string) => boolean {
    const { store, account } = this.#deps;
    // The account has the running tasks, which saves a pass over all of the node's tasks for most reports.
    const running = account?.mirror?.usage(nodeId).tasksOfService;
    let all: ReadonlySet<string> | undefined;
    return (id) => {
      if (running?.has(id)) return true;
      all ??= new Set(Array.from(store.tasksOfNode(nodeId), ({ serviceId }) => serviceId));
      return all.has(id);
    };
  }

  #mark(serviceId: string, { currentBytes, settledBytes }: Current): void {
    const earlier = this.#due.get(serviceId);
    this.#due.set(serviceId, {
      currentBytes: Math.max(currentBytes, earlier?.currentBytes ?? 0),
      settledBytes: Math.max(settledBytes, earlier?.settledBytes ?? 0),
    });
  }

  #recentReports(serviceId: string, monotonicMs: number): Report[] {
    const reports = this.#reports.get(serviceId);
    for (const [nodeId, { atMs }] of reports ?? [])
      if (monotonicMs - atMs > REPORT_TTL_MS) reports?.delete(nodeId);
    return [...(reports?.values() ?? [])];
  }
}
