import type { ServiceSpecJson } from '../shared/docker/api/service-spec.ts';
import type { Finding } from '../shared/project/plan/findings.ts';

/** An action that the user must confirm. If the dialog asks for a count, `run` receives it. */
export type Action = Readonly<{
  title: string;
  /** Describes the action's effect on the users of the service. */
  effect: (count: number) => string;
  /** Risks beyond the effect, such as losing access. */
  warnings?: readonly string[];
  /** Loads further effects, one line each. The action cannot be confirmed before they are shown. */
  loadDetails?: () => Promise<readonly string[]>;
  button: string;
  /** Whether the action is irreversible. */
  isDanger?: boolean;
  count?: number;
  /** Loads what the plan needs. The action cannot be confirmed before its plan is shown. */
  loadPlan?: () => Promise<(count: number) => readonly Finding[]>;
  stack?: string | undefined;
  run: (count: number) => Promise<void>;
}>;

/** Returns the spec with a new replica count, or for a job with a new number of completions. */
export function scaledTo(spec: ServiceSpecJson, count: number): ServiceSpecJson {
  const { Replicated, ReplicatedJob } = spec.Mode;
  if (Replicated) return { ...spec, Mode: { Replicated: { ...Replicated, Replicas: count } } };
  if (ReplicatedJob) {
    return { ...spec, Mode: { ReplicatedJob: { ...ReplicatedJob, TotalCompletions: count } } };
  }
  throw new Error('A global service cannot be scaled');
}

export function tasksText(count: number): string {
  return count === 1 ? '1 task' : `${count.toLocaleString('en')} tasks`;
}
