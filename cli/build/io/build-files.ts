// Finds and reads the local files of a build, other than the content of its contexts.
import { readFile, realpath, stat } from 'node:fs/promises';
import { isAbsolute, relative, resolve } from 'node:path';
import { isRemoteContext } from '../../../shared/docker/build-context.ts';
import { fileReason } from '../../../shared/text/io/text-file.ts';
import { slashed } from '../../files/io/local-system.ts';
import { noteRead } from '../../files/io/read-observer.ts';
import type { BuildOptions, BuildPlace, BuildSecret } from '../build-options.ts';

export type Dockerfile = Readonly<{
  /** The path in the context's archive. */
  name: string;
  /** The local path of the ignore file that belongs to this Dockerfile. The file does not have to exist. */
  ignorePath?: string;
  /** Set if the Dockerfile is not a file of the context, and must be added to the archive. */
  content?: Uint8Array;
}>;

const ADDED_DOCKERFILE = '.shoal.Dockerfile';

/** Throws if a local file of the build is missing, or if the build needs a feature that `place` lacks. */
export async function checkBuild(options: BuildOptions, place: BuildPlace): Promise<void> {
  const { directory, inlineDockerfile, contexts, secrets, ssh } = options;
  if (place === 'cluster' && ssh.length > 0)
    throw new Error('the cluster cannot use your SSH keys: use --build-on local');
  if (place === 'cluster' && inlineDockerfile !== '' && isRemoteContext(directory))
    throw new Error('the cluster cannot build a URL with dockerfile_inline: use --build-on local');
  for (const context of [directory, ...Object.values(contexts)])
    if (!isRemoteContext(context)) await checkContext(context);
  await dockerfileOf(options);
  for (const secret of secrets) await secretContent(secret);
}

export async function checkContext(directory: string): Promise<void> {
  noteRead(directory);
  const found = await stat(directory).catch(cannotRead(`build context ${directory}`));
  if (!found.isDirectory()) throw new Error(`build context ${directory} is not a directory`);
}

/** Locates the Dockerfile of a build. It can be outside of the context, also through a symbolic link. */
export async function dockerfileOf({
  directory,
  dockerfile,
  inlineDockerfile,
}: BuildOptions): Promise<Dockerfile> {
  if (isRemoteContext(directory)) return { name: dockerfile };
  if (inlineDockerfile !== '')
    return { name: ADDED_DOCKERFILE, content: Buffer.from(inlineDockerfile) };
  await checkContext(directory);
  const path = resolve(directory, dockerfile);
  noteRead(path);
  // Docker also accepts the default name in lower case.
  const real = await realpath(path)
    .catch(() => realpath(path.replace(/(?<=[\\/])Dockerfile$/, 'dockerfile')))
    .catch(cannotRead(path));
  const name = slashed(relative(await realpath(directory), real));
  const ignorePath = `${path}.dockerignore`;
  const isOrdinary = name === slashed(relative(directory, path));
  if (isOrdinary && !name.startsWith('../') && !isAbsolute(name)) return { name, ignorePath };
  const content = await readFile(real).catch(cannotRead(path));
  return { name: ADDED_DOCKERFILE, ignorePath, content };
}

export async function secretContent(secret: BuildSecret): Promise<Buffer> {
  if ('value' in secret) return Buffer.from(secret.value);
  noteRead(secret.file);
  return readFile(secret.file).catch(cannotRead(`secret ${secret.id} from ${secret.file}`));
}

function cannotRead(what: string): (cause: unknown) => never {
  return (cause) => {
    throw new Error(`cannot read ${what}: ${fileReason(cause)}`, { cause });
  };
}
