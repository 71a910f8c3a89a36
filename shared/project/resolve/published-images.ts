// Some projects name their released image in `image` and also have a `build` section for developers. As in Compose, such a
// service uses the image if it exists.

import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { splitReference } from '../../docker/reference.ts';
import { STACK_IMAGE_LABEL } from '../../labels/names.ts';
import { type PullPolicy, parsePullPolicy } from '../compose/pull-policy.ts';
import { Entry, isTree } from '../compose/reader.ts';
import type { Project } from './client.ts';

/** The tag that a `ServiceBuilder` gives an image. */
const BUILT_TAG = /^[0-9a-f]{12}$/;

/**
 * Returns the services with `build` that use their `image` instead. A service is still built if its image names no version,
 * if it has `pull_policy: build`, or if it is already deployed with a built image.
 */
export async function publishedServices(
  { tree, reading }: Pick<Project, 'tree' | 'reading'>,
  stack: string,
  live: readonly ServiceSpecJson[],
  exists: (image: string, policy: PullPolicy | undefined) => Promise<boolean>,
): Promise<ReadonlySet<string>> {
  const candidates = reading(() => {
    const services = new Entry(tree, '').at('services');
    return (services.isGiven ? services.entries : []).flatMap(([name, service]) =>
      service.at('build').isGiven &&
      service.at('image').isGiven &&
      service.at('pull_policy').value !== 'build'
        ? [
            {
              name,
              image: service.at('image').text,
              policy: parsePullPolicy(service.at('pull_policy').value),
            },
          ]
        : [],
    );
  });
  const published = new Set<string>();
  for (const { name, image, policy } of candidates) {
    const { tag, digest } = splitReference(image);
    if (!digest && (!tag || tag === 'latest')) continue;
    const spec = live.find(({ Name }) => Name === `${stack}_${name}`);
    const deployed = spec?.Labels?.[STACK_IMAGE_LABEL] ?? '';
    const isBuilt = BUILT_TAG.test(splitReference(deployed).tag ?? '');
    // An unreachable registry must not turn a deployed image into a build.
    if (deployed === image || (!isBuilt && (await exists(image, policy)))) published.add(name);
  }
  return published;
}

/** Returns the project without the `build` sections of the given services. */
export function withoutBuilds(project: Project, names: ReadonlySet<string>): Project {
  const { tree } = project;
  if (names.size === 0 || !isTree(tree.services)) return project;
  const services = Object.entries(tree.services).map(([name, service]) => {
    if (!names.has(name) || !isTree(service)) return [name, service];
    const { build: _, ...others } = service;
    return [name, others];
  });
  return { ...project, tree: { ...tree, services: Object.fromEntries(services) } };
}
