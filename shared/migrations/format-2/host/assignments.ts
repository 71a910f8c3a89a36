// The file of a node's saved assignments. Its records start with a header of a tag, a length and a CRC-32.

import { Assignments } from '../../../gen/shoal/v1/dispatcher.ts';
import { withConvertedObjects } from '../../assigned-objects.ts';
import type { HostData, Migration } from '../../types.ts';

const HEADER_TAG = 0xf97f;
const HEADER_BYTES = 10;

/** Converts the objects in the file, and adds the header that the releases of 0.1.0 did not write. */
export function convertAssignments(
  bytes: Uint8Array,
  migration: Migration,
  crc32: HostData['crc32'],
): Uint8Array | undefined {
  const hasHeaders = hasHeader(bytes, 0);
  const saved = decode(hasHeaders ? intactRecords(bytes, crc32) : bytes);
  if (saved === undefined) return undefined;
  const converted = withConvertedObjects(saved, migration);
  if (hasHeaders && converted === saved) return undefined;
  const message = Assignments.encode(converted).finish();
  const file = new Uint8Array(HEADER_BYTES + message.length);
  const header = viewOf(file);
  header.setUint16(0, HEADER_TAG);
  header.setUint32(2, message.length, true);
  header.setUint32(6, crc32(message), true);
  file.set(message, HEADER_BYTES);
  return file;
}

/** Returns the records before the first damaged one. */
function intactRecords(bytes: Uint8Array, crc32: HostData['crc32']): Uint8Array {
  const view = viewOf(bytes);
  let end = 0;
  while (hasHeader(bytes, end)) {
    const start = end + HEADER_BYTES;
    const next = start + view.getUint32(end + 2, true);
    if (next > bytes.length) break;
    if (crc32(bytes.subarray(start, next)) !== view.getUint32(end + 6, true)) break;
    end = next;
  }
  return bytes.subarray(0, end);
}

/** Returns undefined unless the bytes contain a complete set of assignments. */
function decode(bytes: Uint8Array): Assignments | undefined {
  try {
    const assignments = Assignments.decode(bytes);
    return assignments.complete ? assignments : undefined;
  } catch {
    return undefined;
  }
}

function hasHeader(bytes: Uint8Array, at: number): boolean {
  return at + HEADER_BYTES <= bytes.length && viewOf(bytes).getUint16(at) === HEADER_TAG;
}

function viewOf({ buffer, byteOffset, byteLength }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, byteLength);
}
