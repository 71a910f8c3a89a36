import { SeededRandom } from '../random.ts';
import type { Controller } from './controller.ts';
import { Plant, SERVICE_RATE, TICK_MS } from './plant.ts';
import type { Trace } from './traces.ts';

export const TARGET = 0.7;
export const MAX = 40;
/** A second counts as healthy if no more than this fraction of its requests is late. */
const LATE_SHARE = 0.01;

export type Outcome = Readonly<{
  /** The longest run of consecutive seconds with too many late requests. */
  recoverySeconds: number;
  /** Task-seconds in excess of what the load needed at the target utilization. */
  overProvisioned: number;
  /** Number of requests that waited longer than `SLO_MS`. */
  late: number;
  requests: number;
  /** Times at which the replica count changed, relative to the start of the trace. */
  changedAtMs: readonly number[];
  most: number;
}>;

/** Runs a trace through a controller. A warm-up minute precedes the trace and is not scored. */
export function run(trace: Trace, controller: Controller, seed: number): Outcome {
  const plant = new Plant(trace.plant, new SeededRandom(seed));
  const needed = (rate: number) => Math.max(1, Math.ceil(rate / SERVICE_RATE / TARGET - 1e-9));
  let replicas = needed(trace.rate(0));
  plant.scale(replicas, -120_000, 0);
  const outcome = { overProvisioned: 0, late: 0, requests: 0, most: replicas };
  const changedAtMs: number[] = [];
  let second = { arrived: 0, late: 0 };
  let bad = 0;
  let recoverySeconds = 0;
  for (let nowMs = -60_000; nowMs < trace.durationMs; nowMs += TICK_MS) {
    const judged = nowMs >= 0;
    const rate = trace.rate(Math.max(0, nowMs));
    const { arrived, late } = plant.tick(nowMs, rate);
    second = { arrived: second.arrived + arrived, late: second.late + late };
    if (judged) {
      outcome.late += late;
      outcome.requests += arrived;
      outcome.overProvisioned += (Math.max(0, replicas - needed(rate)) * TICK_MS) / 1000;
    }
    const endMs = nowMs + TICK_MS;
    if (endMs % 1000 === 0) {
      plant.measure(endMs);
      bad = judged && second.late > second.arrived * LATE_SHARE ? bad + 1 : 0;
      recoverySeconds = Math.max(recoverySeconds, bad);
      second = { arrived: 0, late: 0 };
    }
    if (trace.restartMs > 0 && endMs % trace.restartMs === 0) controller.restart(endMs, replicas);
    if ((endMs - controller.phaseMs) % controller.intervalMs !== 0) continue;
    const next = Math.min(MAX, controller.decide(endMs, replicas, plant.tasks));
    if (next === replicas) continue;
    if (judged) changedAtMs.push(endMs);
    replicas = next;
    outcome.most = Math.max(outcome.most, next);
    plant.scale(replicas, endMs);
  }
  return { ...outcome, changedAtMs, recoverySeconds };
}
