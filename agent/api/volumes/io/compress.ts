import { pipeline, Readable } from 'node:stream';
import { createGzip } from 'node:zlib';

/** Compresses a stream at gzip's fastest level, because containers can be paused until it ends. */
export async function* compressed(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const gzip = createGzip({ level: 1, chunkSize: 256 << 10 });
  // A failure destroys `gzip`, so the reader receives the error.
  yield* pipeline(Readable.from(source, { objectMode: false }), gzip, () => undefined);
}
