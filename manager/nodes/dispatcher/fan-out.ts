import type { Clock, Timer } from '../../../shared/clock.ts';
import type { TopicsHello } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { ChangeBatch, ReadView } from '../../store/types.ts';
import { AssignmentIndex, type TopicChange } from './assignments.ts';
import { type Flushable, FlushPacer } from './flush-pacer.ts';
import { type ItemSource, Outbox, type OutboxLimits } from './outbox.ts';
import { ResumePoints } from './resume-points.ts';
import { Topics } from './topics.ts';

/** In a cluster of up to this many nodes, no change waits for a heartbeat, because a message to every node is cheap. */
export const EAGER_MAX_NODES = 50;
/** Maximum time that a change waits for heartbeats. It matters only if the cluster has a longer heartbeat period. */
const MAX_DEFERRAL_MS = 10_000;

/** A session, whose outbox exists from the time that it starts to receive assignments. */
export interface Subscriber extends Flushable {
  readonly outbox: Outbox | undefined;
}

export type FanOutDeps = Readonly<{
  store: ReadView;
  clock: Clock;
  /** The current sessions of this manager, by node id. */
  sessions: ReadonlyMap<string, Subscriber>;
  /** See `DrainRelease`. */
  drains: Readonly<{ waitsFor(taskId: string): string | undefined; readonly revision: number }>;
  limits?: OutboxLimits & Readonly<{ minLogEntries?: number; eagerMaxNodes?: number }>;
}>;

/**
 * Distributes the store's commits to the sessions. A commit marks a shared item once, in its topic, and an item of one
 * node in that node's outbox. The followers of a topic are looked up only when the sessions are flushed.
 */
export class FanOut {
  readonly #deps: FanOutDeps;
  readonly #index: AssignmentIndex;
  readonly #topics: Topics;
  readonly #resumePoints = new ResumePoints();
  readonly #pacer: FlushPacer;
  readonly #dueSessions = new Set<Subscriber>();
  readonly #dueTopics = new Set<string>();
  /** Topics with changes that wait for heartbeats. */
  readonly #deferredTopics = new Set<string>();
  #deferral: Timer | undefined;

  constructor(deps: FanOutDeps) {
    this.#deps = deps;
    const sink = {
      touch: (nodeId: string, key: string) => this.#dueOutbox(nodeId)?.touch(key),
      touchTopic: (topic: string, key: string, change: TopicChange) =>
        this.#mark(topic, key, change),
      followChanged: (nodeId: string) => this.#dueOutbox(nodeId)?.followChanged(),
      ingressChanged: (topic: string) => {
        this.#topics.reset(topic);
        for (const nodeId of deps.sessions.keys()) this.#dueOutbox(nodeId)?.relist();
      },
      proxyChanged: (nodeId: string) => this.#dueOutbox(nodeId)?.relist(),
    };
    this.#index = new AssignmentIndex(deps.store, sink, (taskId) => deps.drains.waitsFor(taskId));
    this.#topics = new Topics(this.#index, deps.store, deps.limits?.minLogEntries);
    this.#pacer = new FlushPacer(deps.clock, () => this.#takeDue());
  }

  /** Must be called for every commit, in order, while the store is at that commit's index. */
  committed(batch: ChangeBatch): void {
    this.#index.apply(batch);
    this.#topics.committed();
    this.#resumePoints.committed(batch);
    this.#pacer.request();
  }

  /** Sends one of a node's own items again, after a change that is not in the store. */
  touch(nodeId: string, key: string): void {
    this.#dueOutbox(nodeId)?.touch(key);
    this.#pacer.request();
  }

  /** Creates the outbox of a session. `hello` lists the topics that the agent holds. */
  openOutbox(nodeId: string, hello: TopicsHello | undefined): Outbox {
    const { store, drains, limits } = this.#deps;
    const [index, resumePoints] = [this.#index, this.#resumePoints];
    const source: ItemSource = {
      keys: () => index.ownKeysOf(nodeId),
      encodedChange: (key) => index.encodedChange(nodeId, key),
      followedTopics: () => index.topicsOf(nodeId),
      proxyTopic: () => index.proxyTopicOf(nodeId),
      revision: () => store.index,
      resumeToken: () => resumePoints.token,
      isTokenAging: (revision) => resumePoints.isAging(revision),
      drainRevision: () => drains.revision,
    };
    const revision = resumePoints.revisionOf(hello?.resumeToken ?? '');
    const resume = revision === undefined ? undefined : { topics: hello?.held ?? [], revision };
    return new Outbox(source, this.#topics, { ...limits, resume });
  }

  /** Returns the nodes that receive the endpoints of any of the networks. */
  followers(networkIds: readonly string[]): ReadonlySet<string> {
    return this.#index.followers(networkIds);
  }

  close(): void {
    this.#pacer.close();
    this.#deferral?.cancel();
  }

  #mark(topic: string, key: string, { kind, canWait }: TopicChange): void {
    const { store, clock, limits } = this.#deps;
    const isUrgent = !canWait || store.count('node') <= (limits?.eagerMaxNodes ?? EAGER_MAX_NODES);
    this.#topics.mark(topic, key, kind, isUrgent);
    (isUrgent ? this.#dueTopics : this.#deferredTopics).add(topic);
    if (!isUrgent) this.#deferral ??= clock.after(MAX_DEFERRAL_MS, () => this.#flushDeferred());
  }

  #flushDeferred(): void {
    for (const topic of this.#deferredTopics) {
      this.#topics.expedite(topic);
      this.#dueTopics.add(topic);
    }
    this.#deferredTopics.clear();
    this.#deferral = undefined;
    this.#pacer.request();
  }

  /** Schedules a flush of the node's session and returns its outbox, if this manager sends the node assignments. */
  #dueOutbox(nodeId: string): Outbox | undefined {
    const session = this.#deps.sessions.get(nodeId);
    if (session?.outbox !== undefined) this.#dueSessions.add(session);
    return session?.outbox;
  }

  #takeDue(): readonly Subscriber[] {
    if (this.#dueTopics.size === 0 && this.#dueSessions.size === 0) return [];
    const { sessions } = this.#deps;
    for (const topic of this.#dueTopics) {
      for (const nodeId of this.#index.followersOfTopic(topic) ?? sessions.keys()) {
        this.#dueOutbox(nodeId);
      }
    }
    const due = [...this.#dueSessions].filter(({ outbox }) => outbox?.pending);
    this.#dueTopics.clear();
    this.#dueSessions.clear();
    return due;
  }
}
