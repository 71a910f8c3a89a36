import { gunzipSync } from 'node:zlib';
import type { BlobStore } from '../../agent/image/io/archive.ts';
import type { ArchiveStore } from '../../agent/image/io/load.ts';
import { ShoalError } from '../../shared/errors.ts';
import { sha256 } from './fake-registry.ts';

/** What archives are read into, in memory. Unpacking checks the digests of layers, and nothing of what is in them. */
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
    // As containerd: an archive's mistake must be seen before.
    if (found === undefined) throw new ShoalError('not-found', `content ${digest}: not found`);
    return found;
  }

  async *#read(digest: string) {
    yield this.#need(digest);
  }
}
