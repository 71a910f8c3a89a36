import { execFile, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import { promisify } from 'node:util';
import { isRemoteContext } from '../../../shared/docker/build-context.ts';
import { messageOf } from '../../../shared/errors.ts';
import { warn } from '../../output/io/output.ts';
import { passBuildArgs, passSecrets } from '../build-arg-passing.ts';
import type { BuildOptions } from '../build-options.ts';
import { readSavedImage, type SavedImage } from './saved-image.ts';

/** Returns the name under which Docker keeps the last build of a repository, which retains its cache. */
export const localName = (repository: string): string => `${repository}:shoal`;

/** The Docker daemon of the client's machine, used through the `docker` command. */
export class LocalDocker {
  readonly #env: NodeJS.ProcessEnv;

  private constructor(env: NodeJS.ProcessEnv) {
    this.#env = env;
  }

  /**
   * Selects the daemon that `docker` uses. Both clients read the same settings, so these can point to the cluster. In that
   * case DOCKER_HOST is ignored first, and then the current context.
   */
  static async open(isCluster: (address: string) => boolean): Promise<LocalDocker> {
    const {
      DOCKER_HOST: host,
      DOCKER_TLS_VERIFY: _,
      DOCKER_CERT_PATH: __,
      ...others
    } = process.env;
    if (host && !isCluster(host)) return new LocalDocker(process.env);
    const current = new LocalDocker(others);
    const format = '{{.Endpoints.docker.Host}}';
    const address = await current.#output(['context', 'inspect', '--format', format]);
    return isCluster(address) ? new LocalDocker({ ...others, DOCKER_CONTEXT: 'default' }) : current;
  }

  /** Builds an image and saves it in `directory`. */
  async build(
    repository: string,
    options: BuildOptions,
    platform: string,
    directory: string,
    signal?: AbortSignal,
  ): Promise<SavedImage> {
    // Another deployment can move the lasting tag before this image is saved.
    const tag = `${repository}:shoal-${randomUUID()}`;
    const tags = ['--tag', localName(repository), '--tag', tag];
    const { flags, env } = passBuildArgs(options.args, this.#env);
    const secrets = passSecrets(options.secrets);
    const files = buildArguments(await withDockerfileIn(directory, options));
    const args = ['build', '--platform', platform, ...tags, ...flags, ...secrets.flags, ...files];
    const build = spawn('docker', args, {
      env: { ...env, ...secrets.env },
      stdio: ['ignore', 2, 2],
      signal,
    });
    await succeeded(build, 'build');
    try {
      const save = spawn('docker', ['save', tag], {
        env: this.#env,
        stdio: ['ignore', 'pipe', 'inherit'],
        signal,
      });
      const exit = succeeded(save, 'save');
      const image = readSavedImage(save.stdout, directory);
      await Promise.allSettled([exit, image]);
      // A failure of Docker explains a truncated archive, and an unreadable archive explains a broken pipe.
      if (save.exitCode) await exit;
      return await image;
    } finally {
      await this.#output(['rmi', tag]).catch((error: unknown) => warn(messageOf(error)));
    }
  }

  async #output(args: readonly string[]): Promise<string> {
    try {
      return (await promisify(execFile)('docker', args, { env: this.#env })).stdout.trim();
    } catch (cause) {
      throw startError(cause);
    }
  }
}

/** Writes an inline Dockerfile to `directory`. */
async function withDockerfileIn(directory: string, options: BuildOptions): Promise<BuildOptions> {
  if (options.inlineDockerfile === '') return options;
  const dockerfile = join(directory, 'Dockerfile');
  await writeFile(dockerfile, options.inlineDockerfile);
  return { ...options, dockerfile };
}

function buildArguments(options: BuildOptions): string[] {
  const { directory, dockerfile, labels, target, noCache, pull, network, shmSizeBytes } = options;
  const each = (flag: string, values: readonly string[]) => values.flatMap((one) => [flag, one]);
  const pairs = (map: Readonly<Record<string, string>>) =>
    Object.entries(map).map(([key, value]) => `${key}=${value}`);
  const isRelative = !isRemoteContext(directory) && !isAbsolute(dockerfile);
  return [
    ...['--file', isRelative ? join(directory, dockerfile) : dockerfile],
    ...each('--label', pairs(labels)),
    ...each('--build-context', pairs(options.contexts)),
    ...each('--no-cache-filter', options.noCacheStages),
    ...each('--add-host', options.extraHosts),
    ...each(
      '--ulimit',
      options.ulimits.map(({ Name, Soft, Hard }) => `${Name}=${Soft}:${Hard}`),
    ),
    ...each('--ssh', options.ssh),
    ...each('--allow', options.entitlements),
    ...(network === '' ? [] : ['--network', network]),
    ...(shmSizeBytes === 0 ? [] : ['--shm-size', String(shmSizeBytes)]),
    ...(target === '' ? [] : ['--target', target]),
    ...(noCache ? ['--no-cache'] : []),
    ...(pull ? ['--pull'] : []),
    ...['--', directory],
  ];
}

async function succeeded(child: ReturnType<typeof spawn>, command: string): Promise<void> {
  const [code, signal] = await once(child, 'exit').catch((cause: unknown) => {
    throw startError(cause);
  });
  if (code !== 0)
    throw new Error(`"docker ${command}" failed with ${signal ?? `exit code ${code}`}`);
}

function startError(cause: unknown): unknown {
  if ((cause as NodeJS.ErrnoException).code !== 'ENOENT') return cause;
  return new Error(
    '--build-on local requires the docker command: install Docker, or build on the cluster',
    { cause },
  );
}
