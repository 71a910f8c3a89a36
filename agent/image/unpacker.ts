import { noSuchImage } from './catalog.ts';
import { configLabels } from './gc-labels.ts';
import type { ImageNames } from './image-names.ts';
import type { ImageStore } from './io/image-store.ts';
import type { Image } from './types.ts';

type ImageUnpackerDeps = Readonly<{
  store: ImageStore;
  names: ImageNames;
}>;

/** Creates the snapshots that a container needs to run an image. */
export class ImageUnpacker {
  readonly #store: ImageStore;
  readonly #names: ImageNames;
  /** Ids of the images that are known to be unpacked. */
  readonly #unpacked = new Set<string>();

  constructor(deps: ImageUnpackerDeps) {
    this.#store = deps.store;
    this.#names = deps.names;
  }

  /** Unpacks an image if necessary. An image added by another containerd client may have no snapshots. */
  async unpack(image: Image, signal: AbortSignal): Promise<void> {
    if (this.#unpacked.has(image.id)) return;
    const { contents } = await this.#names.read();
    const content = contents.get(image.targetDigest);
    if (content === undefined) throw noSuchImage(image.id);
    if (image.chainId !== '' && !(await this.#store.hasSnapshot(image.chainId))) {
      const { manifest, document } = content;
      await this.#store.content.withLease('unpack', async (lease) => {
        await this.#store.unpack(manifest, document.diffIds, lease, signal);
        const labels = configLabels(this.#store.snapshotter, image.chainId);
        await this.#store.content.label(image.id, labels);
      });
      this.#store.forget(image.targetDigest);
      this.#names.changed();
    }
    this.#unpacked.add(image.id);
  }

  /** Removes a deleted image from the set of images that are known to be unpacked. */
  forget(imageId: string): void {
    this.#unpacked.delete(imageId);
  }
}
