import type { Caller } from '../../../../shared/access/caller.ts';
import { Channel } from '../../../../shared/async/channel.ts';
import { type Clock, sleep, sleepOrAbort } from '../../../../shared/clock.ts';
import { isShoalError, messageOf } from '../../../../shared/errors.ts';
import type { WatchChunk } from '../../../../shared/gen/shoal/v1/control.ts';
import { EVENT_KINDS, swarmEvents } from '../../../../shared/model/cluster/swarm-events.ts';
import { type EngineEvent, eventLine, stamp } from '../../../containers/events/events.ts';
import { type Call, HttpError, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { usesHosts } from '../permissions.ts';
import { anyOf, type Filters, labelsMatch, parseFilters, valuesIn } from '../query/filters.ts';
import { isInRange, type TimeRange, timeRange } from '../query/times.ts';
import type { WatchStart } from '../types.ts';

type Deps = Pick<EngineDeps, 'access' | 'clock' | 'events' | 'log' | 'membership'>;

const EVENT_FILTERS = [
  'type',
  'event',
  'container',
  'image',
  'label',
  'network',
  'volume',
  'service',
  'node',
  'secret',
  'config',
  'scope',
  'daemon',
  'plugin',
];
/** Allowed values of the filters that accept only a fixed set. */
const EVENT_FILTER_VALUES = {
  type: [
    ...['container', 'image', 'volume', 'network', 'plugin', 'daemon', 'builder'],
    ...['service', 'node', 'secret', 'config'],
  ],
  scope: ['local', 'swarm'],
};
/** Maximum number of queued events. A reader that falls further behind is disconnected, and can resume with `since`. */
const QUEUED_EVENTS = 1024;
const MAX_TIMER_MS = 2 ** 31 - 1;
/** Delay between attempts to watch the cluster while the manager is unavailable. */
const RETRY_MS = 1000;
/** How long to wait for past cluster events from this host's manager. */
const CLUSTER_PAST_MS = 3000;

export function eventRoutes(deps: Deps): Route[] {
  return [['GET /events', (call) => events(deps, call)]];
}

function events(deps: Deps, call: Call): Reply {
  const filters = parseFilters(call.query, EVENT_FILTERS);
  for (const [name, values] of Object.entries(EVENT_FILTER_VALUES)) {
    const bad = valuesIn(filters, name).find((value) => !values.includes(value));
    // Reject an invalid filter value. Docker accepts it and then never sends an event.
    if (bad !== undefined) throw new HttpError(400, `invalid filter '${name}=[${bad}]'`);
  }
  const parsed = timeRange(call.query, deps.clock.now());
  // For logs, `since=0` is the same as no value. For events, it requests all buffered events.
  const range = call.query.get('since') === '0' ? { ...parsed, sinceNs: 0n } : parsed;
  const [sinceMs, untilMs] = [range.sinceNs, range.untilNs].map((ns) =>
    ns === undefined ? undefined : Number(ns / 1000n) / 1000,
  );
  if (sinceMs !== undefined && untilMs !== undefined && untilMs < sinceMs) {
    throw new HttpError(400, '"until" is earlier than "since"');
  }
  const query = { caller: call.caller, filters, range, sinceMs, untilMs };
  const chunks = eventStream(deps, query, call.signal);
  return { kind: 'stream', status: 200, contentType: 'application/json', chunks };
}

type Query = Readonly<{
  caller: Caller;
  filters: Filters;
  range: TimeRange;
  /** The bounds of `range` in milliseconds, for timers and for requests to the manager. */
  sinceMs: number | undefined;
  untilMs: number | undefined;
}>;

/**
 * Returns the event stream. It subscribes immediately instead of on the first read, so that no event after the response
 * headers is missed.
 */
function eventStream(deps: Deps, query: Query, clientSignal: AbortSignal): AsyncIterable<string> {
  const { clock, events } = deps;
  const stop = new AbortController();
  const signal = AbortSignal.any([clientSignal, stop.signal]);
  const channel = new Channel<EngineEvent>(QUEUED_EVENTS, signal);
  const own = usesHosts(query.caller) ? events.past() : [];
  const cluster = listen(deps, query, channel, signal);
  return (async function* () {
    try {
      const past = query.sinceMs === undefined ? [] : [...own, ...(await inTime(cluster))];
      for (const event of past.sort((a, b) => (a.atNs < b.atNs ? -1 : 1))) {
        const isWanted = isInRange(event.atNs, query.range);
        if (isWanted && matches(event, query.filters)) yield eventLine(event);
      }
      for await (const event of channel) {
        if (matches(event, query.filters)) yield eventLine(event);
      }
    } finally {
      stop.abort(new Error('the events client disconnected'));
    }
  })();

  /** Returns the past cluster events, or none if the manager does not respond in time. */
  function inTime(past: Promise<readonly EngineEvent[]>): Promise<readonly EngineEvent[]> {
    const late = sleepOrAbort(clock, CLUSTER_PAST_MS, signal).then(() => []);
    return Promise.race([past, late]);
  }
}

/**
 * Forwards local and cluster events to the channel until the signal aborts or `until` is reached. Resolves with the
 * past cluster events if `since` is set.
 */
function listen(
  deps: Deps,
  { caller, sinceMs, untilMs }: Query,
  channel: Channel<EngineEvent>,
  signal: AbortSignal,
): Promise<readonly EngineEvent[]> {
  const push = (event: EngineEvent) => {
    if (!channel.offer(event)) channel.close();
  };
  if (untilMs !== undefined && untilMs <= deps.clock.now()) {
    channel.close();
    if (sinceMs === undefined) return Promise.resolve([]);
  }
  if (usesHosts(caller)) {
    const unsubscribe = deps.events.subscribe(push);
    signal.addEventListener('abort', unsubscribe, { once: true });
  }
  if (untilMs !== undefined) {
    sleepUntil(deps.clock, untilMs, signal).then(
      () => channel.close(),
      () => undefined, // The client has disconnected.
    );
  }
  const past = Promise.withResolvers<readonly EngineEvent[]>();
  // Cluster times are whole milliseconds, and 0 would disable past events.
  const fromMs = sinceMs === undefined ? 0 : Math.max(1, Math.floor(sinceMs));
  watch(deps, caller, fromMs, { past: past.resolve, push }, signal).catch((error: unknown) =>
    channel.fail(error),
  );
  return past.promise;
}

/** Sleeps in steps, because timers support only 31-bit delays. */
async function sleepUntil(clock: Clock, atMs: number, signal: AbortSignal): Promise<void> {
  while (clock.now() < atMs) {
    await sleep(clock, Math.min(atMs - clock.now(), MAX_TIMER_MS), signal);
  }
}

type EventSink = Readonly<{
  /**
   * Receives the past cluster events. Calls after the first are ignored. The list is empty if this host has no
   * available manager.
   */
  past: (events: readonly EngineEvent[]) => void;
  push: (event: EngineEvent) => void;
}>;

/** Reports the cluster's changes while this host is a manager, and keeps retrying while it is not. Never throws. */
async function watch(
  { access, clock, log, membership }: Deps,
  caller: Caller,
  sinceMs: number,
  sink: EventSink,
  signal: AbortSignal,
): Promise<void> {
  let lastNs = 0n;
  let start: WatchStart = sinceMs > 0 ? { kind: 'since', ms: sinceMs } : 'now';
  let { clusterId } = membership.localStatus();
  while (!signal.aborted) {
    const before = clusterId;
    clusterId = membership.localStatus().clusterId;
    if (clusterId !== before) start = 'now'; // Another cluster's store indexes are unrelated.
    const past: EngineEvent[] = [];
    let isPast = sinceMs > 0 && start !== 'now' && start.kind === 'since';
    try {
      const chunks: AsyncIterable<WatchChunk> | [] =
        access.controlIfManager(caller)?.watch(EVENT_KINDS, start, signal) ?? [];
      for await (const { index, events, atMs } of chunks) {
        if (events.length === 0) {
          sink.past(past);
          isPast = false;
        }
        // Remember the store index to resume from, so that events that happen while the manager is unavailable are
        // delivered after it returns.
        if (!isPast) start = { kind: 'after', index };
        for (const change of events) {
          for (const event of swarmEvents(change)) {
            const stamped = stamp(event, 'swarm', atMs || clock.now(), lastNs);
            lastNs = stamped.atNs;
            if (isPast) past.push(stamped);
            else sink.push(stamped);
          }
        }
      }
    } catch (error) {
      if (!signal.aborted) log.debug('cluster event watch failed', { error: messageOf(error) });
      const isLost =
        isShoalError(error, 'failed-precondition') || isShoalError(error, 'invalid-argument');
      // The changes after the last index are no longer retained, or the index belongs to a discarded cluster state.
      if (isLost) start = 'now';
    }
    sink.past(past);
    if (isPast) start = 'now';
    await sleepOrAbort(clock, RETRY_MS, signal);
  }
}

const KIND_FILTERS = ['network', 'volume', 'service', 'node', 'secret', 'config', 'daemon'];

export function matches(event: EngineEvent, filters: Filters): boolean {
  const isActor = (value: string) =>
    event.actorId === value ||
    event.attributes.name === value ||
    (value.length >= 4 && event.actorId.startsWith(value));
  const ofKind = (kind: string) =>
    anyOf(filters, kind, (value) => event.type === kind && isActor(value));
  return (
    anyOf(filters, 'type', (type) => event.type === type) &&
    anyOf(filters, 'scope', (scope) => event.scope === scope) &&
    anyOf(
      filters,
      'event',
      (action) => event.action === action || event.action.startsWith(`${action}:`),
    ) &&
    ofKind('container') &&
    anyOf(
      filters,
      'image',
      (value) =>
        (event.type === 'image' && isActor(value)) ||
        (event.type === 'container' && isImage(event.attributes.image ?? '', value)),
    ) &&
    labelsMatch(filters, event.attributes) &&
    KIND_FILTERS.every(ofKind)
  );
}

function isImage(image: string, wanted: string): boolean {
  return image === wanted || image.split(/[@:]/)[0] === wanted;
}
