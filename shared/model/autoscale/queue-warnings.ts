import type { AutoscaleMetric, AutoscaleSpec } from '../../gen/shoal/v1/autoscale.ts';
import { isJobQueue, LIBRARIES, LIBRARY_NAMES, listKeys } from './job-queues.ts';
import { sourceOf } from './sources.ts';

/** The default grace period. A longer one shows that a worker can take long to stop. */
const SHORT_GRACE_PERIOD_NS = 10e9;

/** Warns about settings with which a service that scales on a queue misses, delays or interrupts jobs. */
export function queueWarnings(
  scaling: AutoscaleSpec | undefined,
  stopGracePeriodNs: number | undefined,
  updateOrder: string | undefined,
): string[] {
  if (scaling === undefined || scaling.mode === 'off') return [];
  const hints = scaling.metrics.some(isJobQueue) ? [] : scaling.metrics.flatMap(libraryHints);
  const isQueue = scaling.metrics.some((metric) => sourceOf(metric)?.isQueue);
  if (!isQueue || scaling.mode === 'recommend') return hints;
  if (stopGracePeriodNs === undefined)
    hints.push(
      'scaling down can stop a worker during a job, and kills it 10 s later: set stop_grace_period (--stop-grace-period) to more than the longest job',
    );
  else if (stopGracePeriodNs > SHORT_GRACE_PERIOD_NS && !updateOrder)
    hints.push(
      'an update starts a new worker only after the old one has finished its jobs, so new jobs can wait for the whole stop_grace_period: set the update order (deploy.update_config.order, --update-order) to start-first, or to stop-first if two versions must not run at once',
    );
  return hints;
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
