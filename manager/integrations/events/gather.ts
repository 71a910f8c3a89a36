import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type { ChangeBatch } from '../../store/types.ts';
import type { CloudEvent } from './cloud-event.ts';

/** Events within this period are sent as one batch. */
const GATHER_MS = 50;

export type Gathered = Readonly<{
  events: readonly CloudEvent[];
  /** Index of the last Raft entry whose events are in this batch. */
  index: number;
  /** Whether the batch's Raft entries changed anything other than the stored delivery positions of event sinks. */
  hasChanges: boolean;
}>;

/**
 * Combines the events of consecutive Raft entries into batches. It reads at most one entry ahead, which bounds memory
 * for a slow consumer. A batch can exceed `maxEvents` by the events of one entry. An error from `batches` is thrown
 * after the preceding events have been yielded.
 */
export async function* gather(
  batches: AsyncIterable<ChangeBatch>,
  toEvents: (batch: ChangeBatch) => readonly CloudEvent[],
  { clock, maxEvents }: Readonly<{ clock: Clock; maxEvents: number }>,
  signal: AbortSignal,
): AsyncGenerator<Gathered, void, void> {
  const reader = batches[Symbol.asyncIterator]();
  const read = () => {
    const next = reader.next();
    next.catch(() => undefined); // avoid an unhandled rejection until it is awaited below
    return next;
  };
  let next = read();
  for (let result = await next; result.done !== true; result = await next) {
    const events: CloudEvent[] = [];
    let index = 0;
    let hasChanges = false;
    const add = (batch: ChangeBatch) => {
      for (const event of toEvents(batch)) events.push(event);
      index = batch.index;
      hasChanges ||= batch.changes.some(({ table }) => table !== 'sink');
      next = read();
    };
    add(result.value);
    if (events.length > 0) {
      const done = new AbortController();
      const timeout = sleepOrAbort(clock, GATHER_MS, AbortSignal.any([signal, done.signal]));
      while (events.length < maxEvents) {
        const following = await Promise.race([next.catch(() => undefined), timeout]);
        if (following === undefined || following.done === true) break;
        add(following.value);
      }
      done.abort();
    }
    yield { events, index, hasChanges };
  }
}
