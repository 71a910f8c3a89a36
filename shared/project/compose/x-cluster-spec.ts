// Converts between the cluster volumes of a Compose file and the bodies of `POST /volumes/create`.
import type {
  ClusterVolumeBody,
  ClusterVolumeSpecJson,
  TopologyJson,
} from '../../docker/api/cluster-volume.ts';
import { formatExactSize } from '../../docker/size.ts';
import { REPLICATED_DRIVER } from '../../model/volume/cluster-mounts.ts';
import { type Entry, invalidValue, type Tree } from './reader.ts';
import { bytes, choice, keys, list, pairs, type Shape, text } from './shape.ts';

export const CLUSTER_SPEC_KEY = 'x-cluster-spec';

const TOPOLOGIES = list(keys({ segments: pairs }));

export const CLUSTER_SPEC: Shape = keys({
  group: text,
  access_mode: keys({
    scope: choice('single', 'multi'),
    sharing: choice('none', 'readonly', 'onewriter', 'all'),
    mount_volume: keys({ fs_type: text, mount_flags: list(text) }),
    block_volume: keys({}),
  }),
  accessibility_requirements: keys({ requisite: TOPOLOGIES, preferred: TOPOLOGIES }),
  capacity_range: keys({ required_bytes: bytes, limit_bytes: bytes }),
  secrets: list(keys({ key: text, secret: text })),
  availability: choice('active', 'pause', 'drain'),
});

/** Returns the kind of cluster volume that an entry of the top-level `volumes` declares, if any. */
export function clusterKindOf(volume: Entry): 'replicated' | 'csi' | undefined {
  if (volume.at('driver').value === REPLICATED_DRIVER) return 'replicated';
  return volume.at(CLUSTER_SPEC_KEY).isGiven ? 'csi' : undefined;
}

/** Returns the spec with all defaults. `secretName` maps a secret's key in the file to its name in the cluster. */
export function readClusterSpec(
  volume: Entry,
  secretName: (key: string) => string,
): ClusterVolumeSpecJson {
  const spec = volume.at(CLUSTER_SPEC_KEY);
  const access = spec.at('access_mode');
  const mount = access.at('mount_volume');
  // A bare `block_volume:` has the value null.
  const isBlock = access.at('block_volume').value !== undefined;
  if (isBlock && mount.value !== undefined) {
    throw invalidValue(access.path, 'only one of mount_volume and block_volume');
  }
  const textOr = (entry: Entry, fallback: string) => (entry.isGiven ? entry.text : fallback);
  const topologies = (entry: Entry) =>
    entry.list.map((each) => ({ Segments: each.at('segments').words }));
  const requirements = spec.at('accessibility_requirements');
  const capacity = spec.at('capacity_range');
  const size =
    clusterKindOf(volume) === 'replicated' ? volume.at('driver_opts').at('size') : undefined;
  const required = size?.isGiven ? size : capacity.at('required_bytes');
  if (size?.isGiven && capacity.at('required_bytes').isGiven) {
    throw invalidValue(volume.path, 'only one of driver_opts.size and required_bytes');
  }
  return {
    ...spec.at('group').as('Group', (entry) => entry.text),
    AccessMode: {
      Scope: textOr(access.at('scope'), 'single'),
      Sharing: textOr(access.at('sharing'), 'none'),
      ...(isBlock
        ? { BlockVolume: {} }
        : {
            MountVolume: {
              ...mount.at('fs_type').as('FsType', (entry) => entry.text),
              ...mount.at('mount_flags').as('MountFlags', ({ texts }) => texts),
            },
          }),
    },
    AccessibilityRequirements: {
      ...requirements.at('requisite').as('Requisite', topologies),
      ...requirements.at('preferred').as('Preferred', topologies),
    },
    CapacityRange: {
      ...required.as('RequiredBytes', (entry) => entry.bytes),
      ...capacity.at('limit_bytes').as('LimitBytes', (entry) => entry.bytes),
    },
    ...spec.at('secrets').as('Secrets', (entry) =>
      entry.list.map((each) => ({
        Key: each.at('key').text,
        Secret: secretName(each.at('secret').text),
      })),
    ),
    Availability: textOr(spec.at('availability'), 'active'),
  };
}

/** Returns the `driver`, `driver_opts` and `x-cluster-spec` keys of a volume. Defaults are undefined. */
export function writeClusterVolume(volume: ClusterVolumeBody): Tree {
  const { Group, AccessMode, AccessibilityRequirements, CapacityRange, Secrets, Availability } =
    volume.ClusterVolumeSpec;
  const isReplicated = volume.Driver === REPLICATED_DRIVER;
  const size = (count = 0) => (count > 0 ? formatExactSize(count) : undefined);
  const unless = (value: string | undefined, fallback: string) =>
    value === fallback ? undefined : value;
  const topologies = (all: readonly TopologyJson[] = []) =>
    all.map(({ Segments }) => ({ segments: Segments }));
  const required = size(CapacityRange?.RequiredBytes);
  return {
    driver: volume.Driver,
    driver_opts: isReplicated ? { size: required } : volume.DriverOpts,
    [CLUSTER_SPEC_KEY]: {
      group: Group,
      access_mode: {
        // A CSI volume always has this key, so that its spec is never empty.
        scope: isReplicated ? undefined : AccessMode?.Scope,
        sharing: unless(AccessMode?.Sharing, 'none'),
        mount_volume: {
          fs_type: AccessMode?.MountVolume?.FsType,
          mount_flags: AccessMode?.MountVolume?.MountFlags,
        },
        block_volume: AccessMode?.BlockVolume && null,
      },
      accessibility_requirements: {
        requisite: topologies(AccessibilityRequirements?.Requisite),
        preferred: topologies(AccessibilityRequirements?.Preferred),
      },
      capacity_range: {
        required_bytes: isReplicated ? undefined : required,
        limit_bytes: size(CapacityRange?.LimitBytes),
      },
      secrets: Secrets?.map(({ Key, Secret }) => ({ key: Key, secret: Secret })),
      availability: unless(Availability, 'active'),
    },
  };
}
