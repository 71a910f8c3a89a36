import { execFile, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { isAbsolute, join } from 'node:path';
import { promisify } from 'node:util';
import { messageOf } from '../../../shared/errors.ts';
import { warn } from '../../output/io/output.ts';
import { passBuildArgs } from '../build-arg-passing.ts';
import { type BuildOptions, isRemoteContext } from '../build-options.ts';
import { readSavedImage, type SavedImage } from './saved-image.ts';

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

  /** Builds an image and saves it in `directory`. Docker keeps the image as `REPOSITORY:shoal`, which retains its cache. */
  async build(
    repository: string,
    options: BuildOptions,
    platform: string,
    directory: string,
  ): Promise<SavedImage> {
    // Another deployment can move the lasting tag before this image is saved.
    const tag = `${repository}:shoal-${randomUUID()}`;
    const tags = ['--tag', `${repository}:shoal`, '--tag', tag];
    const { flags, env } = passBuildArgs(options.args, this.#env);
    const args = ['build', '--platform', platform, ...tags, ...flags, ...buildArguments(options)];
    await succeeded(spawn('docker', args, { env, stdio: ['ignore', 2, 2] }), 'build');
    try {
      const save = spawn('docker', ['save', tag], {
        env: this.#env,
        stdio: ['ignore', 'pipe', 'inherit'],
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

function buildArguments(options: BuildOptions): string[] {
  const { directory, dockerfile, labels, target, noCache, pull } = options;
  const isRelative = !isRemoteContext(directory) && !isAbsolute(dockerfile);
  return [
    ...['--file', isRelative ? join(directory, dockerfile) : dockerfile],
    ...Object.entries(labels).flatMap(([key, value]) => ['--label', `${key}=${value}`]),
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
