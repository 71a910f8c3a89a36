// Reads what an edit of a stack starts from.

import type { ClusterVolumeBody } from '../../docker/api/cluster-volume.ts';
import type { NetworkJson, VolumeJson } from '../../docker/api/engine.ts';
import type { GitSourceJson } from '../../docker/api/git.ts';
import type { ReleaseJson } from '../../docker/api/release.ts';
import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { FileJson } from '../../docker/api/swarm.ts';
import { yamlText } from '../compose/io/yaml.ts';
import { meaningOfSpec } from '../compose/meaning.ts';
import { isTree, type Tree } from '../compose/reader.ts';
import { writeStack } from '../compose/write-stack.ts';
import { liveSpecs } from '../preview/io/rollback.ts';
import type { ClusterApi } from '../steps/apply.ts';
import { followedBranch, stackPath } from '../steps/release.ts';
import { clusterVolumesIn } from '../steps/volume-steps.ts';
import { type Source, sourceWith } from './source.ts';

export type Deployed = Readonly<{
  stack: string;
  newest: ReleaseJson | undefined;
  /** The release that the stack runs, with its specs. It is the newest one, unless its services have rolled back. */
  release: ReleaseJson | undefined;
  live: readonly ServiceSpecJson[];
  /** The files of `release`, if they still describe the stack. */
  stored: Source | undefined;
  /** The names of the networks by their IDs. */
  networks: ReadonlyMap<string, string>;
  existingNetworks: readonly NetworkJson[];
  files: Readonly<Record<'secret' | 'config', readonly FileJson[]>>;
  volumes: readonly ClusterVolumeBody[];
  /** The branch that the stack follows. */
  git: GitSourceJson | undefined;
}>;

export async function readDeployed(api: ClusterApi, stack: string): Promise<Deployed> {
  const [[newest, release], live, networks, secret, config, { Volumes }, git] = await Promise.all([
    readReleases(api, stack),
    liveSpecs(api, stack),
    api.get<NetworkJson[]>('/networks'),
    api.get<FileJson[]>('/secrets'),
    api.get<FileJson[]>('/configs'),
    api.get<{ Volumes: VolumeJson[] }>('/volumes'),
    followedBranch(api, stack),
  ]);
  return {
    stack,
    newest,
    release,
    live,
    stored: release && !isReplaced(release, live) ? release.Source : undefined,
    networks: new Map(networks.map(({ Id, Name }) => [Id, Name])),
    existingNetworks: networks,
    files: { secret, config },
    volumes: clusterVolumesIn(Volumes),
    git,
  };
}

/** Returns the newest release and the one that the stack runs, or nothing if the stack has no releases. */
async function readReleases(api: ClusterApi, stack: string): Promise<ReleaseJson[]> {
  const path = `${stackPath(stack)}/releases`;
  const [newest] = await api.get<ReleaseJson[]>(path);
  if (newest === undefined) return [];
  const number = newest.RevertedTo ?? newest.Number;
  const release = await api.get<ReleaseJson>(`${path}/${number}?specs=1&source=1`);
  return [newest, { ...release, Modified: newest.Modified }];
}

/** Reports whether `docker stack deploy` has applied other files since a release, which removes the label of the meaning. */
function isReplaced(
  { Services, Modified }: ReleaseJson,
  live: readonly ServiceSpecJson[],
): boolean {
  return live.some((spec) => {
    const recorded = Services.find(({ Name }) => Name === spec.Name)?.Spec;
    const wasCompose = recorded !== undefined && meaningOfSpec(recorded) !== 'swarm';
    return wasCompose && meaningOfSpec(spec) === 'swarm' && Modified.includes(spec.Name);
  });
}

const CONDITIONS: Readonly<Record<string, string>> = {
  started: 'service_started',
  healthy: 'service_healthy',
  completed: 'service_completed_successfully',
};

/** Returns a source that describes the running services, with the dependencies of their release. */
export function generatedSource({ stack, live, networks, volumes, release }: Deployed): Source {
  const file = writeStack(live, stack, (id) => networks.get(id) ?? id, volumes);
  const services = isTree(file.services) ? file.services : {};
  const keyOf = (name: string) => name.slice(stack.length + 1);
  const withNeeds = (key: string, service: unknown): unknown => {
    const needs = (release?.Needs ?? [])
      .filter(({ Service, On }) => keyOf(Service) === key && Object.hasOwn(services, keyOf(On)))
      .map(({ On, Until, Optional }) => [
        keyOf(On),
        { condition: CONDITIONS[Until], ...(Optional && { required: false }) },
      ]);
    return needs.length === 0
      ? service
      : { ...(service as Tree), depends_on: Object.fromEntries(needs) };
  };
  const entries = Object.entries(services).map(([key, service]) => [key, withNeeds(key, service)]);
  return sourceWith(yamlText({ ...file, services: Object.fromEntries(entries) }), true);
}
