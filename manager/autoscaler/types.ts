import type {
  AutoscaleSpec,
  CapacityState,
  MetricReading,
  ScaleMemory,
  ScaleRecord,
} from '../../shared/gen/shoal/v1/autoscale.ts';
import type { FilledAutoscaleSpec } from '../../shared/model/autoscale/autoscale.ts';
import type { Room } from '../scheduling/scheduler/account.ts';
import type { Outlook, Situation } from './forecast/outlook.ts';
import type { Unit } from './format.ts';
import type { Proposal } from './ratio.ts';
import type { RouteWindows } from './routed/windows.ts';

/** A task of the service whose desired state is at most RUNNING. */
export type TaskView = Readonly<{
  /** An `unplaced` task has no suitable node. A `ready` task is running, and healthy if it has a health check. */
  phase: 'unplaced' | 'starting' | 'ready';
  /** When the task became ready, in Unix milliseconds, or 0 if it is not ready. */
  readySinceMs: number;
}>;

/**
 * Means over the stable and fast windows. A mean is undefined if its window has no sample since the task became ready.
 */
export type Windowed = Readonly<{ stable: number | undefined; fast: number | undefined }>;

/** The facts that a broker shows besides the number of jobs. */
export type QueueFacts = Readonly<{
  /** Set if at most this many workers are waiting for a job. */
  maxFreeWorkers?: number;
  /** The number of waiting jobs that the value omits, because the queue has reached a limit or is paused. */
  held?: number;
  /**
   * The part of the value that a limit of the queue can hold back, although that limit is not known to be reached. The number
   * of `running` jobs is set if the limit can already be keeping workers idle.
   */
  uncertain?: Readonly<{ jobs: number; running?: number }>;
  /** The objects that the source has not found, such as `queue mail`. Undefined if that is unknown. */
  absent?: readonly string[];
}>;

/** The reading of one metric, in the unit of its target. */
export type MetricInput =
  /** One load per task, in the order of `DecisionInput.tasks`. */
  | Readonly<{ kind: 'tasks'; loads: readonly Windowed[] }>
  | (Readonly<{ kind: 'value'; value: Windowed }> & QueueFacts)
  /**
   * The proxies' measurements, or undefined if the proxies have not reported. `isOneClient` is set if many requests were
   * abandoned, and nearly all of them by one client.
   */
  | Readonly<{ kind: 'routed'; windows: RouteWindows | undefined; isOneClient?: true }>
  /** `failures` is the number of consecutive failed reads. */
  | Readonly<{ kind: 'error'; error: string; failures: number }>;

/** The signs that the tasks do any work. The means are per ready task, and undefined without samples. */
export type Activity = Readonly<{
  networkBytes?: number | undefined;
  cpuCores?: number | undefined;
  /** True if a task has failed within the last minute. */
  isCrashing?: true;
}>;

/** How the work is divided among the tasks that have been ready for a whole window, by their CPU use and network traffic. */
export type Workload = Readonly<{
  measured: number;
  idle: number;
  /** Number of other running tasks, which are new or are stopping. A stored decision can lack it. */
  unmeasured?: number;
  /** True if a task uses a considerable part of a core. */
  isComputing: boolean;
}>;

/** Describes the nodes of a service whose tasks mostly run on saturated CPUs. */
export type Saturation = Readonly<{
  /** The total size of those nodes. */
  cores: number;
  /** True if a node with idle CPU could take a further task. */
  hasIdleNode: boolean;
  /** True if the rebalancer would move a task to a new node. */
  canMove: boolean;
}>;

/**
 * The inputs of a decision besides the spec and the scaling history. They are plain JSON so that they can be stored and
 * replayed.
 */
export type DecisionInput = Readonly<{
  /** The current replica count in the service's spec. */
  replicas: number;
  /** The replica count that the autoscaler last set, if any. */
  setReplicas: number | undefined;
  tasks: readonly TaskView[];
  /** The readings, in the order of the spec's metrics. */
  metrics: readonly MetricInput[];
  /** The per-task resources that utilization is relative to: the reservation, or the limit if there is none. */
  request: Readonly<{ cores: number | undefined; memoryBytes: number | undefined }>;
  /** True while a rolling update or rollback is in progress or paused. */
  updating: boolean;
  /** Number of connections held since the last decision because the service has no task. */
  knocks: number;
  /** Set if a service with a route has traffic that its metrics may not show, or if that cannot be determined. */
  usage?: 'in-use' | 'unknown' | undefined;
  /** Set if a metric of the service needs it for its trials. */
  activity?: Activity | undefined;
  /** Set if a metric does not show the work of each task, and many tasks are idle while one is busy. */
  workload?: Workload | undefined;
  saturation?: Saturation | undefined;
  /** Set if the nodes lack room for the count that the metrics call for. */
  room?: Room | undefined;
  /** The prediction of the service's model. Absent while there is no forecast. */
  outlook?: Outlook | undefined;
}>;

/** The inputs for the evaluation of a metric. */
export type Question = Readonly<{
  rules: FilledAutoscaleSpec;
  input: DecisionInput;
  capacity: ScaleMemory['capacity'];
  nowMs: number;
}>;

/**
 * The evaluation of one metric. It holds the reading for the decision record and the values that the decision needs.
 */
export type Read = Readonly<{
  reading: MetricReading;
  unit: Unit;
  /** `unmeasured` means that there are no samples. `failed` means that the metric could not be read. */
  state: 'ok' | 'unmeasured' | 'failed';
  stable: Proposal | undefined;
  fast: Proposal | undefined;
  /** Whether there is any load, or undefined if this metric cannot determine that. */
  active: boolean | undefined;
  /** Whether this kind of metric can show that a service is idle. */
  indicatesActivity: boolean;
  /** The replica count to use because the metric keeps failing, if the metric's error policy sets one. */
  fallback: number | undefined;
  /** True if the proxies measure the metric. Its ratio is then not proportional to the replicas that it needs. */
  isRouted?: true;
  /** For a routed metric, the fractional replica count that the load needs, if it is known. */
  demand?: number | undefined;
  /** For a routed metric, the descriptions of its load. */
  summary?: Readonly<{ target: string; stable: string; fast: string }>;
  /** True if the target is missed. */
  isMissed?: boolean;
  /** For a routed metric, true if more requests fail than the target allows. */
  isFailing?: boolean;
  /** For a routed metric, true while requests arrive and get no response. */
  isBlind?: boolean | undefined;
  /** True if the proposal follows from a task's measured capacity or a count of jobs, so that the default rate policies do not limit it. */
  isCalculated?: boolean;
  /** For CPU, the tasks' loads without the cost of their start-up, and the number of tasks that have such a cost. */
  startup?: Readonly<{ loads: readonly Windowed[]; tasks: number }> | undefined;
  /** The state of the metric's trials for the next decision. */
  capacity?: CapacityState | undefined;
  finding?: Finding | undefined;
}>;

/** Explains why a metric that misses its target proposes no more replicas. */
export type Finding = Readonly<{
  reason: 'evaluating' | 'bottleneck';
  message: string;
  /** For a bottleneck, the measurements that showed it. The text is the same in each decision. */
  observed?: string;
  /** True if added tasks have made things worse. They are then removed without the usual delay. */
  isHarmful?: boolean;
}>;

export type Decision = Readonly<{
  /** The replica count to set. It equals the current count if nothing changes. */
  replicas: number;
  /**
   * Explains the decision, even if nothing changes. The caller adds `inputJson` before storing it (recorded-inputs.ts).
   */
  record: ScaleRecord;
  /** The scaling history to pass to the next decision. */
  memory: ScaleMemory;
  /** The measured load, from which the model learns. Absent if the load is unknown. */
  situation?: Situation | undefined;
}>;

/** The scaling algorithm. It is a pure function. */
export type Decide = (
  spec: AutoscaleSpec,
  memory: ScaleMemory,
  input: DecisionInput,
  nowMs: number,
) => Decision;
