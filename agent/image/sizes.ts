import type { Image } from './types.ts';

export type ImageSizes = Readonly<{
  /** Total size of all images. A layer that several images share on top of the same parents is counted once. */
  totalBytes: number;
  /** The number of bytes that each image shares with other images, keyed by image id. */
  sharedBytes: ReadonlyMap<string, number>;
}>;

export function imageSizes(images: readonly Image[]): ImageSizes {
  const owners = new Map<string, number>();
  let totalBytes = 0;
  for (const image of images) {
    for (const [chain, bytes] of chains(image)) {
      const known = owners.get(chain) ?? 0;
      if (known === 0) totalBytes += bytes;
      owners.set(chain, known + 1);
    }
  }
  const shared = (image: Image) =>
    chains(image).reduce((sum, [chain, bytes]) => sum + (owners.get(chain) === 1 ? 0 : bytes), 0);
  return { totalBytes, sharedBytes: new Map(images.map((image) => [image.id, shared(image)])) };
}

/** Returns each layer's size, with a key that identifies the layer and its parents. */
function chains({ diffIds, layerBytes }: Image): [chain: string, bytes: number][] {
  return layerBytes.map((bytes, index) => [diffIds.slice(0, index + 1).join(' '), bytes]);
}
