import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { FailureLogJson, FailuresJson } from '../../shared/docker/api/advice.ts';
import { causeText, failureSummary, outcomeText } from '../../shared/docker/failure-text.ts';
import { watchFailures } from '../io/failures.ts';
import { Time } from './parts.ts';

/** Shows why the tasks of a service have failed recently and when they restart. It is empty if none has failed. */
export function Failures({ id }: Readonly<{ id: string }>) {
  const [failures, setFailures] = useState<FailuresJson>();
  useEffect(() => {
    const stop = new AbortController();
    setFailures(undefined);
    watchFailures(id, setFailures, stop.signal);
    return () => stop.abort();
  }, [id]);
  if (failures === undefined || failures.Slots.length === 0) return null;
  const { Now, Slots, MoreSlots, Log } = failures;
  return h(
    'details',
    { class: 'failures', open: true, 'aria-label': 'recent failures' },
    h('summary', null, failureSummary(failures)),
    h(
      'ul',
      null,
      Slots.map((slot) =>
        h(
          'li',
          { key: slot.Name },
          h(Time, { atMs: Date.parse(slot.At) }),
          h('b', null, slot.Hostname === '' ? slot.Name : `${slot.Name} on ${slot.Hostname}`),
          h('span', { class: 'cause' }, causeText(slot)),
          h('span', { class: 'quiet' }, outcomeText(slot, Now)),
        ),
      ),
      MoreSlots > 0 && h('li', { class: 'quiet' }, `and ${MoreSlots} more`),
    ),
    Log && h(LastLines, { log: Log, name: Slots[0]?.Name ?? '' }),
  );
}

function LastLines({ log, name }: Readonly<{ log: FailureLogJson; name: string }>) {
  const note = log.Note ?? (log.Lines.length === 0 ? 'The log is empty.' : undefined);
  return h(
    'div',
    null,
    h('small', { class: 'quiet' }, `Last log lines of ${name}`),
    log.Lines.length > 0 && h('pre', null, log.Lines.join('\n')),
    note !== undefined && h('p', { class: 'quiet' }, note),
  );
}
