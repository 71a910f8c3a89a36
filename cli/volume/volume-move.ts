import type { NodeJson, ServiceJson, TaskJson } from '../../shared/docker/api/swarm.ts';
import type { VolumeLocationJson } from '../../shared/docker/api/volume-location.ts';
import { formatBinarySize } from '../../shared/docker/size.ts';
import { hostnameOf } from '../output/hostname.ts';

/** The response of `GET /nodes/NODE/volumes/NAME/state`. */
export type VolumeStateJson = Readonly<{
  Present: boolean;
  Labels: Readonly<Record<string, string>>;
  Folder: boolean;
  Empty: boolean;
  /** For an outdated copy, the node that its data moved to. */
  MovedTo?: string;
  UsedBytes: number;
  FreeBytes: number;
  Users: readonly Readonly<{ ID: string; Name: string; Running: boolean }>[];
}>;

/** The result of querying a node about a volume. `state` is absent if the node did not respond. */
export type VolumeQueryResult = Readonly<{
  node: NodeJson;
  state?: VolumeStateJson;
  error?: string;
}>;

/** Finds a node by ID or hostname. If there is none, throws an Error that lists the cluster's nodes. */
export function findNode(nodes: readonly NodeJson[], reference: string): NodeJson {
  const byId = nodes.find(({ ID }) => ID === reference);
  const named = nodes.filter((node) => hostnameOf(node) === reference);
  if (named.length > 1)
    throw new Error(`multiple nodes have the hostname ${reference}: use a node ID`);
  const found = byId ?? named[0];
  if (found !== undefined) return found;
  const known = nodes.map(hostnameOf).sort().slice(0, 10).join(', ');
  throw new Error(`node ${reference} not found (available nodes: ${known})`);
}

/** Returns the record of the copy to move, or undefined if that copy has no record. */
export function chooseRecord(
  records: readonly VolumeLocationJson[],
  nodes: readonly NodeJson[],
  from: string | undefined,
): VolumeLocationJson | undefined {
  if (from !== undefined) return records.find(({ NodeID }) => NodeID === findNode(nodes, from).ID);
  const used = records.filter(({ Services }) => Services.length > 0);
  const [first, second] = (used.length > 0 ? used : records).filter(({ NodeID }) => NodeID !== '');
  if (second === undefined) return first;
  const names = records.map(({ NodeName }) => NodeName).join(', ');
  throw new Error(
    `multiple nodes have a volume named ${second.Volume}: select one with --from: ${names}`,
  );
}

/** Returns the node that has the volume. Throws unless exactly one node has it. */
export function chooseSource(
  volume: string,
  results: readonly VolumeQueryResult[],
): VolumeQueryResult {
  const having = results.filter(({ state }) => state?.Present);
  const [first] = having;
  const silent = results.flatMap(({ node, error }) =>
    error === undefined ? [] : [`${hostnameOf(node)} (${error})`],
  );
  if (first === undefined) {
    const caveat = silent.length === 0 ? '' : `; these nodes did not respond: ${silent.join(', ')}`;
    throw new Error(`volume ${volume} not found on any other node${caveat}`);
  }
  if (having.length === 1) return first;
  const names = having.map(({ node }) => hostnameOf(node)).join(', ');
  throw new Error(`multiple nodes have a volume named ${volume}: select one with --from: ${names}`);
}

/** Throws an Error with the reason if the volume cannot be moved between the two nodes. */
export function checkMove(volume: string, from: VolumeQueryResult, to: VolumeQueryResult): void {
  const [source, target] = [from, to].map(({ node }) => hostnameOf(node));
  for (const { node, error } of [from, to]) {
    if (error !== undefined) throw new Error(`cannot query node ${hostnameOf(node)}: ${error}`);
  }
  if (!from.state?.Present) throw new Error(`volume ${volume} not found on node ${source}`);
  if (!from.state.Folder) {
    throw new Error(
      `cannot move volume ${volume}: its files are on a device or managed by a plugin`,
    );
  }
  if (to.state === undefined) return;
  const { Empty, Folder, Users, FreeBytes } = to.state;
  if (!Empty || !Folder) {
    throw new Error(
      `volume ${volume} already exists on node ${target} and is not empty: remove the volume from that node first`,
    );
  }
  if (Users.length > 0) {
    const names = Users.map(({ Name }) => Name).join(', ');
    throw new Error(`volume ${volume} on node ${target} is in use by containers: ${names}`);
  }
  if (from.state.UsedBytes >= FreeBytes) {
    const [needed, free] = [from.state.UsedBytes, FreeBytes].map((bytes) =>
      formatBinarySize(bytes, ' '),
    );
    throw new Error(
      `not enough free space on ${target}: volume ${volume} needs ${needed}, but only ${free} is available`,
    );
  }
}

type Mounting = TaskJson['Spec'];

function mounts(volume: string, { ContainerSpec }: Mounting): boolean {
  return (ContainerSpec?.Mounts ?? []).some((m) => m.Type === 'volume' && m.Source === volume);
}

/**
 * Returns the IDs of the services that mount the volume and have a task on the node or a task that is not yet assigned.
 */
export function servicesUsing(
  volume: string,
  nodeId: string,
  tasks: readonly TaskJson[],
): string[] {
  const ids = tasks
    .filter(
      ({ Spec, NodeID, DesiredState }) =>
        ['running', 'ready'].includes(DesiredState) &&
        (!NodeID || NodeID === nodeId) &&
        mounts(volume, Spec),
    )
    .map(({ ServiceID = '' }) => ServiceID);
  return [...new Set(ids)];
}

/** Returns the services that mount the volume but have zero replicas. Their next tasks can start on any node. */
export function idleServices(volume: string, services: readonly ServiceJson[]): string[] {
  return services
    .filter(({ Spec }) => Spec.Mode.Replicated?.Replicas === 0 && mounts(volume, Spec.TaskTemplate))
    .map(({ Spec }) => Spec.Name);
}

/**
 * Returns the running containers that use the volume and are not tasks, so that no service would restart them
 * elsewhere.
 */
export function standaloneUsers({ Users }: VolumeStateJson, tasks: readonly TaskJson[]): string[] {
  const ofTasks = new Set(tasks.map(({ Status }) => Status.ContainerStatus?.ContainerID));
  return Users.filter(({ ID, Running }) => Running && !ofTasks.has(ID)).map(({ Name }) => Name);
}
