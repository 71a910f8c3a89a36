import { isShoalError } from '../../../shared/errors.ts';
import { lruCache } from '../../../shared/lru-cache.ts';
import type { FoundImage } from '../found-image.ts';
import type { ContentStore } from '../io/content.ts';
import { isIndexDocument, parseManifest } from '../manifest.ts';
import type { Transfer, Transfers } from '../transfers.ts';
import type { SharedImages } from './types.ts';

const MAX_CACHED = 256;

/**
 * Gives other nodes read access to this host's images. A request can only read blobs that belong to the image it names.
 */
export class HostImages implements SharedImages {
  readonly #content: Pick<ContentStore, 'sizeOf' | 'readFile' | 'document'>;
  readonly #transfers: Transfers;
  readonly named: (name: string) => Promise<FoundImage | undefined>;
  /** The digests that belong to each image, according to the manifests that were present at the last lookup. */
  readonly #digestsByImage = lruCache<ReadonlySet<string>>(MAX_CACHED);

  constructor(
    content: Pick<ContentStore, 'sizeOf' | 'readFile' | 'document'>,
    transfers: Transfers,
    named: (name: string) => Promise<FoundImage | undefined>,
  ) {
    this.#content = content;
    this.#transfers = transfers;
    this.named = named;
  }

  async sizeOf(image: string, digest: string): Promise<number | undefined> {
    return (await this.#belongsToImage(image, digest)) ? this.#content.sizeOf(digest) : undefined;
  }

  read(digest: string, offset: number, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return this.#content.readFile(digest, offset, signal);
  }

  transfer(image: string): Transfer | undefined {
    return this.#transfers.of(image);
  }

  async #belongsToImage(image: string, digest: string): Promise<boolean> {
    if (image === digest || this.#digestsByImage.get(image)?.has(digest)) return true;
    const parts = new Set<string>();
    await this.#collect(image, parts);
    this.#digestsByImage.set(image, parts);
    return parts.has(digest);
  }

  async #collect(digest: string, parts: Set<string>, isNested = false): Promise<void> {
    const bytes = await this.#content.document(digest).catch((error: unknown) => {
      if (isShoalError(error, 'not-found')) return undefined;
      throw error;
    });
    if (bytes === undefined) return;
    const document = parseManifest(bytes);
    if (!isIndexDocument(document)) {
      for (const part of [document.config, ...document.layers]) parts.add(part.digest);
      return;
    }
    if (isNested) return;
    for (const manifest of document.manifests) {
      parts.add(manifest.digest);
      await this.#collect(manifest.digest, parts, true);
    }
  }
}
