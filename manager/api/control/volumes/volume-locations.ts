import type {
  ChangeVolumeLocationRequest,
  ListVolumeLocationsRequest,
  LocationStatus,
} from '../../../../shared/gen/shoal/v1/locations.ts';
import {
  type DataIdentity,
  LocationMove,
  type Node,
  type VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../../shared/ids.ts';
import { volumeUse } from '../../../../shared/maintenance/volume-use.ts';
import { isHostPath, normalizedPath } from '../../../../shared/model/volume/bind-paths.ts';
import { isCurrentCopy } from '../../../../shared/model/volume/copy-records.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';
import { formerVolumes } from '../../../../shared/volumes/retired-copies.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { find } from '../../../model/find.ts';
import { contendedWrite } from '../../../model/loop/contended-write.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import { runningReleases } from '../../../model/services/releases.ts';
import { hostPathRefusal } from '../../../model/version-gates.ts';
import { hostnameOf } from '../../../model/volumes/claims.ts';
import { lastScheduledBackup } from '../../../model/volumes/last-backups.ts';
import {
  isLoose,
  nameOf,
  policyOf,
  replicaUsers,
} from '../../../model/volumes/locations/bindings.ts';
import { currentCopies, formerCopies } from '../../../model/volumes/locations/copies.ts';
import { deletingNodes, deletingText } from '../../../model/volumes/locations/deletions.ts';
import { identityOf, identityRecord } from '../../../model/volumes/locations/identity.ts';
import { lacksDestination, needOf, sourceObstacle } from '../../../model/volumes/locations/need.ts';
import { hostPathsOf, placedLocations } from '../../../model/volumes/locations/placed.ts';
import { CopyDraft, locationActions } from '../../../model/volumes/locations/records.ts';
import {
  activeTasks,
  isActive,
  setOfLocation,
  type VolumeSet,
} from '../../../model/volumes/locations/volume-set.ts';
import { replacementObstacle } from '../../../model/volumes/replacements.ts';
import { grantStop } from '../../../safety/grant.ts';
import { lossReason } from '../../../safety/home.ts';
import { mountsSource, reinstated } from '../../../safety/retired-data.ts';
import { canBeMoved } from '../../../safety/working-copy.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';
import {
  leftOfReplicas,
  selectedCopy,
  useCopy,
  useNoCopy,
  useRestoredCopy,
} from './copy-choice.ts';

type Deps = Pick<ControlDeps, 'store' | 'writer' | 'clock' | 'random'>;

export function listVolumeLocations(
  view: ReadView,
  { volume, nodeId, withIdentities }: ListVolumeLocationsRequest,
): LocationStatus[] {
  const found = volume === '' ? view.all('location') : view.byKey('location', 'volume', volume);
  return [...found]
    .filter((one) => (one.volume === '' ? withIdentities : isCurrentCopy(one)))
    .filter((one) => volume !== '' || !isHostPath(one.volume))
    .filter((location) => nodeId === '' || location.nodeId === nodeId)
    .sort((a, b) => (a.id < b.id ? -1 : 1))
    .map((location) => statusOf(view, location));
}

/** Changes which copy of a local volume is current, or requests a move. Returns the records that changed. */
export async function changeVolumeLocation(
  deps: Deps,
  request: ChangeVolumeLocationRequest,
  signal?: AbortSignal,
): Promise<LocationStatus[]> {
  const { store, random, clock } = deps;
  let ids: string[] = [];
  await contendedWrite(deps, signal, async () => {
    const isChoice = request.action === 'use' || request.action === 'empty';
    const returned = isChoice ? reinstated(store, request.volume) : [];
    checkNoReturn(store, returned);
    const identities = returned.map((one) => identityRecord(store, one));
    const draft = new CopyDraft(store, clock.now());
    const changed = changesOf(store, draft, request, newId(random), identities.length > 0);
    ids = changed.map(({ id }) => id);
    const actions = [...draft.actions, ...locationActions(identities)];
    if (actions.length > 0) await deps.writer.write(actions, signal);
  });
  return ids.flatMap((id) => store.get('location', id) ?? []).map((one) => statusOf(store, one));
}

/** Refuses the choice of a retired copy while a release is about to mount its successor again. */
function checkNoReturn(view: ReadView, identities: readonly DataIdentity[]): void {
  for (const { stack, services } of identities.length > 0 ? runningReleases(view) : []) {
    const specs = services.flatMap(({ specId }) => view.get('releaseSpec', specId)?.service ?? []);
    const successor = identities.find(({ name }) =>
      specs.some(
        (spec) =>
          mountsSource(spec, name) && !mountsSource(view.byName('service', spec.name)?.spec, name),
      ),
    );
    if (successor !== undefined) {
      throw precondition(
        `a release is about to mount ${successor.name} instead: wait for it, or run "shoal stack cancel ${stack}"`,
      );
    }
  }
}

/** Writes the changes of a request to `draft`, and returns the records to report. */
function changesOf(
  view: ReadView,
  draft: CopyDraft,
  request: ChangeVolumeLocationRequest,
  id: string,
  isRetired: boolean,
): VolumeLocation[] {
  const { action, fromNode } = request;
  if (request.volume === '') throw invalid('a volume name is required');
  const volume = isHostPath(request.volume) ? normalizedPath(request.volume) : request.volume;
  const copies = currentCopies(view, volume);
  if (isHostPath(volume) && copies.length === 0) {
    if (isRetired) return [];
    throw precondition(`no service has written to the host path ${volume}`);
  }
  const refusal = isHostPath(volume) ? hostPathRefusal(view, `host path ${volume}`) : undefined;
  if (refusal !== undefined) {
    if (isRetired) return [];
    throw refusal;
  }
  const affected = [{ volume }, ...copies.flatMap((one) => setOfLocation(view, one).locations)];
  const obstacle = action === 'cancel' ? undefined : replacementObstacle(view, affected);
  if (obstacle !== undefined) throw precondition(`${obstacle}: wait until that has ended`);
  const choice = { volume, fromNode, copyId: id };
  if (action === 'use') return useCopy(view, draft, choice, usableNode(view, request));
  if (action === 'restored')
    return [useRestoredCopy(view, draft, choice, usableNode(view, request)) ?? []].flat();
  if (action === 'empty') return useNoCopy(view, draft, choice, isRetired);
  if (action !== 'move' && action !== 'cancel')
    throw invalid(`unknown action ${JSON.stringify(action)}`);
  const left = action === 'move' ? leftOfReplicas(view, draft, choice) : undefined;
  const location = left ?? selectedCopy(view, choice);
  if (location === undefined) throw precondition(`no service has used a local volume ${volume}`);
  if (action === 'move') {
    const to = find(view, 'node', request.node);
    const set = left ? setOfLocation(view, left) : setForMove(view, location);
    return requested(view, set, to, id, request.allowDowntime === true).map((one) =>
      draft.update(one, one),
    );
  }
  // The leader removes the remaining move once the source has responded, because the source may be lost.
  return setOfLocation(view, location)
    .locations.filter(({ move }) => move?.isRequested)
    .map((one) => {
      const move = LocationMove.fromPartial({ id, isInUse: one.move?.isInUse === true });
      return draft.update(draft.endMove(one), { move });
    });
}

/** Returns the set that a copy has once it moves. A moving copy ties the replicas on its node, and so do their other copies there. */
function setForMove(view: ReadView, location: VolumeLocation): VolumeSet {
  const users = replicaUsers(view, location);
  const job = users.find(({ spec }) => spec?.mode?.$case !== 'replicated');
  if (job !== undefined) {
    throw precondition(
      `cannot move volume ${location.volume}: the tasks of the job ${nameOf(job)} cannot move with it: remove the service first`,
    );
  }
  const set = setOfLocation(view, location);
  const copies = users
    .flatMap((service) => view.byKey('location', 'service', nameOf(service)))
    .filter(
      (one) => one.nodeId === location.nodeId && isLoose(view, one) && !isHostPath(one.volume),
    );
  const volumes = copies.map(({ volume }) => volume);
  const members = users.flatMap((service) =>
    [...view.tasksOfService(service.id)]
      .filter((task) => task.nodeId === location.nodeId && isActive(task))
      .map((task) => ({ service, slot: task.slot, tasks: [task], volumes })),
  );
  const locations = [
    ...new Map([...set.locations, ...copies].map((one) => [one.id, one])).values(),
  ];
  return { ...set, members: set.members.length > 0 ? set.members : members, locations };
}

/** Returns the node whose copy a request chooses. Throws if that copy cannot be used now. */
function usableNode(view: ReadView, request: ChangeVolumeLocationRequest): Node {
  const node = find(view, 'node', request.node);
  const name = hostnameOf(view, node.id);
  if (isDown(node)) throw precondition(`node ${name} is down`);
  if (deletingNodes(view, request.volume).includes(node.id))
    throw precondition(`${deletingText(request.volume)} from ${name}: try again when it is gone`);
  return node;
}

function requested(
  view: ReadView,
  set: VolumeSet,
  to: Node,
  id: string,
  allowDowntime: boolean,
): VolumeLocation[] {
  const placed = placedLocations(set);
  if (placed.length === 0) throw precondition('the volume has no data on any node yet');
  const path = hostPathsOf(set).find(({ nodeId }) => nodeId !== to.id);
  if (path !== undefined) {
    throw precondition(
      `the tasks write to the host path ${path.volume} on ${path.nodeName}, which Shoal does not move: copy its files yourself, and run ${volumeUse(path.volume, hostnameOf(view, to.id))}`,
    );
  }
  if (allowDowntime && placed.every(({ move }) => move?.toNodeId === to.id))
    return placed.map((one) => ({ ...one, move: one.move && { ...one.move, allowDowntime } }));
  for (const { volume, nodeId, nodeName, move } of placed) {
    if (isDown(view.get('node', nodeId))) {
      throw precondition(`volume ${volume} is on ${nodeName}, which is down`);
    }
    if (move !== undefined && move.toNodeId !== '') {
      const name = hostnameOf(view, move.toNodeId);
      throw precondition(`volume ${volume} is already being moved to ${name}`);
    }
  }
  if (placed.every(({ nodeId }) => nodeId === to.id)) {
    throw precondition(`volume ${placed[0]?.volume} is already on ${hostnameOf(view, to.id)}`);
  }
  const once = activeTasks(set).find((task) => !canBeMoved(view, task));
  if (once !== undefined) {
    throw precondition(
      `the tasks of service ${once.serviceName} are not restarted (--restart-condition none): scale the service to 0 first`,
    );
  }
  const isInUse = activeTasks(set).some(({ nodeId }) => nodeId !== '');
  const refusal = allowDowntime
    ? undefined
    : grantStop(view, 'volume-move', activeTasks(set)).refusal;
  if (refusal !== undefined)
    throw precondition(`cannot move volume ${placed[0]?.volume}: ${reasonText(refusal)}`);
  const move = LocationMove.fromPartial({
    id,
    toNodeId: to.id,
    isRequested: true,
    isInUse,
    ...(allowDowntime && { allowDowntime }),
  });
  return placed.map((one) => ({ ...one, move, moveError: '' }));
}

function statusOf(view: ReadView, location: VolumeLocation): LocationStatus {
  const set = setOfLocation(view, location);
  const need = needOf(view, set);
  const toNodeId = location.move?.toNodeId;
  const isLeaving = location.move !== undefined || need === 'drain' || need === 'split';
  // No move begins while its source is down, so there is no stored move that has the reason.
  const problem = isLeaving && !location.move && sourceObstacle(view, placedLocations(set));
  const spread = replicaUsers(view, location);
  const services = [...set.members.map(({ service }) => service), ...spread];
  const backup = lastScheduledBackup(view, location);
  return {
    ...(backup && { lastBackup: backup.name }),
    ...(spread.length > 0 && set.policy === 'prefer' && { isPerNode: true }),
    ...(lacksDestination(view, set) && { lacksDestination: true }),
    location: problem ? { ...location, move: LocationMove.fromPartial({ problem }) } : location,
    services: [...new Set(services.map(nameOf))].sort(),
    policy: set.members.length === 0 && spread[0] ? policyOf(spread[0]) : set.policy,
    waiting: set.members.length === 0 ? '' : (lossReason(view, set) ?? ''),
    isLeaving,
    formerCopies: formerCopies(view, location),
    formerVolumes: formerVolumes(identityOf(view, location.volume)).map(({ source }) => source),
    toNodeName: toNodeId ? hostnameOf(view, toNodeId) : '',
  };
}
