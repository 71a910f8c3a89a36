// How well each node suits a floating address, and what a planned stop of a node waits for.

import {
  type AddressReport,
  AddressStatus,
  type FloatingAddress,
} from '../../../shared/gen/shoal/v1/address.ts';
import type { Cluster, ClusterSpec, Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { isCordoned, phaseOf, recordIn } from '../../../shared/maintenance/plan.ts';
import type { ReadView } from '../../store/types.ts';
import { isDrained } from '../nodes/node-state.ts';
import { isUp, workingProxies } from './serving.ts';

/** An address moves only to a node with a lower rank. */
export const RANK = {
  fit: 0,
  drained: 1,
  restarting: 2,
  faulty: 3,
  rebooting: 4,
  unfit: 5,
} as const;

export type Standing = Readonly<{
  id: string;
  name: string;
  rank: number;
  /** Why the node is faulty or unfit, or an empty string. */
  fault: string;
  /** Undefined while shoald restarts, and on a node of an older version. Such a node keeps an address, but receives none. */
  report: AddressReport | undefined;
  /** True if the open maintenance plan has finished with the node, so that an address need not move again. */
  isMaintained: boolean;
}>;

/** Returns the addresses that the leader may move. */
export function activeAddresses(view: Pick<ReadView, 'cluster'>): FloatingAddress[] {
  return view.cluster()?.spec?.floating?.addresses.filter(({ suspended }) => !suspended) ?? [];
}

/** Returns the change that keeps a restored cluster away from the addresses, which the original cluster can still use. */
export function suspendedAddresses({ floating }: ClusterSpec): Partial<ClusterSpec> {
  const addresses = floating?.addresses.map((one) => ({ ...one, suspended: true }));
  return addresses ? { floating: { addresses } } : {};
}

export function addressStatusOf(cluster: Cluster | undefined, address: string): AddressStatus {
  const stored = cluster?.floating.find((one) => one.address === address);
  return stored ?? AddressStatus.fromPartial({ address });
}

/** Returns the addresses that have worked at least once, and that visitors can therefore be sent to. */
export function claimedAddresses(view: Pick<ReadView, 'cluster'>): FloatingAddress[] {
  return activeAddresses(view).filter(
    ({ address }) => addressStatusOf(view.cluster(), address).isClaimed,
  );
}

/** Returns the standing of each node. `changed` replaces the stored node with its ID. */
export function standingsOf(view: ReadView, address: string, changed?: Node): Standing[] {
  const reportOf = ({ description }: Node) =>
    description?.floating?.addresses.find((one) => one.address === address);
  const working = new Set(workingProxies(view, (node) => !reportOf(node)?.obstacle));
  const { plan } = view.cluster()?.maintenance ?? {};
  return [...view.sorted('node')].map((stored) => {
    const node = stored.id === changed?.id ? changed : stored;
    const [report, record] = [reportOf(node), plan && recordIn(plan, node)];
    const obstacle = isUp(node) ? report?.obstacle : 'the node is down';
    const fault = report?.isGatewaySilent
      ? 'its gateway does not respond'
      : working.size > 0 && !working.has(stored) && 'it lacks a working proxy or a path to a node';
    const isRestarting =
      ['installing', 'verifying'].includes(phaseOf(record)) ||
      (record?.releasesAddresses && plan?.state === 'running');
    const rank = Math.max(
      obstacle ? RANK.unfit : RANK.fit,
      isCordoned(node) ? RANK.rebooting : RANK.fit,
      fault ? RANK.faulty : RANK.fit,
      isRestarting ? RANK.restarting : RANK.fit,
      isDrained(node) ? RANK.drained : RANK.fit,
    );
    return {
      id: node.id,
      name: node.description?.hostname || node.id,
      rank,
      fault: obstacle || fault || '',
      report,
      isMaintained: phaseOf(record) === 'done',
    };
  });
}

/** Returns the nodes to which the address would move from a node of this rank. */
export function betterThan(rank: number, standings: readonly Standing[]): Standing[] {
  return standings.filter((one) => one.report !== undefined && one.rank < rank);
}

/** Returns why visitors of a floating address still reach a node that is about to stop, or undefined. */
export function addressWait(view: ReadView, node: Node): string | undefined {
  if (!isUp(node)) return undefined;
  for (const { address } of activeAddresses(view)) {
    const { holderId, previousId, problem } = addressStatusOf(view.cluster(), address);
    if (previousId === node.id) return `the node finishes its connections to ${address}`;
    if (holderId !== node.id) continue;
    const standings = standingsOf(view, address, node);
    const rank = standings.find(({ id }) => id === node.id)?.rank ?? RANK.fit;
    if (betterThan(rank, standings).length > 0)
      return `the address ${address} has not moved yet${problem && ` (${problem})`}`;
  }
  return undefined;
}
