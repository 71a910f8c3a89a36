import { nsToMs } from '../../shared/docker/units.ts';
import type { ScaleMemory } from '../../shared/gen/shoal/v1/autoscale.ts';
import {
  type FilledAutoscaleSpec,
  hasDefaultPolicies,
  METRIC_WINDOW_MS,
} from '../../shared/model/autoscale/autoscale.ts';
import {
  exemptCount,
  floorOf,
  isDeferred,
  isNoise,
  type Situation,
  withoutStaleLoad,
} from './forecast/outlook.ts';
import { formatDateTime, formatTime, percent, tasks } from './format.ts';
import type { Limits } from './limits.ts';
import { loadPhrase, loadSentence } from './messages.ts';
import { downLimit, upLimit } from './rates.ts';
import { withinTolerance } from './ratio.ts';
import { isNoneReady, type Read } from './readings.ts';
import type { ScaleReason } from './reasons.ts';
import { stabilize } from './stabilize.ts';
import type { DecisionInput } from './types.ts';

/**
 * How long a client may wait for a service to scale up from zero. Linux retries a SYN after 1, 2, 4 ... 64 s and gives
 * up at 127 s (tcp_syn_retries 6).
 */
const HELD_FOR_MS = 130_000;

/** The inputs of the scaling rules. `replicas` is the current count. */
export type RecommendationInput = Readonly<{
  rules: FilledAutoscaleSpec;
  limits: Limits;
  known: ScaleMemory;
  reads: readonly Read[];
  situation: Situation | undefined;
  input: DecisionInput;
  replicas: number;
  nowMs: number;
}>;

/** The desired replica count, before checking whether anything blocks applying it. */
export type ReplicaTarget = Readonly<{
  to: number;
  reason: ScaleReason;
  message: string;
  /** The part of `message` that describes the measured load, if the replica count is steady. */
  load?: string;
  /** The replica count after each step of the calculation. A step that did not run has the current count. */
  proposed: number;
  stabilized: number;
  limited: number;
  /** The recommendation to add to the scaling history, or undefined if none could be made. */
  recommended: number | undefined;
  activeAtMs: number;
  /** When the fast window last exceeded its threshold, or 0 if it is not active. */
  fastAtMs: number;
}>;

/** Applies the rules in order: scaling from zero, limits, scaling to zero, and metrics. */
export function computeTarget(question: RecommendationInput): ReplicaTarget {
  const { limits, replicas, nowMs } = question;
  if (replicas === 0 && limits.min === 0) return scaleFromZero(question);
  const by = bySchedule(limits, nowMs);
  if (replicas > limits.max) {
    const message = `the maximum is ${tasks(limits.max)}${by}: ${replicas} -> ${limits.max}`;
    return { ...unchanged(question), to: limits.max, reason: 'above-max', message };
  }
  if (replicas < limits.min) {
    const message = `the minimum is ${tasks(limits.min)}${by}: ${replicas} -> ${limits.min}`;
    return { ...unchanged(question), to: limits.min, reason: 'below-min', message };
  }
  return scaleToZero(question) ?? byMetrics(question);
}

/** Scales up from zero, like KEDA. Any load above the activation threshold starts the first task immediately. */
function scaleFromZero(question: RecommendationInput): ReplicaTarget {
  const { reads, input, limits, nowMs } = question;
  const first = Math.min(Math.max(1, limits.min), limits.max);
  const same = { ...unchanged(question), activeAtMs: nowMs, to: first };
  if (input.knocks > 0) {
    const waiting =
      input.knocks === 1 ? '1 connection is waiting' : `${input.knocks} connections are waiting`;
    return { ...same, reason: 'woken', message: `${waiting}: 0 -> ${first}` };
  }
  const active = reads.find((read) => read.active === true);
  if (active !== undefined) {
    const message = `${loadSentence(active, 'stable')} is above the activation threshold: 0 -> ${first}`;
    return { ...same, reason: 'activated', message };
  }
  const fallback = fallbackOf(reads);
  if (fallback !== undefined && fallback.replicas > 0) {
    const to = Math.min(fallback.replicas, limits.max);
    const message = `${failures([fallback.read])}, its fallback is ${tasks(fallback.replicas)}: 0 -> ${to}`;
    return { ...same, to, reason: 'fallback', message };
  }
  const idle = unchanged(question);
  const broken = reads.filter((read) => read.state === 'failed');
  if (broken.length > 0) return { ...idle, reason: 'metric-failed', message: failures(broken) };
  return {
    ...idle,
    reason: 'idle',
    message: 'idle: no metric is active and no connection is waiting',
  };
}

/** Scales to zero from any count, like KEDA, based only on the time since the last load. */
function scaleToZero(question: RecommendationInput): ReplicaTarget | undefined {
  const { limits, reads, rules, replicas, input, nowMs } = question;
  if (limits.min > 0) return undefined;
  const activeAtMs = lastActive(question);
  const configuredMs = nsToMs(rules.cooldownToZeroNs);
  const cooldownMs = isNoneReady(input.tasks) ? Math.max(configuredMs, HELD_FOR_MS) : configuredMs;
  if (!isQuiet(reads) || nowMs - activeAtMs < cooldownMs) return undefined;
  const message = `no load since ${formatDateTime(activeAtMs, nowMs)}: ${replicas} -> 0`;
  return { ...unchanged(question), to: 0, reason: 'to-zero', message, recommended: 0 };
}

/** Scales by the metrics, like HPA, with the addition of Knative's fast window and of the forecast. */
function byMetrics(question: RecommendationInput): ReplicaTarget {
  const { reads, rules, limits, known, situation, input, replicas, nowMs } = question;
  const base = unchanged(question);
  const measured = reads.filter((read) => read.stable !== undefined);
  const broken = reads.filter((read) => read.state !== 'ok');
  const fallback = fallbackOf(reads);
  if (measured.length === 0 && fallback === undefined) {
    const reason = broken.some((read) => read.state === 'failed') ? 'metric-failed' : 'no-samples';
    const message = `kept at ${replicas}: ${failures(broken)}`;
    // If the metrics show that the service is idle, record a recommendation anyway. A gap in the recommendations would
    // restart the cooldown before scaling to zero.
    return { ...base, reason, message, recommended: isQuiet(reads) ? replicas : undefined };
  }

  const exceeded =
    measured.some((read) => (read.fast?.ratio ?? 0) >= rules.fast.threshold) &&
    !(input.outlook && situation && isNoise(input.outlook, situation));
  const fastAtMs = exceeded ? nowMs : base.fastAtMs;
  const open = fastAtMs > 0;
  const best = largest(measured, open);
  // A fallback can raise the count but never lower it, because the real load is unknown.
  const fallbackReplicas = fallback === undefined ? 0 : Math.max(fallback.replicas, replicas);
  const byFallback = fallback !== undefined && fallbackReplicas > (best?.replicas ?? -1);
  const asked = byFallback ? fallbackReplicas : (best?.replicas ?? replicas);
  const { outlook } = input;
  const needed = outlook && situation ? withoutStaleLoad(asked, outlook, situation) : asked;
  const measuredLoad =
    byFallback || best === undefined
      ? `${failures(broken)}, the fallback is ${tasks(fallback?.replicas ?? replicas)}`
      : loadSentence(best.read, best.window);
  // The forecast only raises the proposal. The windows, policies and limits below apply to it as to any metric.
  const floor = outlook && situation && floorOf(outlook, situation);
  const byForecast = floor !== undefined && floor.replicas > Math.max(needed, limits.min, 1);
  const proposed = byForecast ? floor.replicas : needed;
  const stale = needed < asked ? ', part of which new tasks have taken over' : '';
  const load = `${measuredLoad}${byForecast ? `, but ${floor.why()}` : stale}`;
  if (broken.length > 0 && proposed < replicas) {
    const message = `kept at ${replicas}: ${failures(broken)}; ${load}, which calls for ${proposed}`;
    const reason = broken.some((read) => read.state === 'failed') ? 'metric-failed' : 'no-samples';
    return { ...base, reason, message, proposed, fastAtMs, recommended: replicas };
  }

  const isUndo = reads.some(({ finding }) => finding?.isHarmful);
  const downMs = isUndo ? 0 : nsToMs(rules.down.stabilizeNs);
  const windows = { upMs: nsToMs(rules.up.stabilizeNs), downMs };
  const stable = stabilize(replicas, proposed, known.recommendations, windows, nowMs);
  const holdUntilMs = (situation && outlook?.holdUntilMs) ?? 0;
  const isSettling = holdUntilMs !== 0 && nowMs < holdUntilMs;
  const defers = situation && outlook && isDeferred(outlook, replicas, stable.replicas);
  const stabilized =
    (open && !isUndo) || isSettling || defers
      ? Math.max(replicas, stable.replicas)
      : stable.replicas;
  const exempt = Math.max(
    situation && outlook ? exemptCount(outlook) : 0,
    best?.read.isCalculated && hasDefaultPolicies(rules.up) ? best.replicas : 0,
  );
  const limited =
    stabilized > replicas
      ? Math.min(stabilized, Math.max(exempt, upLimit(rules.up, replicas, known.events, nowMs)))
      : Math.max(stabilized, downLimit(rules.down, replicas, known.events, nowMs));
  const minReplicas = Math.max(1, limits.min);
  const allowed = (count: number) => Math.min(Math.max(count, minReplicas), limits.max);
  const to = allowed(limited);
  // This runs for every service in every second, and a literal is several times faster than spreading a common part.
  const { activeAtMs } = base;
  const result = (explanation: Explanation): ReplicaTarget => ({
    to,
    ...explanation,
    proposed,
    stabilized,
    limited,
    recommended: proposed,
    activeAtMs,
    fastAtMs,
  });

  const proposalSuffix =
    to === proposed ? '' : ` (the ${byForecast ? 'forecast' : 'metric'} calls for ${proposed}`;
  if (to !== replicas) {
    const cut =
      to !== limited
        ? `, the ${to > replicas ? `maximum is ${limits.max}` : `minimum is ${minReplicas}`})`
        : limited !== stabilized
          ? ', the rate of change is limited)'
          : stable.by
            ? `, but ${recommended(stable.by)})`
            : ')';
    const message = `${load}: ${replicas} -> ${to}${proposalSuffix === '' ? '' : proposalSuffix + cut}`;
    const up = byForecast ? 'forecast' : best?.window === 'fast' ? 'fast-window' : 'above-target';
    const reason = to < replicas ? 'below-target' : byFallback && !byForecast ? 'fallback' : up;
    return result({ reason, message });
  }
  if (proposed === replicas && (byForecast || needed < asked)) {
    const reason = byForecast ? 'forecast' : 'as-needed';
    return result({ reason, message: `kept at ${replicas}: ${load}` });
  }
  if (proposed === replicas) return result(steady(question, byFallback ? undefined : best, load));
  // If the minimum or maximum replica count blocks the change, report that limit. The other reasons are only temporary.
  const goal = allowed(proposed);
  if (goal === replicas) return result(atLimit(question, to, proposed, load));
  if (stable.replicas === replicas && stable.by !== undefined) {
    const up = proposed > replicas;
    const until = formatTime(stable.by.atMs + (up ? windows.upMs : windows.downMs));
    const message = `would scale to ${goal}, held until ${until} because ${recommended(stable.by)}: ${load}`;
    return result({ reason: up ? 'stabilized-up' : 'stabilized-down', message });
  }
  if (stabilized !== stable.replicas && !open) {
    const held = defers
      ? 'for up to five minutes because the count changes often'
      : `until ${formatTime(holdUntilMs)} because the count changed recently`;
    const message = `would scale to ${allowed(stable.replicas)}, held ${held}: ${load}`;
    return result({ reason: 'settling', message });
  }
  if (stabilized !== stable.replicas) {
    const until = formatTime(fastAtMs + METRIC_WINDOW_MS);
    const message = `would scale to ${allowed(stable.replicas)}, held until ${until} by the fast window: ${load}`;
    return result({ reason: 'fast-window-holds', message });
  }
  if (limited === replicas) {
    const disabled = (proposed > replicas ? rules.up : rules.down).select === 'disabled';
    const why = disabled
      ? `scaling ${proposed > replicas ? 'up' : 'down'} is disabled`
      : 'the rate policies allow no more changes now';
    return result({
      reason: 'rate-limited',
      message: `would scale to ${goal}, but ${why}: ${load}`,
    });
  }
  return result(atLimit(question, to, proposed, load));
}

type Explanation = Pick<ReplicaTarget, 'reason' | 'message' | 'load'>;

function steady(
  { rules, reads, replicas }: RecommendationInput,
  best: Best | undefined,
  load: string,
): Explanation {
  if (best === undefined) {
    return {
      reason: 'fallback',
      message: `kept at ${replicas}: ${load}; a fallback never scales down`,
    };
  }
  const { reading, stable } = best.read;
  const tolerance = { up: rules.toleranceUp, down: rules.toleranceDown };
  const inside = withinTolerance(stable?.ratio ?? 1, tolerance);
  const unknown = reading.missing + reading.notReady;
  const seen = (reading.value ?? 0) / reading.target;
  if (unknown > 0 && reading.counted > 0 && !withinTolerance(seen, tolerance)) {
    const message = `kept at ${replicas}: ${load}; too many tasks lack usable samples to scale`;
    return { reason: 'not-ready', message };
  }
  const missed = reads.find(isBeyondTarget);
  if (missed !== undefined) {
    const load = loadPhrase(missed, replicas);
    const message = `kept at ${replicas}: ${load}; the misses of the last seconds are too few to show an overload`;
    return { reason: 'as-needed', message, load };
  }
  const measured = loadPhrase(best.read, replicas);
  if (inside) {
    const width = (stable?.ratio ?? 1) > 1 ? rules.toleranceUp : rules.toleranceDown;
    const message = `steady: ${measured}, within ${percent(width)}`;
    return { reason: 'within-tolerance', message, load: measured };
  }
  return {
    reason: 'as-needed',
    message: `steady: ${measured}, which needs ${tasks(replicas)}`,
    load: measured,
  };
}

/** Reports whether the figures that an explanation shows are outside the target, even if that can be by chance. */
function isBeyondTarget({ isMissed, isFailing, isRouted, reading }: Read): boolean {
  return Boolean(isMissed || isFailing || (isRouted && (reading.ratio ?? 0) > 1));
}

function atLimit(
  question: RecommendationInput,
  to: number,
  proposed: number,
  load: string,
): Explanation {
  const { limits, rules, nowMs } = question;
  const by = bySchedule(limits, nowMs);
  if (proposed > to) {
    return {
      reason: 'at-max',
      message: `at the maximum of ${tasks(limits.max)}${by}: ${load}, which calls for ${proposed}`,
    };
  }
  if (limits.min === 0) {
    const endMs = lastActive(question) + nsToMs(rules.cooldownToZeroNs);
    const until = formatDateTime(Math.max(nowMs, endMs), nowMs);
    const message = `kept at 1 until ${until}, when the scale-to-zero cooldown ends: ${load}`;
    return { reason: 'cooling-down', message };
  }
  return {
    reason: 'at-min',
    message: `at the minimum of ${tasks(limits.min)}${by}: ${load}, which calls for ${proposed}`,
  };
}

/** Returns a message suffix that names the active schedule, if any. */
function bySchedule({ schedule }: Limits, nowMs: number): string {
  return schedule === undefined
    ? ''
    : ` (schedule ${schedule.cron} until ${formatDateTime(schedule.untilMs, nowMs)})`;
}

type Best = Readonly<{ read: Read; replicas: number; window: 'stable' | 'fast' }>;

function largest(measured: readonly Read[], open: boolean): Best | undefined {
  let best: Best | undefined;
  for (const read of measured) {
    const stable = read.stable?.replicas ?? 0;
    if (best === undefined || stable > best.replicas) {
      best = { read, replicas: stable, window: 'stable' };
    }
    const fast = open ? (read.fast?.replicas ?? 0) : 0;
    if (fast > best.replicas) best = { read, replicas: fast, window: 'fast' };
  }
  return best;
}

function fallbackOf(reads: readonly Read[]): { read: Read; replicas: number } | undefined {
  let found: { read: Read; replicas: number } | undefined;
  for (const read of reads) {
    if (read.fallback !== undefined && read.fallback > (found?.replicas ?? -1)) {
      found = { read, replicas: read.fallback };
    }
  }
  return found;
}

/** Reports whether the metrics confirm that there is no load. Missing data is not enough. */
function isQuiet(reads: readonly Read[]): boolean {
  const activityReads = reads.filter((read) => read.indicatesActivity);
  return activityReads.length > 0 && activityReads.every((read) => read.active === false);
}

function lastActive({ reads, known, input, nowMs }: RecommendationInput): number {
  const active = input.knocks > 0 || reads.some((read) => read.active === true);
  return active ? nowMs : known.activeAtMs;
}

function unchanged(question: RecommendationInput): Omit<ReplicaTarget, 'reason' | 'message'> {
  const { replicas, known, nowMs } = question;
  const open = known.fastSinceMs > 0 && nowMs - known.fastSinceMs < METRIC_WINDOW_MS;
  return {
    to: replicas,
    proposed: replicas,
    stabilized: replicas,
    limited: replicas,
    recommended: undefined,
    activeAtMs: lastActive(question),
    fastAtMs: open ? known.fastSinceMs : 0,
  };
}

function failures(reads: readonly Read[]): string {
  const descriptions = reads.map(({ state, reading }) => {
    const problem = state === 'failed' ? 'cannot be read' : 'is not known yet';
    return `${reading.name} ${problem} (${reading.error})`;
  });
  return descriptions.join(', ');
}

/** Formats a recommendation, for example `9 were recommended at 14:05:10`. */
function recommended({ atMs, replicas }: { atMs: number; replicas: number }): string {
  return `${replicas} ${replicas === 1 ? 'was' : 'were'} recommended at ${formatTime(atMs)}`;
}
