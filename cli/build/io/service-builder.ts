import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MISSING_PATH, type ServiceImageQuery } from '../../../shared/docker/api/service-images.ts';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import { UsageError } from '../../command-line/arguments.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { warn } from '../../output/io/output.ts';
import type { BuildOptions } from '../build-options.ts';
import { nodePlatforms } from '../node-platform.ts';
import { buildAndPin, buildOnCluster } from './build.ts';
import { uploadImage } from './image-upload.ts';
import { LocalDocker } from './local-docker.ts';

/**
 * Builds the image of a service and stores it on the daemon. The tag is a prefix of the image's ID, so services restart
 * only if the image changed. The returned reference includes the digest, which lets other nodes pull the image.
 */
export type ServiceBuilder = (repository: string, options: BuildOptions) => Promise<string>;

/**
 * Returns the builder for the value of `--build-on`. The cluster removes a disposable image when no service or release
 * needs it.
 */
export function serviceBuilder(
  engine: Engine,
  place = 'cluster',
  { isDisposable = false } = {},
): ServiceBuilder {
  const nameOf = (repo: string): ServiceImageQuery => ({
    repo,
    ...(isDisposable && { disposable: '1' }),
  });
  if (place !== 'cluster' && place !== 'local') {
    throw new UsageError(`invalid --build-on "${place}": expected cluster or local`);
  }
  let canUpload: Promise<boolean> | undefined;
  return async (repository, options) => {
    canUpload ??= acceptsUploads(engine);
    if (await canUpload)
      return (place === 'local' ? buildLocally : buildOnCluster)(
        engine,
        nameOf(repository),
        options,
      );
    if (place === 'cluster') return buildAndPin(engine, repository, options);
    throw new Error('--build-on local requires Shoal 0.3.0 on the manager: upgrade the cluster');
  };
}

async function buildLocally(
  engine: Engine,
  name: ServiceImageQuery,
  options: BuildOptions,
): Promise<string> {
  const repository = name.repo;
  const platform = options.platform ?? (await clusterPlatform(engine, repository));
  const docker = await LocalDocker.open(
    (address) => address === engine.url || /^(ssh|https):/.test(address),
  );
  const directory = await mkdtemp(join(tmpdir(), 'shoal-image-'));
  try {
    const image = await docker.build(repository, options, platform, directory);
    return await uploadImage(engine, name, image);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

async function clusterPlatform(engine: Engine, repository: string): Promise<string> {
  const [first, ...others] = nodePlatforms(await engine.get<NodeJson[]>('/nodes'));
  if (first === undefined) throw new Error('no node has reported its platform yet: try again');
  if (others.length > 0) {
    warn(
      `building ${repository} for ${first}, so it cannot run on the ${others.join(' and ')} nodes: to choose a platform, set "platform" in the service`,
    );
  }
  return first;
}

async function acceptsUploads(engine: Engine): Promise<boolean> {
  try {
    await engine.post(MISSING_PATH, {});
    return true;
  } catch (error) {
    if (error instanceof EngineError && error.status === 404) return false;
    throw error;
  }
}
