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
  type MissRule,
  metricName,
  missRuleOf,
  withAutoscaleDefaults,
} from '../../shared/model/autoscale/autoscale.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { routesOfSpec } from '../../shared/model/http/service-routes.ts';
import { replicasOf } from '../../shared/model/service/replicas.ts';
import type { TrafficReader } from '../integrations/traffic/types.ts';
import type { Signal } from '../model/services/scaling.ts';
import {
  holdsConnections,
  isActive,
  isProxiedOnly,
  isReadFromProxies,
  samplingOf,
  signalOf,
} from '../model/services/scaling.ts';
import { fallbackVersion, isPausedByFailure } from '../safety/working-version.ts';
import type { ReadView } from '../store/types.ts';
import { Learner } from './forecast/learner.ts';
import type { Outlook } from './forecast/outlook.ts';
import { measuresWork, workloadOf } from './imbalance.ts';
import { LoadHistory } from './load-history.ts';
import { resumeMemory } from './memory.ts';
import { routedInput } from './routed/input.ts';
import type { Windows } from './signals.ts';
import type { ExternalMetric, ExternalReader } from './sources.ts';
import { trialKindOf } from './trial/load.ts';
import type { DecisionInput, MetricInput } from './types.ts';
import { type Moment, WatchedTasks } from './watched-tasks.ts';

/** The origin of a metric's value, which is the agents' samples, the proxies or an external source. */
type Origin =
  | Readonly<{ kind: 'signal'; signal: Signal }>
  | Readonly<{ kind: 'proxies'; rule: MissRule }>
  | Readonly<{ kind: 'outside'; wanted: ExternalMetric }>;

type Readers = Readonly<{
  store: ReadView;
  outside: Pick<ExternalReader, 'latest'>;
  traffic: TrafficReader;
}>;

/**
 * Upper limit on the count of client connections that wait for a task. The decision depends only on whether any
 * connection is waiting.
 */
const MAX_HELD_CONNECTIONS = 1_000_000;
const NOT_READ: MetricInput = { kind: 'value', value: { stable: undefined, fast: undefined } };

/** The leader's state for one autoscaled service. */
export class WatchedService {
  readonly id: string;
  readonly tasks = new WatchedTasks((afterMs) => this.learner?.taskStarted(afterMs));
  /** Undefined if the forecast is disabled. */
  learner: Learner | undefined;
  readonly loadHistory = new LoadHistory();
  /** The stored autoscaling object, or undefined if nothing has been recorded yet. */
  stored: Autoscaling | undefined;
  /** The scaling history for the next decision. */
  memory: ScaleMemory;
  /** Number of client connections that have waited for a task of the service since the last decision. */
  knocks = 0;
  /** The monotonic time at which a proxy last reported waiting requests. */
  queuedAtMs = Number.NEGATIVE_INFINITY;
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
    this.#origins = this.#rules.metrics.map((metric) => originOf(service, metric));
    this.#request = requestOf(service);
    this.#configureLearner(spec);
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

  /** A failed update does not count if the working version can start again, so that the service can scale down. */
  #isUpdating(store: ReadView): boolean {
    if (isPausedByFailure(this.#service) && fallbackVersion(store, this.#service)?.version)
      return false;
    const state = this.#service.updateStatus?.state ?? '';
    return UPDATING.has(state);
  }

  /** Updates the service. Returns true if the external metrics may have changed. */
  changed(service: Service, spec: AutoscaleSpec): boolean {
    const before = this.#service.spec;
    this.#service = service;
    if (service.spec === before) return false;
    this.#request = requestOf(service);
    this.#configureLearner(spec);
    // The origin of `requests` also depends on the service's routes, networks and ports.
    const isSame = sameValue(spec, this.#spec);
    if (isSame && isProxiedOnly(service.spec) === isProxiedOnly(before)) return false;
    this.#spec = spec;
    this.#rules = withAutoscaleDefaults(spec);
    this.#windows = windowsOf(this.#rules);
    this.#origins = this.#rules.metrics.map((metric) => originOf(service, metric));
    return true;
  }

  *outside(): Generator<ExternalMetric> {
    for (const origin of this.#origins) if (origin.kind === 'outside') yield origin.wanted;
  }

  addHeldConnections(connections: number): void {
    this.knocks = Math.min(MAX_HELD_CONNECTIONS, this.knocks + connections);
  }

  input(
    { outside, traffic, store }: Readers,
    monotonicMs: number,
    outlook?: Outlook,
  ): DecisionInput {
    const metrics = this.#origins.map((origin): MetricInput => {
      if (origin.kind === 'outside') return outside.latest(origin.wanted.key) ?? NOT_READ;
      return origin.kind === 'signal'
        ? this.tasks.metric(origin.signal, this.#windows, monotonicMs)
        : routedInput(traffic, this.id, this.#windows, origin.rule);
    });
    return {
      replicas: this.replicas,
      setReplicas: this.setReplicas,
      tasks: this.tasks.views(),
      metrics,
      request: this.#request,
      updating: this.#isUpdating(store),
      knocks: this.knocks,
      usage: this.#usage(traffic, monotonicMs),
      activity: this.#activity(monotonicMs),
      workload: this.#workload(metrics, monotonicMs),
      outlook,
    };
  }

  #workload(inputs: readonly MetricInput[], monotonicMs: number): DecisionInput['workload'] {
    const isShown = this.#rules.metrics.every((metric, index) =>
      measuresWork(metric, inputs[index]),
    );
    if (isShown || this.tasks.ready < 2) return undefined;
    return workloadOf(
      this.tasks.uses(this.#windows, monotonicMs),
      this.tasks.ready + this.tasks.stopping,
    );
  }

  #activity(monotonicMs: number): DecisionInput['activity'] {
    const kinds = this.#rules.metrics.map(trialKindOf);
    if (kinds.every((kind) => kind === undefined)) return undefined;
    const mean = (signal: Signal) => this.tasks.mean(signal, this.#windows, monotonicMs);
    const networkBytes = mean('network');
    if (!kinds.includes('queue')) return { networkBytes };
    const isCrashing = this.tasks.hasFailedRecently(monotonicMs);
    return { networkBytes, cpuCores: mean('cpu'), ...(isCrashing && { isCrashing }) };
  }

  /**
   * Checks all paths to a routed service before it scales to zero. The tasks' counters miss idle WebSockets and slow
   * requests, and the proxies miss clients that connect directly.
   */
  #usage(traffic: TrafficReader, monotonicMs: number): DecisionInput['usage'] {
    const service = this.#service;
    if (this.replicas === 0 || !holdsConnections(service)) return undefined;
    if (routesOfSpec(service.spec).length === 0) return undefined;
    const proxied = traffic.recent(this.id, METRIC_WINDOW_MS);
    if (proxied === undefined) return 'unknown';
    if (proxied.concurrent + proxied.requestsPerSecond > 0) return 'in-use';
    if (samplingOf(service)?.requests !== true) return undefined;
    return this.tasks.hasRequests(this.#windows, monotonicMs) ? 'in-use' : undefined;
  }

  #configureLearner(spec: AutoscaleSpec): void {
    if (spec.forecast === false) this.learner = undefined;
    else if (this.learner !== undefined) this.learner.configure(spec, this.#request);
    else this.learner = new Learner(spec, this.#request, this.stored?.model);
  }
}

/** Docker's update states in which old and new tasks coexist, including paused updates. */
const UPDATING: ReadonlySet<string> = new Set([
  'updating',
  'paused',
  'rollback_started',
  'rollback_paused',
]);

function originOf(service: Service, metric: FilledAutoscaleSpec['metrics'][number]): Origin {
  if (isReadFromProxies(metric, service.spec)) return { kind: 'proxies', rule: missRuleOf(metric) };
  const signal = signalOf(metric);
  if (signal !== undefined) return { kind: 'signal', signal };
  return { kind: 'outside', wanted: { key: `${service.id}/${metricName(metric)}`, metric } };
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
