import type { MeshMember, MeshReport } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  type Node,
  NodeAvailability,
  type NodeDescription,
  NodeRole,
  type NodeSpec,
  NodeState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  type Codec,
  flag,
  maybe,
  sparse,
  struct,
  text,
  textMap,
  uint64,
  words,
} from '../../../../shared/json/codec.ts';
import { meshAddress } from '../../../../shared/model/network/mesh.ts';
import { CONFIG_NETWORK_PREFIX } from '../../../../shared/model/network/node-local.ts';
import { isDown } from '../../../../shared/model/node/down.ts';
import { sizeOfNode } from '../../../../shared/model/node/size.ts';
import { csiInfoJson } from './cluster-volume.ts';
import { metaFields } from './meta.ts';
import { platform, resources } from './task-spec.ts';

export const availability: Codec<NodeAvailability> = words<NodeAvailability>({
  active: NodeAvailability.ACTIVE,
  pause: NodeAvailability.PAUSE,
  drain: NodeAvailability.DRAIN,
});

export const role: Codec<NodeRole> = words<NodeRole>({
  worker: NodeRole.WORKER,
  manager: NodeRole.MANAGER,
});

const state = words<NodeState>({
  unknown: NodeState.UNKNOWN,
  down: NodeState.DOWN,
  ready: NodeState.READY,
  disconnected: NodeState.DISCONNECTED,
});

export const nodeSpec: Codec<NodeSpec> = struct<NodeSpec>({
  name: ['Name', sparse(text)],
  labels: ['Labels', textMap],
  role: ['Role', role],
  availability: ['Availability', availability],
  // Not in Docker's API. Deadline for stopping a drained node's tasks, in milliseconds since 1970.
  drainUntilMs: ['DrainUntil', maybe(uint64)],
  // Not in Docker's API. The local volumes of a drained node stay on it.
  keepVolumes: ['KeepVolumes', maybe(flag)],
  // Not in Docker's API. The tasks of a drained node stop even if their services then have too few ready replicas.
  allowDowntime: ['AllowDowntime', maybe(flag)],
});

/** TLS information that `docker node ls` compares between the cluster and each node to display "Ready". */
export type TlsInfo = Readonly<{
  TrustRoot: string;
  CertIssuerSubject: string;
  CertIssuerPublicKey: string;
}>;

/** The cluster's TLS information, with the digests of the trusted root and of the root that issues certificates. */
export type ClusterTls = Readonly<{ info: TlsInfo; rootDigest: string; issuerDigest: string }>;

/** A node as `GET /nodes/{id}` shows it. */
export function nodeJson(node: Node, tls?: ClusterTls) {
  const manager = node.managerStatus;
  const description = node.description;
  const pressure = node.status?.state === NodeState.READY ? description?.diskPressure : undefined;
  const message =
    node.status?.message ||
    description?.joinProblem ||
    (pressure && `disk pressure: ${pressure}`) ||
    description?.inboundProblem ||
    description?.proxyProblem;
  return {
    ...metaFields(node),
    Spec: nodeSpec.encode(
      node.spec ?? { name: '', labels: {}, role: NodeRole.WORKER, availability: 0 },
    ),
    Description: {
      ...(description && descriptionJson(description)),
      ...(tls && { TLSInfo: tlsOf(node, tls) }),
    },
    Status: {
      State: state.encode(node.status?.state ?? NodeState.UNKNOWN),
      ...(message && { Message: message }),
      // Not in Docker's API. Disk pressure is a separate field and the node's state stays `ready`, because clients
      // compare the state with fixed values.
      ...(pressure && { DiskPressure: true }),
      ...(description?.joinProblem && { Joining: true }),
      ...(description?.inboundProblem && { OutwardOnly: true }),
      ...(node.status?.downRule && { DownRule: node.status.downRule }),
      ...(node.mesh && { Mesh: meshJson(node.mesh, description?.mesh) }),
      Addr: node.status?.address ?? '',
    },
    ...(manager && {
      ManagerStatus: {
        ...(manager.leader && { Leader: true }),
        Reachability: manager.reachable ? 'reachable' : 'unreachable',
        Addr: manager.address,
      },
    }),
  };
}

/**
 * Returns a node's TLS information, which is empty if the node has not reported any. If the node has the same
 * certificates as the cluster, the cluster's values are returned verbatim. The CLI compares node and cluster values to
 * display "Ready" or "Needs Rotation" and to count rotated nodes.
 *
 * After a rotation, a node that is down shows the cluster's values, which it receives when it returns. Rotation does
 * not wait for such a node, but `docker swarm ca --rotate` waits until every node shows these values.
 */
function tlsOf(node: Node, { info, rootDigest, issuerDigest }: ClusterTls): TlsInfo {
  if (isDown(node) && rootDigest === issuerDigest) return info;
  const own = node.description?.tls;
  if (own === undefined) return { TrustRoot: '', CertIssuerSubject: '', CertIssuerPublicKey: '' };
  const trustsOnly = own.rootDigests.length === 1 && own.rootDigests[0] === rootDigest;
  const TrustRoot = trustsOnly ? info.TrustRoot : '';
  if (own.issuerDigest === issuerDigest) return { ...info, TrustRoot };
  const other = Buffer.from(own.issuerDigest).toString('base64');
  return { TrustRoot, CertIssuerSubject: other, CertIssuerPublicKey: '' };
}

function descriptionJson(description: NodeDescription) {
  const { hostname, engineVersion, engineLabels } = description;
  const plugins = description.plugins.filter((one) => !one.startsWith(CONFIG_NETWORK_PREFIX));
  const csi = csiInfoJson(description.storage?.csi ?? []);
  return {
    Hostname: hostname,
    Platform: description.platform === undefined ? {} : platform.encode(description.platform),
    Resources:
      description.resources === undefined
        ? {}
        : resources.encode({ ...description.resources, ...sizeOfNode(description) }),
    Engine: {
      ...(engineVersion !== '' && { EngineVersion: engineVersion }),
      ...(Object.keys(engineLabels).length > 0 && { Labels: engineLabels }),
      ...(plugins.length > 0 && { Plugins: plugins.map(pluginJson) }),
    },
    ...(csi.length > 0 && { CSIInfo: csi }),
  };
}

function pluginJson(plugin: string) {
  const slash = plugin.indexOf('/');
  return { Type: plugin.slice(0, Math.max(slash, 0)), Name: plugin.slice(slash + 1) };
}

const MESH_PHASES = ['off', 'prepared', 'sending', 'enforced'] as const;

/** `Phase` is the phase that the node has applied. */
function meshJson(member: MeshMember, report: MeshReport | undefined) {
  return {
    Addr: meshAddress(member),
    Phase: MESH_PHASES[report?.phase ?? 0],
    ...(report?.meshProblem && { MeshProblem: report.meshProblem }),
    ...(report?.underlayProblem && { UnderlayProblem: report.underlayProblem }),
  };
}
