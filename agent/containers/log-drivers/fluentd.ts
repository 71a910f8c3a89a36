import { logTimeMs } from '../runtime/streams/logs.ts';
import { bytesOf, decodeUtf8, type Encoder, STDERR } from './encoder.ts';
import type { Origin } from './origin.ts';

/** Length of a chunk id, which is 16 bytes encoded as base64. */
const CHUNK_CHARS = 24;

/**
 * Returns an encoder for Fluentd's forward protocol, where a message is the MessagePack array [tag, time, record]. If
 * `newChunk` is set, each message gets a fourth element that requests an acknowledgement. `newChunk` returns the
 * 24-character chunk id for that request.
 */
export function fluentdEncoder(
  origin: Origin,
  { subSecond, newChunk }: Readonly<{ subSecond: boolean; newChunk?: (() => string) | undefined }>,
): Encoder {
  const tag = packText(bytesOf(origin.tag));
  const common = {
    container_id: origin.containerId,
    container_name: `/${origin.name}`,
    ...origin.extra,
  };
  return (line) => {
    const source = line.stream === STDERR ? 'stderr' : 'stdout';
    const partial = line.part && {
      partial_message: 'true',
      partial_id: line.part.id,
      partial_ordinal: String(line.part.ordinal),
      partial_last: String(line.part.isLast),
    };
    const record = { ...common, source, ...partial };
    const pairs = Object.entries(record).flatMap(([key, value]) => [
      packText(bytesOf(key)),
      packText(bytesOf(value)),
    ]);
    const time = subSecond ? eventTime(line.at) : packInteger(Math.floor(logTimeMs(line.at) / 1e3));
    const log = [packText(bytesOf('log')), packText(line.data)];
    const head = packMap(pairs.length / 2 + 1);
    const message = [tag, time, head, ...pairs, ...log];
    if (newChunk === undefined) return [Buffer.concat([Uint8Array.of(0x93), ...message])];
    const option = [packMap(1), packText(bytesOf('chunk')), packText(bytesOf(newChunk()))];
    return [Buffer.concat([Uint8Array.of(0x94), ...message, ...option])];
  };
}

/** Returns the chunk id by which Fluentd acknowledges a message. The id is in the message's last bytes. */
export function chunkOf(packet: Uint8Array): string {
  return decodeUtf8(packet.subarray(-CHUNK_CHARS));
}

/** Encodes bytes as a MessagePack string, without validating that they are UTF-8. */
function packText(bytes: Uint8Array): Uint8Array {
  const { length } = bytes;
  if (length < 32) return Buffer.concat([Uint8Array.of(0xa0 | length), bytes]);
  if (length < 2 ** 16)
    return Buffer.concat([Uint8Array.of(0xda, length >> 8, length & 0xff), bytes]);
  return Buffer.concat([Uint8Array.of(0xdb, ...big(length)), bytes]);
}

function packMap(size: number): Uint8Array {
  return size < 16 ? Uint8Array.of(0x80 | size) : Uint8Array.of(0xde, size >> 8, size & 0xff);
}

function packInteger(value: number): Uint8Array {
  return Uint8Array.of(0xce, ...big(value));
}

/** Encodes a timestamp as Fluentd's EventTime extension type, which holds seconds and nanoseconds. */
function eventTime(at: string): Uint8Array {
  const seconds = Date.parse(`${at.slice(0, 19)}Z`) / 1_000;
  return Uint8Array.of(0xd7, 0, ...big(seconds), ...big(Number(at.slice(20, 29))));
}

function big(value: number): number[] {
  return [value >>> 24, (value >>> 16) & 0xff, (value >>> 8) & 0xff, value & 0xff];
}
