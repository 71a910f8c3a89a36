import { bytesOf, concatBytes, STDERR } from '../log-drivers/encoder.ts';
import type { LogMessage } from '../log-drivers/line-parts.ts';

/** Encodes a line for a log plugin, as a big-endian length followed by Docker's `LogEntry` protobuf message. */
export function logFrame({ stream, at, data, part }: LogMessage): Uint8Array {
  const [, seconds = '', fraction = ''] = /^([^.Z]*)\.?(\d*)/.exec(at) ?? [];
  const nanos =
    BigInt(Math.max(0, Date.parse(`${seconds}Z`) || 0)) * 1_000_000n +
    BigInt(fraction.padEnd(9, '0').slice(0, 9));
  const partial = part && [
    numberField(4, 1n),
    bytesField(
      5,
      concatBytes(
        numberField(1, part.isLast ? 1n : 0n),
        bytesField(2, bytesOf(part.id)),
        numberField(3, BigInt(part.ordinal)),
      ),
    ),
  ];
  const frame = concatBytes(
    new Uint8Array(4),
    bytesField(1, bytesOf(stream === STDERR ? 'stderr' : 'stdout')),
    numberField(2, nanos),
    bytesField(3, data),
    ...(partial ?? []),
  );
  new DataView(frame.buffer).setUint32(0, frame.length - 4);
  return frame;
}

function numberField(field: number, value: bigint): Uint8Array {
  return Uint8Array.of(field << 3, ...varint(value));
}

function bytesField(field: number, value: Uint8Array): Uint8Array {
  return concatBytes(Uint8Array.of((field << 3) | 2, ...varint(BigInt(value.length))), value);
}

function varint(value: bigint): number[] {
  const bytes: number[] = [];
  let rest = value;
  for (; rest > 0x7fn; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  return [...bytes, Number(rest)];
}
