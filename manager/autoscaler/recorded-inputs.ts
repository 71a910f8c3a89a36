import type {
  AutoscaleSpec,
  ScaleMemory,
  ScaleRecord,
} from '../../shared/gen/shoal/v1/autoscale.ts';
import type { DecisionInput, MetricInput, TaskView, Windowed } from './types.ts';

/**
 * All inputs of a decision besides its time, which is in the decision record. They are stored so that the decision can
 * be replayed.
 */
export type RecordedInputs = Readonly<{
  spec: AutoscaleSpec;
  memory: ScaleMemory;
  input: DecisionInput;
}>;

/**
 * A task in the stored inputs. Tuples keep the JSON small, because tasks make up most of the JSON and the JSON is
 * written with every scaling change. Null replaces undefined.
 */
type TaskRow = readonly [phase: TaskView['phase'], readySinceMs: number];
type LoadRow = readonly [stable: number | null, fast: number | null];

/**
 * Adds the decision's inputs to its record. This takes about 1 kB for ten tasks and twice as much CPU as the decision,
 * so it is done only for records that are stored.
 */
export function withInputs(record: ScaleRecord, question: RecordedInputs): ScaleRecord {
  const { spec, memory, input } = question;
  const tasks = input.tasks.map(({ phase, readySinceMs }): TaskRow => [phase, readySinceMs]);
  const metrics = input.metrics.map((metric) =>
    metric.kind === 'tasks' ? { kind: metric.kind, loads: metric.loads.map(loadRow) } : metric,
  );
  const inputJson = JSON.stringify({ spec, memory, input: { ...input, tasks, metrics } });
  return { ...record, inputJson };
}

function loadRow({ stable, fast }: Windowed): LoadRow {
  return [stable ?? null, fast ?? null];
}

/** Decodes stored inputs. Returns undefined if this version does not recognize the format. */
export function decodeInputs(json: string): RecordedInputs | undefined {
  let found: Partial<StoredInputs> | null;
  try {
    found = JSON.parse(json);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
  const { spec, memory, input } = found ?? {};
  const isValid =
    Array.isArray(spec?.metrics) &&
    Array.isArray(memory?.recommendations) &&
    Array.isArray(input?.tasks) &&
    input.tasks.every(Array.isArray) &&
    Array.isArray(input.metrics);
  if (!isValid || !spec || !memory || !input) return undefined;
  const tasks = input.tasks.map(([phase, readySinceMs]) => ({ phase, readySinceMs }));
  return { spec, memory, input: { ...input, tasks, metrics: input.metrics.map(metricOf) } };
}

type StoredInputs = Pick<RecordedInputs, 'spec' | 'memory'> & {
  readonly input: Omit<DecisionInput, 'tasks' | 'metrics'> & {
    readonly tasks: readonly TaskRow[];
    readonly metrics: readonly StoredMetric[];
  };
};
type StoredMetric =
  | Exclude<MetricInput, { kind: 'tasks' }>
  | Readonly<{ kind: 'tasks'; loads: readonly LoadRow[] }>;

function metricOf(metric: StoredMetric): MetricInput {
  if (metric.kind !== 'tasks') return metric;
  const loads = metric.loads.map(([stable, fast]) => ({
    stable: stable ?? undefined,
    fast: fast ?? undefined,
  }));
  return { kind: 'tasks', loads };
}

/** Keeps four decimal places, because decision inputs are stored as text. */
export const rounded = (value: number): number => Math.round(value * 1e4) / 1e4;
