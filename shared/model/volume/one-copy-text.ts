// Explains how one copy of a service's data limits its replicas. The plan, autoscaling and the status share this text.

/** A setting that keeps further replicas from running on the node with the data. */
export type OneCopyObstacle = 'host-port' | 'anti-affinity' | 'reservations';

export type OneCopyLimit = Readonly<{
  service: string;
  /** Such as `volume shop_media`. */
  data: string;
  obstacle?: OneCopyObstacle | undefined;
}>;

const CONSEQUENCES: Readonly<Record<OneCopyObstacle, string>> = {
  'host-port': ', where only one of them can publish its port in host mode',
  'anti-affinity': ', where its placement rules allow only one of them',
  reservations: ', and no node has the capacity for all their reservations',
};

export function oneCopyText({ service, data, obstacle }: OneCopyLimit): string {
  return `all replicas of ${service} run on the node that has ${data}${obstacle ? CONSEQUENCES[obstacle] : ''}. To spread them, keep the files on a file server or in object storage, or set "x-copies: per-node" if each node can have its own`;
}
