import { type Node, NodeRole, type Service } from '../../shared/gen/shoal/v1/objects.ts';
import { NETWORK_OF_LABEL } from '../../shared/labels/names.ts';
import { routeSecrets } from '../../shared/model/http/routes.ts';
import { portKey } from '../../shared/model/network/port-key.ts';
import { isOneOff } from '../../shared/model/service/one-off.ts';
import { clusterMounts } from '../../shared/model/volume/cluster-mounts.ts';
import {
  awaitsNode,
  boundServices,
  isCurrentCopy,
  isLeftCopy,
} from '../../shared/model/volume/copy-records.ts';
import { holdersOf } from '../../shared/replication/record.ts';
import { imageKeyOfTask, imageKeys, retainedImageKeys, runningTaskSpecs } from './image-keys.ts';
import { claimedRoutes, routeDomainKeys, routeKeys } from './route-keys.ts';
import type { IndexNames, TableName, Tables } from './types.ts';

type Labels = Readonly<Record<string, string>>;
type Specified = Readonly<{ spec?: Readonly<{ name: string; labels: Labels }> | undefined }>;

/** Only this many characters of a label value are indexed, so that the index does not copy large values. */
const LABEL_VALUE_CHARACTERS = 128;

const OF_SPEC = {
  name: ({ spec }: Specified) => (spec?.name ? [spec.name] : []),
  label: ({ spec }: Specified) => labelKeys(spec?.labels),
};

/** The secondary indexes. Each function returns the keys under which an object is found. */
export const INDEXES: {
  readonly [K in TableName]?: Readonly<Record<IndexNames[K], (object: Tables[K]) => string[]>>;
} = {
  node: {
    name: ({ description }) => (description?.hostname ? [description.hostname] : []),
    label: ({ description }) => labelKeys(description?.engineLabels),
    nodeLabel: ({ spec }) => labelKeys(spec?.labels),
    role: ({ spec }) => [spec?.role === NodeRole.MANAGER ? 'manager' : 'worker'],
    image: ({ description }) => description?.images?.unpublished ?? [],
    storedImage: ({ description }) => description?.images?.stored ?? [],
    raft: ({ managerStatus }) => (managerStatus === undefined ? [] : ['member']),
    overlay: ({ description }) => (description?.overlayReach ? ['outward-only'] : []),
    oomKills: ({ description }) => [
      ...new Set(description?.memory?.kills.flatMap(({ serviceId }) => serviceId || [])),
    ],
    listener: listenerKeys,
    meshNumber: ({ mesh }) => (mesh ? [String(mesh.number)] : []),
    wireguardAddress: ({ description }) =>
      description?.wireguardKey ? [description.dataPathAddress] : [],
  },
  service: {
    ...OF_SPEC,
    port: (service) => publishedPorts(service).map(portKey),
    network: ({ spec }) => spec?.task?.networks.map(({ target }) => target) ?? [],
    publishMode: ({ spec }) =>
      spec?.endpoint?.ports.map((port) => (port.publishMode === 'host' ? 'host' : 'ingress')) ?? [],
    networkOf: ({ spec }) => {
      const name = spec?.task?.container?.labels[NETWORK_OF_LABEL];
      return name === undefined ? [] : [name];
    },
    image: imageKeys,
    runningImage: (service) => runningTaskSpecs(service).map(imageKeyOfTask),
    config: ({ spec, previousSpec, workingVersion }) =>
      [spec, previousSpec, workingVersion?.spec].flatMap(
        (each) => each?.task?.container?.configs.map(({ configId }) => configId) ?? [],
      ),
    route: routeKeys,
    routeDomain: routeDomainKeys,
    authTarget: (service) =>
      claimedRoutes(service).flatMap(({ forwardAuth }) => forwardAuth?.service ?? []),
    routeSecret: (service) => routeSecrets(claimedRoutes(service)),
    volume: ({ spec }) => clusterMounts(spec?.task).map(({ source }) => source),
  },
  task: { kind: (task) => (isOneOff(task) ? ['one-off'] : []) },
  network: { ...OF_SPEC, role: ({ spec }) => (spec?.ingress ? ['ingress'] : []) },
  secret: OF_SPEC,
  config: OF_SPEC,
  user: { name: ({ spec }) => (spec?.name ? [spec.name] : []) },
  volume: {
    ...OF_SPEC,
    group: ({ spec }) => (spec?.group ? [spec.group] : []),
    driver: ({ spec }) => (spec?.driver ? [spec.driver] : []),
    secret: ({ spec }) => spec?.secrets.map(({ secret }) => secret) ?? [],
    copy: ({ replication }) => (replication ? holdersOf(replication) : []),
  },
  claim: { volume: ({ volumeId }) => [volumeId], node: ({ nodeId }) => [nodeId] },
  location: {
    volume: (copy) => (isCurrentCopy(copy) ? [copy.volume] : []),
    service: boundServices,
    node: (copy) =>
      isCurrentCopy(copy) ? [copy.nodeId, copy.move?.toNodeId ?? ''].filter(Boolean) : [],
    name: ({ volume }) => (volume === '' ? [] : [volume]),
    current: ({ succession }) => (succession ? [succession.currentId] : []),
    formerNode: ({ succession, nodeId }) => (succession ? [nodeId] : []),
    state: (record) => [
      ...(record.identity?.retired.length ? ['transferred'] : []),
      ...(record.deletion?.pending.length ? ['deleting'] : []),
      ...(record.move ? ['moving'] : []),
      ...(awaitsNode(record) || isLeftCopy(record) ? ['unsettled'] : []),
    ],
  },
  release: {
    stack: ({ stack }) => [stack],
    state: ({ state, expiresAtMs }) => (expiresAtMs > 0 ? [state, 'expiring'] : [state]),
  },
  releaseSpec: {
    image: retainedImageKeys,
    stack: ({ stack }) => [stack],
    secret: ({ service }) =>
      service?.task?.container?.secrets.map(({ secretId }) => secretId) ?? [],
  },
};

/** Returns the ports on which a node's own programs listen, in the format of the services' `port` keys. */
export function listenerKeys({ description }: Node): string[] {
  return description?.listeners?.sockets.map(({ protocol, port }) => `${protocol}/${port}`) ?? [];
}

/** Returns both the requested and the allocated ports. Dynamic ports appear only among the allocated ones. */
export function publishedPorts({ spec, endpoint }: Service) {
  return [...(spec?.endpoint?.ports ?? []), ...(endpoint?.ports ?? [])].filter(
    ({ publishedPort }) => publishedPort !== 0,
  );
}

/**
 * Returns the index key for a label filter, which is `KEY` or `KEY=VALUE`. Different labels can have the same key, so
 * the caller must check the objects that it finds.
 */
export function labelFilterKey(filter: string): string {
  const equals = filter.indexOf('=');
  return equals < 0 ? filter : filter.slice(0, equals + 1 + LABEL_VALUE_CHARACTERS);
}

function labelKeys(labels: Labels = {}): string[] {
  const keys: string[] = [];
  for (const [key, value] of Object.entries(labels)) {
    keys.push(key, `${key}=${value.slice(0, LABEL_VALUE_CHARACTERS)}`);
  }
  return keys;
}
