// A simulated host, which processes its manager's messages without running containers.
import { createHash } from 'node:crypto';
import type { ServiceMemory } from '../../../shared/gen/shoal/v1/autoscale.ts';
import {
  Assignments,
  ManagerMessage,
  TopicFrame,
  TopicUpdate,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { NodeDescription, TaskState, TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import type { TaskStatusChange } from '../../../shared/gen/shoal/v1/store.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import { hostAddress } from './measure.ts';

const ASSIGNMENTS_TAG = 2 * 8 + 2;
const CHANGES_TAG = 5 * 8 + 2;
const TOPICS_TAG = 7 * 8 + 2;
const FRAMES_TAG = 1 * 8 + 2;
const RECORDS_TAG = 3 * 8 + 2;
/** The first letter of a task's key, which no other kind of key starts with. */
const TASK_LETTER = 't'.charCodeAt(0);

/** Counters of received assignments. Heartbeats, their acknowledgments and the items in topic frames are not counted. */
export type Received = { bytes: number; items: number; messages: number };

/**
 * Decodes the host's own tasks, and skips the other items and the records of topic frames. A thousand hosts that each
 * decode the view of the whole cluster would leave no CPU for the managers. `data-plane.ts` measures that cost for one
 * host.
 */
export function decodeOwn(bytes: Uint8Array, received: Received): ManagerMessage {
  const [outer] = fieldsOf(bytes);
  if (outer?.tag !== ASSIGNMENTS_TAG) return ManagerMessage.decode(bytes);
  const fields = fieldsOf(outer.content);
  const isKept = ({ tag, content }: Field) =>
    tag === CHANGES_TAG ? content[2] === TASK_LETTER : tag !== TOPICS_TAG;
  const value = Assignments.decode(joinFields(fields.filter(isKept)));
  const topics = fields.find(({ tag }) => tag === TOPICS_TAG);
  if (topics !== undefined) value.topics = decodeWithoutRecords(topics.content);
  received.items += fields.filter(({ tag }) => tag === CHANGES_TAG).length;
  received.bytes += bytes.length;
  received.messages += 1;
  return { message: { $case: 'assignments', value } };
}

function decodeWithoutRecords(bytes: Uint8Array): TopicUpdate {
  const fields = fieldsOf(bytes);
  const frames = fields
    .filter(({ tag }) => tag === FRAMES_TAG)
    .map(({ content }) => fieldsOf(content).filter(({ tag }) => tag !== RECORDS_TAG))
    .map((kept) => TopicFrame.decode(joinFields(kept)));
  const others = fields.filter(({ tag }) => tag !== FRAMES_TAG);
  return { ...TopicUpdate.decode(joinFields(others)), frames };
}

/** A protobuf field. `whole` includes the tag, and `content` is empty for a number. */
type Field = Readonly<{ tag: number; whole: Uint8Array; content: Uint8Array }>;

/** Splits a message that has only varint and length-delimited fields. */
function fieldsOf(bytes: Uint8Array): Field[] {
  let at = 0;
  const varint = () => {
    let value = 0;
    for (let factor = 1; ; factor *= 128) {
      const byte = bytes[at++] ?? 0;
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value;
    }
  };
  const fields: Field[] = [];
  while (at < bytes.length) {
    const start = at;
    const tag = varint();
    const value = varint();
    const contentStart = at;
    if ((tag & 7) === 2) at += value;
    fields.push({
      tag,
      whole: bytes.subarray(start, at),
      content: bytes.subarray(contentStart, at),
    });
  }
  return fields;
}

function joinFields(fields: readonly Field[]): Uint8Array {
  return Buffer.concat(fields.map(({ whole }) => whole));
}

/** Returns one status per task, which reports its desired state. A real host reports several. */
export function statusesFor({ changes }: Assignments, running: Set<string>): TaskStatusChange[] {
  const statuses: TaskStatusChange[] = [];
  for (const { item } of changes) {
    if (item?.item?.$case !== 'task' || item.draining) continue;
    const { id, desiredState, status } = item.item.value;
    const stops = desiredState >= TaskState.COMPLETE;
    const state = stops ? TaskState.SHUTDOWN : desiredState;
    if (stops) running.delete(id);
    else running.add(id);
    if ((status?.state ?? 0) >= state) continue;
    const containerId = createHash('sha256').update(id).digest('hex');
    const container = { containerId, pid: 1000, hostname: containerId.slice(0, 12) };
    const fields = { atMs: Date.now(), state, message: 'started', healthy: !stops, container };
    statuses.push({ taskId: id, status: TaskStatus.fromPartial(fields) });
  }
  return statuses;
}

export function serviceIdsIn({ changes }: Assignments): Set<string> {
  return new Set(
    changes.flatMap(({ item }) => (item?.item?.$case === 'task' ? item.item.value.serviceId : [])),
  );
}

/** Returns a measurement between 64 and 554 MiB, which is the same on every host. */
export function memoryOf(serviceId: string): ServiceMemory {
  const peakBytes = (64 + 14 * Number.parseInt(serviceId.slice(-1), 36)) * 2 ** 20;
  return { serviceId, typicalBytes: peakBytes, peakBytes, observedMs: 60_000, isReset: false };
}

/** Returns the ID of a node that is part of the cluster's initial state. */
export function seededId(index: number): string {
  return createHash('sha256').update(String(index)).digest('hex').slice(0, 25);
}

export function describeHost(index: number): NodeDescription {
  return NodeDescription.fromPartial({
    hostname: `host-${index}`,
    platform: { architecture: 'x86_64', os: 'linux' },
    resources: { nanoCpus: 64e9, memoryBytes: 256 * 2 ** 30 },
    features: [...FEATURES],
    plugins: ['Network/overlay', 'Network/bridge', 'Network/host', 'Volume/local', 'Log/json-file'],
    networkFeatures: ['ipv6'],
    dataPathAddress: hostAddress(index),
    overlayMtu: 1450,
  });
}
