import { ShoalError } from '../../shared/errors.ts';
import type { StoreObject } from '../../shared/gen/shoal/v1/objects.ts';
import { StoreSnapshotChunk } from '../../shared/gen/shoal/v1/store.ts';
import { FIRST_FORMAT, readableFormat } from '../../shared/migrations/format.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { TableSet } from './table-set.ts';
import { type AnyObject, TABLE_NAMES, toStoreObject } from './tables.ts';
import { shareWithService } from './transaction.ts';
import type { Change, TableName } from './types.ts';

/** Target chunk size. It is far below the limit because encoding a chunk blocks writes, for about 2 ms at this size. */
const CHUNK_TARGET_BYTES = 128 * 1024;

/**
 * Returns a snapshot of the tables as lazily encoded chunks. Later commits are not included, because objects are
 * immutable and the lists are copied up front. Objects are sorted by table and id, so equal state produces equal bytes.
 */
export function snapshotChunks(
  tables: Pick<TableSet, 'sorted'>,
  index: number,
  format: number,
): Iterable<Uint8Array> {
  const copies = TABLE_NAMES.map((table) => ({ table, objects: tables.sorted(table) }));
  return encodeChunks(copies, index, format === FIRST_FORMAT ? undefined : format);
}

type TableCopy = { table: TableName; objects: Iterable<AnyObject> };

function* encodeChunks(
  copies: readonly TableCopy[],
  index: number,
  format: number | undefined,
): Generator<Uint8Array> {
  const header = StoreSnapshotChunk.encode({ index, format, objects: [] }).finish();
  // Version 0.7.0 ignores the format, but refuses a snapshot that has an object without a kind.
  const marker = format === undefined ? [] : [{ kind: undefined }];
  const start = StoreSnapshotChunk.encode({ index, format, objects: marker }).finish();
  let parts = [start];
  let size = start.length;
  for (const { table, objects } of copies) {
    // Concatenated protobuf messages decode as one, so each object is encoded only once.
    for (const part of encodeGroups(table, objects)) {
      if (size + part.length > CHUNK_TARGET_BYTES && parts.length > 1) {
        yield Buffer.concat(parts);
        parts = [header];
        size = header.length;
      }
      parts.push(part);
      size += part.length;
    }
  }
  // Always emit a chunk, so that an empty snapshot can be distinguished from a lost one.
  yield Buffer.concat(parts);
}

/**
 * Encodes objects in groups. Copying each object out of the encoder's buffer separately would increase the encoding
 * time by half.
 */
function* encodeGroups(table: TableName, objects: Iterable<AnyObject>): Generator<Uint8Array> {
  let group: StoreObject[] = [];
  for (const object of objects) {
    group.push(toStoreObject(table, object));
    if (group.length < GROUP_OBJECTS) continue;
    yield* encodeGroup(group);
    group = [];
  }
  if (group.length > 0) yield* encodeGroup(group);
}

/** Encodes a group, or each of its objects separately if the group would exceed the chunk size. */
function encodeGroup(group: readonly StoreObject[]): Uint8Array[] {
  const encode = (objects: StoreObject[]) =>
    StoreSnapshotChunk.encode({ index: 0, objects }).finish();
  const whole = encode([...group]);
  return whole.length <= CHUNK_TARGET_BYTES ? [whole] : group.map((object) => encode([object]));
}

const GROUP_OBJECTS = 16;

/**
 * Decodes the output of `snapshotChunks`, and yields between chunks. Objects that are unchanged in `before` are reused, so
 * watchers see no change for them. `sameFormat` is the format in which equal versions imply equal objects, if any.
 *
 * `index` can be higher than the index in the chunks, because the store does not see membership changes or a new
 * leader's no-op entry. Throws ShoalError `internal` if the chunks are inconsistent, and NewerFormatError.
 */
export function* tablesFromChunks(
  index: number,
  chunks: Iterable<Uint8Array>,
  before: TableSet,
  sameFormat: number | undefined,
): Generator<void, Readonly<{ tables: TableSet; format: number }>> {
  const tables = new TableSet();
  let writtenAt: number | undefined;
  let format = FIRST_FORMAT;
  for (const bytes of chunks) {
    if (writtenAt !== undefined) yield;
    const chunk = StoreSnapshotChunk.decode(bytes);
    format = readableFormat("the snapshot of the cluster's state", chunk.format);
    if (writtenAt === undefined && format > FIRST_FORMAT) chunk.objects.shift(); // the marker
    writtenAt ??= chunk.index;
    if (chunk.index !== writtenAt || chunk.index > index) {
      throw new ShoalError(
        'internal',
        `cannot restore the snapshot at index ${index}: it contains a chunk of index ${chunk.index}`,
      );
    }
    for (const { kind } of chunk.objects) {
      if (kind === undefined) {
        throw new ShoalError('internal', 'cannot restore a snapshot with an unknown object kind');
      }
      const { $case: table, value } = kind;
      const known = before.get(table, value.id);
      const isSameVersion = known !== undefined && known.meta?.version === value.meta?.version;
      if (isSameVersion && (format === sameFormat || sameValue(known, value))) {
        tables.put(table, known);
        continue;
      }
      // Services precede tasks in TABLE_NAMES, so their specs are already available for sharing.
      const object =
        table === 'task' ? shareWithService(value, tables.get('service', value.serviceId)) : value;
      tables.put(table, object);
    }
  }
  return { tables, format };
}

/** Number of objects that a restore compares or converts between two yields, which takes a few milliseconds. */
export const STEP_OBJECTS = 8_192;

/** Returns the changes that turn `from` into `to`. Removals come first, so that names are released before reuse. */
export function* difference(from: TableSet, to: TableSet): Generator<void, Change[]> {
  const changes: Change[] = [];
  let compared = 0;
  for (const table of TABLE_NAMES) {
    for (const previous of from.all(table)) {
      if (++compared % STEP_OBJECTS === 0) yield;
      if (to.get(table, previous.id) !== undefined) continue;
      changes.push({ action: 'remove', table, object: previous, previous } as Change);
    }
  }
  for (const table of TABLE_NAMES) {
    for (const object of to.all(table)) {
      if (++compared % STEP_OBJECTS === 0) yield;
      const previous = from.get(table, object.id);
      if (previous === object) continue;
      const action = previous === undefined ? 'create' : 'update';
      changes.push({ action, table, object, previous } as Change);
    }
  }
  return changes;
}
