// A simulated host, which processes its manager's messages without running containers.
import { createHash } from 'node:crypto';
import { Assignments, ManagerMessage } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { NodeDescription, TaskState, TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import type { TaskStatusChange } from '../../../shared/gen/shoal/v1/store.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import { hostAddress } from './measure.ts';

const ASSIGNMENTS_TAG = 2 * 8 + 2;
const CHANGES_TAG = 5 * 8 + 2;
/** The first letter of a task's key, which no other kind of key starts with. */
const TASK_LETTER = 't'.charCodeAt(0);

/** Counters of received assignments. Heartbeats and their acknowledgments are not counted. */
export type Received = { bytes: number; items: number; messages: number };

/**
 * Decodes the host's own tasks, and only counts the other items. A thousand hosts that each decode the view of the whole
 * cluster would leave no CPU for the managers. `data-plane.ts` measures that cost for one host.
 */
export function decodeOwn(bytes: Uint8Array, received: Received): ManagerMessage {
  if (bytes[0] !== ASSIGNMENTS_TAG) return ManagerMessage.decode(bytes);
  let at = 1;
  const varint = () => {
    let value = 0;
    for (let factor = 1; ; factor *= 128) {
      const byte = bytes[at++] ?? 0;
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value;
    }
  };
  varint();
  const kept: Uint8Array[] = [];
  while (at < bytes.length) {
    const start = at;
    const tag = varint();
    const value = varint();
    const isChange = tag === CHANGES_TAG;
    const isKept = !isChange || bytes[at + 2] === TASK_LETTER;
    if (isChange) received.items += 1;
    if ((tag & 7) === 2) at += value;
    if (isKept) kept.push(bytes.subarray(start, at));
  }
  received.bytes += bytes.length;
  received.messages += 1;
  return { message: { $case: 'assignments', value: Assignments.decode(Buffer.concat(kept)) } };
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
    networkFeatures: ['allow-from', 'bridge', 'node-local', 'ipv6'],
    dataPathAddress: hostAddress(index),
    overlayMtu: 1450,
  });
}
