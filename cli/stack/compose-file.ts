import { Entry, invalidValue, type Tree } from '../../shared/compose/reader.ts';
import { splitReference } from '../../shared/docker/reference.ts';
import type { BuildOptions } from '../build/build-options.ts';
import { contextPathOf } from '../files/io/local-system.ts';

/** The `build:` section of a Compose service. */
export type ComposeBuild = Readonly<{ service: string; repository: string; options: BuildOptions }>;

const KEYS = ['context', 'dockerfile', 'args', 'target', 'no_cache', 'pull', 'labels'];
/** These keys affect only the speed of a build, not its result. */
const CACHE_KEYS = ['cache_from', 'cache_to'];

/**
 * Returns the builds of a Compose file whose variables and relative paths are already resolved. An image is named after
 * `image:`, or PROJECT-SERVICE by default. Throws PlaceError for invalid settings and for settings that only `docker
 * compose` supports.
 */
export function buildsOfCompose(
  file: Tree,
  project: string,
  variables: Readonly<Record<string, string | undefined>>,
): ComposeBuild[] {
  const services = new Entry(file, '').at('services');
  return (services.isGiven ? services.entries : []).flatMap(
    ([service, settings]): ComposeBuild[] => {
      const given = settings.at('build');
      if (!given.isGiven) return [];
      const build =
        typeof given.value === 'string' ? new Entry({ context: given.value }, given.path) : given;
      const unknown = build.entries.find(
        ([key]) => ![...KEYS, ...CACHE_KEYS].includes(key) && !key.startsWith('x-'),
      );
      if (unknown)
        throw invalidValue(
          unknown[1].path,
          'unsupported build option: use "docker compose build" instead',
        );
      const text = (key: string, other = '') =>
        build.at(key).isGiven ? build.at(key).text : other;
      const flag = (key: string) => build.at(key).isGiven && build.at(key).flag;
      const pairs = (key: string) => (build.at(key).isGiven ? build.at(key).pairs : []);
      const options = {
        directory: text('context', '.'),
        dockerfile: contextPathOf(text('dockerfile', 'Dockerfile')),
        tags: [],
        args: Object.fromEntries(
          pairs('args').map(([name, value]) => [name, value ?? variables[name] ?? null]),
        ),
        labels: Object.fromEntries(pairs('labels').map(([name, value]) => [name, value ?? ''])),
        target: text('target'),
        noCache: flag('no_cache'),
        pull: flag('pull'),
        ...(settings.at('platform').isGiven && { platform: settings.at('platform').text }),
      };
      const image = settings.at('image').isGiven ? settings.at('image').text : '';
      const repository = image === '' ? `${project}-${service}` : splitReference(image).name;
      return [{ service, repository, options }];
    },
  );
}
