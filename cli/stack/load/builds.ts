import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import { splitReference } from '../../../shared/docker/reference.ts';
import { STACK_IMAGE_LABEL } from '../../../shared/labels/names.ts';
import { inDockerOrder } from '../../../shared/model/service/list-order.ts';
import { hostsOf, ulimitsOf } from '../../../shared/project/compose/read-service.ts';
import {
  Entry,
  invalidValue,
  PlaceError,
  type Tree,
} from '../../../shared/project/compose/reader.ts';
import { defaultImageName } from '../../../shared/project/resolve/built-images.ts';
import type { Project } from '../../../shared/project/resolve/client.ts';
import type { BuildOptions, BuildSecret } from '../../build/build-options.ts';
import { contextPathOf } from '../../files/io/local-system.ts';

/** The `build:` section of a Compose service. */
export type ComposeBuild = Readonly<{
  service: string;
  repository: string;
  /** The names that `docker compose build` gives the image. */
  names: readonly string[];
  /** Maps the name of an additional context to the service whose image it is. */
  bases: Readonly<Record<string, string>>;
  options: BuildOptions;
}>;

type Variables = Readonly<Record<string, string | undefined>>;

/**
 * Returns the builds of a Compose file whose variables and relative paths are already resolved. A build follows the
 * builds that it uses as contexts. An image is named after `image:`, or PROJECT-SERVICE by default. Throws PlaceError.
 */
export function buildsOfCompose(tree: Tree, project: string, variables: Variables): ComposeBuild[] {
  const file = new Entry(tree, '');
  const services = file.at('services');
  const builds = (services.isGiven ? services.entries : [])
    .filter(([, settings]) => settings.at('build').isGiven)
    .map(([service]) => buildOf(file, service, project, variables));
  const ordered = new Set<ComposeBuild>();
  const add = (build: ComposeBuild, users: readonly ComposeBuild[]): void => {
    if (ordered.has(build)) return;
    if (users.includes(build)) {
      const path = `services.${build.service}.build.additional_contexts`;
      throw new PlaceError(path, 'the builds use each other as contexts in a cycle');
    }
    const bases = Object.values(build.bases);
    for (const base of builds) if (bases.includes(base.service)) add(base, [...users, build]);
    ordered.add(build);
  };
  for (const build of builds) add(build, []);
  return [...ordered];
}

function buildOf(
  file: Entry,
  service: string,
  project: string,
  variables: Variables,
): ComposeBuild {
  const settings = file.at('services').at(service);
  const given = settings.at('build');
  const build =
    typeof given.value === 'string' ? new Entry({ context: given.value }, given.path) : given;
  const text = (key: string) => (build.at(key).isGiven ? build.at(key).text : '');
  const texts = (key: string) => (build.at(key).isGiven ? build.at(key).texts : []);
  const flag = (key: string) => build.at(key).isGiven && build.at(key).flag;
  const pairs = (key: string) => (build.at(key).isGiven ? build.at(key).pairs : []);
  if (text('dockerfile') !== '' && text('dockerfile_inline') !== '') {
    const { path } = build.at('dockerfile_inline');
    throw new PlaceError(path, 'cannot be combined with dockerfile: remove one of the two keys');
  }
  const { contexts, bases } = contextsOf(build.at('additional_contexts'), file.at('services'));
  const options: BuildOptions = {
    directory: text('context') || '.',
    dockerfile: contextPathOf(text('dockerfile') || 'Dockerfile'),
    inlineDockerfile: text('dockerfile_inline'),
    tags: [],
    args: Object.fromEntries(
      pairs('args').map(([name, value]) => [name, value ?? variables[name] ?? null]),
    ),
    labels: Object.fromEntries(pairs('labels').map(([name, value]) => [name, value ?? ''])),
    target: text('target'),
    noCache: flag('no_cache'),
    noCacheStages: texts('no_cache_filter'),
    pull: flag('pull'),
    platforms: settings.at('platform').isGiven ? settings.at('platform').texts : texts('platforms'),
    network: text('network'),
    extraHosts: build.at('extra_hosts').isGiven
      ? hostsOf(build.at('extra_hosts')).map(([name, address]) => `${name}:${address}`)
      : [],
    shmSizeBytes: build.at('shm_size').isGiven ? build.at('shm_size').bytes : 0,
    ulimits: build.at('ulimits').isGiven
      ? inDockerOrder({ Ulimits: ulimitsOf(build.at('ulimits')) }).Ulimits
      : [],
    secrets: secretsOf(build.at('secrets'), file.at('secrets'), variables),
    contexts,
    ssh: pairs('ssh').map(([id, path]) => (path ? `${id}=${path}` : id)),
    entitlements: [...texts('entitlements'), ...(flag('privileged') ? ['security.insecure'] : [])],
  };
  const image = settings.at('image');
  const name = image.isGiven ? image.text : defaultImageName(project, service);
  const repository = splitReference(name).name;
  return { service, repository, names: [name, ...texts('tags')], bases, options };
}

/** Separates the contexts that other builds produce. A service that is not built contributes its `image`. */
function contextsOf(given: Entry, services: Entry) {
  const [contexts, bases]: [[string, string][], [string, string][]] = [[], []];
  for (const [name, source = ''] of given.isGiven ? given.pairs : []) {
    const [, service] = /^service:(.*)$/s.exec(source) ?? [];
    if (source === '' || source.startsWith('oci-layout://')) {
      const expected = `a directory, a URL, docker-image://IMAGE or service:NAME for "${name}"`;
      throw invalidValue(given.path, expected, source);
    }
    if (service === undefined) contexts.push([name, source]);
    else if (services.at(service).at('build').isGiven) bases.push([name, service]);
    else if (services.at(service).at('image').isGiven)
      contexts.push([name, `docker-image://${services.at(service).at('image').text}`]);
    else throw invalidValue(given.path, `an enabled service of the file: "${service}" is not one`);
  }
  return { contexts: Object.fromEntries(contexts), bases: Object.fromEntries(bases) };
}

function secretsOf(given: Entry, declared: Entry, variables: Variables): BuildSecret[] {
  return (given.isGiven ? given.list : []).map((entry): BuildSecret => {
    const isShort = typeof entry.value === 'string';
    const key = (isShort ? entry : entry.at('source')).text;
    const id = (!isShort && entry.at('target').isGiven && entry.at('target').text) || key;
    const at = (source: string) => declared.at(key).at(source);
    if (at('file').isGiven) return { id, file: at('file').text };
    if (at('content').isGiven) return { id, value: at('content').text };
    // As in Compose, a variable that is not set gives an empty secret.
    if (at('environment').isGiven) return { id, value: variables[at('environment').text] ?? '' };
    throw invalidValue(
      entry.path,
      `a secret that is declared under "secrets" with file or environment: "${key}" is not one`,
    );
  });
}

/** Returns the builds of a project. The file can name a build after the project, even if the stack has another name. */
export function buildsOf(
  { tree, reading, variables, storedFile }: Project,
  stack: string,
  projectName: string,
): readonly ComposeBuild[] {
  const withStored = (secret: BuildSecret): BuildSecret => {
    const data = 'file' in secret ? storedFile?.(secret.file) : undefined;
    return data ? { id: secret.id, value: Buffer.from(data).toString() } : secret;
  };
  const builds = reading(() => buildsOfCompose(tree, stack, variables)).map((build) => ({
    ...build,
    options: { ...build.options, secrets: (build.options.secrets ?? []).map(withStored) },
  }));
  return builds.map((build) =>
    build.names[0] === defaultImageName(stack, build.service)
      ? { ...build, names: [...build.names, defaultImageName(projectName, build.service)] }
      : build,
  );
}

/** Returns the current image of each service with `build:`, or its repository name if it is not deployed yet. */
export function currentImages(
  builds: readonly ComposeBuild[],
  stack: string,
  specs: readonly ServiceSpecJson[],
): ReadonlyMap<string, string> {
  const images = new Map(specs.map(({ Name, Labels }) => [Name, Labels?.[STACK_IMAGE_LABEL]]));
  return new Map(
    builds.map(({ service, repository }) => [
      service,
      images.get(`${stack}_${service}`) ?? repository,
    ]),
  );
}
