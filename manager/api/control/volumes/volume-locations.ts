import type {
  ChangeVolumeLocationRequest,
  ListVolumeLocationsRequest,
  LocationStatus,
} from '../../../../shared/gen/shoal/v1/locations.ts';
import {
  CopyStart,
  type DataIdentity,
  LocationMove,
  type Node,
  type Service,
  type Task,
  TaskState,
  type VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../../shared/ids.ts';
import { isHostPath } from '../../../../shared/model/volume/bind-paths.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';
import { formerVolumes } from '../../../../shared/volumes/retired-copies.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { find } from '../../../model/find.ts';
import { contendedWrite } from '../../../model/loop/contended-write.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import { runningReleases } from '../../../model/services/releases.ts';
import { hostnameOf } from '../../../model/volumes/claims.ts';
import { lastBackupOf } from '../../../model/volumes/last-backups.ts';
import { deletingNodes, deletingText } from '../../../model/volumes/locations/deletions.ts';
import { identityOf, identityRecord } from '../../../model/volumes/locations/identity.ts';
import { needOf, sourceObstacle } from '../../../model/volumes/locations/need.ts';
import { placedLocations } from '../../../model/volumes/locations/placed.ts';
import {
  locationActions,
  relocated,
  withAbandoned,
  withoutMove,
} from '../../../model/volumes/locations/records.ts';
import { replicaUsers } from '../../../model/volumes/locations/replica-copies.ts';
import {
  activeTasks,
  nameOf,
  newLocation,
  policyOf,
  setOfLocation,
  type VolumeSet,
} from '../../../model/volumes/locations/volume-set.ts';
import { replacementObstacle } from '../../../model/volumes/replacements.ts';
import { grantStop } from '../../../safety/grant.ts';
import { lossReason } from '../../../safety/home.ts';
import { mountsSource, reinstated } from '../../../safety/retired-data.ts';
import { removeAction, updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';
import {
  adoptedCopy,
  chosenCopy,
  setForMove,
  spreadUsers,
  withoutLostCopies,
} from './replica-choice.ts';

type Deps = Pick<ControlDeps, 'store' | 'writer' | 'clock' | 'random'>;

export function listVolumeLocations(
  view: ReadView,
  { volume, nodeId, withIdentities }: ListVolumeLocationsRequest,
): LocationStatus[] {
  const found = volume === '' ? view.all('location') : view.byKey('location', 'volume', volume);
  return [...found]
    .filter(({ identity, deletion }) => withIdentities || (identity ?? deletion) === undefined)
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
    const isRetired = identities.length > 0;
    const { locations: changed, others = [] }: Changes =
      isRetired && isHostPath(request.volume)
        ? { locations: [] }
        : changesOf(store, request, newId(random), isRetired);
    const locations = changed.map((one) =>
      withAbandoned(one, givenUp(store.get('location', one.id), one), clock.now()),
    );
    ids = locations.map(({ id }) => id);
    const records = locationActions([...locations, ...identities]);
    if (records.length > 0) await deps.writer.write([...records, ...others], signal);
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

/** Returns the nodes whose data was current or listed as left before a change, and is neither afterwards. */
function givenUp(before: VolumeLocation | undefined, after: VolumeLocation): string[] {
  const nodesOf = (one: VolumeLocation | undefined) =>
    one ? [one.nodeId, ...one.left.map(({ nodeId }) => nodeId)] : [];
  return nodesOf(before).filter((id) => !nodesOf(after).includes(id));
}

type Changes = Readonly<{ locations: readonly VolumeLocation[]; others?: readonly StoreAction[] }>;

function changesOf(
  view: ReadView,
  request: ChangeVolumeLocationRequest,
  id: string,
  isRetired: boolean,
): Changes {
  const { action, volume } = request;
  if (volume === '') throw invalid('a volume name is required');
  if (isHostPath(volume)) throw precondition(`the host path ${volume} is not a retired copy`);
  const spread = ['use', 'restored', 'empty'].includes(action) ? spreadUsers(view, volume) : [];
  if (spread.length > 0 && !(isRetired && action === 'empty'))
    return replicaChanges(view, request, spread, id);
  const location = chosen(view, request);
  const affected = location ? setOfLocation(view, location).locations : [request];
  const obstacle = action === 'cancel' ? undefined : replacementObstacle(view, affected);
  if (obstacle !== undefined) throw precondition(`${obstacle}: wait until that has ended`);
  if (action === 'use' || action === 'restored') {
    const node = usableNode(view, request);
    const stored = location ?? newLocation(view, { volume, service: '', nodeId: '' });
    const set = setOfLocation(view, stored);
    const isInUse =
      !isDown(view.get('node', stored.nodeId)) &&
      activeTasks(set).some(({ nodeId }) => nodeId === stored.nodeId);
    return action === 'restored' && isInUse ? { locations: [] } : used(view, set, stored, node, id);
  }
  if (location === undefined && isRetired) return { locations: [] };
  if (location === undefined) throw precondition(`no service has used a local volume ${volume}`);
  const set = setOfLocation(view, location);
  switch (action) {
    case 'empty': {
      if (!isRetired && location.nodeId !== '' && !isDown(view.get('node', location.nodeId))) {
        throw precondition(
          `volume ${volume} is on ${location.nodeName}, which is up: to set its content aside and start empty, run "shoal volume empty ${volume}"`,
        );
      }
      const to = { nodeId: '', copyId: id, start: CopyStart.EMPTY };
      return { locations: [relocated(view, location, to)] };
    }
    case 'move': {
      const to = find(view, 'node', request.node);
      const moved = setForMove(view, location);
      return { locations: requested(view, moved, to, id, request.allowDowntime === true) };
    }
    case 'cancel': {
      // The leader removes the remaining move once the source has responded, because the source may be lost.
      const locations = set.locations
        .filter(({ move }) => move?.isRequested)
        .map((one) => ({
          ...withoutMove(one),
          move: LocationMove.fromPartial({ id, isInUse: one.move?.isInUse === true }),
        }));
      return { locations };
    }
    default:
      throw invalid(`unknown action ${JSON.stringify(action)}`);
  }
}

/** Returns the changes for a volume of which the replicas of `users` have a copy on each node. */
function replicaChanges(
  view: ReadView,
  request: ChangeVolumeLocationRequest,
  users: readonly Service[],
  copyId: string,
): Changes {
  const { action, volume } = request;
  const obstacle = replacementObstacle(view, [request]);
  if (obstacle !== undefined) throw precondition(`${obstacle}: wait until that has ended`);
  const choice = () => ({ volume, node: usableNode(view, request), copyId });
  if (action === 'restored') return { locations: [adoptedCopy(view, users, choice())] };
  const locations =
    action === 'use' ? chosenCopy(view, users, choice()) : withoutLostCopies(view, volume);
  const reported = locations.filter(({ nodeId }) =>
    action === 'use' ? nodeId === locations[0]?.nodeId : isDown(view.get('node', nodeId)),
  );
  const others = locations.filter((one) => !reported.includes(one));
  return { locations: reported, others: others.map((one) => updateAction('location', one)) };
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

/** Returns the record that a request is about. Records that no service uses count only if there is no other. */
function chosen(
  view: ReadView,
  { volume, fromNode }: ChangeVolumeLocationRequest,
): VolumeLocation | undefined {
  const all = view.byKey('location', 'volume', volume);
  const inUse = all.filter((one) => setOfLocation(view, one).members.length > 0);
  const named = all.filter(({ nodeId, nodeName }) => [nodeId, nodeName].includes(fromNode));
  const found = fromNode !== '' ? named : inUse.length > 0 ? inUse : all;
  const names = all.map(({ nodeName }) => nodeName).join(', ');
  if (found.length > 1) {
    throw precondition(
      `services use separate volumes named ${volume}: select one with --from: ${names}`,
    );
  }
  if (found.length === 0 && all.length > 0) {
    throw precondition(
      `the current copy of volume ${volume} is not on ${fromNode}, but on ${names}`,
    );
  }
  return found[0];
}

/** Makes a node's volume current. The volumes that were left on that node together with it return too. */
function used(
  view: ReadView,
  set: VolumeSet,
  location: VolumeLocation,
  { id: nodeId }: Node,
  copyId: string,
): Changes {
  const isAccepted = location.nodeId === nodeId;
  const affected = set.locations.filter(
    (one) =>
      one.id === location.id ||
      (isAccepted ? one.nodeId === nodeId : one.left.some((left) => left.nodeId === nodeId)),
  );
  const active = activeTasks(set).filter((task) => task.nodeId === nodeId);
  const others: StoreAction[] = [];
  const locations = affected.map((one) => {
    const { id, volume } = one;
    for (const rival of view.byKey('location', 'volume', volume)) {
      if (rival.id === id || rival.nodeId !== nodeId) continue;
      const [user] = setOfLocation(view, rival).members;
      if (user !== undefined) {
        const where = `${volume} on ${rival.nodeName}`;
        throw precondition(`volume ${where} belongs to service ${nameOf(user.service)}`);
      }
      others.push(removeAction('location', rival.id, rival.meta?.version));
    }
    // A copy that is in use keeps its id. Otherwise, the node adopts whichever volume it has.
    const isKept = one.nodeId === nodeId && (one.id !== location.id || active.some(isRunning));
    const to = { nodeId, copyId, start: CopyStart.ADOPT };
    const next = isKept ? one : relocated(view, one, to);
    // The operator has chosen, so no later check reports another copy as left.
    return { ...next, left: [], cleanups: next.cleanups.filter(({ kind }) => kind !== 'check') };
  });
  // The choice also ends the reports of the replicas that other services have with this volume.
  for (const copy of view.byKey('location', 'volume', location.volume)) {
    const isOther = copy.nodeId !== nodeId && !affected.some(({ id }) => id === copy.id);
    if (isOther && copy.left.length > 0 && replicaUsers(view, copy).length > 0)
      others.push(updateAction('location', { ...copy, left: [] }));
  }
  for (const task of active) {
    const uses = task.localVolumes?.uses ?? [];
    if (!uses.some(({ leftOn }) => leftOn !== '')) continue;
    const localVolumes = { uses: uses.map((use) => ({ ...use, leftOn: '' })) };
    others.push(updateAction('task', { ...task, localVolumes }));
  }
  return { locations, others };
}

function isRunning({ status }: Task): boolean {
  return status?.state === TaskState.RUNNING;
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
  const once = activeTasks(set).find(({ spec }) => spec?.restart?.condition === 'none');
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
  const backup = lastBackupOf(view, location);
  return {
    ...(backup && { lastBackup: backup.name }),
    ...(spread.length > 0 && set.members.length === 0 && { isPerNode: true }),
    location: problem ? { ...location, move: LocationMove.fromPartial({ problem }) } : location,
    services: [...new Set(services.map(nameOf))].sort(),
    policy: set.members.length === 0 && spread[0] ? policyOf(spread[0]) : set.policy,
    waiting: set.members.length === 0 ? '' : (lossReason(view, set) ?? ''),
    isLeaving,
    formerVolumes: formerVolumes(identityOf(view, location.volume)).map(({ source }) => source),
    toNodeName: toNodeId ? hostnameOf(view, toNodeId) : '',
  };
}
