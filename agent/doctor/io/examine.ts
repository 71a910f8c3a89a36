import { release } from 'node:os';
import type { Clock } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import { type Node, NodeRole } from '../../../shared/gen/shoal/v1/objects.ts';
import type { TlsIdentity } from '../../../shared/pki/identity.ts';
import type { ClusterNode, HostCheck } from '../types.ts';
import { diskOf, isClockSynchronized } from './host-check.ts';
import { reachManagers } from './managers.ts';
import { overlayPaths } from './overlay-paths.ts';

type Standing = Readonly<{
  localState: 'inactive' | 'active' | 'locked' | 'error';
  error?: string | undefined;
  remoteManagers: readonly Readonly<{ address: string }>[];
  warnings: readonly string[];
}>;

export type ExamineDeps = Readonly<{
  stateDir: string;
  membership: Readonly<{ standing: () => Standing }>;
  networks: Readonly<{ warnings: readonly string[] }>;
  /** All nodes of the cluster; undefined where this host is no manager. */
  nodes: (signal: AbortSignal) => Promise<readonly Node[] | undefined>;
  identity: () => Promise<TlsIdentity | undefined>;
  clock: Clock;
}>;

/** Gathers what `findings` judges. */
export async function examineHost(deps: ExamineDeps, signal: AbortSignal): Promise<HostCheck> {
  const { warnings } = deps.membership.standing();
  const [disk, isSynchronized, cluster] = await Promise.all([
    diskOf(deps.stateDir),
    isClockSynchronized(),
    clusterCheck(deps, signal),
  ]);
  return {
    kernelVersion: release(),
    disk,
    isClockSynchronized: isSynchronized,
    warnings: [...warnings, ...deps.networks.warnings, ...cluster.warnings],
    cluster: cluster.check,
  };
}

async function clusterCheck(
  { membership, nodes: listNodes, identity, clock }: ExamineDeps,
  signal: AbortSignal,
): Promise<{ check: HostCheck['cluster']; warnings: readonly string[] }> {
  const { error, localState, remoteManagers } = membership.standing();
  if (localState === 'inactive') return { check: undefined, warnings: [] };
  if (error !== undefined) return { check: undefined, warnings: [error] };
  const own = await identity();
  if (localState === 'locked' || own === undefined) {
    return {
      check: { isLocked: true, managers: [], overlay: [], nodes: undefined },
      warnings: [],
    };
  }
  const addresses = remoteManagers.map(({ address }) => address);
  const warnings: string[] = [];
  const [managers, overlay, nodes] = await Promise.all([
    reachManagers(addresses, own, clock, signal),
    overlayPaths(),
    listNodes(signal).catch((error: unknown) => {
      warnings.push(`the nodes cannot be listed: ${messageOf(error)}`);
      return undefined;
    }),
  ]);
  return {
    check: { isLocked: false, managers, overlay, nodes: nodes && clusterNodes(nodes) },
    warnings,
  };
}

function clusterNodes(nodes: readonly Node[]): readonly ClusterNode[] {
  return nodes.map(({ spec, description, managerStatus }) => ({
    hostname: description?.hostname ?? '',
    isManager: spec?.role === NodeRole.MANAGER,
    isReachable: managerStatus?.reachable ?? false,
    version: description?.shoalVersion ?? 'an earlier version',
    overlayMtu: description?.overlayMtu ?? 0,
  }));
}
