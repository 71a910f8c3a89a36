import { asObject, asString } from '../../../shared/json/fields.ts';
import type { ImportedStep } from './types.ts';

/**
 * Field of the image configuration that lets other hosts use the image's layers as a cache. The `from` property of its
 * value is the number of base image layers.
 */
const FIELD = 'shoal.build.steps';

export function importKey(base: string, inputs: string): string {
  return `${base} ${inputs}`;
}

export function stepsField(from: number, inputs: readonly string[]): object {
  return { [FIELD]: { from, inputs } };
}

type Image = Readonly<{
  document: object;
  chainIds: readonly string[];
  diffIds: readonly string[];
  layers: readonly Readonly<{ digest: string; size: number; mediaType: string }>[];
}>;

/**
 * Returns the cacheable steps of an image, keyed by `importKey`. The list is empty if Shoal did not build the image.
 */
export function importedSteps({
  document,
  chainIds,
  diffIds,
  layers,
}: Image): [string, ImportedStep][] {
  const { history, ...fields } = asObject(document);
  const { from, inputs } = asObject(fields[FIELD]);
  if (typeof from !== 'number' || !Array.isArray(inputs)) return [];
  const created = (Array.isArray(history) ? history : [])
    .map(asObject)
    .filter((step) => step.empty_layer !== true);
  return inputs.flatMap((each, index): [string, ImportedStep][] => {
    const at = from + index;
    const [chainId, diffId, layer] = [chainIds[at], diffIds[at], layers[at]];
    if (chainId === undefined || diffId === undefined || layer === undefined) return [];
    const { digest, size: sizeBytes, mediaType } = layer;
    const below = at === 0 ? 'scratch' : (chainIds[at - 1] ?? '');
    const createdMs = Date.parse(asString(created[at]?.created)) || 0;
    const step = { chainId, createdMs, layer: { diffId, digest, sizeBytes, mediaType } };
    return [[importKey(below, asString(each)), step]];
  });
}
