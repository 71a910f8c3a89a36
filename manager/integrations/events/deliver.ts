import { backoffMs } from '../../../shared/async/backoff.ts';
import { sleep } from '../../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Alert, Config } from '../../../shared/gen/shoal/v1/objects.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { textData } from '../../model/secret-data.ts';
import type { ReadView } from '../../store/types.ts';
import { type CloudEvent, earlierAlertEvents, eventsOf, gapEvent } from './cloud-event.ts';
import { gather } from './gather.ts';
import { Position } from './position.ts';
import { parseSink } from './settings.ts';
import type { OpenSink, Sink } from './sink.ts';

export type DeliveryDeps = LeaderDeps & Readonly<{ openSink: OpenSink }>;

/** Maximum number of events per request. */
const MAX_EVENTS = 100;
const ANSWER_TIMEOUT_MS = 15_000;
const RETRY = { firstMs: 1_000, lastMs: 60_000 };

/**
 * Sends the cluster's events to one sink, in order, until the signal aborts. There is no separate queue. Unacknowledged
 * events are read from the store's history.
 */
export async function deliver(
  deps: DeliveryDeps,
  config: Config,
  signal: AbortSignal,
): Promise<void> {
  const { store, clock } = deps;
  const settings = parseSink(textData(config));
  const source = `/shoal/clusters/${store.cluster()?.id ?? ''}`;
  // A new sink starts at the Raft index at which its config was written, regardless of when a leader first sees the
  // config.
  const firstIndex = config.meta?.version ?? store.index;
  const position = new Position(deps, config.id, firstIndex);
  const sink = deps.openSink(settings);
  const send = async (events: readonly CloudEvent[]) => {
    for (let first = 0; first < events.length; first += MAX_EVENTS)
      await sendUntilDone(deps, sink, position, events.slice(first, first + MAX_EVENTS), signal);
  };
  const stop = new AbortController();
  const persisting = position.keep(AbortSignal.any([signal, stop.signal]));
  try {
    if (position.index === firstIndex)
      await send(earlierAlertEvents(alertsBefore(store, config), source, settings));
    while (!signal.aborted) {
      try {
        const batches = store.watch({ from: position.index, signal, needsTasks: false });
        const toEvents = (batch: Parameters<typeof eventsOf>[0]) =>
          eventsOf(batch, source, settings.events, settings.filter);
        for await (const part of gather(
          batches,
          toEvents,
          { clock, maxEvents: MAX_EVENTS },
          signal,
        )) {
          await send(part.events);
          position.move(part.index, part.hasChanges);
        }
      } catch (error) {
        if (signal.aborted) return;
        if (!isHistoryExpired(error)) throw error;
        const gap = { after: position.index, through: store.index, atMs: clock.now() };
        deps.log.warn('some events were lost: they are no longer in the event history', gap);
        await send([gapEvent(source, gap)]);
        position.move(gap.through, true);
      }
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    sink.close();
    stop.abort();
    await persisting;
  }
}

/** Reports whether a watch failed because its history was evicted, either at the start or while reading. */
export function isHistoryExpired(error: unknown): boolean {
  return isShoalError(error, 'failed-precondition') || isShoalError(error, 'resource-exhausted');
}

/** Returns the active alerts that began before a config was written. An update gives an alert a later version. */
function alertsBefore(view: ReadView, { meta: added }: Config): Alert[] {
  return [...view.all('alert')].filter(
    ({ meta }) =>
      meta !== undefined &&
      added !== undefined &&
      (meta.version < added.version || meta.createdAtMs < added.createdAtMs),
  );
}

/** Retries until the sink acknowledges the events. Rejects only if the signal aborts. */
async function sendUntilDone(
  { clock, random, log }: DeliveryDeps,
  sink: Sink,
  position: Position,
  events: readonly CloudEvent[],
  signal: AbortSignal,
): Promise<void> {
  for (let failures = 0; ; ) {
    signal.throwIfAborted();
    const timeout = new AbortController();
    const timer = clock.after(ANSWER_TIMEOUT_MS, () =>
      timeout.abort(new ShoalError('deadline-exceeded', 'timed out waiting for a response')),
    );
    try {
      await sink.send(events, AbortSignal.any([signal, timeout.signal]));
      position.recordSuccess();
      if (failures > 0) log.info('event delivery resumed', { failures });
      return;
    } catch (error) {
      signal.throwIfAborted();
      failures += 1;
      position.recordFailure(messageOf(error));
      const retryInMs = backoffMs(failures, RETRY, random);
      log.warn('failed to send events', { error: messageOf(error), failures, retryInMs });
      timer.cancel();
      await sleep(clock, retryInMs, signal);
    } finally {
      timer.cancel();
    }
  }
}
