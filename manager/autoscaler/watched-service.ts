import { NANO_CPUS_PER_CPU, nsToMs } from '../../shared/docker/units.ts';
import type {
  AutoscaleSpec,
  ScaleMemory,
  ScaleRecord,
} from '../../shared/gen/shoal/v1/autoscale.ts';
import type { Autoscaling, Resources, Service } from '../../shared/gen/shoal/v1/objects.ts';
import {
  type FilledAutoscaleSpec,
  METRIC_WINDOW_MS,
  metricName,
  withAutoscaleDefaults,
} from '../../shared/model/autoscale/autoscale.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { replicasOf } from '../../shared/model/service/replicas.ts';
import type { Signal } from '../model/scaling.ts';
import { isActive, signalOf } from '../model/scaling.ts';
import { resumeMemory } from './memory.ts';
import type { Windows } from './signals.ts';
import type { ExternalMetric, ExternalReader } from './sources.ts';
import type { DecisionInput, MetricInput } from './types.ts';
import { type Moment, WatchedTasks } from './watched-tasks.ts';

/** The origin of a metric's value, which is agent samples or an external source. */
type Origin =
  | Readonly<{ kind: 'signal'; signal: Signal }>
  | Readonly<{ kind: 'outside'; wanted: ExternalMetric }>;

/**
 * Upper limit on the count of client connections that wait for a task. The decision depends only on whether any
 * connection is waiting.
 */
const MAX_HELD_CONNECTIONS = 1_000_000;
const NOT_READ: MetricInput = { kind: 'value', value: { stable: undefined, fast: undefined } };

/** The leader's state for one autoscaled service. */
export class WatchedService {
  readonly id: string;
  readonly tasks = new WatchedTasks();
  /** The stored autoscaling object, or undefined if nothing has been recorded yet. */
  stored: Autoscaling | undefined;
  /** The scaling history for the next decision. */
  memory: ScaleMemory;
  /** Number of client connections that have waited for a task of the service since the last decision. */
  knocks = 0;
  /** The last decision's record without its inputs, whether or not it was stored. */
  last: ScaleRecord | undefined;
  /** The monotonic time since which decisions have had the current reason. */
  reasonSinceMs = 0;
  #service: Service;
  #spec: AutoscaleSpec;
  #rules: FilledAutoscaleSpec;
  #origins: readonly Origin[];
  #windows: Windows;
  #request: DecisionInput['request'];

  constructor(
    service: Service,
    spec: AutoscaleSpec,
    stored: Autoscaling | undefined,
    { nowMs }: Moment,
  ) {
    this.id = service.id;
    this.stored = stored;
    this.#service = service;
    this.memory = resumeMemory(stored?.memory, this.replicas, nowMs);
    this.#spec = spec;
    this.#rules = withAutoscaleDefaults(spec);
    this.#windows = windowsOf(this.#rules);
    this.#origins = this.#rules.metrics.map((metric) => originOf(service.id, metric));
    this.#request = requestOf(service);
  }

  get service(): Service {
    return this.#service;
  }

  /** The effective autoscaling spec, without defaults filled in. */
  get spec(): AutoscaleSpec {
    return this.#spec;
  }

  get isActive(): boolean {
    return isActive(this.#spec);
  }

  get replicas(): number {
    return replicasOf(this.#service.spec) ?? 0;
  }

  /** The replica count that the autoscaler last set. It is undefined in `recommend` mode, which sets no count. */
  get setReplicas(): number | undefined {
    return this.isActive ? this.stored?.setReplicas : undefined;
  }

  /** The stored scaling history that the next leader would start with, and the time it was written. */
  get persisted(): Readonly<{ memory: ScaleMemory | undefined; atMs: number }> {
    return { memory: this.stored?.memory, atMs: this.stored?.meta?.updatedAtMs ?? 0 };
  }

  get isUpdating(): boolean {
    const state = this.#service.updateStatus?.state ?? '';
    return UPDATING.has(state);
  }

  /** Updates the service. Returns true if the external metrics may have changed. */
  changed(service: Service, spec: AutoscaleSpec): boolean {
    const before = this.#service.spec;
    this.#service = service;
    if (service.spec === before) return false;
    this.#request = requestOf(service);
    if (sameValue(spec, this.#spec)) return false;
    this.#spec = spec;
    this.#rules = withAutoscaleDefaults(spec);
    this.#windows = windowsOf(this.#rules);
    this.#origins = this.#rules.metrics.map((metric) => originOf(this.id, metric));
    return true;
  }

  *outside(): Generator<ExternalMetric> {
    for (const origin of this.#origins) if (origin.kind === 'outside') yield origin.wanted;
  }

  addHeldConnections(connections: number): void {
    this.knocks = Math.min(MAX_HELD_CONNECTIONS, this.knocks + connections);
  }

  input(reader: Pick<ExternalReader, 'latest'>, monotonicMs: number): DecisionInput {
    const metrics = this.#origins.map(
      (origin): MetricInput =>
        origin.kind === 'signal'
          ? this.tasks.metric(origin.signal, this.#windows, monotonicMs)
          : (reader.latest(origin.wanted.key) ?? NOT_READ),
    );
    return {
      replicas: this.replicas,
      setReplicas: this.setReplicas,
      tasks: this.tasks.views(),
      metrics,
      request: this.#request,
      updating: this.isUpdating,
      knocks: this.knocks,
    };
  }
}

/** Docker's update states in which old and new tasks coexist, including paused updates. */
const UPDATING: ReadonlySet<string> = new Set([
  'updating',
  'paused',
  'rollback_started',
  'rollback_paused',
]);

function originOf(serviceId: string, metric: FilledAutoscaleSpec['metrics'][number]): Origin {
  const signal = signalOf(metric);
  if (signal !== undefined) return { kind: 'signal', signal };
  return { kind: 'outside', wanted: { key: `${serviceId}/${metricName(metric)}`, metric } };
}

function windowsOf({ fast }: FilledAutoscaleSpec): Windows {
  return {
    stableMs: METRIC_WINDOW_MS,
    fastMs: Math.min(METRIC_WINDOW_MS, nsToMs(fast.windowNs)),
  };
}

/** Returns a task's reservations, falling back to its limits. */
function requestOf(service: Service): DecisionInput['request'] {
  const { reservations, limits } = service.spec?.task?.resources ?? {};
  const first = (read: (resources: Resources) => number): number | undefined =>
    (reservations && read(reservations)) || (limits && read(limits)) || undefined;
  const nanoCpus = first((resources) => resources.nanoCpus);
  return {
    cores: nanoCpus === undefined ? undefined : nanoCpus / NANO_CPUS_PER_CPU,
    memoryBytes: first((resources) => resources.memoryBytes),
  };
}
