import type { StoreTransaction } from '../../shared/gen/shoal/v1/store.ts';

type Writer = ReturnType<(typeof StoreTransaction)['encode']>;
type Encodes<T> = Readonly<{ encode(message: T, writer?: Writer): Writer }>;

/** The buffer is not reused after a message larger than this, because such messages are rare. */
const MAX_REUSED_BYTES = 64 << 10;

/** A reused writer. Growing a new buffer would cost more than encoding a typical write. */
let reusedWriter: Writer | undefined;

/** Encodes a message into a new buffer. */
export function encodeWith<T>(codec: Encodes<T>, message: T): Uint8Array {
  const reused = reusedWriter;
  reusedWriter = undefined; // discard the writer and its partial output if encoding throws
  const writer = reused === undefined ? codec.encode(message) : codec.encode(message, reused);
  if (reused === undefined) speedUp(writer);
  const bytes = writer.finish();
  if (bytes.length <= MAX_REUSED_BYTES) reusedWriter = writer;
  return bytes;
}

/** Maximum varint length, in 7-bit groups, for the fast path. Larger and negative values use the library. */
const VARINT_GROUPS = 7;
const MAX_FAST = 2 ** (7 * VARINT_GROUPS);
const GROUPS: readonly Uint8Array[] = Array.from(
  { length: VARINT_GROUPS + 1 },
  (_, length) => new Uint8Array(length),
);

/**
 * Adds a fast path for int64. The library converts every timestamp and version to a BigInt, which takes a third of the
 * encoding time.
 */
function speedUp(writer: Writer): void {
  const slow = writer.int64.bind(writer);
  writer.int64 = (value) => {
    if (typeof value !== 'number' || !Number.isInteger(value)) return slow(value);
    if (value < 0 || value >= MAX_FAST) return slow(value);
    if (value <= 0x7fff_ffff) return writer.uint32(value);
    let length = 5;
    for (let rest = Math.floor(value / 2 ** 35); rest > 0; rest >>>= 7) length++;
    const bytes = GROUPS[length] as Uint8Array;
    let rest = value;
    for (let at = 0; at < length; at++) {
      bytes[at] = (rest % 128) | (at < length - 1 ? 0x80 : 0);
      rest = Math.floor(rest / 128);
    }
    return writer.raw(bytes);
  };
}
