import { UsageError } from '../command-line/arguments.ts';
import type { Flags, Values } from '../command-line/command.ts';
import { contextPathOf } from '../files/io/local-system.ts';

/** Flags shared by all commands that build an image. */
export const BUILD_FLAGS = {
  file: {
    value: 'FILE',
    about: 'Path of the Dockerfile, relative to the build context (default: Dockerfile)',
  },
  'build-arg': { value: 'KEY=VALUE', many: true, about: 'Set a build-time variable' },
  target: { value: 'STAGE', about: 'Set the target build stage' },
  'no-cache': { about: 'Do not use the build cache' },
  pull: { about: 'Always attempt to pull newer versions of the base images' },
} as const satisfies Flags;

/** The flag of the commands that build the images of services. */
export const BUILD_ON_FLAG = {
  'build-on': {
    value: 'PLACE',
    about:
      'Where to build images: cluster (default), or local to use Docker on this machine and upload the missing layers',
  },
} as const satisfies Flags;

export type BuildPlace = 'cluster' | 'local';

export function parseBuildPlace(place = 'cluster'): BuildPlace {
  if (place === 'cluster' || place === 'local') return place;
  throw new UsageError(`invalid --build-on "${place}": expected cluster or local`);
}

/** A secret for `RUN --mount=type=secret`. */
export type BuildSecret = Readonly<{ id: string } & ({ file: string } | { value: string })>;

export type BuildOptions = Readonly<{
  /** The build context: a directory, or the URL of a repository, an archive or a Dockerfile. */
  directory: string;
  dockerfile: string;
  /** The text of the Dockerfile. If it is not empty, `dockerfile` is ignored. */
  inlineDockerfile: string;
  tags: readonly string[];
  args: Readonly<Record<string, string | null>>;
  labels: Readonly<Record<string, string>>;
  target: string;
  noCache: boolean;
  noCacheStages: readonly string[];
  pull: boolean;
  /** The platforms that the image is allowed to have, or none for any. The image is built for one of them. */
  platforms: readonly string[];
  network: string;
  /** Entries for `/etc/hosts`, as NAME:ADDRESS. */
  extraHosts: readonly string[];
  /** The size of `/dev/shm`, or 0 for the default. */
  shmSizeBytes: number;
  ulimits: readonly Readonly<{ Name: string; Soft: number; Hard: number }>[];
  secrets: readonly BuildSecret[];
  /** The additional contexts by name. Each is a directory, a URL or `docker-image://IMAGE`. */
  contexts: Readonly<Record<string, string>>;
  /** The values of `docker build --ssh`. Only local builds support them. */
  ssh: readonly string[];
  /** The values of `docker build --allow`. The cluster's builder does not need them. */
  entitlements: readonly string[];
  /** Selects the files, by their real paths, that get the modes of their Git commit instead of their own. */
  isCommitted?: (path: string) => boolean;
}>;

export function buildOptions(
  directory: string,
  flags: Values<typeof BUILD_FLAGS>,
  tags: readonly string[] = [],
): BuildOptions {
  return {
    directory,
    dockerfile: contextPathOf(flags.file ?? 'Dockerfile'),
    tags,
    args: Object.fromEntries((flags['build-arg'] ?? []).map(argument)),
    labels: {},
    target: flags.target ?? '',
    noCache: flags['no-cache'] ?? false,
    pull: flags.pull ?? false,
    ...{ inlineDockerfile: '', noCacheStages: [], platforms: [], network: '', extraHosts: [] },
    ...{ shmSizeBytes: 0, ulimits: [], secrets: [], contexts: {}, ssh: [], entitlements: [] },
  };
}

/** Parses a build argument. `KEY` without `=VALUE` takes its value from the environment. */
function argument(text: string): [string, string | null] {
  const equals = text.indexOf('=');
  return equals < 0
    ? [text, process.env[text] ?? null]
    : [text.slice(0, equals), text.slice(equals + 1)];
}
