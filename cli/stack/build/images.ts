import { messageOf } from '../../../shared/errors.ts';
import { ALL_COMPOSE } from '../../../shared/project/compose/meaning.ts';
import { usersOfBuilds, withBuiltImages } from '../../../shared/project/resolve/built-images.ts';
import { isOutsideError } from '../../../shared/reasons/outside.ts';
import type { Output } from '../../autoscale/autoscale.ts';
import type { BuildPlace } from '../../build/build-options.ts';
import { checkBuild } from '../../build/io/build-files.ts';
import type { BuildLog } from '../../build/io/build-log.ts';
import type { ServiceBuilder } from '../../build/io/service-builder.ts';
import { yamlText } from '../../files/io/yaml-file.ts';
import { readProject } from '../../project/io/read-project.ts';
import { buildsOfCompose, type ComposeBuild } from '../load/builds.ts';

/** Builds each service that has `build:`. Returns a Compose file that lists the services that run the resulting images. */
export async function composeBuild(
  build: ServiceBuilder,
  file: string,
  projectName: string | undefined,
): Promise<Output> {
  const files = await readProject([file], ['*']);
  const name = projectName ?? files.name;
  const { tree, reading, variables } = files.load(ALL_COMPOSE, name);
  const builds = reading(() => buildsOfCompose(tree, name, variables));
  if (builds.length === 0) throw new Error(`${file}: no service has a build section`);
  const images = await builtImages(build, builds, 'cluster');
  const users = usersOfBuilds(withBuiltImages(tree, builds, images, ALL_COMPOSE), images);
  const services = Object.fromEntries([...users].map(([service, image]) => [service, { image }]));
  return { json: { services }, text: await yamlText({ services }) };
}

/** Runs a build for the named services. */
type BuildRunner = (
  services: readonly string[],
  build: (log?: BuildLog) => Promise<string[]>,
) => Promise<string[]>;

/** Runs the builds one at a time, and returns the image references by service name. */
export async function builtImages(
  build: ServiceBuilder,
  builds: readonly ComposeBuild[],
  place: BuildPlace,
  run: BuildRunner = (_, start) => start(),
): Promise<ReadonlyMap<string, string>> {
  const refusals = await buildRefusals(builds, place);
  if (refusals.length > 0) throw new Error(refusals.join('\n'));
  const images = new Map<string, string>();
  // Services that share a `build` section get the same image, even with `no_cache`.
  const groups = Map.groupBy(builds, ({ bases, options }) => JSON.stringify([bases, options]));
  for (const group of groups.values()) {
    const { bases, options } = group[0] as ComposeBuild;
    const built = Object.entries(bases).map(([name, base]) => [
      name,
      `docker-image://${images.get(base)}`,
    ]);
    const contexts = { ...options.contexts, ...Object.fromEntries(built) };
    const repositories = [...new Set(group.map(({ repository }) => repository))];
    const references = await run(
      group.map(({ service }) => service),
      (log) => build(repositories, { ...options, contexts }, log),
    ).catch(withMissingFileHint);
    for (const { service, repository } of group)
      images.set(service, references[repositories.indexOf(repository)] ?? '');
  }
  return images;
}

/** Adds the remedy to the builder's error for a missing source of `COPY` or `ADD`, whose wording is BuildKit's. */
function withMissingFileHint(error: unknown): never {
  if (!isOutsideError('copy-source-missing', messageOf(error))) throw error;
  const hint =
    'The file must be in the build context or in the stage of --from, and not excluded by .dockerignore.';
  throw new Error(`${messageOf(error)}\n${hint}`, { cause: error });
}

/** Returns a message for each build that cannot start. */
export async function buildRefusals(
  builds: readonly ComposeBuild[],
  place: BuildPlace,
): Promise<string[]> {
  const refusals = builds.map(({ service, options }) =>
    checkBuild(options, place).then(
      () => [],
      (error: unknown) => [`cannot build service ${service}: ${messageOf(error)}`],
    ),
  );
  return (await Promise.all(refusals)).flat();
}
