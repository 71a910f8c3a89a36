import { formatSeconds, formatTime, quantity, tasks } from '../format.ts';
import { ceil } from '../ratio.ts';
import { describeRise, type ExpectedRise } from './rises.ts';

/**
 * Time constants of two moving averages. `Outlook.recent` averages the demand, and `Outlook.smoothed` averages `recent`.
 * On a steady ramp, each lags its input by its time constant, which gives the slope.
 */
export const RECENT_MS = 7_000;
export const SMOOTHING_MS = 30_000;
/**
 * The count is not lowered for this long after a change. A rising load is extrapolated this far beyond the start of
 * the new tasks, so that one step replaces several.
 */
export const SETTLE_MS = 60_000;
/** A rising load is extrapolated to at most the highest recent load, or to this multiple of itself if that is more. */
const MAX_GROWTH = 1.5;
/** Multiples of the noise at which a surge is extrapolated, and at which the fast window adds tasks. */
const SURGE_SIGMAS = 3;
const FAST_SIGMAS = 4;
/** A scale-down is small if it removes one task, or less than this fraction of the tasks. */
const SMALL_STEP = 0.25;

/** The present state of a service, as one decision measured it. */
export type Situation = Readonly<{
  /** The number of tasks that the load in the fast window needs at the target, as a fraction. */
  demand: number;
  replicas: number;
  readyTasks: number;
  tolerance: number;
  /** Whether the only metric is measured per task, and its stable window began before the newest task was ready. */
  isRebalancing: boolean;
}>;

/**
 * The part of a service's model that one decision uses. It is recorded with the other inputs, so a replay does not need
 * the model. Loads are in tasks, like `Situation.demand`.
 */
export type Outlook = Readonly<{
  /** Time from a recommendation until the new tasks are ready. */
  leadMs: number;
  /** The count that covers the usual bursts, or 0. */
  headroom: number;
  /** Tasks up to this count are not removed, because the count has been changing too often. Otherwise it is 0. */
  retained: number;
  /** Like `retained`, but only small scale-downs are deferred, so that one step replaces several. */
  deferred?: number;
  /** The highest recurring rise for which tasks must be starting or running now. */
  rise: ExpectedRise | undefined;
  /** Whether the tasks for `rise` are exempt from the rate policies. They are not if the spec has its own policies. */
  addsRiseAtOnce?: boolean;
  recent: number;
  smoothed: number;
  /** The standard deviation of the demand around `recent`. */
  noise: number;
  /** Whether noise in the fast window is ignored. It is not if the spec configures that window. */
  filtersNoise: boolean;
  peak: number;
  /** For each kind of growth, the fraction of the extrapolated growth that came true recently. */
  gains: Readonly<Record<Growth, number>>;
  /** The lasting overload at which a task is added, or undefined if only the tolerance applies. */
  drift: number | undefined;
  /** The count is not lowered before this time. It is 0 if the spec has its own rules for scaling down. */
  holdUntilMs: number;
}>;

/** A surge shows within seconds, and a trend within a minute. */
export type Growth = 'surge' | 'trend';
export const GROWTHS: readonly Growth[] = ['surge', 'trend'];

/** A lower bound for the replica count. `why` returns a clause that explains it. */
export type Floor = Readonly<{ replicas: number; why: () => string }>;

/**
 * Returns by how much the demand would grow from `recent` until new tasks have started and settled, if it kept
 * its slope. Returns 0 unless the load is about to exceed the replica count.
 */
export function extrapolate(
  growth: Growth,
  { leadMs, recent, smoothed, noise }: Pick<Outlook, 'leadMs' | 'recent' | 'smoothed' | 'noise'>,
  { demand, replicas, tolerance }: Situation,
): number {
  const aheadMs = RECENT_MS + leadMs;
  if (growth === 'surge') {
    // Two seconds of samples are noisy, so a surge needs a wider margin than the tolerance.
    if (demand <= replicas * (1 + 1.5 * tolerance) || demand - recent <= SURGE_SIGMAS * noise)
      return 0;
    return ((demand - recent) / RECENT_MS) * (aheadMs + SETTLE_MS);
  }
  const slope = (recent - smoothed) / SMOOTHING_MS;
  // The averages are about a third as noisy as the demand, so this is a test at the same significance.
  const exceeds =
    recent - smoothed > noise && recent + slope * aheadMs > replicas * (1 + tolerance);
  return exceeds ? slope * (aheadMs + SETTLE_MS) : 0;
}

/**
 * Reports whether the excess in the fast window is within the service's random variation. With one or two tasks, random
 * arrivals alone cross the fast window's threshold every few minutes.
 */
export function isNoise(
  { recent, noise, filtersNoise }: Outlook,
  { demand, replicas }: Situation,
): boolean {
  return filtersNoise && demand - Math.min(recent, replicas) < FAST_SIGMAS * noise;
}

/**
 * Limits a scale-up to what the total load needs. Right after a scale-up, the stable window of the older tasks still
 * contains the load that the new tasks have taken over, which would cause a second scale-up.
 */
export function withoutStaleLoad(
  proposal: number,
  { recent }: Outlook,
  situation: Situation,
): number {
  const { demand, replicas, tolerance, isRebalancing } = situation;
  if (!isRebalancing || proposal <= replicas) return proposal;
  const load = Math.max(demand, recent);
  return load > replicas * (1 + tolerance) ? Math.min(proposal, ceil(load)) : replicas;
}

/** Reports whether a scale-down from `replicas` to `to` waits until more tasks can be removed with it. */
export function isDeferred({ deferred = 0 }: Outlook, replicas: number, to: number): boolean {
  return to < Math.min(replicas, deferred) && replicas - to < Math.max(2, SMALL_STEP * replicas);
}

/**
 * Returns the count that the default rate policies must allow. Those policies limit the effect of a wrong reading, and
 * would only split a rise that has already occurred twice into several changes.
 */
export function exemptCount({ rise, addsRiseAtOnce }: Outlook): number {
  return addsRiseAtOnce && rise !== undefined ? ceil(rise.demand) : 0;
}

/** Returns the highest count that any part of the forecast calls for. */
export function floorOf(outlook: Outlook, situation: Situation): Floor {
  const { headroom, retained, rise, recent, smoothed, peak, gains, drift, leadMs } = outlook;
  const { demand, replicas, readyTasks, tolerance } = situation;
  let floor: Floor = {
    replicas: headroom,
    why: () => `the usual bursts need ${tasks(headroom)}`,
  };
  const raise = (load: number, why: () => string) => {
    if (ceil(load) > floor.replicas) floor = { replicas: ceil(load), why };
  };
  raise(
    Math.min(replicas, retained),
    () => 'the load fluctuates, so tasks are kept for five minutes',
  );
  if (rise !== undefined) raise(rise.demand, () => describeRise(rise, formatTime(rise.atMs)));
  // If the count changes too often, tasks are added to those that are still starting only in a large step.
  const isStepping = Boolean(outlook.deferred) && readyTasks < replicas;
  const margin = isStepping ? Math.max(tolerance, SMALL_STEP) : tolerance;
  for (const growth of GROWTHS) {
    const grown = gains[growth] * extrapolate(growth, outlook, situation);
    const load = Math.min(recent + grown, Math.max(peak, demand * MAX_GROWTH));
    if (grown === 0 || load <= replicas * (1 + margin)) continue;
    raise(load, () => {
      const within = formatSeconds(leadMs + SETTLE_MS);
      return `the load is ${growth === 'surge' ? 'surging' : 'rising'} and is expected to need ${tasks(ceil(load))} within ${within}`;
    });
  }
  // The tolerance absorbs noise. An overload that also shows in the longer average is not noise.
  if (drift !== undefined && Math.min(smoothed, recent) > replicas * (1 + drift)) {
    raise(
      recent * (1 + drift / 2),
      () => `the load has stayed above the target and needs ${quantity(smoothed, '')} tasks`,
    );
  }
  return floor;
}
