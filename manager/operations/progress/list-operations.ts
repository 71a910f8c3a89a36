import type { Caller } from '../../../shared/access/caller.ts';
import { can } from '../../../shared/access/can.ts';
import type { OperationKind } from '../../../shared/docker/api/operations.ts';
import { formatBinarySize } from '../../../shared/docker/size.ts';
import {
  type LocationMove,
  MovePhase,
  type Node,
  type Release,
  type Service,
  TaskState,
  type VolumeReplacement,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { Operation } from '../../../shared/gen/shoal/v1/operations.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { noDestinationRemedy } from '../../../shared/maintenance/drain-text.ts';
import { isInProgress, isOpen, phaseOf, recordIn } from '../../../shared/maintenance/plan.ts';
import { isTerminal } from '../../../shared/model/service/task-state.ts';
import { replacementProgress } from '../../../shared/model/volume/replacement.ts';
import { nameless, subjectOf } from '../../api/control/permissions/method-permissions.ts';
import { countTasks, isListed } from '../../api/control/reads/list.ts';
import { listVolumeLocations } from '../../api/control/volumes/volume-locations.ts';
import { displayName } from '../../model/find.ts';
import { isDown, isDrained } from '../../model/nodes/node-state.ts';
import { addressWait } from '../../model/routes/floating-addresses.ts';
import { isRunning } from '../../model/services/releases.ts';
import { openReplacements } from '../../model/volumes/replacements.ts';
import { toStoreObject } from '../../store/tables.ts';
import type { ReadView, Tables } from '../../store/types.ts';
import { statusOf } from '../releases/status.ts';

type Subject = Readonly<{ id: string; name: string }>;
type CanRead = <K extends 'service' | 'task' | 'location'>(table: K, object: Tables[K]) => boolean;

const CLUSTER: Subject = { id: '', name: '' };
const MAX_NAMED = 3;

/** Returns the operations in progress that the caller is allowed to read. Those on the whole cluster come first. */
export function listOperations(view: ReadView, caller: Caller): Operation[] {
  const canRead: CanRead = (table, object) =>
    can(caller, 'read', subjectOf(view, toStoreObject(table, object)));
  const releases = [...view.sorted('release', isRunning)].flatMap((release) =>
    releaseOperations(view, caller, release),
  );
  const deploying = new Set(releases.map(({ subjectName }) => subjectName));
  // A release already describes the updates of its stack.
  const isSeparate = ({ spec }: Service) => !deploying.has(spec?.labels[STACK_LABEL] ?? '');
  return [
    ...recoveryOperations(view),
    ...planOperations(view),
    ...[...view.sorted('node', isDrained)].flatMap((node) => drainOperations(view, node, canRead)),
    ...[...view.sorted('location', (location) => location.move !== undefined)].flatMap(
      (location) =>
        location.move && canRead('location', location)
          ? operation(
              'volume-move',
              { id: location.id, name: location.volume },
              moveProgress(view, location.move),
            )
          : [],
    ),
    ...(can(caller, 'use', nameless('host')) ? openReplacements(view) : []).map(
      replacementOperation,
    ),
    ...releases,
    ...[...view.sorted('service', isUpdating)]
      .filter((service) => isSeparate(service) && canRead('service', service))
      .map((service) => updateOperation(view, service)),
    ...backupOperations(view),
  ];
}

function operation(
  kind: OperationKind,
  { id, name }: Subject,
  progress: string,
  startedAtMs = 0,
): Operation {
  return { kind, subjectId: id, subjectName: name, progress, startedAtMs };
}

function recoveryOperations(view: ReadView): Operation[] {
  const recovery = view.cluster()?.recovery;
  if (recovery === undefined || recovery.isFinished) return [];
  return [operation('recovery', CLUSTER, `restoring from ${recovery.backup}`)];
}

function planOperations(view: ReadView): Operation[] {
  const plan = view.cluster()?.maintenance?.plan;
  if (plan === undefined || !isOpen(plan)) return [];
  const records = [...view.sorted('node')].map((node) => ({ node, record: recordIn(plan, node) }));
  const done = records.filter(({ record }) => phaseOf(record) === 'done').length;
  const active = records.flatMap(({ node, record }) =>
    record && isInProgress(record)
      ? `${displayName('node', node)}: ${record.phase}${record.note && ` (${record.note})`}`
      : [],
  );
  const isUpgrade = plan.spec?.kind === 'upgrade';
  const progress = joined([
    isUpgrade ? `to ${plan.spec?.version}` : '',
    plan.state === 'running' ? '' : plan.state,
    `${counted(done, 'node')} done`,
    plan.message || firstOf(active),
  ]);
  return [operation(isUpgrade ? 'upgrade' : 'reboot', CLUSTER, progress, plan.startedAtMs)];
}

/** A drain lasts while the node has a task, or a volume or a floating address that has to move, whether or not the caller can read them. */
function drainOperations(view: ReadView, node: Node, canRead: CanRead): Operation[] {
  // A down node does not report that its tasks have stopped, and a drain does not wait for that.
  const tasks = (isDown(node) ? [] : [...view.tasksOfNode(node.id)]).filter(
    (task) => isListed(view, task) && !isTerminal(task.status?.state ?? TaskState.NEW),
  );
  const volumes = listVolumeLocations(view, { volume: '', nodeId: node.id }).flatMap(
    ({ isLeaving, location, lacksDestination }) =>
      isLeaving && location ? { ...location, lacksDestination } : [],
  );
  const subject = { id: node.id, name: displayName('node', node) };
  if (tasks.length + volumes.length === 0) {
    const wait = addressWait(view, node);
    return wait === undefined ? [] : [operation('drain', subject, wait)];
  }
  const ownTasks = tasks.filter((task) => canRead('task', task));
  const ownVolumes = volumes.filter((location) => canRead('location', location));
  const left = [
    ...(ownTasks.length > 0 ? [counted(ownTasks.length, 'task')] : []),
    ...(ownVolumes.length > 0 ? [counted(ownVolumes.length, 'volume')] : []),
  ];
  const [obstacle = ''] = [
    ...ownVolumes.flatMap(({ volume, nodeName, lacksDestination }) =>
      lacksDestination
        ? `volume ${volume} cannot move, because every other node has its own copy: ${noDestinationRemedy(volume, nodeName)}`
        : [],
    ),
    ...ownVolumes.flatMap(({ volume, move }) =>
      move?.problem ? `volume ${volume} cannot move yet: ${move.problem}` : [],
    ),
    ...ownTasks.flatMap(({ serviceId, serviceName }) => {
      const problem = view.get('service', serviceId)?.moveProblem;
      return problem ? `${serviceName} cannot move yet: ${problem}` : [];
    }),
  ];
  const progress =
    left.length === 0
      ? 'waiting for tasks or volumes outside your scope'
      : joined([`${left.join(' and ')} left`, obstacle]);
  return [operation('drain', subject, progress)];
}

function moveProgress(view: ReadView, move: LocationMove): string {
  if (move.problem !== '') return `cannot move yet: ${move.problem}`;
  if (move.phase === MovePhase.WAITING) return 'choosing a node';
  const destination = view.get('node', move.toNodeId)?.description?.hostname ?? move.toNodeId;
  if (move.phase === MovePhase.STOPPING)
    return `stopping the tasks, and copying the changes to ${destination}`;
  const [copied, size] = [move.copiedBytes, move.sizeBytes].map((n) => formatBinarySize(n, ' '));
  return `copied ${copied} of ${size} to ${destination}`;
}

function replacementOperation(replacement: VolumeReplacement): Operation {
  const { id, volumes, startedAtMs } = replacement;
  const name = firstOf(volumes.map(({ volume }) => volume));
  return operation(
    'volume-replacement',
    { id, name },
    replacementProgress(replacement),
    startedAtMs,
  );
}

function releaseOperations(view: ReadView, caller: Caller, stored: Release): Operation[] {
  const { release, waiting = [] } =
    statusOf(view, caller, stored, { isNewest: false, withSpecs: false }) ?? {};
  if (release === undefined) return [];
  const isRollback = release.kind === 'rollback' || release.kind === 'undo';
  const progress = joined([
    `release ${release.number}${isRollback ? ' (rollback)' : ''} is ${release.state}`,
    release.message || firstOf(waiting.map(({ name, text }) => `${name}: ${text}`)),
  ]);
  const subject = { id: release.stack, name: release.stack };
  return [operation('release', subject, progress, release.meta?.createdAtMs)];
}

/** Reports whether an update runs or is held on purpose. An update that a failure has paused is a problem instead. */
function isUpdating({ updateStatus }: Service): boolean {
  const { state = '', heldBy = '' } = updateStatus ?? {};
  if (state === 'updating' || state === 'rollback_started') return true;
  return state.endsWith('paused') && heldBy !== '';
}

function updateOperation(view: ReadView, service: Service): Operation {
  const { id, spec, updateStatus } = service;
  const { runningTasks, desiredTasks } = countTasks(view, service);
  const progress = joined([
    `${runningTasks}/${desiredTasks} tasks running`,
    updateStatus?.message ?? '',
  ]);
  return operation('update', { id, name: spec?.name ?? '' }, progress, updateStatus?.startedAtMs);
}

function backupOperations(view: ReadView): Operation[] {
  const run = view.cluster()?.backupStatus?.run;
  if (run === undefined) return [];
  const progress =
    run.awaitedNode === ''
      ? (run.obstacle ?? 'running')
      : `waiting for the reboot or upgrade of ${run.awaitedNode}`;
  return [operation('backup', CLUSTER, progress)];
}

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}

function joined(parts: readonly string[]): string {
  return parts.filter((part) => part !== '').join(', ');
}

function firstOf(texts: readonly string[]): string {
  const more = texts.length - MAX_NAMED;
  return joined([...texts.slice(0, MAX_NAMED), more > 0 ? `and ${more} more` : '']);
}
