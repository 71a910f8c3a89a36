import type {
  AutoscaleSpec,
  ScaleMemory,
  ScaleRecord,
} from '../../shared/gen/shoal/v1/autoscale.ts';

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

/** The reading of one metric, in the unit of its target. */
export type MetricInput =
  /** One load per task, in the order of `DecisionInput.tasks`. */
  | Readonly<{ kind: 'tasks'; loads: readonly Windowed[] }>
  | Readonly<{ kind: 'value'; value: Windowed }>
  /** `failures` is the number of consecutive failed reads. */
  | Readonly<{ kind: 'error'; error: string; failures: number }>;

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
}>;

/** The scaling algorithm. It is a pure function. */
export type Decide = (
  spec: AutoscaleSpec,
  memory: ScaleMemory,
  input: DecisionInput,
  nowMs: number,
) => Decision;
