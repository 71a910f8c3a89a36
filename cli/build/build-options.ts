import type { Flags, Values } from '../command-line/command.ts';
import { contextPathOf } from '../files/io/local-system.ts';

/** Flags shared by all commands that build an image. */
export const BUILD_FLAGS = {
  file: {
    value: 'FILE',
    about: 'Path of the Dockerfile in the build context (default: Dockerfile)',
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

export type BuildOptions = Readonly<{
  /** The build context: a directory, or the URL of a repository, an archive or a Dockerfile. */
  directory: string;
  dockerfile: string;
  tags: readonly string[];
  args: Readonly<Record<string, string | null>>;
  labels: Readonly<Record<string, string>>;
  target: string;
  noCache: boolean;
  pull: boolean;
  /** The platform that a Compose service requests. Only local builds use it. */
  platform?: string;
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
  };
}

/** Parses a build argument. `KEY` without `=VALUE` takes its value from the environment. */
function argument(text: string): [string, string | null] {
  const equals = text.indexOf('=');
  return equals < 0
    ? [text, process.env[text] ?? null]
    : [text.slice(0, equals), text.slice(equals + 1)];
}

/** Reports whether a build context is a URL that the daemon fetches. */
export function isRemoteContext(directory: string): boolean {
  return /^[\w+]+:\/\/|^git@|^github\.com\//.test(directory);
}
