import { isSameImageName, withoutDigest } from '../../docker/reference.ts';
import { sameValue } from '../../model/equal.ts';
import { ALL_COMPOSE, type MeaningOf } from '../compose/meaning.ts';
import { Entry, isTree, type Tree } from '../compose/reader.ts';

/** A service with `build`, and the names that `docker compose build` gives its image. */
export type Build = Readonly<{ service: string; names: readonly string[] }>;

/**
 * Returns the file with the built images in the services that have `build`, and in the services and `pre_start` steps
 * that name one of those images. `images` has the reference of each build by its service.
 */
export function withBuiltImages(
  file: Tree,
  builds: readonly Build[],
  images: ReadonlyMap<string, string>,
  meaningOf: MeaningOf,
): Tree {
  if (!isTree(file.services)) return file;
  const services = Object.entries(file.services).map(([name, service]) => {
    if (!isTree(service)) return [name, service];
    // If several builds have the same name, a step prefers the build of its own service.
    const visible = [
      ...builds.filter((build) => build.service === name),
      ...builds.filter((build) => build.service !== name),
    ].filter(() => meaningOf(name) === 'compose');
    const builtAs = (image: unknown) => {
      const isNamed = ({ names }: Build) =>
        typeof image === 'string' && names.some((each) => isSameImageName(each, image));
      return images.get(visible.find(isNamed)?.service ?? '');
    };
    const image = images.get(name) ?? builtAs(service.image);
    const withStepImage = (step: unknown) => {
      const built = isTree(step) ? builtAs(step.image) : undefined;
      if (!isTree(step) || built === undefined) return step;
      // A step that names its service's image without the digest inherits the service's entrypoint.
      return { ...step, image: built === image ? withoutDigest(built) : built };
    };
    const steps = service.pre_start;
    return [
      name,
      {
        ...service,
        ...(image !== undefined && { image }),
        ...(Array.isArray(steps) && { pre_start: steps.map(withStepImage) }),
      },
    ];
  });
  return { ...file, services: Object.fromEntries(services) };
}

/** Returns the image of each service that runs one of the builds. `file` is the result of `withBuiltImages`. */
export function usersOfBuilds(
  file: Tree,
  images: ReadonlyMap<string, string>,
): ReadonlyMap<string, string> {
  const built = new Set(images.values());
  return new Map(
    Object.entries(isTree(file.services) ? file.services : {}).flatMap(([name, service]) => {
      const image = isTree(service) ? String(service.image) : '';
      return built.has(image) ? [[name, image]] : [];
    }),
  );
}

/** Warns about the services that name a built image, but whose meaning keeps them from running the build. */
export function staleImageNotes(
  file: Tree,
  builds: readonly Build[],
  meaningOf: MeaningOf,
): string[] {
  const images = new Map(builds.map(({ service }) => [service, `the build of ${service}`]));
  const servicesWith = (meanings: MeaningOf) =>
    new Entry(withBuiltImages(file, builds, images, meanings), '').at('services');
  const newest = servicesWith(ALL_COMPOSE);
  return servicesWith(meaningOf)
    .entries.filter(([name, { value }]) => !sameValue(value, newest.at(name).value))
    .map(
      ([name]) =>
        `${name} or one of its steps names an image that this file builds, but runs an existing image of that name until you deploy with --accept-changes`,
    );
}

/** Returns the name of the image of a service without `image:`. */
export function defaultImageName(project: string, service: string): string {
  return `${project.replace(/[^\w-]/g, '')}-${service}`.toLowerCase();
}
