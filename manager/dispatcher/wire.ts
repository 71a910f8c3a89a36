import {
  AssignmentChange,
  Assignments,
  ManagerMessage,
} from '../../shared/gen/shoal/v1/dispatcher.ts';

// Builds `Assignments` messages from changes that are already encoded and shared between sessions. This works on raw
// bytes because the records of a repeated protobuf field can be concatenated anywhere in a message.

/**
 * Maximum size of one message. gRPC allows 4 MiB by default, but smaller messages keep heartbeats from being delayed.
 */
export const CHUNK_MAX_BYTES = 1024 * 1024 - 64 * 1024;

/** A protobuf tag is the field number * 8 + the wire type, which is 2 for length-delimited fields. */
const CHANGES_TAG = 5 * 8 + 2;
const ASSIGNMENTS_TAG = 2 * 8 + 2;

export type AssignmentsHead = Omit<Assignments, 'changes'>;

/** Encodes a complete `ManagerMessage`. Each element of `changes` is an encoded `AssignmentChange`. */
export function encodeAssignments(
  head: AssignmentsHead,
  changes: readonly Uint8Array[],
): Uint8Array {
  const start = Assignments.encode({ ...head, changes: [] }).finish();
  const bodyLength = changes.reduce((sum, change) => sum + sizeInMessage(change), start.length);
  const out = new Uint8Array(1 + varintLength(bodyLength) + bodyLength);
  out[0] = ASSIGNMENTS_TAG;
  let at = writeVarint(out, 1, bodyLength);
  out.set(start, at);
  at += start.length;
  for (const change of changes) {
    out[at] = CHANGES_TAG;
    at = writeVarint(out, at + 1, change.length);
    out.set(change, at);
    at += change.length;
  }
  return out;
}

export function encodeRemoval(key: string): Uint8Array {
  return AssignmentChange.encode({ key }).finish();
}

/** Returns the number of bytes that one change adds to a message. */
export function sizeInMessage(change: Uint8Array): number {
  return 1 + varintLength(change.length) + change.length;
}

export function encodeMessage(message: NonNullable<ManagerMessage['message']>): Uint8Array {
  return ManagerMessage.encode({ message }).finish();
}

function varintLength(value: number): number {
  let length = 1;
  for (let left = value >>> 7; left > 0; left >>>= 7) length += 1;
  return length;
}

function writeVarint(out: Uint8Array, at: number, value: number): number {
  let left = value;
  let next = at;
  while (left >= 0x80) {
    out[next++] = (left & 0x7f) | 0x80;
    left >>>= 7;
  }
  out[next++] = left;
  return next;
}
