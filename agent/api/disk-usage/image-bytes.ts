import type { ImageContent } from '../../image/io/image-store.ts';

export type ImageLayers = Pick<ImageContent, 'chainIds' | 'layerBytes'> &
  Readonly<{ blobs: readonly Readonly<{ digest: string; size: number }>[] }>;

/**
 * Returns the disk space of each group of images, which is that of their unpacked layers and their blobs. A shared
 * layer counts for the first group that has it.
 */
export function imageBytes(groups: readonly (readonly ImageLayers[])[]): number[] {
  const counted = new Set<string>();
  const once = (key: string, bytes = 0) => {
    if (counted.has(key)) return 0;
    counted.add(key);
    return bytes;
  };
  return groups.map((images) =>
    images
      .flatMap(({ chainIds, layerBytes, blobs }) => [
        ...chainIds.map((id, index) => once(`snapshot ${id}`, layerBytes[index])),
        ...blobs.map(({ digest, size }) => once(`blob ${digest}`, size)),
      ])
      .reduce((sum, bytes) => sum + bytes, 0),
  );
}
