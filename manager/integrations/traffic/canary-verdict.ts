import { formatCompactDuration } from '../../../shared/docker/duration.ts';
import { msToNs } from '../../../shared/docker/units.ts';
import type { CanaryAnalysis } from '../../../shared/model/service/rollout-labels.ts';
import {
  abandonedOf,
  type Counts,
  EARLY_LEAVE_MS,
  latencyQuantileMs,
  responsesOf,
  responsesWithin,
  withoutLargestClient,
} from './counts.ts';
import { excessEvidence, type Proportion, rateOf } from './evidence.ts';

/** Evidence, in standard deviations, for a rollback at the end of a period. */
const FINAL_EVIDENCE = 2.5;
/** Evidence for a rollback within a period. It is higher because the test is repeated every second. */
const EARLY_EVIDENCE = 4.5;
/**
 * Errors and slow responses come in bursts, which the test mistakes for strong evidence. An early rollback therefore
 * needs a quarter of the period, or for errors this long if that is shorter.
 */
const EARLY_ERRORS_AFTER_MS = 5_000;
const EARLY_FRACTION = 0.25;
/** An analysis without a clear result is extended to at most this number of periods. */
const MAX_PERIODS = 3;
/** Added to the latency tolerance, so that the jitter of very fast responses does not count. */
const LATENCY_SLACK_MS = 5;
const PERCENTILES = [50, 95] as const;

/** The traffic of both versions since the analysis started. */
export type Observation = Readonly<{
  canary: Readonly<Counts>;
  stable: Readonly<Counts>;
  elapsedMs: number;
  /** The value of `elapsedMs` at the previous evaluation. */
  previousMs: number;
}>;

export type Verdict = Readonly<{ action: 'promote' | 'rollback' | 'pause'; reason: string }>;

/** A measurement in which the canary exceeds its tolerance. */
type Excess = Readonly<{ evidence: number; earliestMs: number; text: string }>;

/** Compares the canary with the old version. Returns undefined while the analysis must continue. */
export function evaluateCanary(rules: CanaryAnalysis, seen: Observation): Verdict | undefined {
  const { canary, stable, elapsedMs, previousMs } = seen;
  const periods = Math.floor(elapsedMs / rules.periodMs);
  const isPeriodEnd = periods > Math.floor(previousMs / rules.periodMs);
  const hasEnough = Math.round(Math.min(canary.requests, stable.requests)) >= rules.minRequests;
  const excesses = [
    ...rateExcess(rules, errorsOf(canary), errorsOf(stable), errorsText(seen)),
    // One client can abandon any number of requests, and can choose the canary with a sticky route's cookie.
    ...abandonedExcess(rules, seen, withoutLargestClient(canary, lateOf(canary))),
    ...latencyExcesses(rules, seen),
  ];
  const duration = formatCompactDuration(msToNs(Math.floor(elapsedMs / 1000) * 1000));
  const sample = `${Math.round(canary.requests)} canary and ${Math.round(stable.requests)} other requests in ${duration}`;

  const needed = isPeriodEnd && hasEnough ? FINAL_EVIDENCE : EARLY_EVIDENCE;
  const failure = excesses.find((each) => each.evidence >= needed && elapsedMs >= each.earliestMs);
  if (failure !== undefined) {
    return { action: 'rollback', reason: `canary failed with ${failure.text} (${sample})` };
  }
  if (!isPeriodEnd) return undefined;
  const [doubt] = excesses;
  // All visitors can have one address. Their abandoned requests therefore prevent a promotion, but cause no rollback.
  const veto = abandonedExcess(rules, seen, lateOf(canary)).find(
    ({ evidence }) => evidence >= FINAL_EVIDENCE || canary.requests < 1,
  );
  const hasPassed = hasEnough && doubt === undefined;
  if (hasPassed && veto === undefined) {
    return { action: 'promote', reason: `canary passed with ${summary(seen)} (${sample})` };
  }
  if (periods < MAX_PERIODS) return undefined;
  if (veto !== undefined && (hasPassed || rules.inconclusive !== 'rollback')) {
    const reason = `canary inconclusive with ${veto.text}, which could be from one client (${sample})`;
    return { action: 'pause', reason };
  }
  const why =
    hasEnough && doubt !== undefined
      ? `${doubt.text}, which could be chance`
      : `fewer than ${rules.minRequests} requests for a version`;
  return { action: rules.inconclusive, reason: `canary inconclusive with ${why} (${sample})` };
}

function rateExcess(
  { errorTolerance, periodMs }: CanaryAnalysis,
  canary: Proportion,
  stable: Proportion,
  text: string,
): Excess[] {
  if (rateOf(canary) <= rateOf(stable) + errorTolerance) return [];
  const evidence = excessEvidence(canary, stable, errorTolerance);
  const earliestMs = Math.min(EARLY_ERRORS_AFTER_MS, periodMs * EARLY_FRACTION);
  return [{ evidence, earliestMs, text }];
}

/** Compares `count` abandoned requests of the canary with all of the old version's. The text has all of both. */
function abandonedExcess(
  rules: CanaryAnalysis,
  { canary, stable }: Observation,
  count: number,
): Excess[] {
  const shareOf = ({ requests }: Readonly<Counts>, events: number) => ({
    events,
    trials: requests + events,
  });
  const baseline = shareOf(stable, lateOf(stable));
  const text = ratesText(shareOf(canary, lateOf(canary)), baseline, 'abandoned requests');
  return rateExcess(rules, shareOf(canary, count), baseline, text);
}

/** Returns the number of abandoned requests, without those whose clients left early. */
function lateOf(counts: Readonly<Counts>): number {
  return Math.round(abandonedOf(counts, EARLY_LEAVE_MS));
}

/**
 * The canary's percentile exceeds a limit exactly if too large a fraction of its responses is slower than the limit.
 * That makes latency a comparison of proportions too, without assumptions about its distribution.
 */
function latencyExcesses(rules: CanaryAnalysis, seen: Observation): Excess[] {
  const { canary, stable } = seen;
  return PERCENTILES.flatMap((percentile) => {
    const stableMs = latencyQuantileMs(stable, percentile / 100);
    if (stableMs === undefined || canary.timed <= 0) return [];
    const limitMs = stableMs * (1 + rules.latencyTolerance) + LATENCY_SLACK_MS;
    const slow = 1 - responsesWithin(canary, limitMs) / responsesOf(canary);
    const allowed = 1 - percentile / 100;
    if (slow <= allowed) return [];
    const evidence = excessEvidence(
      { events: slow * canary.timed, trials: canary.timed },
      { events: allowed * stable.timed, trials: stable.timed },
      0,
    );
    const earliestMs = rules.periodMs * EARLY_FRACTION;
    return [{ evidence, earliestMs, text: latencyText(seen, percentile) }];
  });
}

function errorsOf({ errors, requests }: Readonly<Counts>) {
  return { events: errors, trials: requests };
}

function summary(seen: Observation): string {
  const isTimed = seen.canary.timed > 0 && seen.stable.timed > 0;
  return isTimed ? `${errorsText(seen)} and ${latencyText(seen, 95)}` : errorsText(seen);
}

function errorsText({ canary, stable }: Observation): string {
  return ratesText(errorsOf(canary), errorsOf(stable), 'errors');
}

function ratesText(canary: Proportion, stable: Proportion, events: string): string {
  const percent = (proportion: Proportion) => `${Number((rateOf(proportion) * 100).toFixed(2))}%`;
  return `${percent(canary)} ${events} against ${percent(stable)}`;
}

function latencyText({ canary, stable }: Observation, percentile: number): string {
  const ms = (counts: Readonly<Counts>) =>
    `${Math.round(latencyQuantileMs(counts, percentile / 100) ?? 0)} ms`;
  return `a p${percentile} latency of ${ms(canary)} against ${ms(stable)}`;
}
