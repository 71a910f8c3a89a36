// Chooses the image that each service of a deployment runs.

import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import { isSameImageName, withoutDigest } from '../../shared/docker/reference.ts';
import { messageOf } from '../../shared/errors.ts';
import type { Stack } from '../../shared/project/compose/stack.ts';
import { type FoundImage, findImage, withFoundImage } from '../../shared/project/plan/apply.ts';
import { type Engine, EngineError } from '../engine/io/engine.ts';

export type ResolveImage = 'always' | 'changed' | 'never';

/** Reports whether the daemon or a registry has an image. */
export async function imageExists(engine: Engine, image: string): Promise<boolean> {
  // A build cannot produce a given digest.
  if (image.includes('@')) return true;
  try {
    await engine.get(`/images/${image}/json`);
    return true;
  } catch (error) {
    if (!(error instanceof EngineError)) throw error;
    return (await findImage(engine, image)) !== undefined;
  }
}

const imageOf = (spec: ServiceSpecJson) => spec.TaskTemplate.ContainerSpec?.Image ?? '';

function withImage(spec: ServiceSpecJson, image: string): ServiceSpecJson {
  const { TaskTemplate } = spec;
  const ContainerSpec = { ...TaskTemplate.ContainerSpec, Image: image };
  return { ...spec, TaskTemplate: { ...TaskTemplate, ContainerSpec } };
}

/** Replaces each image with the digest-pinned reference that the running service uses. */
export function withLiveImages(
  before: Stack | undefined,
  specs: readonly ServiceSpecJson[],
): Stack | undefined {
  const images = new Map(specs.map((spec) => [spec.Name, imageOf(spec)]));
  return (
    before && {
      ...before,
      services: before.services.map((spec) =>
        withImage(spec, images.get(spec.Name) ?? imageOf(spec)),
      ),
    }
  );
}

/** Resolves images to digests according to `resolve`. A tag that moved in the registry counts as a changed image. */
export async function withWantedImages(
  engine: Engine,
  after: Stack,
  specs: readonly ServiceSpecJson[],
  resolve: ResolveImage,
): Promise<Readonly<{ stack: Stack; warnings: readonly string[] }>> {
  const warnings: string[] = [];
  const live = new Map(specs.map((spec) => [spec.Name, spec]));
  const images = new Map<string, Promise<FoundImage | undefined>>();
  const services = await Promise.all(
    after.services.map(async (spec) => {
      const image = imageOf(spec);
      const now = live.get(spec.Name);
      const hasSameImage =
        now !== undefined &&
        [imageOf(now), withoutDigest(imageOf(now))].some((name) => isSameImageName(name, image));
      if (resolve === 'never' || (resolve === 'changed' && hasSameImage)) {
        return hasSameImage ? withImage(spec, imageOf(now)) : spec;
      }
      const warn = (error: unknown) => {
        // For an image name that is new to the service, the daemon returns its own warning about the failed registry
        // lookup.
        if (!hasSameImage) return;
        warnings.push(
          `image ${image} could not be accessed on its registry: ${messageOf(error)}. The service keeps its current image, which may be outdated.`,
        );
      };
      const lookup = images.get(image) ?? findImage(engine, image, warn);
      images.set(image, lookup);
      const found = await lookup;
      if (hasSameImage && (found === undefined || isSameImageName(found.name, imageOf(now)))) {
        return withImage(spec, imageOf(now));
      }
      return found === undefined ? spec : withFoundImage(spec, found);
    }),
  );
  return { stack: { ...after, services }, warnings };
}
