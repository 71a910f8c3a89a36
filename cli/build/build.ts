import { messageOf } from '../../shared/errors.ts';
import type { Flags, Values } from '../command-line/command.ts';
import type { Engine } from '../engine/io/engine.ts';
import { contextPathOf } from '../files/io/local-system.ts';
import { buildLogins } from '../image/io/registry-logins.ts';
import { printNote, warn } from '../output/io/output.ts';
import { contextTar, noFiles } from './io/context-tar.ts';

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

type Line = Readonly<{ stream?: string; aux?: { ID?: string }; error?: string }>;

/** Builds an image on the daemon, prints the build progress, and returns the image ID. */
export async function buildImage(engine: Engine, options: BuildOptions): Promise<string> {
  const query = new URLSearchParams({
    dockerfile: options.dockerfile,
    buildargs: JSON.stringify(options.args),
    labels: JSON.stringify(options.labels),
    target: options.target,
    ...(options.noCache && { nocache: '1' }),
    ...(options.pull && { pull: '1' }),
  });
  for (const tag of options.tags) query.append('t', tag);
  const isRemote = /^[\w+]+:\/\/|^git@|^github\.com\//.test(options.directory);
  if (isRemote) query.set('remote', options.directory);
  // Most builds need no credentials, so an unreadable configuration must not prevent them.
  const logins = await buildLogins().catch((error: unknown) => {
    warn(`building without registry credentials: ${messageOf(error)}`);
    return undefined;
  });
  const headers = logins === undefined ? {} : { 'x-registry-config': logins };
  const tar = isRemote ? noFiles() : await contextTar(options.directory, options.dockerfile);
  let id: string | undefined;
  for await (const text of engine.uploadLines(`/build?${query}`, tar, headers)) {
    const { stream, aux, error } = JSON.parse(text) as Line;
    if (error !== undefined) throw new Error(error);
    if (stream !== undefined) printNote(stream);
    id = aux?.ID ?? id;
  }
  if (id === undefined)
    throw new Error('the build finished, but the daemon did not return an image ID');
  return id;
}

/**
 * Builds an image and tags it with a prefix of its ID, so that services restart only if the image changed. The returned
 * reference includes the digest, which lets other nodes pull the image from this host.
 */
export async function buildAndPin(
  engine: Engine,
  repository: string,
  options: BuildOptions,
): Promise<string> {
  const id = await buildImage(engine, options);
  const tag = id.replace('sha256:', '').slice(0, 12);
  const query = new URLSearchParams({ repo: repository, tag });
  await engine.post(`/images/${id}/tag?${query}`);
  const name = `${repository}:${tag}`;
  const { Descriptor } = await engine.get<{ Descriptor: { digest: string } }>(
    `/distribution/${name}/json`,
  );
  return `${name}@${Descriptor.digest}`;
}
