import { asObject } from '../../../shared/json/fields.ts';
import { type Platform, parsePlatform } from '../../image/manifest.ts';
import type { Plan } from '../plan-types.ts';
import { stepsField } from './imported-steps.ts';

/** The comment that BuildKit writes in history entries. Other tools look for it. */
const COMMENT = 'buildkit.dockerfile.v0';

export type BuiltLayer = Readonly<{
  step: number;
  diffId: string;
  createdMs: number;
  /** Digest of the step's inputs. */
  inputs: string;
}>;

/**
 * Returns the configuration document of an image. The same steps always produce the same document. `base` is the
 * configuration of the base image, and `layers` are the new layers, lowest first.
 */
export function imageConfig(
  { result }: Pick<Plan, 'result'>,
  base: object | undefined,
  layers: readonly BuiltLayer[],
  host: Platform,
): object {
  const old = asObject(base);
  const oldHistory = Array.isArray(old.history) ? old.history : [];
  const oldDiffIds = asObject(old.rootfs).diff_ids;
  const created = new Map(layers.map(({ step, createdMs }) => [step, createdMs]));
  const baseCreatedMs = Date.parse(typeof old.created === 'string' ? old.created : '') || 0;
  // Instructions before the first new layer get the time of that layer, as in BuildKit.
  let lastMs = Math.max(baseCreatedMs, layers[0]?.createdMs ?? 0);
  const fixed = result.createdMs;
  const history = result.history.map(({ createdBy, step, comment }) => {
    const ownMs = step === undefined ? undefined : created.get(step);
    lastMs = Math.max(lastMs, ownMs ?? 0);
    return {
      created: new Date(fixed ?? lastMs).toISOString(),
      created_by: createdBy,
      comment: comment || COMMENT,
      ...(ownMs === undefined ? { empty_layer: true } : {}),
    };
  });
  const platform = parsePlatform(result.platform, host);
  return {
    ...old,
    ...platform,
    created: new Date(fixed ?? lastMs).toISOString(),
    author: result.author || old.author || undefined,
    config: result.config,
    rootfs: {
      type: 'layers',
      diff_ids: [
        ...(Array.isArray(oldDiffIds) ? oldDiffIds : []),
        ...layers.map(({ diffId }) => diffId),
      ],
    },
    history: [...oldHistory, ...history],
    ...stepsField(
      Array.isArray(oldDiffIds) ? oldDiffIds.length : 0,
      layers.map(({ inputs }) => inputs),
    ),
  };
}

/**
 * Returns the configuration with all layers above `base` replaced by the single layer `diffId`. The steps of a squashed
 * image cannot be used as a cache.
 */
export function squashedConfig(document: object, base: object | undefined, diffId: string): object {
  const { created, history, ...rest } = asObject(document);
  const below = asObject(asObject(base).rootfs).diff_ids;
  const oldHistory = asObject(base).history;
  const oldCount = Array.isArray(oldHistory) ? oldHistory.length : 0;
  const all = Array.isArray(history) ? history : [];
  return {
    ...rest,
    created,
    rootfs: { type: 'layers', diff_ids: [...(Array.isArray(below) ? below : []), diffId] },
    history: [
      ...all.slice(0, oldCount),
      ...all.slice(oldCount).map((step) => ({ ...asObject(step), empty_layer: true })),
      { created, created_by: '', comment: 'squashed' },
    ],
    ...stepsField(0, []),
  };
}
