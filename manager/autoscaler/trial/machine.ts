// The state machine that asks whether more tasks help. A missed target starts a trial, which adds tasks and compares
// the measurements before and after. The trial continues while tasks help, and ends in a bottleneck if they do not. A
// bottleneck caps the count until a later trial (a probe) succeeds or the target is met again.
import type {
  Bottleneck,
  CapacityState,
  OperatingPoint,
} from '../../../shared/gen/shoal/v1/autoscale.ts';
import { unreachable } from '../../../shared/unreachable.ts';
import { ceil, floor } from '../ratio.ts';
import {
  type Fleet,
  type Objective,
  OPEN,
  type Step,
  type Trial,
  type Useless,
} from './objective.ts';

/** A step that multiplies the count by less than this cannot prove a bottleneck. */
const CONCLUSIVE_GROWTH = 1.5;
/** A trial whose tasks have not all become ready after this long is evaluated with the ready ones. */
const START_TIMEOUT_MS = 60_000;
const DECAY = 0.8;
/** The interval between probes doubles from `first` to `max`. */
export const PROBE_INTERVAL_MS = { first: 300_000, max: 1_800_000 } as const;

/** Returns the state after one decision. */
export function advance(known: CapacityState, objective: Objective, fleet: Fleet): CapacityState {
  const state = withReadyCount(known, fleet);
  const { trial, bottleneck } = state;
  if (trial?.before !== undefined) {
    return advanceTrial(state, { ...trial, before: trial.before }, objective, fleet);
  }
  if (bottleneck?.after !== undefined) {
    return reviewBottleneck(state, bottleneck, bottleneck.after, objective, fleet);
  }
  const step = objective.start(state);
  return step ? { ...state, trial: begun(step, fleet) } : objective.learn(state);
}

const NO_FINDING = { trial: undefined, bottleneck: undefined } as const;

/** Returns `replicas` times `factor`, and at least one more. */
export function grown(replicas: number, factor: number, usefulReplicas: number): number {
  return Math.max(replicas + 1, Math.min(usefulReplicas, ceil(replicas * factor)));
}

/** Returns a smaller count for a bottleneck that a probe has confirmed. A step that helped by chance then does not last. */
export function decayed({ replicas }: Bottleneck): number {
  return floor(DECAY * replicas);
}

function begun(step: Step, { nowMs }: Fleet): Trial {
  return { ...step, startedAtMs: nowMs, readyAtMs: 0 };
}

/** Records a change of the number of ready tasks, and drops an expired limit. */
export function withReadyCount(state: CapacityState, { ready, nowMs }: Fleet): CapacityState {
  const isExpired = state.limitRate > 0 && nowMs >= state.limitUntilMs;
  const current = isExpired ? { ...state, limitRate: 0, limitUntilMs: 0 } : state;
  if (ready === state.ready) return current;
  return {
    ...current,
    ready,
    changedAtMs: nowMs,
    reducedAtMs: ready < state.ready ? nowMs : 0,
    wokenAtMs: state.ready === 0 ? nowMs : state.wokenAtMs,
  };
}

function advanceTrial(
  state: CapacityState,
  known: Trial,
  objective: Objective,
  fleet: Fleet,
): CapacityState {
  const { ready, maxReplicas, nowMs } = fleet;
  const hasNewTask = ready > known.before.replicas;
  const readyAtMs = hasNewTask
    ? known.readyAtMs || (isStarting(state, known, fleet) ? 0 : nowMs)
    : 0;
  const trial = { ...known, readyAtMs };
  const verdict = !hasNewTask
    ? objective.revise(state, trial)
    : readyAtMs > 0
      ? objective.evaluate(state, trial)
      : OPEN;
  switch (verdict.kind) {
    case 'open':
      return { ...state, trial: { ...trial, ...verdict.changes } };
    case 'resolved':
      return { ...state, ...verdict.learned, ...NO_FINDING, endedAtMs: nowMs };
    case 'helped': {
      // At the maximum there is no next step, so the evaluation of this one continues.
      const next =
        ready < maxReplicas
          ? begun(verdict.next, fleet)
          : { ...trial, ...verdict.next, before: trial.before };
      return { ...state, ...(!verdict.isDoubtful && { bottleneck: undefined }), trial: next };
    }
    case 'useless': {
      const conclusive = conclusiveCount(trial.before.replicas, objective, fleet);
      if (hasNewTask && ready < conclusive) {
        const isSmall = trial.replicas < conclusive;
        const next = isSmall ? begun({ ...trial, replicas: conclusive }, fleet) : trial;
        return { ...state, trial: next };
      }
      const bottleneck = bottleneckAfter(state, trial, verdict, nowMs);
      return { ...state, trial: undefined, bottleneck };
    }
    default:
      return unreachable(verdict);
  }
}

/** Returns the bottleneck that a useless step has shown. */
export function bottleneckAfter(
  { bottleneck: known }: CapacityState,
  { before, peakRate }: Pick<Trial, 'before' | 'peakRate'>,
  { after, replicas, isHarmful }: Useless,
  nowMs: number,
): Bottleneck {
  const probes = known === undefined ? 0 : known.probes + 1;
  const intervalMs = Math.min(PROBE_INTERVAL_MS.max, PROBE_INTERVAL_MS.first * 2 ** probes);
  return {
    before,
    after,
    replicas: Math.max(1, Math.min(replicas, known?.replicas ?? Infinity)),
    atMs: nowMs,
    probeAtMs: nowMs + intervalMs,
    probes,
    peakRate,
    ...(isHarmful && { isHarmful }),
  };
}

/** Reports whether a trial still waits for some of its tasks. */
export function isStarting({ changedAtMs }: CapacityState, trial: Trial, fleet: Fleet): boolean {
  const { ready, maxReplicas, nowMs } = fleet;
  return (
    ready < Math.min(trial.replicas, maxReplicas) &&
    nowMs - Math.max(trial.startedAtMs, changedAtMs) < START_TIMEOUT_MS &&
    nowMs - trial.startedAtMs < PROBE_INTERVAL_MS.first
  );
}

function conclusiveCount(replicas: number, objective: Objective, { maxReplicas }: Fleet): number {
  return Math.min(maxReplicas, grown(replicas, CONCLUSIVE_GROWTH, objective.usefulReplicas));
}

function reviewBottleneck(
  state: CapacityState,
  bottleneck: Bottleneck,
  after: OperatingPoint,
  objective: Objective,
  fleet: Fleet,
): CapacityState {
  const { ready, maxReplicas, nowMs } = fleet;
  const { atMs, probeAtMs } = bottleneck;
  const review = objective.review(state, bottleneck, after);
  if (review === 'resolved') return { ...state, bottleneck: undefined, endedAtMs: nowMs };
  if (review === 'unknown' || ready >= maxReplicas) return state;
  // Measurements also keep worsening behind an overloaded dependency, so that only shortens the wait.
  const dueMs = review === 'worsened' ? atMs + (probeAtMs - atMs) / 4 : probeAtMs;
  const isDue = nowMs >= dueMs && (nowMs >= probeAtMs || ready <= bottleneck.replicas);
  if (review !== 'changed' && !isDue) return state;
  const step = objective.probe(state, bottleneck);
  const replicas = Math.max(step.replicas, conclusiveCount(ready, objective, fleet));
  return { ...state, trial: begun({ ...step, replicas }, fleet) };
}
