import type { Descriptor, Index, Manifest } from './manifest.ts';

/** Returns the label that links a configuration to its snapshot for containerd's garbage collector. */
export function configLabels(snapshotter: string, chainId: string): Record<string, string> {
  // Without this label, containerd garbage collects the unpacked layers as soon as their lease ends.
  return chainId === '' ? {} : { [`containerd.io/gc.ref.snapshot.${snapshotter}`]: chainId };
}

export function manifestLabels(manifest: Manifest): Record<string, string> {
  return {
    'containerd.io/gc.ref.content.config': manifest.config.digest,
    ...indexedLabels('l', manifest.layers),
  };
}

export function indexLabels(index: Index): Record<string, string> {
  return indexedLabels('m', index.manifests);
}

function indexedLabels(kind: string, descriptors: readonly Descriptor[]): Record<string, string> {
  return Object.fromEntries(
    descriptors.map(({ digest }, at) => [`containerd.io/gc.ref.content.${kind}.${at}`, digest]),
  );
}
