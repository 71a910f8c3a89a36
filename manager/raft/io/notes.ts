import { crc32 } from 'node:zlib';
import { ShoalError } from '../../../shared/errors.ts';
import { Reader, Writer } from '../core/wire.ts';
import type { NoteReader } from '../node/ports.ts';
import { type Disk, readWhole, replaceWhole } from './disk.ts';

export const NOTES_FILE = 'notes';
const FORMAT = 1;
/** Minimum encoded size of a note: the lengths of its key and value. */
const MIN_NOTE_BYTES = 2;

/**
 * A small, rarely written key-value file next to the log. It records this member's identity and whether it was removed.
 * The file is replaced as a whole. It is not encrypted, because it holds no secrets and must be read before the log is
 * unlocked.
 */
export class Notes implements NoteReader {
  readonly #disk: Disk;
  readonly #notes: Map<string, Uint8Array>;
  /** Loads the notes. Throws `failed-precondition` if the file is corrupt. */
  constructor(disk: Disk) {
    this.#disk = disk;
    this.#notes = read(disk);
  }
  note(key: string): Uint8Array | undefined {
    return this.#notes.get(key);
  }
  put(key: string, value: Uint8Array): void {
    this.#notes.set(key, value);
    const writer = new Writer();
    writer.byte(FORMAT);
    writer.varint(this.#notes.size);
    for (const [name, note] of this.#notes) {
      writer.blob(new TextEncoder().encode(name));
      writer.blob(note);
    }
    const content = writer.finish();
    const bytes = new Uint8Array(content.length + 4);
    bytes.set(content);
    new DataView(bytes.buffer).setUint32(content.length, crc32(content));
    replaceWhole(this.#disk, NOTES_FILE, bytes);
  }
}

function read(disk: Disk): Map<string, Uint8Array> {
  const notes = new Map<string, Uint8Array>();
  const bytes = readWhole(disk, NOTES_FILE);
  if (bytes === undefined) return notes;
  const end = bytes.length - 4;
  const crc = end < 0 ? undefined : new DataView(bytes.buffer, bytes.byteOffset).getUint32(end);
  if (crc !== crc32(bytes.subarray(0, Math.max(0, end)))) throw damaged(disk);
  const reader = new Reader(bytes.subarray(0, end));
  if (reader.byte() !== FORMAT) throw damaged(disk);
  for (let left = reader.count(MIN_NOTE_BYTES); left > 0; left--) {
    notes.set(new TextDecoder().decode(reader.blob()), reader.blob());
  }
  return notes;
}

function damaged(disk: Disk): ShoalError {
  return new ShoalError(
    'failed-precondition',
    `the file "${NOTES_FILE}" in ${disk.path} is damaged: the Raft member ID cannot be read. Remove this node ` +
      'from the managers, move the directory aside, and rejoin the node as a new member',
  );
}
