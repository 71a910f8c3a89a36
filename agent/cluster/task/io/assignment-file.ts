import { constants } from 'node:fs';
import { open, readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { crc32 } from 'node:zlib';
import { Limiter } from '../../../../shared/async/limiter.ts';
import { Assignments } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { createDirectory, removeDurably } from '../../../../shared/io/disk-sync.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { removeMigrationCopies } from '../../../host/migration/io/copies.ts';
import type { AssignmentFile } from '../assignment-saver.ts';

// The file is a sequence of records: one complete `Assignments` message, followed by incremental ones. Protobuf merges
// concatenated messages, so the records are decoded as one complete message. Each record starts with a header that
// contains its length and its CRC-32. The header is encoded as a field that the decoder skips.

/** The Protobuf tag of field 2047 with a fixed size of 64 bits. */
const HEADER_TAG = 0xf97f;
const HEADER_BYTES = 10;
/** The file is rewritten when the appended records exceed both this size and the size of the first record. */
const MIN_APPEND_BYTES = 64 * 1024;

/**
 * Stores the assignments in one file. An unreadable file is treated as missing, because the managers resend all
 * assignments.
 */
export function assignmentFile(path: string): AssignmentFile {
  // A write waits for the earlier ones, so the file always ends up with the latest assignments.
  const writes = new Limiter(1);
  // The number of bytes that can still be appended. It is 0 at startup and after a failed write, because the file may
  // lack changes or end in a partial record.
  let freeBytes = 0;
  let mayHaveCopies = true;
  return {
    async load() {
      try {
        return decode(await readFile(path));
      } catch {
        return undefined;
      }
    },
    save: (assignments) =>
      writes.run(async () => {
        freeBytes = 0;
        const record = encode(assignments);
        await createDirectory(dirname(path));
        await replaceFile(path, record);
        // A migration's copy would keep the environments of removed tasks, which can contain passwords.
        if (mayHaveCopies) await removeMigrationCopies(path);
        mayHaveCopies = false;
        freeBytes = Math.max(MIN_APPEND_BYTES, record.length);
      }),
    append: (changes) =>
      writes.run(async () => {
        const record = encode(changes);
        const leftBytes = freeBytes - record.length;
        freeBytes = 0;
        if (leftBytes < 0 || !(await appendRecord(path, record))) return false;
        freeBytes = leftBytes;
        return true;
      }),
    remove: () =>
      writes.run(() => {
        freeBytes = 0;
        return removeDurably(path);
      }),
  };
}

/** Appends a record durably. Returns false if the file no longer exists. */
async function appendRecord(path: string, record: Uint8Array): Promise<boolean> {
  try {
    await using file = await open(path, constants.O_WRONLY | constants.O_APPEND);
    await file.writeFile(record);
    await file.datasync();
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
}

function encode(assignments: Assignments): Buffer {
  const message = Assignments.encode(assignments).finish();
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt16BE(HEADER_TAG, 0);
  header.writeUInt32LE(message.length, 2);
  header.writeUInt32LE(crc32(message), 6);
  return Buffer.concat([header, message]);
}

/** Decodes the records up to the first damaged one, which a crash or a power loss may have interrupted. */
function decode(bytes: Buffer): Assignments | undefined {
  const hasHeader = (at: number) =>
    at + HEADER_BYTES <= bytes.length && bytes.readUInt16BE(at) === HEADER_TAG;
  let end = 0;
  while (hasHeader(end)) {
    const start = end + HEADER_BYTES;
    const next = start + bytes.readUInt32LE(end + 2);
    if (next > bytes.length) break;
    if (crc32(bytes.subarray(start, next)) !== bytes.readUInt32LE(end + 6)) break;
    end = next;
  }
  return end === 0 ? undefined : Assignments.decode(bytes.subarray(0, end));
}
