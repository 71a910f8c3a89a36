import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { Stack } from '../../../shared/project/compose/stack.ts';
import {
  type ImageChoice,
  imageOf,
  withChosenImage,
} from '../../../shared/project/resolve/image-choice.ts';
import { printable } from '../../../shared/text/text.ts';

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
