// Reads cluster volumes for the routes that also serve local volumes. Those routes must keep working on a manager that
// has lost its quorum.

import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Volume } from '../../../shared/gen/shoal/v1/objects.ts';
import { REPLICATED_DRIVER } from '../../../shared/model/volume/cluster-mounts.ts';
import { type Call, HttpError, type Reads } from '../http/http.ts';
import type { EngineDeps } from './deps.ts';
import { clusterVolumeJson } from './json/cluster-volume.ts';
import { withDeadline } from './routes/common.ts';
import type { ControlClient } from './types.ts';

export type ClusterVolumeDeps = Pick<EngineDeps, 'access' | 'clock' | 'membership' | 'volumes'>;

/** The API version that introduced cluster volumes. Older clients do not see them. */
export const CLUSTER_VOLUMES_API = 42;
/**
 * How long a read waits for the leader before it uses this manager's replica. In a cluster without cluster volumes, the
 * leader can only add a volume that was created a moment ago. A manager closes its sessions soon after it loses the leader.
 */
const LEADER_WAIT_MS = { possible: 2_000, none: 100, 'none-before': 0 };
const STALE: Reads = { stale: true, note: () => undefined };

/** Returns the JSON of the cluster volumes that the caller can see, or none if this host is not a manager. */
export async function listClusterVolumes(deps: ClusterVolumeDeps, call: Call) {
  const found = await read(deps, call, async (control, signal) => {
    const { objects: volumes } = await control.list('volume', {}, signal);
    if (volumes.length === 0) return [];
    const { objects } = await control.list('claim', {}, signal);
    const claims = Map.groupBy(objects, ({ volumeId }) => volumeId);
    return volumes.map((volume) => clusterVolumeJson(volume, claims.get(volume.id) ?? []));
  });
  return found ?? [];
}

/** Returns the nodes, and the cluster volumes and claims that the caller can see. Returns undefined on a worker. */
export function readClusterVolumes(deps: ClusterVolumeDeps, call: Call) {
  return read(deps, call, async (control, signal) => {
    const [volumes, claims, nodes] = await Promise.all([
      control.list('volume', {}, signal),
      control.list('claim', {}, signal),
      control.list('node', {}, signal),
    ]);
    return { volumes: volumes.objects, claims: claims.objects, nodes: nodes.objects };
  });
}

/** Returns the records of local volumes, or undefined if this host is not a manager. */
export function readVolumeLocations(deps: ClusterVolumeDeps, call: Call) {
  return read(deps, call, async (control, signal) => {
    const request = { volume: '', nodeId: '', withIdentities: true };
    const { locations } = await control.listVolumeLocations(request, signal);
    return locations.flatMap(({ location, formerCopies }) => [location ?? [], formerCopies].flat());
  });
}

/** Returns the nodes and the status of all records of local volumes, or undefined if this host is not a manager. */
export function readNodesWithLocations(deps: ClusterVolumeDeps, call: Call) {
  return read(deps, call, async (control, signal) => {
    const [{ objects: nodes }, { locations }] = await Promise.all([
      control.list('node', {}, signal),
      control.listVolumeLocations({ volume: '', nodeId: '' }, signal),
    ]);
    return { nodes, locations };
  });
}

/** Returns what decides which volumes are backed up, or undefined if this host is not a manager. */
export function readBackupFacts(deps: ClusterVolumeDeps, call: Call) {
  return read(deps, call, async (control, signal) => {
    const [{ objects: services }, { cluster }] = await Promise.all([
      control.list('service', {}, signal),
      control.getCluster(signal),
    ]);
    const settings = cluster?.spec?.backupSchedule?.volumes;
    return { services, settings, lastBackups: cluster?.backupStatus?.lastOfVolumes ?? [] };
  });
}

/** Returns a cluster volume by name or id, or undefined if there is none or this host is not a manager. */
export function findClusterVolume(
  deps: ClusterVolumeDeps,
  call: Call,
  reference: string,
): Promise<Volume | undefined> {
  return read(deps, call, (control, signal) => control.get('volume', reference, signal));
}

/** Returns the JSON of a cluster volume with its claims. */
export async function inspectClusterVolume(deps: ClusterVolumeDeps, call: Call, volume: Volume) {
  const claims = await read(deps, call, (control, signal) =>
    control.list('claim', { ids: [`${volume.id}/`] }, signal),
  );
  return clusterVolumeJson(volume, claims?.objects ?? []);
}

/** Reports whether a node of the cluster runs a CSI driver with this name. */
export async function isCsiDriver(deps: ClusterVolumeDeps, call: Call, driver: string) {
  const nodes = await read(deps, call, (control, signal) => control.list('node', {}, signal));
  return (nodes?.objects ?? []).some(({ description }) =>
    description?.storage?.csi.some(({ name }) => name === driver),
  );
}

export async function hasLocalVolume(
  { volumes }: Pick<EngineDeps, 'volumes'>,
  name: string,
): Promise<boolean> {
  try {
    await volumes.get(name);
    return true;
  } catch (error) {
    if (isShoalError(error, 'not-found')) return false;
    throw error;
  }
}

/**
 * Rejects the creation of local volumes that would hide a cluster volume with the same name. Returns a warning if the
 * managers cannot be reached, because standalone containers must work without them.
 */
export async function checkLocalVolumes(
  deps: Pick<EngineDeps, 'membership' | 'volumes'>,
  wanted: readonly Readonly<{ name: string; driver?: string | undefined }>[],
): Promise<string[]> {
  const onlyServices = 'only services can mount cluster volumes: use "docker service create"';
  if (wanted.some(({ driver }) => driver === REPLICATED_DRIVER)) {
    throw new ShoalError('invalid-argument', `cannot use a replicated volume: ${onlyServices}`);
  }
  const presence = deps.membership.clusterVolumePresence();
  if (presence === 'none' || deps.membership.localStatus().localState !== 'active') return [];
  const names = wanted.map(({ name }) => name).filter((name) => name !== '');
  // A name that cannot be looked up is reported when the volume is created.
  const exists = await Promise.all(
    names.map((name) => hasLocalVolume(deps, name).catch(() => false)),
  );
  const missing = names.filter((_, index) => !exists[index]);
  if (missing.length === 0) return [];
  const unchecked = (why: string) => [
    `cannot check whether ${missing.join(', ')} is a cluster volume, so an empty local volume was created: ${why}`,
  ];
  if (presence === 'none-before')
    return unchecked('this node has no contact with a cluster leader');
  let taken: readonly string[];
  try {
    taken = await deps.membership.clusterVolumeNames(missing);
  } catch (error) {
    return unchecked(messageOf(error));
  }
  if (taken.length === 0) return [];
  throw new ShoalError(
    'already-exists',
    `cannot create the local volume ${taken[0]}: a cluster volume has that name, and ${onlyServices}`,
  );
}

/** Returns undefined if this host is not a manager, or if the object does not exist. */
async function read<T>(
  { access, clock, membership }: ClusterVolumeDeps,
  call: Call,
  query: (control: ControlClient, signal: AbortSignal) => Promise<T>,
): Promise<T | undefined> {
  const attempt = async (reads: Reads | undefined, signal: AbortSignal) => {
    const control = access.controlIfManager(call.caller, reads);
    try {
      return control && (await query(control, signal));
    } catch (error) {
      if (error instanceof HttpError && error.status === 404) return undefined;
      throw error;
    }
  };
  const waitMs = LEADER_WAIT_MS[membership.clusterVolumePresence()];
  if (waitMs === 0) return attempt(STALE, call.signal);
  try {
    return await withDeadline(clock, waitMs, call.signal, (signal) => attempt(call.reads, signal));
  } catch (error) {
    if (error instanceof HttpError && error.status < 500) throw error;
    return await attempt(STALE, call.signal);
  }
}
