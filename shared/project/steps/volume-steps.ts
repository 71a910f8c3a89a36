import { EXISTING_LABELS } from '../../csi/existing-volume.ts';
import type { ClusterVolumeBody } from '../../docker/api/cluster-volume.ts';
import type { VolumeJson } from '../../docker/api/engine.ts';
import { formatExactSize } from '../../docker/size.ts';
import { ShoalError } from '../../errors.ts';
import { STACK_LABEL } from '../../labels/names.ts';
import { sameValue } from '../../model/equal.ts';
import { isAutoReplicated } from '../../model/volume/auto-replication.ts';
import { REPLICATED_DRIVER } from '../../model/volume/cluster-mounts.ts';
import { MASK } from '../../model/volume/option-credentials.ts';
import type { Stack } from '../compose/stack.ts';
import type { Step } from './steps.ts';

/** The API shows this text in place of a password, so such a value cannot be compared. */

export type VolumeSteps = Readonly<{ steps: readonly Step[]; notes: readonly string[] }>;

/** Returns the cluster volumes in a list of volumes, in the form in which a stack declares them. */
export function clusterVolumesIn(volumes: readonly VolumeJson[]): ClusterVolumeBody[] {
  return volumes.flatMap(({ Name, Driver, Options, Labels, ClusterVolume }) =>
    ClusterVolume === undefined
      ? []
      : {
          Name,
          Driver,
          DriverOpts: Options ?? {},
          Labels: Labels ?? {},
          ClusterVolumeSpec: ClusterVolume.Spec,
        },
  );
}

/**
 * Returns the steps that create or expand a stack's cluster volumes. A deployment never deletes, recreates or shrinks a
 * volume. Throws ShoalError `failed-precondition` if the file changes a setting that is fixed at creation.
 */
export function volumeSteps(
  wanted: readonly ClusterVolumeBody[],
  existing: readonly ClusterVolumeBody[],
): VolumeSteps {
  const steps: Step[] = [];
  const notes: string[] = [];
  for (const volume of wanted) {
    const { Name: name } = volume;
    const live = existing.find(({ Name }) => Name === name);
    if (live === undefined) {
      steps.push({ kind: 'create-volume', name, volume });
      continue;
    }
    checkFixedSettings(volume, live);
    const [bytes, liveBytes] = [sizeOf(volume), sizeOf(live)];
    if (bytes > liveBytes) steps.push({ kind: 'expand-volume', name, bytes });
    else if (bytes > 0 && bytes < liveBytes) {
      notes.push(
        `volume ${name} keeps its size of ${formatExactSize(liveBytes)}: volumes cannot shrink`,
      );
    }
    if (!sameValue(updatableSettings(volume), updatableSettings(live))) {
      notes.push(
        `volume ${name} keeps its labels and availability, which differ from the file: change them with "shoal volume update"`,
      );
    }
  }
  return { steps, notes };
}

/** Returns both versions of a stack for `differenceOf`, such that existing volumes differ only by an expansion. */
export function withVolumes(
  before: Stack | undefined,
  after: Stack,
  existing: readonly ClusterVolumeBody[],
): [before: Stack | undefined, after: Stack] {
  const volumes = after.volumes.flatMap((volume) => {
    const live = existing.find(({ Name }) => Name === volume.Name);
    if (live === undefined) return [];
    if (sizeOf(live) >= sizeOf(volume)) return volume;
    const { CapacityRange = {} } = live.ClusterVolumeSpec;
    return { ...volume, ClusterVolumeSpec: { ...volume.ClusterVolumeSpec, CapacityRange } };
  });
  return [before && { ...before, volumes }, after];
}

function sizeOf({ ClusterVolumeSpec }: ClusterVolumeBody): number {
  return ClusterVolumeSpec.CapacityRange?.RequiredBytes ?? 0;
}

function checkFixedSettings(wanted: ClusterVolumeBody, live: ClusterVolumeBody): void {
  if (isAutoReplicated(live.Labels) && !isAutoReplicated(wanted.Labels))
    throw new ShoalError(
      'failed-precondition',
      `volume ${live.Name} is replicated by x-replicate: remove its driver from the file, and set its size under x-replicate`,
    );
  const [ours, theirs] = [fixedSettings(wanted), fixedSettings(live)];
  const changed = [...new Set([...ours.keys(), ...theirs.keys()])].filter((key) => {
    const current = theirs.get(key);
    return !sameValue(ours.get(key), current) && !String(current).includes(MASK);
  });
  if (changed.length === 0) return;
  throw new ShoalError(
    'failed-precondition',
    `volume ${live.Name} exists, and these settings cannot be changed: ${changed.join(', ')}. Restore them in the file, or give the volume a new name`,
  );
}

/** Returns the settings by their keys in a Compose file. Secrets are compared by key, because the API returns their ids. */
function fixedSettings({ Driver, DriverOpts, Labels, ClusterVolumeSpec: spec }: ClusterVolumeBody) {
  const { AccessMode: access, AccessibilityRequirements: topologies } = spec;
  const options = Driver === REPLICATED_DRIVER ? [] : Object.entries(DriverOpts);
  return new Map<string, unknown>([
    ['driver', Driver],
    ...options.map(([key, value]) => [`driver_opts.${key}`, value] as const),
    ...EXISTING_LABELS.map((label) => [`labels.${label}`, Labels[label]] as const),
    ['group', spec.Group ?? ''],
    ['scope', access?.Scope],
    ['sharing', access?.Sharing],
    ['block_volume', access?.BlockVolume !== undefined],
    ['fs_type', access?.MountVolume?.FsType ?? ''],
    ['mount_flags', access?.MountVolume?.MountFlags ?? []],
    ['requisite', topologies?.Requisite ?? []],
    ['preferred', topologies?.Preferred ?? []],
    ['limit_bytes', spec.CapacityRange?.LimitBytes ?? 0],
    ['secrets', (spec.Secrets ?? []).map(({ Key }) => Key).sort()],
  ]);
}

function updatableSettings({ Labels, ClusterVolumeSpec }: ClusterVolumeBody) {
  return [{ ...Labels, [STACK_LABEL]: '' }, ClusterVolumeSpec.Availability];
}
