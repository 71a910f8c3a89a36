import { NS_PER_MS } from '../../../../shared/docker/units.ts';
import type { ClusterInfo } from '../../../../shared/gen/shoal/v1/control.ts';
import type {
  Cluster,
  ClusterSpec,
  ExternalCa,
  LogDriver,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  type Codec,
  flag,
  int64,
  list,
  maybe,
  sparse,
  struct,
  text,
  textMap,
  uint64,
  via,
} from '../../../../shared/json/codec.ts';
import { exactInteger } from '../../../../shared/json/integers.ts';
import { receivedText } from '../../../../shared/text/decode.ts';
import { driverConfig } from '../../../containers/common/docker-json.ts';
import { metaFields } from './meta.ts';
import type { TlsInfo } from './node.ts';
import { tlsInfo } from './tls-info.ts';

type WireRaft = Pick<
  ClusterSpec,
  | 'snapshotInterval'
  | 'keepOldSnapshots'
  | 'logEntriesForSlowFollowers'
  | 'electionTick'
  | 'heartbeatTick'
>;
type WireSpec = {
  name: string;
  labels: { [key: string]: string };
  orchestration: { taskHistoryLimit: number | undefined };
  raft: WireRaft;
  dispatcher: { heartbeatNs: number };
  ca: { expiry: CertExpiry; forceRotate: number; servers: ExternalCa[] };
  tasks: { logDriver: LogDriver | undefined };
  encryption: { autolock: boolean };
  mesh: Switch | undefined;
  tokenApi: Switch | undefined;
  dashboard: Switch | undefined;
  imageChecks: Switch | undefined;
  ranges: { [key: string]: string } | undefined;
};
type Switch = { enabled: boolean };

/** Default number of tasks retained per slot, as in Swarm. */
const DEFAULT_TASK_HISTORY = 5;

type CertExpiry = Pick<ClusterSpec, 'nodeCertExpiryNs' | 'longCertExpiryMs'>;

/**
 * Codec for the certificate lifetime. In nanoseconds, more than 104 days exceeds JavaScript's safe integer range, so
 * longer lifetimes are stored in milliseconds.
 */
const certExpiry: Codec<CertExpiry> = {
  decode: (json, path) =>
    typeof json === 'bigint' && json > 0n && json < 2n ** 63n
      ? {
          nodeCertExpiryNs: Number.MAX_SAFE_INTEGER,
          longCertExpiryMs: Number(json / BigInt(NS_PER_MS)),
        }
      : { nodeCertExpiryNs: int64.decode(json, path) },
  encode: ({ nodeCertExpiryNs, longCertExpiryMs }) =>
    longCertExpiryMs === undefined
      ? nodeCertExpiryNs || undefined
      : exactInteger(String(BigInt(longCertExpiryMs) * BigInt(NS_PER_MS))),
};

const externalCa = struct<ExternalCa>({
  protocol: ['Protocol', text],
  url: ['URL', text],
  options: ['Options', sparse(textMap)],
  certificatePem: [
    'CACert',
    via(
      text,
      (pem) => receivedText(pem, 'the certificate of the external CA'),
      (pem) => pem,
    ),
  ],
});

const optionalSwitch = maybe(struct<Switch>({ enabled: ['Enabled', flag] }));

export const clusterSpec: Codec<ClusterSpec> = via(
  struct<WireSpec>({
    name: ['Name', text],
    labels: ['Labels', textMap],
    orchestration: [
      'Orchestration',
      struct<WireSpec['orchestration']>({
        taskHistoryLimit: ['TaskHistoryRetentionLimit', maybe(int64)],
      }),
    ],
    raft: [
      'Raft',
      struct<WireRaft>({
        snapshotInterval: ['SnapshotInterval', sparse(uint64)],
        keepOldSnapshots: ['KeepOldSnapshots', uint64],
        logEntriesForSlowFollowers: ['LogEntriesForSlowFollowers', sparse(uint64)],
        electionTick: ['ElectionTick', int64],
        heartbeatTick: ['HeartbeatTick', int64],
      }),
    ],
    dispatcher: [
      'Dispatcher',
      struct<{ heartbeatNs: number }>({ heartbeatNs: ['HeartbeatPeriod', sparse(int64)] }),
    ],
    ca: [
      'CAConfig',
      struct<WireSpec['ca']>({
        expiry: ['NodeCertExpiry', certExpiry],
        forceRotate: ['ForceRotate', sparse(int64)],
        servers: ['ExternalCAs', sparse(list(externalCa))],
      }),
    ],
    tasks: [
      'TaskDefaults',
      struct<WireSpec['tasks']>({ logDriver: ['LogDriver', maybe(driverConfig)] }),
    ],
    encryption: [
      'EncryptionConfig',
      struct<{ autolock: boolean }>({ autolock: ['AutoLockManagers', flag] }),
    ],
    // Not in Docker's API.
    mesh: ['Mesh', optionalSwitch],
    tokenApi: ['TokenAPI', optionalSwitch],
    dashboard: ['Dashboard', optionalSwitch],
    imageChecks: ['ImageChecks', optionalSwitch],
    ranges: ['AddressRanges', maybe(textMap)],
  }),
  ({
    name,
    labels,
    orchestration,
    raft,
    dispatcher,
    ca,
    tasks,
    encryption,
    mesh,
    tokenApi,
    dashboard,
    imageChecks,
    ranges = {},
  }) => ({
    name,
    labels,
    taskHistoryLimit: orchestration.taskHistoryLimit ?? DEFAULT_TASK_HISTORY,
    ...raft,
    dispatcherHeartbeatNs: dispatcher.heartbeatNs,
    ...ca.expiry,
    forceRotate: ca.forceRotate,
    externalCas: ca.servers,
    autolockManagers: encryption.autolock,
    defaultLogDriver: tasks.logDriver,
    ...(mesh && { mesh: mesh.enabled }),
    ...(tokenApi && { tokenApi: tokenApi.enabled }),
    ...(dashboard && { dashboard: dashboard.enabled }),
    ...(imageChecks && { imageChecksOff: !imageChecks.enabled }),
    ...(Object.keys(ranges).length > 0 && { addressRanges: { ranges } }),
  }),
  (spec) => ({
    name: spec.name,
    labels: spec.labels,
    orchestration: { taskHistoryLimit: spec.taskHistoryLimit },
    raft: spec,
    dispatcher: { heartbeatNs: spec.dispatcherHeartbeatNs },
    ca: {
      expiry: spec,
      forceRotate: spec.forceRotate,
      servers: spec.externalCas,
    },
    tasks: { logDriver: spec.defaultLogDriver },
    encryption: { autolock: spec.autolockManagers },
    mesh: spec.mesh ? { enabled: true } : undefined,
    tokenApi: spec.tokenApi ? { enabled: true } : undefined,
    dashboard: spec.dashboard ? { enabled: true } : undefined,
    imageChecks: spec.imageChecksOff ? { enabled: false } : undefined,
    ranges: spec.addressRanges?.ranges,
  }),
);

/** Codec for a root CA that a client supplies. It is separate from the spec because its key is never returned. */
const suppliedRoot = struct<{ ca: { certificatePem: string; keyPem: string } }>({
  ca: [
    'CAConfig',
    struct<{ certificatePem: string; keyPem: string }>({
      certificatePem: ['SigningCACert', text],
      keyPem: ['SigningCAKey', text],
    }),
  ],
});

const suppliedRootOfInitSpec = struct({ spec: ['Spec', suppliedRoot] as const });

export function suppliedRootOf(json: unknown): { certificatePem: string; keyPem: string } {
  return textsOf(suppliedRoot.decode(json, '').ca);
}

/** Returns the root CA from a swarm init request, whose body contains the spec in a `Spec` field. */
export function suppliedRootOfInit(json: unknown): { certificatePem: string; keyPem: string } {
  return textsOf(suppliedRootOfInitSpec.decode(json, '').spec.ca);
}

/** Docker's client sends the CA files unchanged, with their byte order marks and line endings. */
function textsOf({ certificatePem, keyPem }: { certificatePem: string; keyPem: string }) {
  return {
    certificatePem: receivedText(certificatePem, 'the CA certificate'),
    keyPem: receivedText(keyPem, 'the CA key'),
  };
}

/**
 * Returns the cluster's trust root and certificate issuer. During a rotation, the issuer is the new root while the
 * trust root is still the old one. A node has finished rotating when it shows the same values as the cluster.
 */
export function clusterTls(cluster: Cluster | undefined): TlsInfo {
  const root = cluster?.rootCa;
  const info = tlsInfo(root?.certificatePem ?? '');
  if (root?.rotation === undefined) return info;
  return { ...tlsInfo(root.rotation.certificatePem), TrustRoot: info.TrustRoot };
}

/** Returns the cluster as `GET /info` shows it. `GET /swarm` adds the join tokens. */
export function clusterJson(cluster: Cluster) {
  return {
    ...metaFields(cluster),
    Spec: clusterSpec.encode(cluster.spec ?? clusterSpec.decode(undefined, '')),
    TLSInfo: clusterTls(cluster),
    RootRotationInProgress: cluster.rootCa?.rotation !== undefined,
    DataPathPort: cluster.dataPathPort,
    DefaultAddrPool: cluster.defaultAddressPools,
    SubnetSize: cluster.subnetSize,
  };
}

export function swarmJson(info: ClusterInfo): Record<string, unknown> {
  return {
    ...(info.cluster && clusterJson(info.cluster)),
    JoinTokens: { Worker: info.workerToken, Manager: info.managerToken },
  };
}
