// Applies the flags about images, and the images that a conversion has chosen.

import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { PullPolicy } from '../../../shared/project/compose/pull-policy.ts';
import type { Stack } from '../../../shared/project/compose/stack.ts';
import {
  type ImageChoice,
  type ImageRules,
  imageOf,
  withChosenImage,
} from '../../../shared/project/resolve/image-choice.ts';
import { ImageLookups } from '../../../shared/project/resolve/image-lookups.ts';
import { printable } from '../../../shared/text/text.ts';
import { UsageError } from '../../command-line/arguments.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';

const PULL = ['always', 'missing', 'never', 'policy'] as const;
const RESOLVE = ['always', 'changed', 'never'] as const;

/** Converts the values of `--pull` and `--resolve-image`. Throws UsageError. */
export function parseImageRules(
  pullFlag: string | undefined,
  resolveFlag: string | undefined,
  nowMs: number,
): ImageRules {
  const pull = PULL.find((word) => word === (pullFlag ?? 'policy'));
  if (pull === undefined)
    throw new UsageError(`invalid --pull "${pullFlag}": expected always, missing, never or policy`);
  if (resolveFlag === undefined) return { nowMs, ...(pull !== 'policy' && { pull }) };
  const resolve = RESOLVE.find((word) => word === resolveFlag);
  if (resolve === undefined) {
    throw new UsageError(
      `invalid --resolve-image "${resolveFlag}": expected always, changed or never`,
    );
  }
  if (pull !== 'policy') throw new UsageError('--pull cannot be combined with --resolve-image');
  return resolve === 'always' ? { nowMs, pull: 'always' } : { nowMs, resolve };
}

/** Reports whether the cluster has an image, or a registry if the policy allows a pull. */
export async function imageExists(
  engine: Engine,
  image: string,
  policy: PullPolicy | undefined,
): Promise<boolean> {
  try {
    if (!image.includes('@')) await engine.get(`/images/${image}/json`);
    return true;
  } catch (error) {
    if (!(error instanceof EngineError)) throw error;
    return new ImageLookups(engine).exists(image, policy);
  }
}

/** Replaces each image with the digest-pinned reference that the running service uses. */
export function withLiveImages(
  before: Stack | undefined,
  specs: readonly ServiceSpecJson[],
): Stack | undefined {
  const images = new Map(specs.map((spec) => [spec.Name, imageOf(spec)]));
  const pinned = (spec: ServiceSpecJson) =>
    withChosenImage(spec, {
      image: { name: images.get(spec.Name) ?? imageOf(spec), platforms: [] },
    });
  return before && { ...before, services: before.services.map(pinned) };
}

/** Pins the chosen images. A tag that has moved in the registry then counts as a changed image. */
export function withWantedImages(
  after: Stack,
  choices: ReadonlyMap<string, ImageChoice>,
): Readonly<{ stack: Stack; warnings: readonly string[] }> {
  const warnings = after.services.flatMap((spec) => {
    const { problem } = choices.get(spec.Name) ?? {};
    return problem === undefined
      ? []
      : `image ${imageOf(spec)} could not be accessed on its registry: ${problem}. The service keeps its current image, which may be outdated.`;
  });
  const services = after.services.map((spec) => withChosenImage(spec, choices.get(spec.Name)));
  return { stack: { ...after, services }, warnings: [...new Set(warnings)].map(printable) };
}
