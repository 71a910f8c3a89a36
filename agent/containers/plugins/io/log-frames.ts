import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import { STDERR } from '../../log-drivers/encoder.ts';
import type { LogMessage } from '../../log-drivers/line-parts.ts';

const { LengthDelimited, Varint } = WireType;

/** Encodes a line for a log plugin, as a big-endian length followed by Docker's `LogEntry` protobuf message. */
export function logFrame({ stream, at, data, part }: LogMessage): Uint8Array {
  const [, seconds = '', fraction = ''] = /^([^.Z]*)\.?(\d*)/.exec(at) ?? [];
  const nanos =
    BigInt(Math.max(0, Date.parse(`${seconds}Z`) || 0)) * 1_000_000n +
    BigInt(fraction.padEnd(9, '0').slice(0, 9));
  const entry = new BinaryWriter();
  entry.tag(1, LengthDelimited).string(stream === STDERR ? 'stderr' : 'stdout');
  entry.tag(2, Varint).int64(nanos);
  entry.tag(3, LengthDelimited).bytes(data);
  if (part) {
    entry.tag(4, Varint).bool(true);
    entry.tag(5, LengthDelimited).fork();
    entry.tag(1, Varint).bool(part.isLast);
    entry.tag(2, LengthDelimited).string(part.id);
    entry.tag(3, Varint).int32(part.ordinal);
    entry.join();
  }
  const frame = Buffer.concat([new Uint8Array(4), entry.finish()]);
  frame.writeUInt32BE(frame.length - 4);
  return frame;
}
