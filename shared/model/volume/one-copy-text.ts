// Explains how one copy of a service's data limits its replicas. The plan, autoscaling and the status share this text.
import { PLACE_COPIES_LABEL } from '../../labels/names.ts';
import { isHostPath } from './bind-paths.ts';
import { isBindVolumeName } from './derived-volumes.ts';
import { dataText } from './left-data.ts';

/** A setting that keeps further replicas from running on the node with the data. */
export type OneCopyObstacle = 'host-port' | 'anti-affinity' | 'reservations';

export type OneCopyLimit = Readonly<{
  service: string;
  /** The name of the volume, or the host path. */
  source: string;
  obstacle?: OneCopyObstacle | undefined;
}>;

const CONSEQUENCES: Readonly<Record<OneCopyObstacle, string>> = {
  'host-port': ', where only one of them can publish its port in host mode',
  'anti-affinity': ', where its placement rules allow only one of them',
  reservations: ', and no node has the capacity for all their reservations',
};

/** A Compose file has no entry for the volume of a bind. */
const perNodeSetting = (source: string): string =>
  isHostPath(source) || isBindVolumeName(source)
    ? `the service label ${PLACE_COPIES_LABEL}=per-node`
    : '"x-copies: per-node"';

/**
 * Explains why replicas that already share a copy do not spread. A limit of replicas per node keeps them from sharing the node,
 * and `per-node` lets them leave the copy, so they need both. `choice` replaces the text about `per-node`.
 */
export function stayingText(
  { service, source, waits }: Readonly<{ service: string; source: string; waits: boolean }>,
  choice = `set ${perNodeSetting(source)}`,
): string {
  const stay = `the replicas of ${service} stay on the node with the copy of ${dataText(source)} that they share`;
  const spread = 'To start them on other nodes without that data, also';
  return waits
    ? `${stay}, so those above max_replicas_per_node wait. Remove that limit to keep them together. ${spread} ${choice}`
    : `${stay}, and only added replicas get their own. ${spread} set "max_replicas_per_node: 1"`;
}

export function oneCopyText({ service, source, obstacle }: OneCopyLimit): string {
  const choice = perNodeSetting(source);
  return `all replicas of ${service} run on the node that has ${dataText(source)}${obstacle ? CONSEQUENCES[obstacle] : ''}. To spread them, keep the files on a file server or in object storage, or set ${choice} if each node can have its own`;
}
