import { pipeline, Readable } from 'node:stream';
import { createGzip } from 'node:zlib';
import { humanSize } from '../../../shared/docker/size.ts';
import { printNote } from '../../output/io/output.ts';

const PROGRESS_MS = 5_000;

/** Compresses an upload, and prints its progress. */
export class UploadMeter {
  readonly #subject: string;
  #sentBytes = 0;

  constructor(subject: string) {
    this.#subject = subject;
  }

  async *compressed(data: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    // An error of `data` destroys the gzip stream, so the loop below throws it.
    const gzip = pipeline(Readable.from(data), createGzip({ level: 3 }), () => undefined);
    let printedMs = performance.now();
    for await (const part of gzip as AsyncIterable<Buffer>) {
      yield part;
      this.#sentBytes += part.length;
      if (performance.now() - printedMs < PROGRESS_MS) continue;
      printedMs = performance.now();
      printNote(`Uploading ${this.#subject}: ${humanSize(this.#sentBytes)}\n`);
    }
  }

  get sentBytes(): number {
    return this.#sentBytes;
  }
}
