import type { CapacityState as State } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { ceil } from '../ratio.ts';
import { withReadyCount } from '../trial/machine.ts';
import { advance } from './advance.ts';
import { demandOf, pointOf } from './comparison.ts';
import { isFlood, isMet, isSilent, isUnanswered, type Situation, UTILIZATION } from './misses.ts';
import { type Sizing, steadyCount } from './steady.ts';
import { currentWindow } from './windows.ts';

/** Returns the next state and the proposal of a latency or concurrency metric. The service has a ready task. */
export function control(known: State, s: Situation): Sizing & { state: State } {
  const window = currentWindow(s.windows);
  // Any other scale-up is checked like a step, because it can make things worse too.
  const hasGrown = s.ready > known.ready && known.ready > 0 && !known.trial && !known.bottleneck;
  const step = { before: pointOf(window, known.ready), replicas: s.replicas, startedAtMs: s.nowMs };
  const watched = hasGrown && { trial: { ...step, readyAtMs: 0, peakRate: 0, isConfirmed: false } };
  const state = advance(withReadyCount({ ...known, ...watched }, s), s);
  const { trial, bottleneck } = state;
  if (trial !== undefined) {
    const isCalm = !trial.capacity && !trial.before?.waiting && isMet(s.windows.short, s);
    const steady = isCalm && !s.windows.queue && steadyCount(state, s);
    const replicas = Math.max(trial.replicas, s.replicas, steady ? steady.replicas : 0);
    return { ...steady, replicas, state };
  }
  // The count that a bottleneck allows falls with the demand, and with what one task is known to serve.
  const oneTask = Math.max(state.limitRate, state.provenRate, bottleneck?.peakRate ?? 0);
  const perTask = bottleneck?.after ? demandOf(bottleneck.after) / bottleneck.replicas : 0;
  const allowed = ceil(window.arrivals / UTILIZATION / Math.max(perTask, oneTask / 2) || 1);
  const sizing = bottleneck
    ? { replicas: Math.min(bottleneck.replicas, allowed) }
    : steadyCount(state, s);
  // While requests get no response, nothing shows that fewer tasks would do. The long polls that remain at night, and
  // the abandoned requests of one client, are too few to count.
  const isOneClient = oneTask > 0 ? isFlood(s) && window.timed > 0 : s.isOneClient;
  const matters = window.arrivals > Math.max(oneTask, 1) / 2 && !isOneClient;
  const isBlind = (isUnanswered(window) && matters) || (bottleneck && isSilent(window));
  return { ...sizing, replicas: Math.max(sizing.replicas, isBlind ? s.replicas : 0), state };
}
