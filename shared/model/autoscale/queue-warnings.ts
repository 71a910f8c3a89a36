import type { AutoscaleSpec } from '../../gen/shoal/v1/autoscale.ts';

const QUEUE_KINDS = ['redisList', 'redisStream', 'nats'];

/** Warns about a service that scales on a queue and has the default grace period, which few jobs fit into. */
export function queueWarnings(
  scaling: AutoscaleSpec | undefined,
  stopGracePeriodNs: number | undefined,
): string[] {
  if (scaling === undefined || stopGracePeriodNs !== undefined) return [];
  if (scaling.mode === 'off' || scaling.mode === 'recommend') return [];
  if (!scaling.metrics.some(({ kind }) => QUEUE_KINDS.includes(kind?.$case ?? ''))) return [];
  return [
    'scaling down can stop a worker during a job, and kills it 10 s later: set stop_grace_period (--stop-grace-period) to more than the longest job',
  ];
}
