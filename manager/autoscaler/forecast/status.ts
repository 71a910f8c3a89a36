import type { ForecastStatus } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { formatDateTime, formatSeconds, quantity, tasks } from '../format.ts';
import { ceil } from '../ratio.ts';
import { type Model, TRAINING_MS } from './model.ts';
import { describeRise, MINUTE_MS } from './rises.ts';

/** Maximum number of expected rises in a status. */
const MAX_EXPECTED = 3;

/** Describes what has been learned about a service, as numbers and as sentences. */
export function statusOf(
  model: Model,
  startMs: number | undefined,
  nowMs: number,
  { isLatencyOnly }: Readonly<{ isLatencyOnly: boolean }>,
): ForecastStatus {
  const { observedMs, level, deviation, peak } = model;
  const isActive = observedMs >= TRAINING_MS;
  const headroom = isActive ? model.headroom : 0;
  // A rise that recurs every hour also recurs every day and every week.
  const expected = model
    .expected(nowMs)
    .filter((rise, index, all) => rise.atMs >= (all[index - 1]?.untilMs ?? -Infinity))
    .slice(0, MAX_EXPECTED);
  const load = (value: number) => quantity(value, '');
  const start =
    startMs === undefined
      ? 'no task start has been observed yet'
      : `tasks start in ${formatSeconds(startMs)}`;
  const minutes = (ms: number) => Math.floor(ms / MINUTE_MS);
  const messages = isActive
    ? [
        start,
        `the load needs ${load(level)} ± ${load(deviation)} tasks, with a recent peak of ${load(peak)}`,
        headroom > level
          ? `keeping at least ${tasks(headroom)} for the usual bursts`
          : 'keeping no headroom for bursts',
        ...expected.map((rise) => describeRise(rise, formatDateTime(rise.atMs, nowMs))),
      ]
    : [
        `learning: observed the load for ${minutes(observedMs)} of ${minutes(TRAINING_MS)} minutes`,
        ...(isLatencyOnly
          ? [
              'the load is observed only after a missed latency target has shown what one task can handle',
            ]
          : []),
        start,
      ];
  return {
    active: isActive,
    observedMs: Math.round(observedMs),
    startMs,
    level,
    deviation,
    peak,
    headroom,
    expected: expected.map(({ period, atMs, demand }) => ({
      period,
      atMs,
      replicas: ceil(demand),
    })),
    messages,
  };
}
