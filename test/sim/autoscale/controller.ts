import type { PlantTask } from './plant.ts';

/** An autoscaler under simulation. */
export interface Controller {
  readonly intervalMs: number;
  /** Offset of each decision within the interval. */
  readonly phaseMs: number;
  decide(nowMs: number, replicas: number, tasks: readonly PlantTask[]): number;
  /** Simulates a restart or failover of the autoscaler's process. */
  restart(nowMs: number, replicas: number): void;
}
