import { endFrame, type Parts } from './topic-encoding.ts';
import type { Topics } from './topics.ts';
import { CHUNK_MAX_BYTES, changesPart, encodeAssignments, encodeRemoval } from './wire.ts';

/** Provides the assignments of one node. */
export interface ItemSource {
  /** Returns the keys of the node's own items, which are those outside topics. */
  keys(): Iterable<string>;
  /** Returns undefined if the node currently has no item with this key. */
  encodedChange(key: string): Uint8Array | undefined;
  /** Returns the topics that the node follows. The hosts topic comes first, because endpoints refer to hosts. */
  followedTopics(): Iterable<string>;
  /** Returns the topic of the node's proxy, if it runs one. After a change, the owner must call `Outbox.relist`. */
  proxyTopic?(): string | undefined;
  /** Returns the store index that the items currently reflect. */
  revision(): number;
  /** Returns the token with which the agent can resume from `revision`. */
  resumeToken(): string;
  /** Reports whether the token that was sent at a revision expires soon. */
  isTokenAging(revision: number): boolean;
  /** Returns the highest revision that a draining task may wait for, or 0 if no task is draining. */
  drainRevision(): number;
}

export type TopicSource = Pick<Topics, 'hasChanged' | 'hasUrgentChange' | 'delta' | 'snapshot'>;

/** With more pending keys than this, the outbox discards the keys and resends the complete set of assignments. */
const DIRTY_MAX_KEYS = 20_000;

export type OutboxLimits = Readonly<{ chunkMaxBytes?: number; dirtyMaxKeys?: number }>;

export type OutboxOptions = OutboxLimits &
  Readonly<{
    /** The topics that the agent holds from an earlier session, and the store index that they reflect. */
    resume?: Readonly<{ topics: readonly string[]; revision: number }> | undefined;
  }>;

/** Everything that brings an agent to one revision. An update is sent in one or more messages. */
type Update = {
  readonly isComplete: boolean;
  readonly revision: number;
  readonly resumeToken: string;
  readonly parts: Parts;
  /** The parts before this index are frames, and the others are changes. */
  readonly frameCount: number;
  next: number;
};

/**
 * Tracks what has not been sent to a session. It holds the changed keys of the node's own items and one cursor for all
 * topics, so memory stays bounded however long the agent does not read.
 *
 * An update is built from a single state of the store. Its topics come first and its tasks last, so a task never
 * arrives before its networks, peers, secrets and configs.
 */
export class Outbox {
  readonly #source: ItemSource;
  readonly #topics: TopicSource;
  readonly #chunkMaxBytes: number;
  readonly #dirtyMaxKeys: number;
  readonly #dirty = new Set<string>();
  /** The topics that the agent holds after the last update that was built. */
  #held: ReadonlySet<string>;
  /** Store index of the last update that was built. */
  #cursor: number;
  /** The topic of the proxy's items in the last update that was built. */
  #proxyTopic: string | undefined;
  #needsCompleteSet = true;
  #hasFollowChanged = false;
  /** The update that is partially sent. */
  #update: Update | undefined;
  #sequence = 0;
  #sentRevision = 0;

  constructor(source: ItemSource, topics: TopicSource, options: OutboxOptions) {
    this.#source = source;
    this.#topics = topics;
    this.#chunkMaxBytes = options.chunkMaxBytes ?? CHUNK_MAX_BYTES;
    this.#dirtyMaxKeys = options.dirtyMaxKeys ?? DIRTY_MAX_KEYS;
    this.#held = new Set(options.resume?.topics);
    this.#cursor = options.resume?.revision ?? 0;
  }

  /** True while there is something to send, not counting changes that can wait for a heartbeat. */
  get pending(): boolean {
    if (this.isSending || this.#hasOwnChanges() || this.#hasProxyChanges()) return true;
    for (const topic of this.#held)
      if (this.#topics.hasUrgentChange(topic, this.#cursor)) return true;
    return false;
  }

  /** True between the messages of one update. */
  get isSending(): boolean {
    return this.#update !== undefined;
  }

  /** Store index that the agent has reached after applying the last message. */
  get sentRevision(): number {
    return this.#sentRevision;
  }

  /** Records that one of the node's own items may have changed. */
  touch(key: string): void {
    if (this.#needsCompleteSet) return;
    this.#dirty.add(key);
    if (this.#dirty.size > this.#dirtyMaxKeys) this.relist();
  }

  /** Records that the node may follow other topics than before. */
  followChanged(): void {
    this.#hasFollowChanged = true;
  }

  /** Makes the next update a complete set. */
  relist(): void {
    this.#needsCompleteSet = true;
    this.#dirty.clear();
  }

  /**
   * Returns the next encoded message, or undefined if the agent is up to date. `appliedRevision` is the revision that
   * the agent last reported.
   */
  next(appliedRevision = 0): Uint8Array | undefined {
    const update = this.#update ?? this.#build();
    if (update === undefined) return undefined;
    const { parts, frameCount, isComplete, next: start } = update;
    const end = chunkEnd(parts, start, this.#chunkMaxBytes);
    const isLast = end === parts.length;
    update.next = end;
    this.#update = isLast ? undefined : update;
    // The agent reaches the revision only with the last message.
    if (isLast) this.#sentRevision = update.revision;
    const head = {
      complete: isComplete,
      more: !isLast,
      appliesTo: this.#sequence,
      resultsIn: ++this.#sequence,
      revision: this.#sentRevision,
    };
    const changes = parts.slice(Math.max(start, frameCount), end);
    return encodeAssignments(head, changes, {
      frames: parts.slice(start, Math.min(end, frameCount)),
      resumeToken: update.resumeToken,
      reportApplied: this.#source.drainRevision() > appliedRevision,
    });
  }

  #hasOwnChanges(): boolean {
    return this.#needsCompleteSet || this.#hasFollowChanged || this.#dirty.size > 0;
  }

  #hasProxyChanges(): boolean {
    return (
      this.#proxyTopic !== undefined && this.#topics.hasChanged(this.#proxyTopic, this.#cursor)
    );
  }

  #isUpToDate(): boolean {
    if (this.#hasOwnChanges() || this.#hasProxyChanges()) return false;
    for (const topic of this.#held) if (this.#topics.hasChanged(topic, this.#cursor)) return false;
    return !this.#source.isTokenAging(this.#cursor);
  }

  #build(): Update | undefined {
    if (this.#isUpToDate()) return undefined;
    const source = this.#source;
    const proxyDelta =
      this.#proxyTopic !== undefined && this.#hasProxyChanges()
        ? this.#topics.delta(this.#proxyTopic, this.#cursor, 'items')
        : [];
    if (proxyDelta === undefined) this.relist();
    const mayDiffer = this.#needsCompleteSet || this.#hasFollowChanged;
    const followed = mayDiffer ? new Set(source.followedTopics()) : this.#held;
    const isComplete = this.#needsCompleteSet;
    const parts = this.#frames(followed, isComplete);
    const frameCount = parts.length;
    parts.push(...(isComplete ? this.#allProxyItems() : (proxyDelta ?? [])));
    for (const key of tasksLast(isComplete ? source.keys() : this.#dirty)) {
      const change = source.encodedChange(key) ?? (isComplete ? undefined : encodeRemoval(key));
      if (change !== undefined) parts.push(changesPart([change]));
    }
    const revision = source.revision();
    this.#held = followed;
    this.#cursor = revision;
    this.#needsCompleteSet = false;
    this.#hasFollowChanged = false;
    if (this.#dirty.size > 0) this.#dirty.clear();
    return { isComplete, revision, resumeToken: source.resumeToken(), parts, frameCount, next: 0 };
  }

  /** Agents treat the proxies' items like their own items, so a complete set has all of them. */
  #allProxyItems(): Parts {
    this.#proxyTopic = this.#source.proxyTopic?.();
    return this.#proxyTopic === undefined ? [] : this.#topics.snapshot(this.#proxyTopic, 'items');
  }

  /**
   * Returns the frames of an update. A topic that the agent holds needs only its changes. A complete set has a frame for
   * every followed topic, and the agent drops its other topics.
   */
  #frames(followed: ReadonlySet<string>, isComplete: boolean): Uint8Array[] {
    const [topics, cursor] = [this.#topics, this.#cursor];
    const parts: Uint8Array[] = [];
    for (const topic of followed) {
      const isHeld = this.#held.has(topic);
      if (isHeld && !isComplete && !topics.hasChanged(topic, cursor)) continue;
      const delta = isHeld ? topics.delta(topic, cursor, 'frames') : undefined;
      parts.push(...(delta ?? topics.snapshot(topic, 'frames')));
    }
    if (!isComplete)
      for (const topic of this.#held) if (!followed.has(topic)) parts.push(endFrame(topic));
    return parts;
  }
}

/** Returns the index after the parts that fit in one message. A message has at least one part, if any is left. */
function chunkEnd(parts: Parts, start: number, maxBytes: number): number {
  let end = start;
  for (let sizeBytes = 0; end < parts.length; end++) {
    sizeBytes += parts[end]?.length ?? 0;
    if (end > start && sizeBytes > maxBytes) break;
  }
  return end;
}

function tasksLast(keys: Iterable<string>): string[] {
  const others: string[] = [];
  const tasks: string[] = [];
  for (const key of keys) (key.startsWith('task/') ? tasks : others).push(key);
  return others.concat(tasks);
}
