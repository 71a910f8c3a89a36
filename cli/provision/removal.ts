import type { NodeJson } from '../../shared/docker/api/swarm.ts';
import type { VolumeLocationJson } from '../../shared/docker/api/volume-location.ts';
import type { VolumeOverviewJson } from '../../shared/docker/api/volume-overview.ts';
import { ANONYMOUS_VOLUME_LABEL, SSH_ADDRESS_LABEL } from '../../shared/labels/names.ts';

/** Finds a node by its ID, host name, address or SSH address. Throws unless exactly one node matches. */
export function findNode(nodes: readonly NodeJson[], reference: string): NodeJson {
  const host = reference.replace(/^(ssh:\/\/)?(.*@)?/, '');
  const rules: readonly ((node: NodeJson) => boolean)[] = [
    ({ ID }) => ID === reference,
    ({ Description, Spec }) => [Description.Hostname, Spec.Name].includes(reference),
    ({ Spec }) => Spec.Labels?.[SSH_ADDRESS_LABEL]?.replace(/^ssh:\/\/(.*@)?/, '') === host,
    ({ Status }) => Status.Addr === host,
  ];
  const [node, ...more] =
    rules.map((rule) => nodes.filter(rule)).find(({ length }) => length) ?? [];
  if (node === undefined) throw new Error(`node ${reference} not found: see "shoal node ls"`);
  if (more.length > 0) throw new Error(`several nodes match ${reference}: use the node's ID`);
  return node;
}

/** Returns why the cluster cannot do without a node. The managers check the quorum again at the demotion. */
export function quorumProblem(nodes: readonly NodeJson[], node: NodeJson): string | undefined {
  if (node.ManagerStatus === undefined) return undefined;
  const others = nodes.filter(({ ID, ManagerStatus }) => ID !== node.ID && ManagerStatus);
  if (others.length === 0) {
    return 'it is the last manager. Add another one first, or run "shoal swarm leave --force" on it to delete the cluster';
  }
  const reachable = others.filter(
    ({ ManagerStatus }) => ManagerStatus?.Reachability === 'reachable',
  );
  if (reachable.length > others.length / 2) return undefined;
  return `only ${reachable.length} of the ${others.length} other managers are reachable, so the cluster would lose its quorum. Start or remove the unreachable managers first`;
}

/**
 * Returns a line for each volume whose data the cluster would lose with the node. Before a drain, `locations` has the
 * node's records, and the volumes that the drain moves are left out. After the drain, it must be empty.
 */
export function stayingVolumes(
  node: NodeJson,
  { Volumes, Warnings }: Omit<VolumeOverviewJson, 'NodeID'>,
  locations: readonly VolumeLocationJson[],
): string[] {
  const prefixes = [node.Description.Hostname, node.ID].map((name) => `node ${name}: `);
  const unknown = Warnings.filter((text) => prefixes.some((prefix) => text.startsWith(prefix)));
  const staying = Volumes.flatMap(({ Name, Nodes, Copy, Labels }) => {
    const role = Nodes.find(({ ID }) => ID === node.ID)?.Role;
    if (role === undefined || role === 'attached' || Copy === 'outdated') return [];
    if (role !== 'local') return [`replicated volume ${Name} has one of its copies there`];
    const record = locations.find(({ Volume, NodeID }) => Volume === Name && NodeID === node.ID);
    // An anonymous volume belongs to one container, and is not kept when its task is replaced.
    if (record === undefined && ANONYMOUS_VOLUME_LABEL in Labels) return [];
    if (record === undefined) return [`volume ${Name} does not move with a task`];
    if (record.Services.length === 0) return [`volume ${Name} is not used by any service`];
    if (['follow', 'prefer'].includes(record.Policy)) return [];
    return [`volume ${Name} has the policy "${record.Policy}"`];
  });
  return [...unknown, ...staying];
}
