import { ShoalError } from '../../../../shared/errors.ts';
import type { Volume, VolumeClaim } from '../../../../shared/gen/shoal/v1/objects.ts';
import type {
  Replication,
  ReplicationCopyState,
} from '../../../../shared/gen/shoal/v1/replication.ts';
import {
  ClaimState,
  type CsiDriver,
  type SnapshotSource,
  type Topology,
  type VolumeAccessMode,
  type VolumeInfo,
  type VolumeSecret,
  type VolumeSnapshot,
  VolumeSpec,
} from '../../../../shared/gen/shoal/v1/storage.ts';
import {
  type Codec,
  int64,
  list,
  maybe,
  sparse,
  struct,
  text,
  textMap,
  texts,
  via,
} from '../../../../shared/json/codec.ts';
import {
  maskedOptions,
  withoutCredentials,
} from '../../../../shared/model/volume/option-credentials.ts';
import { metaFields, rfc3339 } from './meta.ts';

type FileSystem = Pick<VolumeAccessMode, 'fsType' | 'mountFlags'>;
type WireAccess = Pick<VolumeAccessMode, 'scope' | 'sharing'> & {
  mount: FileSystem | undefined;
  block: object | undefined;
};

const accessMode: Codec<VolumeAccessMode> = via(
  struct<WireAccess>({
    scope: ['Scope', sparse(text)],
    sharing: ['Sharing', sparse(text)],
    mount: [
      'MountVolume',
      maybe(
        struct<FileSystem>({
          fsType: ['FsType', sparse(text)],
          mountFlags: ['MountFlags', sparse(texts)],
        }),
      ),
    ],
    block: ['BlockVolume', maybe(struct<object>({}))],
  }),
  ({ mount, block, ...modes }, path) => {
    if ((mount === undefined) === (block === undefined)) {
      throw new ShoalError(
        'invalid-argument',
        `${path} must specify either MountVolume or BlockVolume`,
      );
    }
    return { ...modes, block: block !== undefined, fsType: '', mountFlags: [], ...mount };
  },
  ({ block, fsType, mountFlags, ...modes }) => ({
    ...modes,
    mount: block ? undefined : { fsType, mountFlags: mountFlags.map(withoutCredentials) },
    block: block ? {} : undefined,
  }),
);

const topologies = sparse(list(struct<Topology>({ segments: ['Segments', sparse(textMap)] })));

export const volumeSecrets = list(
  struct<VolumeSecret>({ key: ['Key', text], secret: ['Secret', text] }),
);

type Topologies = Pick<VolumeSpec, 'requisite' | 'preferred'>;
type Capacity = Pick<VolumeSpec, 'requiredBytes' | 'limitBytes'>;
type Source = Pick<SnapshotSource, 'volume' | 'snapshot'>;
type WireSpec = Pick<VolumeSpec, 'group' | 'access' | 'secrets' | 'availability'> & {
  topologies: Topologies;
  capacity: Capacity;
  source: Source | undefined;
};

/** Docker's `ClusterVolumeSpec`. The name, labels, driver and options are outside of it, and decode as empty. */
export const clusterVolumeSpec: Codec<VolumeSpec> = via(
  struct<WireSpec>({
    group: ['Group', sparse(text)],
    access: ['AccessMode', maybe(accessMode)],
    topologies: [
      'AccessibilityRequirements',
      struct<Topologies>({
        requisite: ['Requisite', topologies],
        preferred: ['Preferred', topologies],
      }),
    ],
    capacity: [
      'CapacityRange',
      struct<Capacity>({
        requiredBytes: ['RequiredBytes', int64],
        limitBytes: ['LimitBytes', int64],
      }),
    ],
    secrets: ['Secrets', sparse(volumeSecrets)],
    availability: ['Availability', sparse(text)],
    // Not in Docker's API.
    source: [
      'Source',
      maybe(struct<Source>({ volume: ['Volume', text], snapshot: ['Snapshot', text] })),
    ],
  }),
  (wire) => VolumeSpec.fromPartial({ ...wire, ...wire.topologies, ...wire.capacity }),
  (spec) => ({ ...spec, source: spec.source, topologies: spec, capacity: spec }),
);

const PUBLISH_STATES: Readonly<Record<ClaimState, string>> = {
  [ClaimState.PENDING_PUBLISH]: 'pending-publish',
  [ClaimState.PUBLISHED]: 'published',
  [ClaimState.PENDING_NODE_UNPUBLISH]: 'pending-node-unpublish',
  [ClaimState.PENDING_CONTROLLER_UNPUBLISH]: 'pending-controller-unpublish',
};

/** Returns a cluster volume as `GET /volumes/{name}` shows it. */
export function clusterVolumeJson(volume: Volume, claims: readonly VolumeClaim[]) {
  const { spec = VolumeSpec.fromPartial({}), info, replication, snapshots } = volume;
  return {
    ClusterVolume: {
      ...metaFields(volume),
      Spec: clusterVolumeSpec.encode(spec),
      ...(claims.length > 0 && { PublishStatus: claims.map(claimJson) }),
      ...(info && { Info: infoJson(info) }),
      // The remaining fields are not in Docker's API.
      ...(volume.problem !== '' && { Problem: volume.problem }),
      ...(volume.pendingDelete && { PendingDelete: true }),
      ...(isExpanding(volume) && { Expanding: true }),
      ...(snapshots.length > 0 && { Snapshots: snapshots.map(snapshotJson) }),
      ...(replication && { Replication: replicationJson(replication) }),
    },
    CreatedAt: rfc3339(volume.meta?.createdAtMs ?? 0),
    Driver: spec.driver,
    Labels: hasKeys(spec.labels) ? spec.labels : null,
    Mountpoint: '',
    Name: spec.name,
    Options: hasKeys(spec.driverOptions) ? maskedOptions(spec.driverOptions) : null,
    Scope: 'global',
  };
}

/** Returns the `CSIInfo` of a node, which lists the drivers whose node service runs there. */
export function csiInfoJson(drivers: readonly CsiDriver[]) {
  return drivers.flatMap(({ name, node }) => {
    if (node === undefined) return [];
    const { nodeId, maxVolumes, topology } = node;
    return {
      PluginName: name,
      NodeID: nodeId,
      ...(maxVolumes > 0 && { MaxVolumesPerNode: maxVolumes }),
      ...(topology && { AccessibleTopology: { Segments: topology.segments } }),
    };
  });
}

function isExpanding({ spec, info }: Volume): boolean {
  if (info === undefined) return false;
  const doneBytes = Math.max(info.requestedBytes ?? 0, info.capacityBytes);
  return (spec?.requiredBytes ?? 0) > doneBytes || info.nodeExpansionBytes !== undefined;
}

function claimJson({ nodeId, state, publishContext, problem }: VolumeClaim) {
  return {
    NodeID: nodeId,
    State: PUBLISH_STATES[state],
    ...(hasKeys(publishContext) && { PublishContext: maskedOptions(publishContext) }),
    // Not in Docker's API.
    ...(problem !== '' && { Problem: problem }),
  };
}

function infoJson({ capacityBytes, context, volumeId, accessible }: VolumeInfo) {
  return {
    ...(capacityBytes > 0 && { CapacityBytes: capacityBytes }),
    ...(hasKeys(context) && { VolumeContext: maskedOptions(context) }),
    VolumeID: volumeId,
    ...(accessible.length > 0 && { AccessibleTopology: topologies.encode(accessible) }),
  };
}

function snapshotJson(snapshot: VolumeSnapshot) {
  return {
    ID: snapshot.id,
    Name: snapshot.name,
    CreatedAt: rfc3339(snapshot.requestedAtMs),
    SizeBytes: snapshot.sizeBytes,
    Ready: snapshot.ready,
    ...(snapshot.pendingDelete && { PendingDelete: true }),
    ...(snapshot.problem !== '' && { Problem: snapshot.problem }),
  };
}

function replicationJson({ copies, current, primary, unverified, forced, states }: Replication) {
  return {
    Copies: copies,
    Current: unverified ? [] : current,
    Primary: primary,
    ...(forced !== '' && { Promoting: forced }),
    States: copies.map((id) => copyStateJson(id, states[id])),
  };
}

function copyStateJson(NodeID: string, state: ReplicationCopyState | undefined) {
  const {
    disk = 'unknown',
    link = 'unknown',
    sizeBytes = 0,
    resyncBytes = 0,
    resyncTotalBytes = 0,
  } = state ?? {};
  return {
    NodeID,
    Disk: disk,
    Link: link,
    ...(sizeBytes > 0 && { SizeBytes: sizeBytes }),
    ...(resyncTotalBytes > 0 && {
      Resync: { RemainingBytes: resyncBytes, TotalBytes: resyncTotalBytes },
    }),
  };
}

function hasKeys(map: object): boolean {
  return Object.keys(map).length > 0;
}
