import type { Random } from '../../../shared/random.ts';
import { logTimeMs } from '../runtime/streams/logs.ts';
import { bytesOf, decodeUtf8, type Encoder, severityOf } from './encoder.ts';
import type { Origin } from './origin.ts';

/** Maximum payload of one chunk, chosen to avoid IP fragmentation. Docker uses the same size. */
const CHUNK_BYTES = 1_420 - 12;
const MAX_CHUNKS = 128;
const END = Uint8Array.of(0);

export type GelfOptions = Readonly<{
  transport: 'udp' | 'tcp';
  /** Compresses a message. Only used for UDP. */
  compress: (data: Uint8Array) => Uint8Array;
  random: Random;
}>;

/**
 * Returns an encoder for Graylog's GELF format. TCP messages end with a NUL byte, and long UDP messages are split into
 * chunks.
 */
export function gelfEncoder(origin: Origin, { transport, compress, random }: GelfOptions): Encoder {
  const extra = Object.entries(origin.extra).map(([key, value]) => [
    key.startsWith('_') ? key : `_${key}`,
    value,
  ]);
  const common = {
    version: '1.1',
    host: origin.hostname,
    _command: origin.command,
    _container_id: origin.containerId,
    _container_name: origin.name,
    _created: new Date(origin.createdAtMs).toISOString(),
    _image_id: origin.imageId,
    _image_name: origin.image,
    _tag: origin.tag,
    ...Object.fromEntries(extra),
  };
  return (line) => {
    const short_message = decodeUtf8(line.data);
    // GELF receivers reject empty messages.
    if (short_message === '') return [];
    const timestamp = Math.round(logTimeMs(line.at)) / 1_000;
    const message = bytesOf(
      JSON.stringify({ ...common, short_message, timestamp, level: severityOf(line) }),
    );
    if (transport === 'tcp') return [Buffer.concat([message, END])];
    return chunksOf(compress(message), random);
  };
}

function chunksOf(message: Uint8Array, random: Random): Uint8Array[] {
  if (message.length <= CHUNK_BYTES) return [message];
  const count = Math.ceil(message.length / CHUNK_BYTES);
  if (count > MAX_CHUNKS) return []; // Drop a message that needs more chunks than GELF allows. A 16 KiB line never reaches this limit.
  const id = Uint8Array.from({ length: 8 }, () => Math.floor(random.next() * 256));
  return Array.from({ length: count }, (_, index) => {
    const part = message.subarray(index * CHUNK_BYTES, (index + 1) * CHUNK_BYTES);
    return Buffer.concat([Uint8Array.of(0x1e, 0x0f), id, Uint8Array.of(index, count), part]);
  });
}
