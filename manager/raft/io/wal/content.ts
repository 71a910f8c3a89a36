import type { Entry, EntryType, HardState, RaftId } from '../../core/types.ts';
import { malformed, Reader, Writer } from '../../core/wire.ts';

/** Identifies a log position or a snapshot. */
export type Place = Readonly<{ index: number; term: number }>;

/** The payload of a `batch` record, which is one atomic append. */
export type Batch = Readonly<{
  hardState: HardState | undefined;
  /** A snapshot from the leader that replaces the whole log. */
  install: Place | undefined;
  /** A local snapshot that becomes the one to restore at startup. */
  adopt: Place | undefined;
  /** Entries up to this position are no longer needed. */
  compact: Place | undefined;
  /** Entries that replace everything from the first entry's index onwards. */
  entries: readonly Entry[];
}>;

/** The payload of a `state` record. */
export type StateRecord = Readonly<{
  hardState: HardState;
  compacted: Place;
  snapshot: Place | undefined;
  last: Place;
}>;

const FORMAT = 1;
const ENTRY_NUMBERS: Readonly<Record<EntryType, number>> = { normal: 0, 'conf-change': 1 };
const ENTRY_TYPES = new Map(
  Object.entries(ENTRY_NUMBERS).map(([type, number]) => [number, type as EntryType]),
);
/** Encoded size of an empty entry: one byte each for the type, term and length. */
const MIN_ENTRY_BYTES = 3;
/** Upper bounds on the encoded size of one entry's header and of the batch's other fields. */
const MAX_ENTRY_HEAD_BYTES = 20;
const MAX_REST_BYTES = 160;

/** Batches up to this size are encoded into a reused buffer, because each is encrypted and written immediately. */
const SCRATCH_BYTES = 256 << 10;
const scratch = new Uint8Array(SCRATCH_BYTES);

/** Encodes a batch. The result is valid only until the next call. */
export function encodeBatch(batch: Batch): Uint8Array {
  let size = MAX_REST_BYTES;
  for (const { data } of batch.entries) size += data.length + MAX_ENTRY_HEAD_BYTES;
  const writer = new Writer(size, scratch);
  writer.byte(FORMAT);
  writeOptional(writer, batch.hardState, writeHardState);
  writeOptional(writer, batch.install, writePlace);
  writeOptional(writer, batch.adopt, writePlace);
  writeOptional(writer, batch.compact, writePlace);
  writer.varint(batch.entries.length);
  for (const { type, term, data } of batch.entries) {
    writer.byte(ENTRY_NUMBERS[type]);
    writer.varint(term);
    writer.blob(data);
  }
  return writer.finish();
}

/** Decodes a batch whose entries are views into `bytes`. Throws `invalid-argument` if it is malformed. */
export function decodeBatch(bytes: Uint8Array, firstIndex: number): Batch {
  const reader = start(bytes);
  const hardState = readOptional(reader, readHardState);
  const install = readOptional(reader, readPlace);
  const adopt = readOptional(reader, readPlace);
  const compact = readOptional(reader, readPlace);
  const count = reader.count(MIN_ENTRY_BYTES);
  const entries: Entry[] = [];
  for (let i = 0; i < count; i++) {
    const type = ENTRY_TYPES.get(reader.byte());
    if (type === undefined) throw malformed('unknown entry type');
    const term = reader.varint();
    entries.push({ term, index: firstIndex + i, type, data: reader.blob() });
  }
  reader.end();
  return { hardState, install, adopt, compact, entries };
}

export function encodeState(state: StateRecord): Uint8Array {
  const writer = new Writer();
  writer.byte(FORMAT);
  writeHardState(writer, state.hardState);
  writePlace(writer, state.compacted);
  writeOptional(writer, state.snapshot, writePlace);
  writePlace(writer, state.last);
  return writer.finish();
}

export function decodeState(bytes: Uint8Array): StateRecord {
  const reader = start(bytes);
  const hardState = readHardState(reader);
  const compacted = readPlace(reader);
  const snapshot = readOptional(reader, readPlace);
  const last = readPlace(reader);
  reader.end();
  return { hardState, compacted, snapshot, last };
}

function start(bytes: Uint8Array): Reader {
  const reader = new Reader(bytes);
  const format = reader.byte();
  if (format !== FORMAT) throw malformed(`unsupported format ${format}, expected ${FORMAT}`);
  return reader;
}

function writeOptional<T>(
  writer: Writer,
  value: T | undefined,
  write: (writer: Writer, value: T) => void,
): void {
  writer.byte(value === undefined ? 0 : 1);
  if (value !== undefined) write(writer, value);
}

function readOptional<T>(reader: Reader, read: (reader: Reader) => T): T | undefined {
  return reader.boolean() ? read(reader) : undefined;
}

function writePlace(writer: Writer, { index, term }: Place): void {
  writer.varint(index);
  writer.varint(term);
}

function readPlace(reader: Reader): Place {
  return { index: reader.varint(), term: reader.varint() };
}

function writeHardState(writer: Writer, { term, commit, vote }: HardState): void {
  writer.varint(term);
  writer.varint(commit);
  writer.ascii(vote ?? '');
}

function readHardState(reader: Reader): HardState {
  const term = reader.varint();
  const commit = reader.varint();
  const vote = reader.ascii();
  return { term, commit, vote: vote === '' ? undefined : (vote as RaftId) };
}
