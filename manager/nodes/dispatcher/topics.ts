import { getOrCreate } from './node-dependencies.ts';
import { FrameEncoding, ItemEncoding, type Parts, type TopicContent } from './topic-encoding.ts';
import { type ChangeKind, TopicLog } from './topic-log.ts';

/** The encoding of a topic. The proxies' topics are sent as ordinary items, and the others as frames. */
type TopicFormat = 'frames' | 'items';

/** The topic of the HTTP proxies' items. It is always sent in the format `items`, so agents never see its name. */
export const PROXY_TOPIC = 'proxy';
/** The items of the proxies that serve only internal routes, and therefore need no certificates. */
export const INTERNAL_PROXY_TOPIC = 'internal-proxy';

/**
 * A topic's log keeps at least this many entries plus one per item. A session that is further behind gets the snapshot,
 * which is then no larger than the changes.
 */
const MIN_LOG_ENTRIES = 1_024;
/** Maximum number of cached deltas per topic and format. Sessions that keep up all share one. */
const MAX_CACHED_DELTAS = 16;
/** An older snapshot is reused, followed by a delta, until the topic has changed this many times. */
const SNAPSHOT_REUSE_CHANGES = 256;

type Snapshot = Readonly<{ parts: Parts; revision: number; position: number }>;

type Topic = {
  readonly log: TopicLog;
  /** Store index of the last change. */
  revision: number;
  /** Store index of the last change that must be sent without waiting for a heartbeat. */
  urgentRevision: number;
  /** Encodings of the changes from a log position to the current state. */
  readonly deltas: Record<TopicFormat, Map<number, Parts>>;
  readonly snapshots: Record<TopicFormat, Snapshot | undefined>;
  /** The `epoch` of the hosts when the cached frames were encoded, because the frames contain abbreviated hosts. */
  hostsEpoch: number | undefined;
};

/**
 * Records the changes of all topics, and encodes each delta and snapshot once for all sessions that need it. A session's
 * cursor is the store index of its last update. Encoding happens on demand, so a topic without followers on this
 * manager costs only its log.
 */
export class Topics {
  readonly #content: TopicContent;
  readonly #view: Readonly<{ index: number }>;
  readonly #encodings: Readonly<{ frames: FrameEncoding; items: ItemEncoding }>;
  readonly #minLogEntries: number;
  readonly #topics = new Map<string, Topic>();
  readonly #marked = new Set<string>();
  /** A topic that is not in `#topics` has not changed after this store index. */
  #floor: number;

  constructor(
    content: TopicContent,
    view: Readonly<{ index: number }>,
    minLogEntries = MIN_LOG_ENTRIES,
  ) {
    this.#content = content;
    this.#view = view;
    this.#encodings = { frames: new FrameEncoding(content), items: new ItemEncoding(content) };
    this.#minLogEntries = minLogEntries;
    this.#floor = view.index;
  }

  // ---- Commits: record which keys changed ----

  /** Records that the current commit changed an item. */
  mark(name: string, key: string, kind: ChangeKind, isUrgent: boolean): void {
    const topic = this.#topic(name);
    const { index } = this.#view;
    topic.log.append(key, index, kind);
    topic.revision = index;
    if (isUrgent) topic.urgentRevision = index;
    // A new follower must not receive an item that was removed or replaced before it followed the topic.
    if (kind === 'other') topic.snapshots.frames = undefined;
    if (this.#marked.has(name)) return;
    topic.snapshots.items = undefined;
    topic.deltas.frames.clear();
    topic.deltas.items.clear();
    this.#marked.add(name);
  }

  /** Makes all changes of a topic so far urgent. */
  expedite(name: string): void {
    const topic = this.#topics.get(name);
    if (topic !== undefined) topic.urgentRevision = topic.revision;
  }

  /** Discards the history of a topic, so that every follower gets its snapshot. */
  reset(name: string): void {
    this.#topics.delete(name);
    this.#floor = this.#view.index;
  }

  /** Bounds the logs after a commit, and releases the topics of removed networks. */
  committed(): void {
    for (const name of this.#marked) {
      const size = this.#content.sizeOfTopic(name);
      if (size === 0) this.reset(name);
      else this.#topics.get(name)?.log.trim(this.#minLogEntries + size);
    }
    this.#marked.clear();
  }

  // ---- Sessions: read the changes after a cursor ----

  hasChanged(name: string, cursor: number): boolean {
    return (this.#topics.get(name)?.revision ?? this.#floor) > cursor;
  }

  hasUrgentChange(name: string, cursor: number): boolean {
    return (this.#topics.get(name)?.urgentRevision ?? this.#floor) > cursor;
  }

  /** Returns the changes after a cursor, or undefined if the log does not reach back that far. */
  delta(name: string, cursor: number, format: TopicFormat): Parts | undefined {
    const { log, deltas } = this.#forEncoding(name);
    const position = log.positionAfter(cursor);
    if (position === undefined) return undefined;
    const cache = deltas[format];
    if (cache.size >= MAX_CACHED_DELTAS && !cache.has(position)) cache.clear();
    return getOrCreate(cache, position, () =>
      this.#encodings[format].delta(name, log.changesFrom(position)),
    );
  }

  /** Returns all items of a topic. */
  snapshot(name: string, format: TopicFormat): Parts {
    const { log, snapshots } = this.#forEncoding(name);
    const cached = snapshots[format];
    if (cached?.position === log.end) return cached.parts;
    if (cached !== undefined && log.end - cached.position <= SNAPSHOT_REUSE_CHANGES) {
      const delta = this.delta(name, cached.revision, format);
      if (delta !== undefined) return [...cached.parts, ...delta];
    }
    const parts = this.#encodings[format].snapshot(name);
    snapshots[format] = { parts, revision: this.#view.index, position: log.end };
    return parts;
  }

  /** Returns a topic without the cached frames whose abbreviations of hosts may be outdated. */
  #forEncoding(name: string): Topic {
    const topic = this.#topic(name);
    const hostsEpoch = this.#content.followedHosts()?.epoch;
    if (topic.hostsEpoch === hostsEpoch) return topic;
    topic.hostsEpoch = hostsEpoch;
    topic.snapshots.frames = undefined;
    topic.deltas.frames.clear();
    return topic;
  }

  #topic(name: string): Topic {
    return getOrCreate(this.#topics, name, () => ({
      log: new TopicLog(this.#floor),
      revision: this.#floor,
      urgentRevision: this.#floor,
      deltas: { frames: new Map(), items: new Map() },
      snapshots: { frames: undefined, items: undefined },
      hostsEpoch: undefined,
    }));
  }
}
