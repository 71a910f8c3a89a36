import type {
  DataIdentity,
  VolumeDeletion,
  VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import { awaitsNode } from '../../../shared/model/volume/copy-records.ts';
import { isAnonymousVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { isOnFileServer } from '../../../shared/model/volume/file-servers.ts';
import { holdsNothing } from '../../../shared/volumes/holds-nothing.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { replicaUsers, usersOf } from '../../model/volumes/locations/bindings.ts';
import { formerCopies, isSettled } from '../../model/volumes/locations/copies.ts';
import { identityRecord } from '../../model/volumes/locations/identity.ts';
import { locationActions } from '../../model/volumes/locations/records.ts';
import { isActive, mounters } from '../../model/volumes/locations/volume-set.ts';
import { mountsSource, reinstated, retiredMounts, waitsAt } from '../../safety/retired-data.ts';
import { removeAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { deletedCopies } from '../releases/deleted-copies.ts';
import { forgetActions, isInUse } from '../releases/removed-volumes.ts';
import type { SourceDeps } from '../releases/sources.ts';
import type { MoverDeps } from './move.ts';
import type { Outcome } from './transfer.ts';

const DELETION_MEMORY_MS = 400 * 86_400_000;

/**
 * Removes the record of a volume that no service uses, once the volume is gone from its node. It removes an
 * anonymous volume or an image's volume itself if that is empty.
 */
export async function forgetIfRemoved(
  deps: MoverDeps,
  location: VolumeLocation,
  signal: AbortSignal,
): Promise<void> {
  const { store, writer, copier, clock } = deps;
  const { id, volume, nodeId, succession, move } = location;
  if (location.deletion !== undefined && isRelevant(store, location.deletion, clock.now())) return;
  if (location.identity !== undefined && isReferenced(store, location.identity)) return;
  if (succession !== undefined) {
    // An outdated or a staged copy waits for its node.
    if (!awaitsNode(location) && !store.get('location', succession.currentId))
      await writer.write([removeAction('location', id, location.meta?.version)], signal);
    return;
  }
  if (move || !isSettled(store, location) || mounters(store, location).length > 0) return;
  if (replicaUsers(store, location).length > 0) return await forgetIfEmpty(deps, id, signal);
  if (isHostPath(volume)) {
    // A later service returns to the files of a host path.
    const node = store.get('node', nodeId);
    const isKept =
      node !== undefined && !holdsNothing(node, volume) && !isOnFileServer(node, volume);
    if (isKept || usersOf(store, location).length > 0) return;
  } else if (nodeId !== '') {
    const node = store.get('node', nodeId);
    if (isDown(node)) return;
    let facts = await copier.inspect(nodeId, volume, signal);
    if (facts.isPresent && facts.isEmpty && isAnonymousVolumeName(volume)) {
      await copier.collect(nodeId, volume, signal);
      facts = await copier.inspect(nodeId, volume, signal);
    }
    if (facts.isPresent) return;
  }
  await writer.write(forgetActions(store, volume, [location], clock.now()), signal);
}

/** Reports whether a deletion is unfinished, or separates old backups from those of a volume that exists or can return. */
function isRelevant(view: ReadView, deletion: VolumeDeletion, nowMs: number): boolean {
  const { volume, pending, atMs } = deletion;
  if (pending.length > 0) return true;
  if (!view.cluster()?.spec?.backupSchedule?.target) return false;
  return (
    nowMs - atMs < DELETION_MEMORY_MS ||
    isInUse(view, volume) ||
    view.countByKey('location', 'volume', volume) > 0
  );
}

/**
 * Removes the record of an idle copy that is empty or whose node was removed, so that the service's other copy counts as its only one.
 * An assignment rewrites the record, so the removal fails if a task has received the copy since the node's response.
 */
export async function forgetIfEmpty(
  { store, writer, copier }: MoverDeps,
  id: string,
  signal: AbortSignal,
): Promise<void> {
  const location = store.get('location', id);
  if (location === undefined || !isIdleCopy(store, location)) return;
  const { nodeId, volume, meta } = location;
  const node = store.get('node', nodeId);
  if (node !== undefined) {
    if (isDown(node) || isHostPath(volume)) return;
    const { isEmpty, runningContainers } = await copier.inspect(nodeId, volume, signal);
    if (!isEmpty || runningContainers.length > 0) return;
  }
  await writer.write([removeAction('location', id, meta?.version)], signal);
}

/** Reports whether a record is that of a replica's copy which no task uses or waits for. */
function isIdleCopy(view: ReadView, location: VolumeLocation): boolean {
  const { nodeId, move, isArriving, bindings } = location;
  if (move || isArriving || bindings.some(({ slot }) => slot > 0)) return false;
  const users = replicaUsers(view, location);
  if (users.length === 0 || formerCopies(view, location).length > 0) return false;
  return !users
    .flatMap(({ id }) => [...view.tasksOfService(id)])
    .some((task) => (isActive(task) || isOnNode(task)) && task.nodeId === nodeId);
}

/**
 * Frees the names of the deleted originals at which a service waits, as it does after a change by Docker's client. Returns
 * `later` while the service still waits.
 */
export async function reinstateIfDeleted(
  deps: MoverDeps & SourceDeps,
  serviceId: string,
  signal: AbortSignal,
): Promise<Outcome> {
  const { store, writer } = deps;
  const specOf = () => store.get('service', serviceId)?.spec;
  for (const source of await deletedCopies(deps, [specOf()], signal)) {
    if (!waitsAt(store, { spec: specOf() }, source)) continue;
    const records = reinstated(store, source).map((one) => identityRecord(store, one));
    await writer.write(locationActions(records), signal);
  }
  return retiredMounts(store, specOf()).length > 0 ? 'later' : 'done';
}

/** Reports whether data still has a copy or a user. Only a service shows that a host path is still of interest. */
function isReferenced(view: ReadView, { name, retired }: DataIdentity): boolean {
  if (view.countByKey('location', 'volume', name) > 0 || view.byName('volume', name)) return true;
  const sources = [name, ...(isHostPath(name) ? retired.map(({ source }) => source) : [])];
  return [...view.all('service')].some(({ spec }) =>
    sources.some((one) => mountsSource(spec, one)),
  );
}
