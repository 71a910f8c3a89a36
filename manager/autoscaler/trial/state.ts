import { CapacityState, type ScaleMemory } from '../../../shared/gen/shoal/v1/autoscale.ts';

/** A learned value is stored again when it has changed by this factor. */
const STORED_PRECISION = 1.5;

/**
 * Returns the state of the metric with the given key. A service that already has ready tasks is not warming up, so a
 * new state starts with their count.
 */
export function recallState(
  memory: ScaleMemory['capacity'],
  metric: string,
  ready: number,
  nowMs: number,
): CapacityState {
  const state = memory?.metrics.find((each) => each.metric === metric);
  if (state === undefined) return CapacityState.fromPartial({ metric, ready, changedAtMs: nowMs });
  const { trial, bottleneck, changedAtMs } = state;
  const latestMs = Math.max(
    changedAtMs,
    trial?.startedAtMs ?? 0,
    trial?.readyAtMs ?? 0,
    bottleneck?.atMs ?? 0,
    state.endedAtMs,
  );
  if (latestMs <= nowMs) return state;
  // The clock stepped back, so no window can be placed relative to these times. Keep only the learned rates.
  const { limitRate, limitUntilMs, rejectsAtLimit, provenRate, usualMs } = state;
  const learned = { limitRate, limitUntilMs, rejectsAtLimit, provenRate, usualMs };
  return CapacityState.fromPartial({ ...learned, metric, ready, changedAtMs: nowMs });
}

/** Reports whether the next leader would miss a trial, a bottleneck or a learned value if `memory` were not stored. */
export function shouldPersistCapacity(
  stored: ScaleMemory | undefined,
  memory: ScaleMemory,
): boolean {
  const states = memory.capacity?.metrics ?? [];
  if (states.length < (stored?.capacity?.metrics.length ?? 0)) return true;
  return states.some((state) => {
    const known = stored?.capacity?.metrics.find(({ metric }) => metric === state.metric);
    return (
      known?.trial?.startedAtMs !== state.trial?.startedAtMs ||
      known?.trial?.readyAtMs !== state.trial?.readyAtMs ||
      known?.bottleneck?.atMs !== state.bottleneck?.atMs ||
      differs(known?.limitRate ?? 0, state.limitRate) ||
      differs(known?.usualMs ?? 0, state.usualMs) ||
      differs(known?.measuredRate ?? 0, state.measuredRate ?? 0)
    );
  });
}

function differs(a: number, b: number): boolean {
  return Math.max(a, b) > STORED_PRECISION * Math.min(a, b);
}
