import {
  type Endpoint,
  TopicFrame_Kind as FrameKind,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { RecordWriter } from '../../../shared/topics/record-writer.ts';
import type { ShortIds } from '../../../shared/topics/short-ids.ts';
import type { Item } from '../../model/nodes/items.ts';
import { changesPart, encodeRemoval, framePart } from './wire.ts';

/** Provides the current items of the topics. */
export interface TopicContent {
  /** Returns the keys of a topic's items. Some keys may have no item. */
  keysOfTopic(topic: string): Iterable<string>;
  /** Returns the number of keys of a topic. */
  sizeOfTopic(topic: string): number;
  sharedItem(key: string): Item | undefined;
  /** Returns `sharedItem` as an encoded `AssignmentChange`. */
  encodedSharedItem(key: string): Uint8Array | undefined;
  isIngressTopic(topic: string): boolean;
  /** Returns the members of the hosts topic, or undefined if the nodes do not follow that topic. */
  followedHosts(): ShortIds | undefined;
  tasksOfTopic(topic: string): ShortIds | undefined;
}

/** Encoded parts of a message, in order. They are shared between sessions and must not be modified. */
export type Parts = readonly Uint8Array[];

/** Encodes the current items of a topic in one format. */
export interface TopicEncoding {
  snapshot(topic: string): Parts;
  /** `changes` has the changed keys, each with true if only the item's readiness changed. */
  delta(topic: string, changes: ReadonlyMap<string, boolean>): Parts;
}

/** A part ends when it reaches this size, so that a large topic can be split across messages. */
const PART_BYTES = 64 * 1024;

/** Encodes topics as `AssignmentChange`s. The items of the proxies have no compact records. */
export class ItemEncoding implements TopicEncoding {
  readonly #content: TopicContent;

  constructor(content: TopicContent) {
    this.#content = content;
  }

  snapshot(topic: string): Parts {
    const content = this.#content;
    return joinChanges(content.keysOfTopic(topic), (key) => content.encodedSharedItem(key));
  }

  delta(_topic: string, changes: ReadonlyMap<string, boolean>): Parts {
    const encode = (key: string) => this.#content.encodedSharedItem(key) ?? encodeRemoval(key);
    return joinChanges(changes.keys(), encode);
  }
}

function joinChanges(
  keys: Iterable<string>,
  encode: (key: string) => Uint8Array | undefined,
): Parts {
  const parts: Uint8Array[] = [];
  const changes: Uint8Array[] = [];
  let sizeBytes = 0;
  for (const key of keys) {
    const change = encode(key);
    if (change === undefined) continue;
    changes.push(change);
    sizeBytes += change.length;
    if (sizeBytes < PART_BYTES) continue;
    parts.push(changesPart(changes.splice(0)));
    sizeBytes = 0;
  }
  if (changes.length > 0) parts.push(changesPart(changes));
  return parts;
}

/** Encodes topics as `TopicFrame`s with compact records. Each result has at least one frame. */
export class FrameEncoding implements TopicEncoding {
  readonly #content: TopicContent;

  constructor(content: TopicContent) {
    this.#content = content;
  }

  snapshot(topic: string): Parts {
    const frames = new FrameBuilder(topic, FrameKind.SNAPSHOT, this.#content);
    for (const key of this.#content.keysOfTopic(topic)) {
      const item = this.#content.sharedItem(key);
      if (item !== undefined) frames.put(item);
    }
    return frames.finish();
  }

  delta(topic: string, changes: ReadonlyMap<string, boolean>): Parts {
    const frames = new FrameBuilder(topic, FrameKind.DELTA, this.#content);
    for (const [key, isStateOnly] of changes) {
      const item = this.#content.sharedItem(key);
      if (item === undefined) frames.records().removal(key);
      else if (!(isStateOnly && item.$case === 'endpoint' && frames.putState(item.value)))
        frames.put(item);
    }
    return frames.finish();
  }
}

/** Returns the frame that makes an agent drop a topic. */
export function endFrame(topic: string): Uint8Array {
  return framePart({ topic, kind: FrameKind.END, records: Buffer.alloc(0) });
}

/** Distributes the records of one topic over frames of about `PART_BYTES`. */
class FrameBuilder {
  readonly #topic: string;
  readonly #hosts: ShortIds | undefined;
  readonly #tasks: ShortIds | undefined;
  readonly #withNames: boolean;
  readonly #states: Parameters<RecordWriter['endpointState']>[] = [];
  readonly #parts: Uint8Array[] = [];
  #kind: FrameKind;
  #records = new RecordWriter();

  constructor(topic: string, kind: FrameKind, content: TopicContent) {
    this.#topic = topic;
    this.#kind = kind;
    this.#hosts = content.followedHosts();
    this.#tasks = content.tasksOfTopic(topic);
    this.#withNames = !content.isIngressTopic(topic);
  }

  /** Returns the writer for the next record. */
  records(): RecordWriter {
    if (this.#records.sizeBytes < PART_BYTES) return this.#records;
    this.#endFrame();
    this.#kind = FrameKind.DELTA;
    this.#records = new RecordWriter();
    return this.#records;
  }

  put(item: Item): void {
    const records = this.records();
    if (item.$case === 'endpoint') {
      records.endpoint(item.value, this.#hosts?.abbreviate(item.value.nodeId), this.#withNames);
      if (item.value.isGivenUp) this.putState(item.value);
    } else if (item.$case === 'host') records.host(item.value);
    else if (item.$case === 'vip') records.vip(item.value);
    else if (item.$case === 'network') records.network(item.value);
    else throw new TypeError(`a ${item.$case} cannot be part of a topic`);
  }

  /** Adds only the state of an endpoint. Returns false if its task has no abbreviation. */
  putState(endpoint: Endpoint): boolean {
    const shortTask = this.#tasks?.abbreviate(endpoint.taskId);
    if (shortTask !== undefined) this.#states.push([endpoint, shortTask]);
    return shortTask !== undefined;
  }

  finish(): Parts {
    // An abbreviation is unambiguous only after the agent has applied the other records.
    for (const state of this.#states) this.records().endpointState(...state);
    this.#endFrame();
    return this.#parts;
  }

  #endFrame(): void {
    const records = this.#records.finish();
    this.#parts.push(framePart({ topic: this.#topic, kind: this.#kind, records }));
  }
}
