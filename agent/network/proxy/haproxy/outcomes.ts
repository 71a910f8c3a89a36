// Derives requests and errors from HAProxy's counters, none of which has all failures of a task.

import { TIMED_PER_SECOND } from './backend-rules.ts';
import type { BackendCounters, TableRow } from './runtime-api.ts';
import { type HaproxyVersion, isAtLeast } from './version.ts';

/** The responses whose latency was recorded, and those of them whose body did not arrive completely. */
export type TimedResponses = Readonly<{ count: number; broken: number }>;
export const NONE_TIMED: TimedResponses = { count: 0, broken: 0 };

/**
 * Returns the requests and errors between two readings. The timed responses are read before the counters, so a fault can
 * appear one reading before its broken body. Pass `spareFaults` to the next call as `earlierFaults`.
 * `unserved` is the number of responses that the proxy has sent to clients that had left.
 */
export function outcomesOf(
  version: HaproxyVersion | undefined,
  before: BackendCounters | undefined,
  now: BackendCounters,
  timed: TimedResponses = NONE_TIMED,
  earlierFaults = 0,
  unserved = 0,
): { requests: number; errors: number; spareFaults: number } {
  const added = (counter: keyof BackendCounters) => increase(before?.[counter], now[counter]);
  const responses = added('responses') - unserved;
  const faults = Math.max(added('taskAborts'), added('responseErrors'));
  const dropped = Math.min(added('unanswered'), faults);
  // At high rates, only a random share of the responses is timed. At low rates, the two counts differ only by the
  // responses that ended during the reading.
  const isSampled = responses > TIMED_PER_SECOND;
  const scale = isSampled ? Math.max(1, responses / Math.max(timed.count, 1)) : 1;
  const broken = Math.round(timed.broken * scale);
  // HAProxy 3.0 also marks a response as broken if the client leaves. The faults exclude that case.
  const truncated = Math.min(broken, faults);
  // Older versions mark few bodies as broken. Their aborts also include resets that follow a complete response.
  // They can count the abort of a dropped request twice, but not its response error.
  const repeated = Math.max(0, added('taskAborts') - added('responseErrors') - truncated);
  const aborts =
    version && isAtLeast(version, '3.0') ? 0 : added('taskAborts') - Math.min(dropped, repeated);
  const failed = Math.max(dropped + truncated, aborts);
  const requests = responses + dropped;
  const errors =
    Math.min(requests, added('serverErrors') + failed) +
    Math.min(broken - truncated, earlierFaults);
  return {
    requests: Math.max(requests, errors),
    errors,
    spareFaults: Math.max(faults - failed, 0),
  };
}

/**
 * Matches the events that Lua has counted with the responses that contain them. The events are read after the counters, so
 * an event can appear one reading before its response. Pass `spare` to the next call as `earlier`.
 */
export function matchEvents(
  responses: number,
  events = 0,
  earlier = 0,
): { matched: number; spare: number } {
  const matched = Math.min(responses, earlier + events);
  return { matched, spare: Math.min(events, earlier + events - matched) };
}

/** Returns the new requests of a backend that has `begun` some. A held request counts when it arrives, and not at its release. */
export function arrivalsOf(
  begun: number,
  heldBefore: TableRow | undefined,
  held: TableRow | undefined,
): number {
  if (held === undefined) return begun;
  const before = heldBefore && heldBefore.total <= held.total ? heldBefore : undefined;
  const added = increase(before?.total, held.total) - increase(before?.marked, held.marked);
  return Math.max(0, begun + added);
}

/** Returns the growth of a counter that can restart at zero. */
export function increase(before: number | undefined, now: number): number {
  return before === undefined || now < before ? now : now - before;
}
