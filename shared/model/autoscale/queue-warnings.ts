import type { AutoscaleMetric, AutoscaleSpec } from '../../gen/shoal/v1/autoscale.ts';
import { isJobQueue, LIBRARIES, LIBRARY_NAMES, listKeys } from './job-queues.ts';

const QUEUE_KINDS = ['redisList', 'redisStream', 'nats', ...LIBRARY_NAMES];

/** Warns about settings with which a service that scales on a queue misses or interrupts jobs. */
export function queueWarnings(
  scaling: AutoscaleSpec | undefined,
  stopGracePeriodNs: number | undefined,
): string[] {
  if (scaling === undefined || scaling.mode === 'off') return [];
  const hints = scaling.metrics.some(isJobQueue) ? [] : scaling.metrics.flatMap(libraryHints);
  const isQueue = scaling.metrics.some(({ kind }) => QUEUE_KINDS.includes(kind?.$case ?? ''));
  if (!isQueue || stopGracePeriodNs !== undefined || scaling.mode === 'recommend') return hints;
  return [
    ...hints,
    'scaling down can stop a worker during a job, and kills it 10 s later: set stop_grace_period (--stop-grace-period) to more than the longest job',
  ];
}

function libraryHints({ kind }: AutoscaleMetric): string[] {
  if (kind?.$case !== 'redisList') return [];
  return LIBRARY_NAMES.flatMap((name) => {
    const { title, typicalKey } = LIBRARIES[name];
    const key = listKeys(kind.value).find((each) => typicalKey.test(each));
    return key === undefined
      ? []
      : `${key} looks like a key of ${title}, whose delayed, retried and running jobs redis-list does not count correctly: if you use ${title}, replace redis-list with the source ${name}`;
  });
}
