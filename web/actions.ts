import { nextForceUpdate } from '../shared/json-integers.ts';
import type { ServiceSpecJson } from './types.ts';

/** What is about to be done, in words; `run` gets the number where one is asked for. */
export type Action = Readonly<{
  title: string;
  /** What it means for those who use the service. */
  effect: (count: number) => string;
  button: string;
  /** Cannot be undone. */
  isDanger?: boolean;
  count?: number;
  run: (count: number) => Promise<void>;
}>;

/** The spec with another count of tasks; of a job, of runs that must succeed. */
export function scaledTo(spec: ServiceSpecJson, count: number): ServiceSpecJson {
  const { Replicated, ReplicatedJob } = spec.Mode;
  if (Replicated) return { ...spec, Mode: { Replicated: { ...Replicated, Replicas: count } } };
  if (ReplicatedJob) {
    return { ...spec, Mode: { ReplicatedJob: { ...ReplicatedJob, TotalCompletions: count } } };
  }
  throw new Error('A service with a task on each node cannot be scaled');
}

/** The same spec, which replaces all tasks. */
export function restarted(spec: ServiceSpecJson): ServiceSpecJson {
  const { TaskTemplate } = spec;
  return {
    ...spec,
    TaskTemplate: { ...TaskTemplate, ForceUpdate: nextForceUpdate(TaskTemplate.ForceUpdate) },
  };
}

export function tasksText(count: number): string {
  return count === 1 ? '1 task' : `${count.toLocaleString('en')} tasks`;
}
