import { gunzipSync } from 'node:zlib';
import type { BlobStore } from '../../agent/image/io/archive.ts';
import type { ArchiveStore } from '../../agent/image/io/load.ts';
import { ShoalError } from '../../shared/errors.ts';
import { sha256 } from './fake-registry.ts';

/** An in-memory store for loaded archives. Unpacking verifies the digests of layers but ignores their content. */
export class MemoryBlobs implements ArchiveStore {
  readonly snapshotter = 'memory';
  readonly blobs = new Map<string, Buffer>();
  readonly content: BlobStore = {
    write: async (_, open) => {
      const chunks: Uint8Array[] = [];
      for await (const chunk of (await open(0)).data) chunks.push(chunk);
      return this.#keep(Buffer.concat(chunks));
    },
    writeBytes: async (bytes) => this.#keep(Buffer.from(bytes)),
    document: async (digest) => this.#need(digest),
    label: async (digest) => void this.#need(digest),
    read: (digest) => this.#read(digest),
  };

  repair: ArchiveStore['repair'] = async () => undefined;

  unpack: ArchiveStore['unpack'] = async ({ layers }, diffIds) => {
    const unpacked = layers.map(({ digest, mediaType }) => {
      const bytes = this.#need(digest);
      return sha256(mediaType.endsWith('gzip') ? gunzipSync(bytes) : bytes);
    });
    if (unpacked.join() !== diffIds.join())
      throw new ShoalError('invalid-argument', 'other layers');
  };

  #keep(bytes: Buffer) {
    const digest = sha256(bytes);
    this.blobs.set(digest, bytes);
    return { digest, sizeBytes: bytes.length };
  }

  #need(digest: string): Buffer {
    const found = this.blobs.get(digest);
    // Fail like containerd. The code under test must detect a broken archive before it gets here.
    if (found === undefined) throw new ShoalError('not-found', `content ${digest}: not found`);
    return found;
  }

  async *#read(digest: string) {
    yield this.#need(digest);
  }
}
