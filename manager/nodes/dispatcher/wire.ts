import {
  AssignmentChange,
  type Assignments,
  ManagerMessage,
  TopicFrame,
  type TopicUpdate,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { varintSize, writeVarint } from '../../../shared/protobuf/varint.ts';

// Builds `Assignments` messages from parts that are already encoded and shared between sessions. This works on raw
// bytes because the records of a repeated protobuf field can be concatenated anywhere in a message.

/**
 * Maximum size of one message. gRPC allows 4 MiB by default, but smaller messages keep heartbeats from being delayed.
 */
export const CHUNK_MAX_BYTES = 1024 * 1024 - 64 * 1024;

// A protobuf tag is the field number * 8 + the wire type, which is 0 for numbers and 2 for length-delimited fields.
const ASSIGNMENTS_TAG = 2 * 8 + 2;
const COMPLETE_TAG = 1 * 8;
const APPLIES_TO_TAG = 2 * 8;
const RESULTS_IN_TAG = 3 * 8;
const REVISION_TAG = 4 * 8;
const CHANGES_TAG = 5 * 8 + 2;
const MORE_TAG = 6 * 8;
const TOPICS_TAG = 7 * 8 + 2;
const FRAMES_TAG = 1 * 8 + 2;
const RESUME_TOKEN_TAG = 2 * 8 + 2;
const REPORT_APPLIED_TAG = 3 * 8;

export type AssignmentsHead = Omit<Assignments, 'changes' | 'topics'>;

/** A `TopicUpdate` whose frames are results of `framePart`. Its token consists of ASCII characters. */
export type EncodedTopics = Omit<TopicUpdate, 'frames'> &
  Readonly<{ frames: readonly Uint8Array[] }>;

/** Encodes a complete `ManagerMessage`. Each element of `changes` is a result of `changesPart`. */
export function encodeAssignments(
  head: AssignmentsHead,
  changes: readonly Uint8Array[],
  topics: EncodedTopics,
): Uint8Array {
  const topicsSize = sizeOfTopics(topics);
  const size =
    numberSize(Number(head.complete)) +
    numberSize(head.appliesTo) +
    numberSize(head.resultsIn) +
    numberSize(head.revision) +
    numberSize(Number(head.more)) +
    totalSize(changes) +
    fieldSize(topicsSize);
  const out = Buffer.allocUnsafe(fieldSize(size));
  let at = writeTagged(out, 0, ASSIGNMENTS_TAG, size);
  at = writeNumber(out, at, COMPLETE_TAG, Number(head.complete));
  at = writeNumber(out, at, APPLIES_TO_TAG, head.appliesTo);
  at = writeNumber(out, at, RESULTS_IN_TAG, head.resultsIn);
  at = writeNumber(out, at, REVISION_TAG, head.revision);
  at = writeParts(out, at, changes);
  at = writeNumber(out, at, MORE_TAG, Number(head.more));
  at = writeParts(out, writeTagged(out, at, TOPICS_TAG, topicsSize), topics.frames);
  at = writeTagged(out, at, RESUME_TOKEN_TAG, topics.resumeToken.length);
  at += out.write(topics.resumeToken, at, 'latin1');
  writeNumber(out, at, REPORT_APPLIED_TAG, Number(topics.reportApplied));
  return out;
}

/** Joins encoded `AssignmentChange`s into a part of `Assignments.changes`. */
export function changesPart(changes: readonly Uint8Array[]): Uint8Array {
  return repeatedField(CHANGES_TAG, changes);
}

/** Encodes a frame as a part of `TopicUpdate.frames`. */
export function framePart(frame: TopicFrame): Uint8Array {
  return repeatedField(FRAMES_TAG, [TopicFrame.encode(frame).finish()]);
}

export function encodeRemoval(key: string): Uint8Array {
  return AssignmentChange.encode({ key }).finish();
}

export function encodeMessage(message: NonNullable<ManagerMessage['message']>): Uint8Array {
  return ManagerMessage.encode({ message }).finish();
}

function repeatedField(tag: number, values: readonly Uint8Array[]): Uint8Array {
  const out = Buffer.allocUnsafe(values.reduce((sum, { length }) => sum + fieldSize(length), 0));
  let at = 0;
  for (const value of values) {
    at = writeTagged(out, at, tag, value.length);
    out.set(value, at);
    at += value.length;
  }
  return out;
}

function sizeOfTopics({ frames, resumeToken, reportApplied }: EncodedTopics): number {
  return totalSize(frames) + fieldSize(resumeToken.length) + numberSize(Number(reportApplied));
}

function totalSize(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}

/** Returns the size of a length-delimited field, including its tag. */
function fieldSize(contentSize: number): number {
  return 1 + varintSize(contentSize) + contentSize;
}

/** Returns the size of a numeric field, including its tag. Zero is the default value and is not written. */
function numberSize(value: number): number {
  return value === 0 ? 0 : 1 + varintSize(value);
}

function writeParts(out: Uint8Array, at: number, parts: readonly Uint8Array[]): number {
  let next = at;
  for (const part of parts) {
    out.set(part, next);
    next += part.length;
  }
  return next;
}

function writeNumber(out: Uint8Array, at: number, tag: number, value: number): number {
  return value === 0 ? at : writeTagged(out, at, tag, value);
}

/** Writes a tag and a varint, and returns the offset after them. */
function writeTagged(out: Uint8Array, at: number, tag: number, value: number): number {
  out[at] = tag;
  return writeVarint(out, at + 1, value);
}
