// Keeps the built images of an edited stack, because only the CLI can build.

import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { STACK_IMAGE_LABEL } from '../../labels/names.ts';
import { sameValue } from '../../model/equal.ts';
import { errorAt } from '../compose/node.ts';
import { Entry } from '../compose/reader.ts';
import { type Build, defaultImageName } from '../resolve/built-images.ts';
import type { Project } from '../resolve/client.ts';

export type KeptBuilds = Readonly<{
  builds: readonly Build[];
  /** The deployed image of each build, by service. */
  images: ReadonlyMap<string, string>;
}>;

function builtServices({ tree }: Project): ReadonlyMap<string, Entry> {
  const services = new Entry(tree, '').at('services');
  const entries = services.isGiven ? services.entries : [];
  return new Map(entries.filter(([, service]) => service.at('build').isGiven));
}

/** Returns the builds of a project with their deployed images. */
export function keptBuilds(
  project: Project,
  stack: string,
  specs: readonly ServiceSpecJson[],
): KeptBuilds {
  const builds = [...builtServices(project)].map(([service, settings]): Build => {
    const [image, build] = [settings.at('image'), settings.at('build')];
    const tags = build.at('tags').isGiven ? build.at('tags').texts : [];
    // The CLI also names a build after the project, which can differ from the stack.
    const projects = [stack, String(project.tree.name ?? stack)];
    const names = image.isGiven
      ? [image.text]
      : projects.map((each) => defaultImageName(each, service));
    return { service, names: [...names, ...tags] };
  });
  const images = builds.map(({ service, names }) => {
    const spec = specs.find(({ Name }) => Name === `${stack}_${service}`);
    return [service, spec?.Labels?.[STACK_IMAGE_LABEL] ?? names[0] ?? ''] as const;
  });
  return { builds, images: new Map(images) };
}

/** Returns an error for each build that is new or changed. */
export function buildErrors(before: Project | undefined, after: Project): string[] {
  const earlier = before && builtServices(before);
  return [...builtServices(after)].flatMap(([service, settings]) => {
    const isKept = ['build', 'image', 'platform'].every((key) =>
      sameValue(earlier?.get(service)?.at(key).value, settings.at(key).value),
    );
    const path = `services.${service}.build`;
    const text = `${path}: only a deployment can build images: use "shoal deploy", or replace the build with an image`;
    return isKept ? [] : errorAt(after.placeOf(path), text).message;
  });
}
