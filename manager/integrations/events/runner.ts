import { sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Config } from '../../../shared/gen/shoal/v1/objects.ts';
import { isAlertSink } from '../../../shared/model/cluster/alert-sink.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import { removeAction } from '../../store/tables.ts';
import type { AlertSinks } from './alert-sinks.ts';
import { type DeliveryDeps, deliver } from './deliver.ts';
import { isSink } from './settings.ts';

export type EventsDeps = DeliveryDeps & Readonly<{ alertSinks: Pick<AlertSinks, 'deliver'> }>;

const RESTART_AFTER_MS = 10_000;

type Delivery = Readonly<{ stop: AbortController; ended: Promise<void> }>;

/**
 * Runs the leader loop that keeps one event delivery running for each declared sink. Without sinks, the loop only
 * watches for config changes.
 */
export async function runEvents(deps: EventsDeps, signal: AbortSignal): Promise<void> {
  const { store } = deps;
  const deliveries = new Map<string, Delivery>();
  const wakeup = new WakeSignal();
  const unsubscribe = store.onCommit(({ changes }) => {
    const touched = changes.some(
      (change) => change.table === 'config' && (isSink(change.object) || isSink(change.previous)),
    );
    if (touched) wakeup.notify();
  });
  try {
    while (!signal.aborted) {
      const declared = [...store.all('config')].filter(isSink);
      const ids = new Set(declared.map(({ id }) => id));
      for (const [id, { stop, ended }] of deliveries) {
        if (ids.has(id)) continue;
        stop.abort(new Error('the event sink was removed'));
        await ended; // otherwise the delivery could store the removed sink's position again
        deliveries.delete(id);
      }
      await forget(deps, ids, signal);
      for (const config of declared) {
        if (!deliveries.has(config.id)) deliveries.set(config.id, start(deps, config, signal));
      }
      await wakeup.wait(signal);
    }
  } finally {
    unsubscribe();
    await Promise.all([...deliveries.values()].map(({ ended }) => ended));
  }
}

function start(deps: EventsDeps, config: Config, signal: AbortSignal): Delivery {
  const stop = new AbortController();
  const log = deps.log.with({ sink: config.spec?.name ?? config.id });
  return {
    stop,
    ended: keepDelivering({ ...deps, log }, config, AbortSignal.any([signal, stop.signal])),
  };
}

/** Restarts a delivery after a failure, so that a broken sink does not affect the others. */
async function keepDelivering(
  deps: EventsDeps,
  config: Config,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      if (isAlertSink(config)) await deps.alertSinks.deliver(config, signal);
      else await deliver(deps, config, signal);
    } catch (error) {
      deps.log.error('event sink delivery failed, restarting', { error: messageOf(error) });
      await sleepOrAbort(deps.clock, RESTART_AFTER_MS, signal);
    }
  }
}

/** Deletes the positions of removed sinks. A failure is retried on the next sink change or by the next leader. */
async function forget(
  { store, writer, log }: EventsDeps,
  ids: ReadonlySet<string>,
  signal: AbortSignal,
): Promise<void> {
  const gone = [...store.all('sink')].filter(({ id }) => !ids.has(id));
  try {
    await writer.write(
      gone.map(({ id }) => removeAction('sink', id)),
      signal,
    );
  } catch (error) {
    if (!signal.aborted)
      log.debug('failed to remove the delivery positions of deleted event sinks', {
        error: messageOf(error),
      });
  }
}
