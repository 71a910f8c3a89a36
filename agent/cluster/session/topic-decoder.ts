import {
  type AssignmentChange,
  type AssignmentItem,
  type Assignments,
  TopicFrame_Kind as FrameKind,
  type TopicFrame,
  type TopicsHello,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { MAX_ID_LENGTH, malformedFrame } from '../../../shared/topics/bytes.ts';
import { HOSTS_TOPIC, keyOf, networkOfTopic } from '../../../shared/topics/keys.ts';
import { type ChangeListener, TopicReplica } from './topic-replica.ts';

const FRAME_KINDS: ReadonlySet<number> = new Set(Object.values(FrameKind));

/**
 * Converts the topic frames of assignment updates into ordinary assignment items. The decoder keeps its topics from one
 * session to the next, so that the next manager needs to send only what has changed.
 */
export class TopicDecoder {
  readonly #topics = new Map<string, TopicReplica>();
  #resumeToken = '';

  /** Returns the request for topics that opens a session. */
  hello(): TopicsHello {
    return { resumeToken: this.#resumeToken, held: [...this.#topics.keys()] };
  }

  /**
   * Returns an update, whose messages are already joined, with its frames replaced by changes. A complete set includes
   * the unchanged items of resumed topics. Throws `internal` on a malformed frame, and the next session then starts from
   * snapshots.
   */
  decode(update: Assignments): Assignments {
    const { topics, ...rest } = update;
    this.#resumeToken = '';
    const { frames = [], resumeToken = '' } = topics ?? {};
    const shared = update.complete ? this.#allItems(frames) : this.#changes(frames);
    this.#resumeToken = resumeToken;
    return { ...rest, changes: shared.concat(update.changes) };
  }

  #allItems(frames: readonly TopicFrame[]): AssignmentChange[] {
    const followed = new Set(frames.map(({ topic }) => topic));
    for (const topic of this.#topics.keys()) if (!followed.has(topic)) this.#topics.delete(topic);
    for (const frame of frames) this.#apply(frame, () => undefined);
    const changes: AssignmentChange[] = [];
    for (const { items } of this.#topics.values()) {
      for (const [key, item] of items) changes.push({ key, item });
    }
    return changes;
  }

  #changes(frames: readonly TopicFrame[]): AssignmentChange[] {
    const changed = new Map<string, AssignmentItem | undefined>();
    for (const frame of frames) this.#apply(frame, (key, item) => changed.set(key, item));
    return Array.from(changed, ([key, item]) => ({ key, item }));
  }

  #apply({ topic, kind, records }: TopicFrame, changed: ChangeListener): void {
    if (!isTopicName(topic)) throw malformedFrame('a frame has an invalid topic name');
    if (!FRAME_KINDS.has(kind)) throw malformedFrame(`unknown frame kind ${kind}`);
    if (kind !== FrameKind.DELTA) {
      for (const key of this.#topics.get(topic)?.items.keys() ?? []) changed(key, undefined);
      this.#topics.delete(topic);
      if (kind === FrameKind.END) return;
      this.#topics.set(topic, new TopicReplica(topic));
    }
    const replica = this.#topics.get(topic);
    if (replica === undefined) throw malformedFrame(`this node does not hold the topic ${topic}`);
    replica.apply(records, this.#topics.get(HOSTS_TOPIC), changed);
  }
}

function isTopicName(topic: string): boolean {
  if (topic === HOSTS_TOPIC) return true;
  const id = networkOfTopic(topic);
  return id !== '' && id.length <= MAX_ID_LENGTH && topic === keyOf.network(id);
}
