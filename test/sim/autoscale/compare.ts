import type { AutoscaleSpec } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { HpaController } from './hpa.ts';
import { MAX, type Outcome, run, TARGET } from './run.ts';
import { ShoalController } from './shoal.ts';
import { TRACES, type Trace } from './traces.ts';

export type Compared = Readonly<{ trace: Trace; shoal: Outcome; hpa: Outcome }>;

/** Sets only the target and the maximum replica count. All other settings use their defaults. */
export const SPEC: AutoscaleSpec = {
  mode: '',
  max: MAX,
  metrics: [{ name: '', kind: { $case: 'cpu', value: { utilization: TARGET } } }],
  schedules: [],
};

/** Runs each trace through both autoscalers with the same seed. */
export function compareAll(seed: number, spec: AutoscaleSpec = SPEC): Compared[] {
  return TRACES.map((trace) => ({
    trace,
    shoal: run(trace, new ShoalController(spec), seed),
    hpa: run(trace, new HpaController(TARGET, MAX), seed),
  }));
}

/** Reports whether Shoal is at least as good as the HPA in both cost and late requests. */
export function isAsGood({ shoal, hpa }: Compared): boolean {
  return shoal.overProvisioned <= hpa.overProvisioned && shoal.late <= hpa.late;
}
