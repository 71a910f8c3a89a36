import { ShoalError } from '../../../../shared/errors.ts';
import { ListChunk, type ServiceStatusCount } from '../../../../shared/gen/shoal/v1/control.ts';

/**
 * One message of a manager's list response, with its objects still encoded. Most objects are already cached as JSON and
 * never need decoding.
 */
export type SplitChunk = Readonly<{
  /** Encoded `StoreObject`s. The buffers share memory with the chunk. */
  entries: readonly Buffer[];
  serviceStatus: readonly ServiceStatusCount[];
  index: number;
}>;

/** Consecutive objects of a list. */
export type ListPart<T> = Readonly<{
  /** Encoded `StoreObject`s, for `headOf` and `decode`. */
  entries: readonly Buffer[];
  /** Task counts for each service, in the order of `entries`. Set when services are listed with `withStatus`. */
  serviceStatus: readonly ServiceStatusCount[];
  decode: (entry: Buffer) => T;
}>;

/** Protobuf field tags. Each combines a field number with a wire type, 2 for length-delimited or 0 for varint. */
const OBJECTS = (1 << 3) | 2;
const ID = (1 << 3) | 2;
const META = (2 << 3) | 2;
const VERSION = 1 << 3;

/**
 * Splits an encoded ListChunk into its entries. Throws ShoalError `internal` if it is not encoded the way managers
 * encode it.
 */
export function splitChunk(bytes: Buffer): SplitChunk {
  const entries: Buffer[] = [];
  const at = new Cursor(bytes);
  while (at.peek() === OBJECTS) {
    at.skip(1);
    entries.push(at.take(at.number()));
  }
  // Managers encode protobuf fields in order, so the rest of the message contains no objects.
  const { objects, serviceStatus, index } = ListChunk.decode(at.rest());
  if (objects.length > 0) throw malformedChunk();
  return { entries, serviceStatus, index };
}

export type Head = Readonly<{ id: string; version: number }>;

/**
 * Returns the id and version of an encoded StoreObject, at a hundredth of the cost of decoding a service. Relies on
 * every kind except the cluster starting with `id` and `meta`, and on `meta` starting with the version.
 */
export function headOf(entry: Buffer): Head {
  const outer = new Cursor(entry);
  outer.skip(1); // Skip the tag that identifies the object's kind.
  const object = new Cursor(outer.take(outer.number()));
  if (object.number() !== ID) throw malformedChunk();
  const id = object.take(object.number()).toString('latin1');
  if (object.peek() !== META) return { id, version: 0 };
  object.skip(1);
  const meta = new Cursor(object.take(object.number()));
  if (meta.peek() !== VERSION) return { id, version: 0 };
  meta.skip(1);
  return { id, version: meta.number() };
}

class Cursor {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  peek(): number | undefined {
    return this.#bytes[this.#at];
  }

  skip(bytes: number): void {
    this.#at += bytes;
  }

  take(bytes: number): Buffer {
    if (this.#at + bytes > this.#bytes.length) throw malformedChunk();
    this.#at += bytes;
    return this.#bytes.subarray(this.#at - bytes, this.#at);
  }

  rest(): Buffer {
    return this.#bytes.subarray(this.#at);
  }

  /** Reads a varint of up to 53 bits. */
  number(): number {
    let value = 0;
    for (let scale = 1; scale < 2 ** 53; scale *= 128) {
      const byte = this.#bytes[this.#at++];
      if (byte === undefined) throw malformedChunk();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
    throw malformedChunk();
  }
}

function malformedChunk(): ShoalError {
  return new ShoalError('internal', 'cannot decode the list returned by the manager');
}
