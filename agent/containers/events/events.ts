import type { Clock } from '../../../shared/clock.ts';

/** A host or cluster event, as shown by `docker events`. */
export type EngineEvent = Readonly<{
  type: string; // container, image, volume, network, service, node, secret, config, daemon
  action: string;
  actorId: string;
  attributes: Readonly<Record<string, string>>;
  scope: 'local' | 'swarm';
  atMs: number;
  /** The event time in nanoseconds. It strictly increases from one event to the next. */
  atNs: bigint;
}>;

export type NewEvent = Readonly<{
  type: string;
  action: string;
  actorId: string;
  attributes?: Readonly<Record<string, string>>;
}>;

/** Distributes this host's events to subscribers. */
export interface EventBus {
  publish(event: NewEvent): void;
  /** Returns the buffered past events, oldest first. */
  past(): readonly EngineEvent[];
  /** Calls `listener` synchronously for each future event. Returns a function that unsubscribes. */
  subscribe(listener: (event: EngineEvent) => void): () => void;
}

/** Number of past events to keep. Docker keeps 256. */
const MAX_PAST_EVENTS = 1024;
const MAX_AHEAD_NS = 10_000_000_000n;

export class LocalEventBus implements EventBus {
  readonly #clock: Clock;
  readonly #ring: EngineEvent[] = [];
  readonly #listeners = new Set<(event: EngineEvent) => void>();
  #lastNs = 0n;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  publish(event: NewEvent): void {
    const stamped = stamp(event, 'local', this.#clock.now(), this.#lastNs);
    this.#lastNs = stamped.atNs;
    this.#ring.push(stamped);
    // Shifting 1024 references is cheap enough that a real ring buffer is not worth the complexity.
    if (this.#ring.length > MAX_PAST_EVENTS) this.#ring.shift();
    for (const listener of this.#listeners) listener(stamped);
  }

  past(): readonly EngineEvent[] {
    return [...this.#ring];
  }

  subscribe(listener: (event: EngineEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }
}

/**
 * Assigns a timestamp that is later than the previous event's, so that clients can resume after any event. If the clock
 * was set back by more than `MAX_AHEAD_NS`, the timestamps follow it, or `since` and `until` would select wrong events.
 */
export function stamp(
  event: NewEvent,
  scope: EngineEvent['scope'],
  nowMs: number,
  afterNs = 0n,
): EngineEvent {
  const nowNs = BigInt(Math.floor(nowMs)) * 1_000_000n;
  const atNs = nowNs > afterNs || afterNs - nowNs > MAX_AHEAD_NS ? nowNs : afterNs + 1n;
  return {
    ...event,
    attributes: event.attributes ?? {},
    scope,
    atMs: Number(atNs / 1_000_000n),
    atNs,
  };
}

/**
 * Formats an event as one line of `GET /events`. `timeNano` is appended as text because it does not fit in a JavaScript
 * number.
 */
export function eventLine(event: EngineEvent): string {
  const hasShortForm = event.type === 'container' || event.type === 'image';
  const head = {
    ...(hasShortForm && { status: event.action, id: event.actorId || undefined }),
    ...(event.type === 'container' && { from: event.attributes.image }),
    Type: event.type,
    Action: event.action,
    Actor: { ID: event.actorId, Attributes: event.attributes },
    scope: event.scope,
    time: Math.floor(event.atMs / 1000),
  };
  return `${JSON.stringify(head).slice(0, -1)},"timeNano":${event.atNs}}\n`;
}
