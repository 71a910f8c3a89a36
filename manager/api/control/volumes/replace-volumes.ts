// Validates and records a request to replace the content of volumes. The leader's loop carries it out.

import { dataKeyOf, nodeKeyOf, parseBackupName } from '../../../../shared/backups/names.ts';
import type {
  ReplaceVolumesRequest,
  VolumeContent,
} from '../../../../shared/gen/shoal/v1/locations.ts';
import {
  type Node,
  NodeAvailability,
  ReplacedVolume,
  type Task,
  type VolumeLocation,
  VolumeReplacement,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  isCancellablePhase,
  isRecordedVolume,
} from '../../../../shared/model/volume/replacement.ts';
import { isVolumeName, setAsideName } from '../../../../shared/model/volume/volume-name.ts';
import type { Random } from '../../../../shared/random.ts';
import { ReasonError } from '../../../../shared/reasons/error.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { displayName, find } from '../../../model/find.ts';
import { contendedWrite } from '../../../model/loop/contended-write.ts';
import { isDown, meets } from '../../../model/nodes/node-state.ts';
import { runningReleases } from '../../../model/services/releases.ts';
import { nameOf } from '../../../model/volumes/locations/bindings.ts';
import { setOfLocation } from '../../../model/volumes/locations/volume-set.ts';
import {
  failedReplacement,
  openReplacements,
  replacementActions,
} from '../../../model/volumes/replacements.ts';
import { byBudget } from '../../../safety/grant.ts';
import { replacementTerms, runningUsers } from '../../../safety/transfer-stop.ts';
import { replacementTransfer } from '../../../safety/transfers.ts';
import { volumesOf } from '../../../safety/written-data.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';
import { replicatedTarget } from './replace-replicated.ts';

const ID = /^[0-9a-z]{8,32}$/;
const MAX_VOLUMES = 100;
const MAX_OPEN = 8;

/** Starts or cancels a replacement, and returns it. A repeated request changes nothing. */
export async function replaceVolumes(
  deps: Pick<ControlDeps, 'store' | 'writer' | 'clock' | 'random'>,
  request: ReplaceVolumesRequest,
  signal?: AbortSignal,
): Promise<VolumeReplacement> {
  const { store, writer } = deps;
  if (!ID.test(request.id)) throw invalid('the ID must have 8 to 32 lowercase letters and digits');
  return contendedWrite(deps, signal, async () => {
    const cluster = store.cluster();
    if (cluster === undefined) throw precondition('the cluster is not initialized yet');
    const known = cluster.volumeReplacements.find(({ id }) => id === request.id);
    if (known !== undefined && (!request.cancel || known.phase === 'failed')) return known;
    const changed = request.cancel ? cancelled(known) : newReplacement(deps, request);
    const others = request.cancel ? [] : superseded(store, changed);
    await writer.write(replacementActions(cluster, [...others, changed]), signal);
    return changed;
  });
}

function cancelled(replacement: VolumeReplacement | undefined): VolumeReplacement {
  if (replacement === undefined || !isCancellablePhase(replacement.phase))
    throw precondition('the replacement can no longer be cancelled: revert it when it is done');
  return failedReplacement(replacement, 'it was cancelled');
}

function superseded(view: ReadView, { volumes }: VolumeReplacement): VolumeReplacement[] {
  return openReplacements(view).flatMap((other) => {
    const shared = other.volumes.find((one) => volumes.some(({ volume }) => volume === one.volume));
    if (shared === undefined) return [];
    if (isCancellablePhase(other.phase))
      return failedReplacement(other, 'a later replacement has superseded it');
    const why = other.problem && `: ${other.problem}`;
    throw precondition(`the content of volume ${shared.volume} is already being replaced${why}`);
  });
}

/** Refuses a replacement for which an availability group can never give its permit. For any other, the runner waits. */
function checkGroups(view: ReadView, replacement: VolumeReplacement, users: readonly Task[]): void {
  const { exempt } = replacementTerms(view, replacement);
  const members = users.filter((task) => !exempt.includes(task));
  const together = byBudget(view, members).find(
    ({ tasks }) => new Set(tasks.map(({ serviceId }) => serviceId)).size > 1,
  );
  if (together === undefined) return;
  const services = [...new Set(together.tasks.map(({ serviceName }) => serviceName))].join(', ');
  throw new ReasonError('failed-precondition', { code: 'members-together', services });
}

/** Returns the record of a requested replacement. Throws if it is refused. */
export function newReplacement(
  { store: view, clock, random }: Pick<ControlDeps, 'store' | 'clock' | 'random'>,
  { id, volumes: contents }: ReplaceVolumesRequest,
): VolumeReplacement {
  const nowMs = clock.now();
  if (contents.length === 0 || contents.length > MAX_VOLUMES)
    throw invalid(`a replacement must have 1 to ${MAX_VOLUMES} volumes`);
  if (view.cluster()?.recovery?.isFinished === false)
    throw precondition('a recovery is in progress: finish it with "shoal backup recover" first');
  for (const { volume, fromVolume } of contents) checkNotCarried(view, [volume, fromVolume]);
  if (openReplacements(view).length >= MAX_OPEN)
    throw precondition(`${MAX_OPEN} replacements are in progress: wait until one has ended`);
  const volumes = contents.map((content) => replacedVolume(view, content, nowMs, random));
  const places = volumes.map(
    ({ volume, nodeId, locationId }) => locationId || `${volume}@${nodeId}`,
  );
  const repeated = volumes.find((_, at) => places.indexOf(places[at] ?? '') < at);
  if (repeated !== undefined) throw invalid(`volume ${repeated.volume} is given more than once`);
  const replacement = VolumeReplacement.fromPartial({
    id,
    phase: 'filling',
    volumes,
    startedAtMs: nowMs,
  });
  const transfer = replacementTransfer(view, replacement);
  const users = runningUsers(transfer);
  const once = users.find(
    (task) => task.spec?.restart?.condition === 'none' && !transfer.awaits(task),
  );
  if (once !== undefined)
    throw precondition(
      `the tasks of service ${once.serviceName} are not restarted: run "shoal service scale ${once.serviceName}=0" first, and scale it up afterwards`,
    );
  checkGroups(view, replacement, users);
  const mounted = new Set([...view.all('service')].flatMap(({ spec }) => volumesOf(spec)));
  const marked = replacement.volumes.map(
    (one): ReplacedVolume =>
      isRecordedVolume(one) ? one : { ...one, isStandalone: !mounted.has(one.volume) },
  );
  const warnings = marked.flatMap(({ volume, isStandalone }) =>
    isStandalone ? `no service uses volume ${volume}` : [],
  );
  return { ...replacement, volumes: marked, warnings };
}

function checkNotCarried(view: ReadView, volumes: readonly string[]): void {
  for (const { stack, carries } of runningReleases(view)) {
    const carried = carries
      .flatMap(({ from, to }) => [from?.source, to?.source])
      .find((source) => source && volumes.includes(source));
    if (carried !== undefined)
      throw precondition(
        `a deployment of stack ${stack} with --keep-data is copying volume ${carried}: wait until it has ended, or run "shoal stack cancel ${stack}"`,
      );
  }
}

function replacedVolume(
  view: ReadView,
  content: VolumeContent,
  nowMs: number,
  random: Random,
): ReplacedVolume {
  const { volume, backup, fromVolume } = content;
  checkContent(view, content);
  const given = content.node === '' ? undefined : find(view, 'node', content.node);
  const location = recordOf(view, content, given);
  const replicated = replicatedTarget(view, { content, given, location, random });
  const node = replicated?.node ?? given ?? nodeOf(view, content, location);
  const nodeName = displayName('node', node);
  if (isDown(node)) throw precondition(`node ${nodeName} is down`);
  if (node.description === undefined) throw precondition(`node ${node.id} has not connected yet`);
  if (location !== undefined) checkPlace(view, location, node);
  for (const name of [volume, fromVolume]) {
    const rival = view
      .byKey('location', 'volume', name)
      .find((one) => one.nodeId === node.id && one.id !== location?.id);
    const [user] = rival ? setOfLocation(view, rival).members : [];
    if (user !== undefined)
      throw precondition(
        `volume ${name} on ${nodeName} belongs to service ${nameOf(user.service)}`,
      );
  }
  return ReplacedVolume.fromPartial({
    volume,
    backup,
    fromVolume,
    nodeId: node.id,
    nodeName,
    locationId: location?.id ?? '',
    previousNodeName: location?.nodeId === node.id ? '' : (location?.nodeName ?? ''),
    setAside: setAsideName(volume, nowMs, 1, 'seconds'),
    ...replicated?.fields,
  });
}

function checkPlace(view: ReadView, location: VolumeLocation, node: Node): void {
  const { volume, nodeId, move } = location;
  if (move?.toNodeId && !isDown(view.get('node', nodeId)))
    throw precondition(`volume ${volume} is being moved: wait until that has ended`);
  if (nodeId === node.id) return;
  const name = displayName('node', node);
  if (node.spec?.availability !== NodeAvailability.ACTIVE)
    throw precondition(`node ${name} accepts no new tasks: choose another node with --node`);
  const barred = setOfLocation(view, location).members.find(
    ({ service }) => !meets(service.spec?.task?.placement?.constraints ?? [], node),
  );
  if (barred !== undefined)
    throw precondition(
      `the constraints of service ${nameOf(barred.service)} exclude ${name}: change them, or choose another node with --node`,
    );
}

function checkContent(view: ReadView, { volume, backup, fromVolume }: VolumeContent): void {
  for (const name of fromVolume === '' ? [volume] : [volume, fromVolume])
    if (!isVolumeName(name)) throw invalid(`${JSON.stringify(name)} is not the name of a volume`);
  if (fromVolume === volume || (fromVolume !== '' && backup !== ''))
    throw invalid(`volume ${volume} needs either a backup or another volume as its new content`);
  if (backup === '') return;
  if (backup.includes('/') || !parseBackupName(backup)?.volume)
    throw invalid(`${JSON.stringify(backup)} is not the name of a volume's backup`);
  if (!view.cluster()?.spec?.backupSchedule?.target)
    throw precondition('no backups are scheduled: name the target with --from');
}

/** Returns the record whose copy is replaced. Services of Docker's clients can have separate volumes with one name. */
function recordOf(
  view: ReadView,
  { volume, backup }: VolumeContent,
  node: Node | undefined,
): VolumeLocation | undefined {
  const all = view.byKey('location', 'volume', volume);
  const inUse = all.filter((one) => setOfLocation(view, one).members.length > 0);
  const candidates = inUse.length > 0 ? inUse : all;
  const { dataKey, nodeKey } = parseBackupName(backup) ?? {};
  const found =
    candidates.find(({ nodeId }) => nodeId === node?.id) ??
    candidates.find((one) => dataKeyOf(one) === dataKey) ??
    candidates.find(({ nodeId }) => dataKey === '' && nodeKeyOf(nodeId) === nodeKey);
  if (found !== undefined || candidates.length < 2) return found ?? candidates[0];
  const names = candidates.map(({ nodeName }) => nodeName).join(', ');
  throw precondition(
    `services use separate volumes named ${volume}: select one with --node: ${names}`,
  );
}

function nodeOf(
  view: ReadView,
  { volume, backup }: VolumeContent,
  location: VolumeLocation | undefined,
): Node {
  const { nodeKey, node: backedUp = '' } = parseBackupName(backup) ?? {};
  const node = location?.nodeId
    ? view.get('node', location.nodeId)
    : [...view.all('node')].find(({ id }) => nodeKeyOf(id) === nodeKey);
  if (node !== undefined && !isDown(node)) return node;
  const name = location?.nodeName || backedUp;
  const state = node === undefined ? 'is not in the cluster' : 'is down';
  throw precondition(
    name === ''
      ? `no service has volume ${volume} on a single node: name the node with --node`
      : `volume ${volume} was on ${name}, which ${state}: choose another node with --node`,
  );
}
