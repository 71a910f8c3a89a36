import type {
  CopyCleanup,
  DataIdentity,
  VolumeDeletion,
  VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import { isAnonymousVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { isDown, isDrained } from '../../model/nodes/node-state.ts';
import { hostnameOf } from '../../model/volumes/claims.ts';
import { identityRecord } from '../../model/volumes/locations/identity.ts';
import { locationActions, withLeft } from '../../model/volumes/locations/records.ts';
import { replicaUsers } from '../../model/volumes/locations/replica-copies.ts';
import { activeTasks, isActive, mounters } from '../../model/volumes/locations/volume-set.ts';
import { mountsSource, reinstated, retiredMounts, waitsAt } from '../../safety/retired-data.ts';
import { removeAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { deletedCopies } from '../releases/deleted-copies.ts';
import { forgetActions, isInUse } from '../releases/removed-volumes.ts';
import type { SourceDeps } from '../releases/sources.ts';
import type { VolumeFacts } from './copier.ts';
import type { MoverDeps } from './move.ts';
import type { Outcome } from './transfer.ts';

const DELETION_MEMORY_MS = 400 * 86_400_000;

/** Whether a copy that was reported as unwritten before a failover has received data since. */
type Verdict = 'written' | 'unwritten';

/** Sends a record's pending calls to the nodes that are up. The call to a removed node is dropped. */
export async function cleanUp(deps: MoverDeps, id: string, signal: AbortSignal): Promise<void> {
  const { store, writer } = deps;
  for (const cleanup of store.get('location', id)?.cleanups ?? []) {
    const node = store.get('node', cleanup.nodeId);
    const location = store.get('location', id);
    if (location === undefined || (node !== undefined && isDown(node))) continue;
    let verdict: Verdict | undefined;
    if (node !== undefined) {
      if (cleanup.kind === 'check') verdict = await check(deps, location, cleanup, signal);
      else await perform(deps, location, cleanup, signal);
    }
    const now = store.get('location', id);
    if (now === undefined) return;
    const cleanups = now.cleanups.filter((other) => !sameValue(other, cleanup));
    const actions =
      verdict !== undefined && cleanups.length < now.cleanups.length
        ? verdictActions(store, { ...now, cleanups }, cleanup.nodeId, verdict)
        : locationActions([{ ...now, cleanups }]);
    await writer.write(actions, signal);
  }
}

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
  const { id, volume, nodeId, cleanups, left, move } = location;
  if (location.deletion !== undefined && isRelevant(store, location.deletion, clock.now())) return;
  if (location.identity !== undefined && isReferenced(store, location.identity)) return;
  if (move || cleanups.length + left.length > 0 || mounters(store, location).length > 0) return;
  if (replicaUsers(store, location).length > 0) return await forgetIfEmpty(deps, id, signal);
  if (nodeId !== '') {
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
 * Removes the record of a copy that replicas have left empty, so that the service's other copy counts as its only one.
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
  if (isDown(node)) return;
  const { isEmpty, runningContainers } = await copier.inspect(nodeId, volume, signal);
  if (isEmpty && runningContainers.length === 0)
    await writer.write([removeAction('location', id, meta?.version)], signal);
}

/** Reports whether a record is that of a replica's copy which no task uses or waits for. */
function isIdleCopy(view: ReadView, location: VolumeLocation): boolean {
  const { nodeId, move, isArriving, cleanups, left, recalled, abandoned, services } = location;
  const users = replicaUsers(view, location);
  const notes = [cleanups, left, recalled, abandoned].flat();
  if (users.length === 0 || move || isArriving || notes.length > 0) return false;
  if (services.some((name) => users.every(({ spec }) => spec?.name !== name))) return false;
  return !users
    .flatMap(({ id }) => [...view.tasksOfService(id)])
    .some(
      (task) => (isActive(task) || isOnNode(task)) && (task.nodeId || task.volumeNodeId) === nodeId,
    );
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

async function perform(
  { store, copier }: MoverDeps,
  { id, volume, nodeName }: VolumeLocation,
  cleanup: CopyCleanup,
  signal: AbortSignal,
): Promise<void> {
  const { kind, nodeId, copyId, movedTo } = cleanup;
  if (kind === 'discard') await copier.discard({ nodeId, volume, copyId }, signal);
  const facts = await copier.inspect(nodeId, volume, signal);
  // An operator can have chosen this node's volume in the meantime.
  const isCurrent = store.byKey('location', 'volume', volume).some((one) => one.nodeId === nodeId);
  const isPending = store.get('location', id)?.cleanups.some((one) => sameValue(one, cleanup));
  if (!facts.isPresent || isCurrent || !isPending) return;
  // The copy of an abandoned move is outdated too, if it was already put in place.
  if (kind === 'retire' || facts.copyId === copyId) {
    await copier.retire(
      { nodeId, volume, copyId: facts.copyId, movedTo: movedTo || nodeName },
      signal,
    );
  }
}

/** Inspects the copy of a node that has returned, and marks it as outdated if it is still unwritten. */
async function check(
  { store, copier }: MoverDeps,
  { volume, nodeName }: VolumeLocation,
  { nodeId, copyId }: CopyCleanup,
  signal: AbortSignal,
): Promise<Verdict | undefined> {
  const facts = await copier.inspect(nodeId, volume, signal);
  const isOfReplica = store
    .byKey('location', 'volume', volume)
    .some((one) => one.nodeId === nodeId);
  if (!isOfReplica && (!facts.isPresent || facts.copyId !== copyId)) return undefined;
  if (!facts.isUnwritten && !(isOfReplica && facts.isEmpty)) return 'written';
  const node = store.get('node', nodeId);
  // The replaced task can still write, also while it stops.
  const isStopping = ({ taskId }: VolumeFacts['runningContainers'][number]) => {
    const task = store.get('task', taskId);
    return taskId !== '' && (task === undefined || !isActive(task) || (node && isDrained(node)));
  };
  if (facts.runningContainers.some(isStopping))
    throw new Error(`a task still uses volume ${volume} on ${hostnameOf(store, nodeId)}`);
  const isCurrent = store.byKey('location', 'volume', volume).some((one) => one.nodeId === nodeId);
  if (!isCurrent && facts.runningContainers.length === 0)
    await copier.retire({ nodeId, volume, copyId, movedTo: nodeName }, signal);
  return 'unwritten';
}

/** Stores a record with a node's copy listed as left or not, and updates the notice of the tasks that use the record. */
function verdictActions(
  view: ReadView,
  location: VolumeLocation,
  nodeId: string,
  verdict: Verdict,
): StoreAction[] {
  const others = location.left.filter((one) => one.nodeId !== nodeId);
  const isListed = others.length < location.left.length;
  if (isListed === (verdict === 'written')) return locationActions([location]);
  const next = isListed
    ? { ...location, left: others }
    : withLeft(location, { nodeId, nodeName: hostnameOf(view, nodeId) });
  const leftOn = next.left.at(-1)?.nodeName ?? '';
  const tasks = activeTasks({ members: mounters(view, location) }).flatMap((task) => {
    if (task.localVolumes === undefined || task.nodeId !== location.nodeId) return [];
    const uses = task.localVolumes.uses.map((use) =>
      use.name === location.volume ? { ...use, leftOn } : use,
    );
    return updateAction('task', { ...task, localVolumes: { uses } });
  });
  return [...locationActions([next]), ...tasks];
}
