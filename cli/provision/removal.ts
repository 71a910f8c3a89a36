import type { ContainerJson } from '../../shared/docker/api/container.ts';
import type { NodeLossJson } from '../../shared/docker/api/maintenance.ts';
import type { NodeJson, TaskJson } from '../../shared/docker/api/swarm.ts';
import type { VolumeLocationJson } from '../../shared/docker/api/volume-location.ts';
import type { VolumeOverviewJson } from '../../shared/docker/api/volume-overview.ts';
import { SSH_ADDRESS_LABEL, TASK_ID_LABEL } from '../../shared/labels/names.ts';
import { isDataPath } from '../../shared/model/volume/classify.ts';
import { isSsh, type KnownServer } from '../engine/cluster-tie.ts';
import { hostnameOf } from '../output/hostname.ts';
import { type DatedTask, slotOf, taskLine } from '../service/replacements.ts';

/** The states of a task that does not have both a node and its image. */
const UNPREPARED = ['new', 'allocated', 'pending', 'assigned', 'accepted', 'preparing', 'rejected'];

/**
 * Finds a node by its ID, host name, address or SSH address. `servers` are the user's own addresses of the nodes, and
 * `resolved` is the reference without SSH aliases. Throws unless exactly one node matches.
 */
export function findNode(
  nodes: readonly NodeJson[],
  reference: string,
  servers: readonly KnownServer[] = [],
  resolved?: string,
): NodeJson {
  const [node, ...more] = matchingNodes(nodes, resolved ?? reference, servers);
  if (node === undefined) throw new Error(`node ${reference} not found: see "shoal node ls"`);
  if (more.length === 0) return node;
  const choices = [node, ...more].map(({ ID, Status }) => `${ID} (${Status.State})`).join(', ');
  throw new Error(`several nodes match ${reference}: use the node's ID, one of ${choices}`);
}

/**
 * Returns the former entry of a reinstalled host. That is the older of exactly two nodes that match, if it is down and the
 * newer one is ready.
 */
export function formerEntry(
  nodes: readonly NodeJson[],
  reference: string,
  servers: readonly KnownServer[] = [],
): NodeJson | undefined {
  const matches = matchingNodes(nodes, reference, servers);
  const [former, current] = ['down', 'ready'].map((state) =>
    matches.find(({ Status }) => Status.State === state),
  );
  if (matches.length !== 2 || former === undefined || current === undefined) return undefined;
  return Date.parse(former.CreatedAt ?? '') < Date.parse(current.CreatedAt ?? '')
    ? former
    : undefined;
}

export function hasNode(
  nodes: readonly NodeJson[],
  reference: string,
  servers: readonly KnownServer[],
): boolean {
  return matchingNodes(nodes, reference, servers).length > 0;
}

function matchingNodes(
  nodes: readonly NodeJson[],
  reference: string,
  servers: readonly KnownServer[],
): NodeJson[] {
  const hostOf = (address: string) => address.replace(/^(ssh:\/\/)?(.*@)?/, '');
  const host = hostOf(reference);
  const rules: readonly ((node: NodeJson) => boolean)[] = [
    ({ ID }) => ID === reference,
    ({ Description, Spec }) => [Description.Hostname, Spec.Name].includes(reference),
    ({ ID, Spec }) =>
      [
        ...servers.flatMap(({ nodeId, address }) => (nodeId === ID ? address : [])),
        Spec.Labels?.[SSH_ADDRESS_LABEL] ?? '',
      ].some((address) => isSsh(address) && hostOf(address) === host),
    ({ Status }) => Status.Addr === host,
  ];
  return rules.map((rule) => nodes.filter(rule)).find(({ length }) => length) ?? [];
}

/**
 * Returns the addresses at which the daemon of a node might respond. `managers` are those of the current context, and `own`
 * are the user's addresses of this node.
 */
export function addressesToTry(
  node: NodeJson,
  reference: string,
  managers: readonly string[],
  own: readonly string[] = [],
): string[] {
  const given = /^ssh:\/\/|@/.test(reference) ? reference.replace(/^(ssh:\/\/)?/, 'ssh://') : '';
  const ofSsh = [given, ...own, node.Spec.Labels?.[SSH_ADDRESS_LABEL] ?? ''];
  return [...new Set([...ofSsh.filter(isSsh), ...(node.ManagerStatus ? managers : [])])];
}

/** Returns why the cluster cannot do without a node. The managers check the quorum again at the demotion. */
export function quorumProblem(nodes: readonly NodeJson[], node: NodeJson): string | undefined {
  if (node.ManagerStatus === undefined) return undefined;
  const others = nodes.filter(({ ID, ManagerStatus }) => ID !== node.ID && ManagerStatus);
  if (others.length === 0) {
    return 'it is the last manager. Add another one first, or run "shoal node leave --force" on it to delete the cluster';
  }
  const reachable = others.filter(
    ({ ManagerStatus }) => ManagerStatus?.Reachability === 'reachable',
  );
  if (reachable.length > others.length / 2) return undefined;
  return `only ${reachable.length} of the ${others.length} other managers are reachable, so the cluster would lose its quorum. Start or remove the unreachable managers first`;
}

/**
 * Returns a line for each volume whose data the cluster would lose with the node. Before a drain, `locations` has the
 * node's records, and the volumes that the drain moves are left out. After the drain, it must be empty. `containers`
 * are the node's containers, which identify its anonymous volumes.
 */
export function stayingVolumes(
  node: NodeJson,
  { Volumes, NodeWarnings = [] }: Omit<VolumeOverviewJson, 'NodeID'>,
  locations: readonly VolumeLocationJson[],
  containers: readonly ContainerJson[],
): string[] {
  const name = hostnameOf(node);
  const unknown = NodeWarnings.flatMap(({ NodeID, Warning }) =>
    NodeID === node.ID ? Warning : [],
  );
  const staying = Volumes.flatMap(({ Name, Nodes, Copy, Unwritten }) => {
    const role = Nodes.find(({ ID }) => ID === node.ID)?.Role;
    if (role === undefined || role === 'attached' || Copy === 'outdated') return [];
    if (role !== 'local') return [`replicated volume ${Name} has one of its copies there`];
    const record = locations.find(({ Volume, NodeID }) => Volume === Name && NodeID === node.ID);
    if (Unwritten && !record?.Services.length) return [];
    const isMounted = containers.some(
      ({ State, Mounts }) => State === 'running' && Mounts?.some((mount) => mount.Name === Name),
    );
    if ((Copy === 'not current' || Copy === 'left behind') && !isMounted)
      return [
        `volume ${Name} has data there that its services do not use, and that can be newer. To continue with that data, run "shoal node activate ${name}" and "shoal volume use ${Name} ${name}". To delete it, run "shoal volume rm --node ${name} ${Name}"`,
      ];
    if (record === undefined) return [unmovedVolumeLine(Name, containers)];
    if (record.Services.length === 0) return [`volume ${Name} is not used by any service`];
    if (['follow', 'prefer'].includes(record.Policy)) return [];
    return [`volume ${Name} has the policy "${record.Policy}"`];
  });
  return [...unknown, ...staying];
}

/** Describes a volume that no drain moves. The name of an anonymous volume is random, so the line names its container. */
function unmovedVolumeLine(volume: string, containers: readonly ContainerJson[]): string {
  const isAnonymous = /^[0-9a-f]{64}$/.test(volume);
  const subject = `${isAnonymous ? 'anonymous ' : ''}volume ${volume}`;
  const users = containers.filter(({ Mounts }) => Mounts?.some(({ Name }) => Name === volume));
  const standalone = users.find(({ Labels }) => Labels?.[TASK_ID_LABEL] === undefined);
  if (standalone) return `${subject} belongs to container ${standalone.Names[0]?.slice(1)}`;
  if (isAnonymous && users[0])
    return `${subject} is deleted with task ${users[0].Names[0]?.slice(1)}`;
  return `${subject} does not move with a task`;
}

/** Returns the host paths to which the tasks of a node can have written. Without the leader's answer, `tasks` decide. */
export function writtenPaths(loss: NodeLossJson | undefined, tasks: readonly TaskJson[]): string[] {
  const paths =
    loss?.Data.flatMap(({ Kind, Name }) => (Kind === 'path' ? Name : [])) ??
    tasks
      .flatMap(({ Spec }) => Spec.ContainerSpec?.Mounts ?? [])
      .flatMap(({ Type = 'bind', Source = '', ReadOnly }) =>
        Type === 'bind' && !ReadOnly && isDataPath(Source) ? Source : [],
      );
  return [...new Set(paths)];
}

/** Returns a line for each of the `writtenPaths` of a node's tasks, and for each host path to which its standalone containers can write. */
export function stayingBinds(
  paths: readonly string[],
  containers: readonly ContainerJson[],
): string[] {
  const ofTasks = paths.map((path) => ({ path, user: 'a task' }));
  const ofContainers = containers
    .filter(({ Labels }) => Labels?.[TASK_ID_LABEL] === undefined)
    .flatMap(({ Names: [name = ''], Mounts }) =>
      (Mounts ?? [])
        .filter(({ Type, RW, Source }) => Type === 'bind' && RW && isDataPath(Source))
        .map(({ Source }) => ({ path: Source, user: `container ${name.slice(1)}` })),
    );
  const lines = [...ofTasks, ...ofContainers].map(
    ({ path, user }) => `${path} is a writable bind mount of ${user}`,
  );
  return [...new Set(lines)];
}

/**
 * Returns the slots whose tasks must be replaced on other nodes, including those that an earlier drain has stopped. The
 * tasks of global services have no slot and no replacement.
 */
export function slotsToReplace(nodeId: string, tasks: readonly DatedTask[]): Set<string> {
  const replicas = tasks.filter(({ Slot }) => Slot !== undefined);
  const started = replicas
    .filter(({ NodeID, Status }) => NodeID && !UNPREPARED.includes(Status.State))
    .sort((a, b) => Date.parse(a.CreatedAt) - Date.parse(b.CreatedAt));
  const latest = new Map(started.map((task) => [slotOf(task), task]));
  const current = replicas.filter(({ DesiredState }) => DesiredState === 'running');
  return new Set(
    [...latest.values(), ...current].filter(({ NodeID }) => NodeID === nodeId).map(slotOf),
  );
}

/** Returns a line for each task in `slots` that should run, but has no node or no image yet. */
export function waitingReplacements(
  slots: ReadonlySet<string>,
  tasks: readonly TaskJson[],
  serviceNames: ReadonlyMap<string, string>,
): string[] {
  return tasks
    .filter((task) => slots.has(slotOf(task)) && ['running', 'ready'].includes(task.DesiredState))
    .filter(({ Status }) => UNPREPARED.includes(Status.State))
    .map((task) => taskLine(task, serviceNames));
}
