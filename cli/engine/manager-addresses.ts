// Decides how the addresses of a context follow the cluster's managers.
import type { DaemonIdentity } from '../../shared/docker/api/identity.ts';
import type { NodeJson } from '../../shared/docker/api/swarm.ts';
import { SSH_ADDRESS_LABEL } from '../../shared/labels/names.ts';
import { addressesOfNode, type ClusterTie, isForeign, isSsh } from './cluster-tie.ts';

/** The server of an address, after the user's SSH configuration and DNS have been applied. */
export type Resolved = Readonly<{ hosts: readonly string[]; user?: string | undefined }>;

export type Survey = Readonly<{
  /** The address of the manager that has listed `nodes`. */
  url: string;
  /** The cluster's managers. */
  nodes: readonly NodeJson[];
  /** The daemons that have responded to this command, by address. */
  seen: ReadonlyMap<string, DaemonIdentity>;
  resolved: ReadonlyMap<string, Resolved>;
}>;

type Tied = Readonly<{ managers: readonly string[]; tie: ClusterTie }>;
type Parts = Readonly<{ user?: string; host: string; port: string; path: string }>;

const PARTS = /^\w+:\/\/(?:(\w[\w.@+-]*)@)?(\[[\da-f:.]+\]|\w[\w.+-]*)(:\d+)?(\/[\w./+-]*)?$/i;

/**
 * Returns a context without the addresses of former managers, and with those of new ones. `unlisted` are the new managers
 * for which no address is known. The order stays, and so does an address whose node is unknown.
 */
export function followManagers(
  { managers, tie }: Tied,
  survey: Survey,
): Tied & Readonly<{ unlisted: readonly NodeJson[] }> {
  const nodeOf = new Map<string, NodeJson>();
  const kept = managers.filter((address) => {
    const daemon = survey.seen.get(address);
    if (daemon !== undefined && isForeign(tie, daemon)) return false;
    const node = managerAt(address, tie, survey);
    if (node !== undefined) nodeOf.set(address, node);
    const before = tie.servers.find((server) => server.address === address);
    const isFormer = daemon?.nodeId === '' || tie.managerIds.includes(before?.nodeId ?? '');
    return node !== undefined || !isFormer;
  });
  const unlisted: NodeJson[] = [];
  for (const node of survey.nodes) {
    if (tie.managerIds.includes(node.ID) || [...nodeOf.values()].includes(node)) continue;
    const own = isSsh(survey.url) ? addressesOfNode(tie, node.ID).find(isSsh) : undefined;
    const address = own ?? addressFor(node, survey);
    if (address === undefined) unlisted.push(node);
    // The old node of a reinstalled server has the same address as the new one.
    else if (!nodeOf.has(address) && (kept.includes(address) || !managers.includes(address)))
      nodeOf.set(address, managerAt(address, tie, survey) ?? node);
  }
  const isDropped = (address: string) => managers.includes(address) && !kept.includes(address);
  const servers = [
    ...tie.servers.filter(({ address }) => !nodeOf.has(address) && !isDropped(address)),
    ...[...nodeOf].map(([address, { ID, Status }]) => ({
      address,
      nodeId: ID,
      advertised: Status.Addr ?? '',
    })),
  ];
  return {
    managers: [...new Set([...kept, ...nodeOf.keys()])],
    tie: { ...tie, managerIds: survey.nodes.map(({ ID }) => ID), servers },
    unlisted,
  };
}

/** Returns the manager that an address reaches. A ready node takes precedence over an earlier one on the same server. */
export function managerAt(
  address: string,
  { servers }: ClusterTie,
  { nodes, seen, resolved }: Survey,
): NodeJson | undefined {
  const nodeId = seen.get(address)?.nodeId;
  if (nodeId) return nodes.find(({ ID }) => ID === nodeId);
  const before = servers.find((server) => server.address === address);
  const parts = partsOf(address);
  const hosts = [parts?.host, ...(resolved.get(address)?.hosts ?? [])].filter(Boolean);
  const isAtAddress = (node: NodeJson) => {
    const label = labelOf(node);
    // Several servers behind one router differ only in their SSH port.
    const isLabel =
      label && hosts.includes(label.host) && (!label.port || label.port === parts?.port);
    return isLabel || [...hosts, before?.advertised || undefined].includes(node.Status.Addr ?? '');
  };
  const candidates = [
    ...nodes.filter(({ ID }) => ID === before?.nodeId),
    ...nodes.filter(isAtAddress),
  ];
  return candidates.find(({ Status }) => Status.State === 'ready') ?? candidates[0];
}

/** Returns an address for a manager that has the same form as the address in use. */
function addressFor(node: NodeJson, { url, nodes, seen, resolved }: Survey): string | undefined {
  const used = partsOf(url);
  const current = nodes.find(({ ID }) => ID === seen.get(url)?.nodeId);
  if (used === undefined || current === undefined || !/^(ssh|https):/.test(url)) return undefined;
  const { hosts = [], user: login = used.user } = resolved.get(url) ?? {};
  // A stored label can be an SSH alias, which has no dot and works for only one user.
  const label = [labelOf(node)].find((parts) => /[.:]/.test(parts?.host ?? ''));
  // The advertised addresses can be on a private network, unless the client already uses one of them.
  const usesAdvertised = [used.host, ...hosts].includes(current.Status.Addr ?? '');
  const advertised = node.Status.Addr?.replace(/.*:.*/, '[$&]');
  const host = label?.host ?? (usesAdvertised ? advertised : undefined);
  if (!host) return undefined;
  if (!isSsh(url)) return `https://${host}${used.port}`;
  // A user who has a personal account on one manager has it on the others too.
  const user = label !== undefined && labelOf(current)?.user === login ? label.user : login;
  return `ssh://${user ? `${user}@` : ''}${host}${label?.port ?? used.port}${used.path}`;
}

function labelOf({ Spec }: NodeJson): Parts | undefined {
  return partsOf(Spec.Labels?.[SSH_ADDRESS_LABEL] ?? '');
}

function partsOf(address: string): Parts | undefined {
  const [, user, host, port = '', path = ''] = PARTS.exec(address) ?? [];
  if (host === undefined || Number(port.slice(1)) > 65_535) return undefined;
  return { host, port, path, ...(user !== undefined && { user }) };
}
