import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { Stack } from '../../../shared/project/compose/stack.ts';
import type { Finding } from '../../../shared/project/plan/findings.ts';
import {
  type ImageChoice,
  imageOf,
  withChosenImage,
} from '../../../shared/project/resolve/image-choice.ts';
import type { SkippedInput } from '../../../shared/project/verdict/inputs.ts';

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
export function withWantedImages(after: Stack, choices: ReadonlyMap<string, ImageChoice>): Stack {
  const services = after.services.map((spec) => withChosenImage(spec, choices.get(spec.Name)));
  return { ...after, services };
}

/** Returns a finding for each service whose registry could not be asked for a newer image. */
export function uncheckedImages(skipped: readonly SkippedInput[]): Finding[] {
  return skipped
    .filter(({ kind, result }) => kind === 'image' && result === 'unchecked')
    .map(({ service, reason }) => ({ code: 'unchecked', service, check: 'newer-image', reason }));
}
