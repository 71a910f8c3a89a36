import { asObject, asString } from '../../../shared/json/fields.ts';
import type { ContainerdImages } from '../../image/images.ts';
import { chainIds } from '../../image/io/digest.ts';
import type { LayerWork } from '../../image/io/image-store.ts';
import { type Descriptor, MAX_LAYERS, type Manifest, parseJson } from '../../image/manifest.ts';
import type { LayersTarget } from '../../image/source.ts';
import { importKey } from './imported-steps.ts';
import type { ImportedStep } from './types.ts';

/** Media type of the document that describes the layers exported by `--cache-to`. */
export const CACHE_CONFIG = 'application/vnd.shoal.build-cache.v1+json';

/** Describes the layer of a step so that other hosts can reuse it. */
export type SharedStep = Readonly<{
  /** The parent chain ID, or '' if there is none. */
  below: string;
  /** The `inputs` field of the step's `StepKey`. */
  inputs: string;
  diffId: string;
  createdMs: number;
}>;

export type SharedLayer = SharedStep & Readonly<{ blob: Descriptor }>;

/** Exports the layers of the steps, without duplicates, together with the document that describes them. */
export function sendSteps(
  images: Pick<ContainerdImages, 'sendLayers'>,
  steps: readonly SharedLayer[],
  to: LayersTarget,
  signal: AbortSignal,
): Promise<Descriptor> {
  const distinct = new Map(steps.map((step) => [importKey(step.below, step.inputs), step]));
  const sent = [...distinct.values()].slice(0, MAX_LAYERS);
  const bytes = cacheConfig(
    sent.map(({ below, inputs, diffId, createdMs }) => ({ below, inputs, diffId, createdMs })),
  );
  const config = { mediaType: CACHE_CONFIG, bytes };
  const loose = { layers: sent.map(({ blob }) => blob), config };
  return images.sendLayers(loose, to, { onProgress: () => undefined, signal });
}

/** Encodes the cache document. `steps` must have one entry for each layer of the manifest, in the same order. */
export function cacheConfig(steps: readonly SharedStep[]): Uint8Array {
  return Buffer.from(JSON.stringify({ steps }));
}

/**
 * Returns the steps of an exported cache, keyed by `importKey`. `fetch` creates the function that downloads a step's
 * layer on demand.
 */
export function sharedSteps(
  { layers }: Pick<Manifest, 'layers'>,
  config: Uint8Array,
  fetch: (work: Omit<LayerWork, 'lease'>) => ImportedStep['fetch'],
): readonly [string, ImportedStep][] {
  const { steps } = asObject(parseJson(config, 'build cache'));
  return (Array.isArray(steps) ? steps : []).flatMap((step, index): [string, ImportedStep][] => {
    const { below, inputs, diffId, createdMs } = asObject(step);
    const layer = layers[index];
    const parent = asString(below);
    if (layer === undefined || asString(diffId) === '') return [];
    const name =
      chainIds(parent === '' ? [asString(diffId)] : [parent, asString(diffId)]).at(-1) ?? '';
    const { digest, size: sizeBytes, mediaType } = layer;
    const found = {
      chainId: name,
      createdMs: Number(createdMs) || 0,
      layer: { diffId: asString(diffId), digest, sizeBytes, mediaType },
      fetch: fetch({ name, parent, layer, diffId: asString(diffId) }),
    };
    return [[importKey(parent || 'scratch', asString(inputs)), found]];
  });
}
