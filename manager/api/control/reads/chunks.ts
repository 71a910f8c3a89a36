import {
  ListChunk,
  type ServiceStatusCount,
  type WatchChunk,
  type WatchEvent,
} from '../../../../shared/gen/shoal/v1/control.ts';
import { StoreObject } from '../../../../shared/gen/shoal/v1/objects.ts';

/** A list of encoded objects. `serviceStatus` is either empty or has one element per entry. */
export type EncodedList = Readonly<{
  /** The objects, each encoded as a one-object `ListChunk` message by encoded-objects.ts. */
  entries: Iterable<Uint8Array>;
  serviceStatus: readonly ServiceStatusCount[];
  index: number;
}>;

/** Target size of a list message. Encoding it, or converting it to JSON, blocks the event loop for about 5 ms. */
const LIST_CHUNK_BYTES = 48 * 1024;
/** Target size of a watch message. It is far below the transport's limit. */
const CHUNK_BYTES = 512 * 1024;

/**
 * Splits a list into encoded messages, and reads the entries only as messages are requested. Yields at least one
 * message, so that an empty list still reports its index. An object that is larger than `maxBytes` gets its own message.
 */
export function* listChunks(list: EncodedList, maxBytes = LIST_CHUNK_BYTES): Generator<Buffer> {
  const { entries, serviceStatus, index } = list;
  let parts: Uint8Array[] = [];
  let bytes = 0;
  let start = 0;
  const finish = () => {
    const end = start + parts.length;
    const statusChunk = { objects: [], serviceStatus: serviceStatus.slice(start, end), index };
    const message = Buffer.concat([...parts, ListChunk.encode(statusChunk).finish()]);
    [parts, bytes, start] = [[], 0, end];
    return message;
  };
  for (const entry of entries) {
    if (bytes > 0 && bytes + entry.length > maxBytes) yield finish();
    parts.push(entry);
    bytes += entry.length;
  }
  yield finish();
}

/**
 * Splits the events of one transaction into messages. Only the last message carries the transaction's index, so a
 * client that resumes after any message may receive an event twice but never misses one.
 */
export function* watchChunks(
  index: number,
  events: readonly WatchEvent[],
  atMs: number,
  maxBytes = CHUNK_BYTES,
): Generator<WatchChunk> {
  const size = ({ object, previous }: WatchEvent) =>
    (object ? sizeOf(object) : 0) + (previous ? sizeOf(previous) : 0);
  let start = 0;
  for (const end of cuts(events, size, maxBytes)) {
    const isLast = end === events.length;
    yield { index: isLast ? index : index - 1, atMs, events: events.slice(start, end) };
    start = end;
  }
}

/** Yields the exclusive end position of each chunk. Yields a single 0 for an empty list. */
function* cuts<T>(
  items: readonly T[],
  size: (item: T) => number,
  maxBytes: number,
): Generator<number> {
  let bytes = 0;
  for (const [i, item] of items.entries()) {
    const itemBytes = size(item);
    if (bytes > 0 && bytes + itemBytes > maxBytes) {
      yield i;
      bytes = 0;
    }
    bytes += itemBytes;
  }
  yield items.length;
}

/** Cache of encoded sizes. Stored objects are immutable, so each is measured only once. */
const sizes = new WeakMap<object, number>();

function sizeOf(object: StoreObject): number {
  const value = object.kind?.value;
  if (value === undefined) return 0;
  let size = sizes.get(value);
  if (size === undefined) {
    size = StoreObject.encode(object).finish().length;
    sizes.set(value, size);
  }
  return size;
}
