import type { ContainerInspectJson } from '../../../shared/docker/api/container.ts';
import type {
  ImageJson,
  InfoJson,
  NetworkJson,
  VolumeJson,
} from '../../../shared/docker/api/engine.ts';
import type {
  FileJson,
  NodeJson,
  ServiceJson,
  TaskJson,
} from '../../../shared/docker/api/swarm.ts';
import { MIGRATE_HELPER_LABEL } from '../../../shared/labels/names.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { isNotFound } from '../../engine/io/engine.ts';
import { hostnameOf } from '../../output/hostname.ts';
import type { DockerSnapshot } from '../snapshots.ts';

type SwarmResponse = Readonly<{ DefaultAddrPool?: readonly string[] | null; SubnetSize?: number }>;

const isHelper = (labels: Readonly<Record<string, string>> | null | undefined) =>
  labels?.[MIGRATE_HELPER_LABEL] !== undefined;

/** Reads everything that can be migrated from Docker, without changing anything. */
export async function readDockerSnapshot(from: Engine): Promise<DockerSnapshot> {
  const info = await from.get<InfoJson>('/info');
  const { LocalNodeState: state, ControlAvailable: isManager } = info.Swarm;
  if (state !== 'active' && state !== 'inactive') {
    throw new Error(`cannot migrate while Docker's swarm state is "${state}": see "docker info"`);
  }
  const role = state === 'inactive' ? 'alone' : isManager ? 'manager' : 'worker';
  const cluster = role === 'manager' ? await readCluster(from) : NO_CLUSTER;
  const networks = await from.get<NetworkJson[]>('/networks');
  const listed =
    await from.get<{ Id: string; Labels: Record<string, string> }[]>('/containers/json?all=1');
  const containers: ContainerInspectJson[] = [];
  for (const { Id, Labels } of listed) {
    if (isHelper(Labels)) continue;
    const found = await ignoreNotFound(from.get<ContainerInspectJson>(`/containers/${Id}/json`));
    if (found !== undefined) containers.push(found);
  }
  const { Volumes } = await from.get<{ Volumes: VolumeJson[] | null }>('/volumes');
  return {
    ...cluster,
    hostname: info.Name,
    nodeId: info.Swarm.NodeID,
    role,
    logDriver: info.LoggingDriver,
    securityOptions: info.SecurityOptions ?? [],
    networks,
    networkNames: await networkNames(from, networks, cluster.services),
    containers,
    volumes: Volumes ?? [],
    images: await from.get<ImageJson[]>('/images/json'),
  };
}

const NO_CLUSTER = {
  nodes: [],
  services: [],
  hostsOf: new Map(),
  pools: { pools: [], subnetSize: 0 },
  configs: [],
  secrets: [],
} as const;

async function readCluster(from: Engine) {
  const nodes = await from.get<NodeJson[]>('/nodes');
  const services = await from.get<ServiceJson[]>('/services');
  const tasks = await from.get<TaskJson[]>('/tasks', { 'desired-state': ['running'] });
  const { DefaultAddrPool, SubnetSize } = await from.get<SwarmResponse>('/swarm');
  const hostnames = new Map(nodes.map((node) => [node.ID, hostnameOf(node)]));
  const hostsOf = new Map<string, string[]>();
  for (const { ServiceID = '', NodeID = '' } of tasks) {
    const hosts = hostsOf.get(ServiceID) ?? [];
    const host = hostnames.get(NodeID);
    if (host !== undefined && !hosts.includes(host)) hosts.push(host);
    hostsOf.set(ServiceID, hosts);
  }
  return {
    nodes,
    services: services.filter(({ Spec }) => !isHelper(Spec.Labels)),
    hostsOf,
    pools: { pools: DefaultAddrPool ?? [], subnetSize: SubnetSize ?? 0 },
    configs: await from.get<FileJson[]>('/configs'),
    secrets: await from.get<FileJson[]>('/secrets'),
  };
}

/**
 * Returns network names by ID. The swarm-scoped `host` and `bridge` networks are not listed, so they are inspected
 * individually.
 */
async function networkNames(
  from: Engine,
  networks: readonly NetworkJson[],
  services: readonly ServiceJson[],
): Promise<ReadonlyMap<string, string>> {
  const names = new Map(networks.map(({ Id, Name }) => [Id, Name]));
  const targets = services.flatMap(({ Spec }) =>
    [...(Spec.TaskTemplate.Networks ?? []), ...(Spec.Networks ?? [])].map(({ Target }) => Target),
  );
  for (const target of new Set(targets)) {
    if (names.has(target)) continue;
    const path = `/networks/${encodeURIComponent(target)}?scope=swarm`;
    const found = await ignoreNotFound(from.get<NetworkJson>(path));
    if (found !== undefined) names.set(target, found.Name);
  }
  return names;
}

/** Returns the result of a request, or undefined if the object was removed in the meantime. */
async function ignoreNotFound<T>(request: Promise<T>): Promise<T | undefined> {
  try {
    return await request;
  } catch (error) {
    if (isNotFound(error)) return undefined;
    throw error;
  }
}
