import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MAX_ALSO, type ServiceImageQuery } from '../../../shared/docker/api/service-images.ts';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { warn } from '../../output/io/output.ts';
import type { BuildOptions, BuildPlace } from '../build-options.ts';
import { nodePlatforms } from '../node-platform.ts';
import { buildOnCluster } from './build.ts';
import { type BuildLog, FULL_LOG } from './build-log.ts';
import { uploadImage } from './image-upload.ts';
import { LocalDocker, localName } from './local-docker.ts';

/**
 * Builds an image and stores it on the daemon in each repository. The tag is a prefix of the image's ID, so services restart
 * only if the image changed. The returned references include the digest, which lets other nodes pull the image.
 */
export type ServiceBuilder = (
  repositories: readonly string[],
  options: BuildOptions,
  log?: BuildLog,
) => Promise<string[]>;

/**
 * Returns the builder for the value of `--build-on`. The cluster removes a disposable image when no service or release
 * needs it.
 */
export function serviceBuilder(
  engine: Engine,
  place: BuildPlace = 'cluster',
  { isDisposable = false } = {},
): ServiceBuilder {
  const nameOf = (repo: string): ServiceImageQuery => ({
    repo,
    ...(isDisposable && { disposable: '1' }),
  });
  /** Maps the images of earlier local builds, as contexts, to their names in the local Docker. */
  const localContexts = new Map<string, string>();
  /** Returns the references for at least the first repository. */
  const build = async (
    [repository = '', ...also]: readonly string[],
    given: BuildOptions,
    log: BuildLog,
  ): Promise<string[]> => {
    const options = {
      ...given,
      platforms: await preferredPlatforms(engine, given.platforms, place),
    };
    if (place === 'cluster') return buildOnCluster(engine, nameOf(repository), also, options, log);
    const contexts = Object.fromEntries(
      Object.entries(options.contexts).map(([name, url]) => [name, localContexts.get(url) ?? url]),
    );
    const image = await buildLocally(engine, nameOf(repository), { ...options, contexts });
    localContexts.set(`docker-image://${image}`, `docker-image://${localName(repository)}`);
    return [image];
  };
  return async (repositories, given, log = FULL_LOG) => {
    const images: string[] = [];
    while (images.length < repositories.length) {
      const left = repositories.slice(images.length, images.length + 1 + MAX_ALSO);
      // A build whose manager is lost starts again on the next one.
      const operation = { subject: `the build of ${left[0]}` };
      images.push(...(await repeat(() => build(left, given, log), operation)));
    }
    return images;
  };
}

/**
 * Orders platforms by the number of nodes that have them. Returns none if the cluster builds for one of them by default,
 * because a build with an explicit platform can have another image ID.
 */
async function preferredPlatforms(
  engine: Engine,
  platforms: readonly string[],
  place: BuildPlace,
): Promise<readonly string[]> {
  if (platforms.length === 0) return platforms;
  const ofNodes = nodePlatforms(await engine.get<NodeJson[]>('/nodes'));
  const matching = ofNodes.flatMap((each) =>
    platforms.filter((platform) => `${platform}/`.startsWith(`${each}/`)),
  );
  const isDefault = place === 'cluster' && ofNodes.length === 1 && matching.length > 0;
  return isDefault ? [] : [...new Set([...matching, ...platforms])];
}

async function buildLocally(
  engine: Engine,
  name: ServiceImageQuery,
  options: BuildOptions,
): Promise<string> {
  const repository = name.repo;
  const platform = options.platforms[0] ?? (await clusterPlatform(engine, repository));
  const docker = await LocalDocker.open(
    (address) => address === engine.url || /^(ssh|https):/.test(address),
  );
  const directory = await mkdtemp(join(tmpdir(), 'shoal-image-'));
  try {
    const image = await docker.build(repository, options, platform, directory, engine.signal);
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
