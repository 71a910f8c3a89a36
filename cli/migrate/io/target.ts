import { extract } from 'tar-stream';
import type { ContainerInspectJson } from '../../../shared/docker/api/container.ts';
import type {
  ImageJson,
  InfoJson,
  NetworkJson,
  VolumeJson,
} from '../../../shared/docker/api/engine.ts';
import type { FileJson, NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import type { VolumeOverviewJson } from '../../../shared/docker/api/volume-overview.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { warn } from '../../output/io/output.ts';
import { volumePath } from '../../volume/io/volume-file.ts';
import { namesOf } from '../image-names.ts';
import type { DockerSnapshot, NodeVolume, ShoalSnapshot, ShoalVolume } from '../snapshots.ts';

/** Reads the objects that already exist in Shoal. Only the volumes that Docker also has are inspected. */
export async function readShoalSnapshot(
  engine: Engine,
  old: Pick<DockerSnapshot, 'volumes' | 'nodes'>,
): Promise<ShoalSnapshot> {
  const info = await engine.get<InfoJson>('/info');
  const isManager = info.Swarm.LocalNodeState === 'active' && info.Swarm.ControlAvailable;
  const ofCluster = async <T>(path: string) => (isManager ? await engine.get<T[]>(path) : []);
  const images = await engine.get<ImageJson[]>('/images/json');
  const listed = await engine.get<{ Id: string }[]>('/containers/json?all=1');
  return {
    hostname: info.Name,
    isManager,
    isWorker: !isManager && info.Swarm.LocalNodeState !== 'inactive',
    logDriver: info.LoggingDriver,
    nodes: await ofCluster<NodeJson>('/nodes'),
    services: await ofCluster<ServiceJson>('/services'),
    networks: await engine.get<NetworkJson[]>('/networks'),
    configs: await ofCluster<FileJson>('/configs'),
    secrets: await ofCluster<FileJson>('/secrets'),
    containers: await Promise.all(
      listed.map(({ Id }) => engine.get<ContainerInspectJson>(`/containers/${Id}/json`)),
    ),
    volumes: await readVolumes(engine, new Set(old.volumes.map(({ Name }) => Name))),
    nodeVolumes: isManager && old.nodes.length > 1 ? await readNodeVolumes(engine) : [],
    images: new Set(images.flatMap((image) => [image.Id, ...namesOf(image)])),
  };
}

async function readNodeVolumes(engine: Engine): Promise<NodeVolume[]> {
  const { Volumes, Warnings } = await engine.get<VolumeOverviewJson>(
    '/cluster/volumes?skipSizes=1',
  );
  for (const warning of Warnings) warn(warning);
  return Volumes.filter(({ ID, Copy }) => ID === '' && Copy !== 'outdated').flatMap((row) =>
    row.Nodes.map(({ Hostname: hostname }) => ({
      name: row.Name,
      hostname,
      labels: row.Labels,
      isExternal: row.External === true,
    })),
  );
}

type VolumesResponse = Readonly<{ Volumes: readonly VolumeJson[] | null }>;

async function readVolumes(
  engine: Engine,
  names: ReadonlySet<string>,
): Promise<ReadonlyMap<string, ShoalVolume>> {
  const { Volumes: all } = await engine.get<VolumesResponse>('/volumes');
  const { Volumes: unused } = await engine.get<VolumesResponse>('/volumes', { dangling: ['true'] });
  const free = new Set((unused ?? []).map(({ Name }) => Name));
  const found = new Map<string, ShoalVolume>();
  for (const { Name, Labels, Driver, Options, CreatedAt: createdAt, ClusterVolume } of all ?? []) {
    // A cluster volume is not a copy of the Docker volume. Creating the copy then fails because the name is taken.
    if (!names.has(Name) || ClusterVolume !== undefined) continue;
    const isDirectory = Driver === 'local' && Object.keys(Options ?? {}).length === 0;
    const isEmpty = isDirectory && (await repeat(() => hasNoFiles(engine, Name)));
    found.set(Name, { labels: Labels ?? {}, isEmpty, isUsed: !free.has(Name), createdAt });
  }
  return found;
}

/**
 * Reports whether a volume is empty. Reads at most two entries of its archive, the first of which is the volume's
 * directory.
 */
async function hasNoFiles(engine: Engine, name: string): Promise<boolean> {
  const answer = await engine.stream(volumePath(name));
  const entries = answer.pipe(extract());
  answer.on('error', (error) => entries.destroy(error));
  let count = 0;
  try {
    for await (const entry of entries) {
      count++;
      if (count > 1) break;
      entry.resume();
    }
  } finally {
    answer.destroy();
  }
  return count < 2;
}
