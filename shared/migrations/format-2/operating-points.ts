import type { CapacityState, OperatingPoint } from '../../gen/shoal/v1/autoscale.ts';
import type { Conversion } from '../types.ts';

/**
 * Autoscalers before 0.6.0 stored operating points without the demand, which is then taken to equal the rate. They also
 * stored bottlenecks without `after`, which 0.7.0 dropped at its next decision.
 */
export const OPERATING_POINTS: Conversion<'autoscaling'> = {
  table: 'autoscaling',
  convert(record) {
    const { memory } = record;
    if (!memory?.capacity?.metrics.some(isOld)) return record;
    const metrics = memory.capacity.metrics.map(converted);
    return { ...record, memory: { ...memory, capacity: { metrics } } };
  },
};

function isOld({ trial, bottleneck }: CapacityState): boolean {
  return (
    (bottleneck !== undefined && bottleneck.after === undefined) ||
    [trial?.before, bottleneck?.before, bottleneck?.after].some(lacksDemand)
  );
}

function converted({ trial, bottleneck, ...state }: CapacityState): CapacityState {
  return {
    ...state,
    trial: trial && { ...trial, before: withDemand(trial.before) },
    bottleneck: bottleneck?.after && {
      ...bottleneck,
      before: withDemand(bottleneck.before),
      after: withDemand(bottleneck.after),
    },
  };
}

function withDemand(point: OperatingPoint | undefined): OperatingPoint | undefined {
  return point && lacksDemand(point) ? { ...point, demand: point.rate } : point;
}

/** A point with a `value` belongs to a metric that the proxies do not measure, which has no demand. */
function lacksDemand(point: OperatingPoint | undefined): boolean {
  return point !== undefined && point.demand === undefined && point.value === undefined;
}
