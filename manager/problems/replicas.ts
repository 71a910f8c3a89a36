// The rules about tasks that do not run. Each missing replica is reported by the most specific rule.

import type { Service, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { isJob } from '../../shared/model/jobs/jobs.ts';
import { isPresent, isUnhealthy } from '../../shared/model/replica/replica.ts';
import { isFailure } from '../../shared/model/replica/task.ts';
import { replicasOf } from '../../shared/model/service/replicas.ts';
import { displayName } from '../model/find.ts';
import { isDrained, meets } from '../model/nodes/node-state.ts';
import { type StoredReplica, StoredTask, storedReplicas } from '../model/services/replicas.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import { holdingTransfers } from '../safety/transfers.ts';
import type { ReadView } from '../store/types.ts';
import { crashLoop, jobFailed } from './failures.ts';
import {
  type Facts,
  type Finding,
  type Findings,
  isRestartingAsPlanned,
  UNCHANGED,
} from './finding.ts';
import { dataUnavailable, pendingDataRemedy } from './lost-data.ts';
import { nameOfTask } from './task-text.ts';

/** Time for a task to start if it replaces no lost task. It covers the pull of a large image. */
const PLANNED_START_MS = 5 * 60_000;

const EXITED_REMEDY =
  'deploy with restart: always, or disable the health check if the service is meant to finish';

export function taskFindings(facts: Facts, service: Service, tasks: readonly Task[]): Findings {
  const { view } = facts;
  const slots = storedReplicas(view, service, tasks, facts.deletedFailures(service.id));
  const lost = dataUnavailable(facts, service, tasks);
  const isPlanned = plannedAbsence(view, service);
  const pending = facts.active('task-pending', service.id)
    ? pendingTasks(facts, service, tasks, true)
    : lost.cause
      ? {}
      : pendingTasks(
          facts,
          service,
          tasks.filter((task) => !isPlanned(task)),
          false,
        );
  if (isJob(service.spec)) {
    const failed = jobFailed(facts, service, slots);
    return { 'job-failed': failed, 'task-pending': pending, 'data-unavailable': lost };
  }
  const replicas = slots.filter((slot) => isCurrent(view, service, slot));
  const { finding, crashed } = crashLoop(facts, service, replicas);
  const wanted =
    replicasOf(service.spec) ??
    replicas.filter(({ live, state }) => live || state === 'exited').length;
  const present = new Set(replicas.filter(isPresent));
  const missing = replicas.filter((slot) => !present.has(slot) && !crashed.has(slot));
  const shortage: Finding =
    present.size >= wanted ? {} : shortageOf(view, service, missing[0], present.size, wanted);
  // A problem whose own condition has ended stays until the tasks run, unless they crash instead.
  const lasting = (kind: 'task-pending' | 'data-unavailable', own: Finding) =>
    own.cause === undefined &&
    shortage.cause &&
    missing.length > 0 &&
    facts.active(kind, service.id)
      ? { remedy: `run "shoal service explain ${nameOf(service)}"`, ...shortage }
      : own;
  const isOutage = pending.cause !== undefined && shortage.severity === 'critical';
  const specific = {
    'task-pending': lasting(
      'task-pending',
      isOutage ? { ...pending, severity: 'critical' } : pending,
    ),
    'data-unavailable': lasting('data-unavailable', lost),
  };
  const isExplained = Object.values(specific).some(({ cause }) => cause !== undefined);
  const incomplete = (): Finding => {
    if (shortage.cause === undefined || facts.active('service-incomplete', service.id))
      return shortage;
    if (isExplained || service.preStart?.failed === false) return {};
    if (replicas.length < wanted) return shortage;
    const dueMs = missing.reduce(
      (min, slot) => Math.min(min, dueMsOf(facts, slot, isPlanned)),
      Infinity,
    );
    if (dueMs <= facts.nowMs) return shortage;
    return dueMs < Infinity ? { recheckAtMs: dueMs } : {};
  };
  // A new leader can lack the failed tasks, so their absence does not prove a recovery.
  const isUnproven =
    finding.cause === undefined &&
    shortage.cause !== undefined &&
    !isExplained &&
    !facts.active('service-incomplete', service.id);
  const crashes = isUnproven ? { ...UNCHANGED, ...finding } : finding;
  return { 'crash-loop': crashes, ...specific, 'service-incomplete': incomplete() };
}

/** Detects long-pending tasks. While the problem is active, the tasks that replace them count at once. */
function pendingTasks(
  facts: Facts,
  service: Service,
  tasks: readonly Task[],
  hasStarted: boolean,
): Finding {
  const { view, nowMs, pendingMs, adjust } = facts;
  const createdMs = ({ meta }: Task) => adjust(meta?.createdAtMs ?? 0);
  const waiting = tasks
    .filter((task) => isWaiting(new StoredTask(view, task)))
    .sort((a, b) => createdMs(a) - createdMs(b) || (a.id < b.id ? -1 : 1));
  const [oldest] = waiting;
  if (oldest === undefined) return {};
  const dueMs = createdMs(oldest) + pendingMs;
  if (!hasStarted && dueMs > nowMs) return { recheckAtMs: dueMs };
  const why = oldest.status?.err || oldest.status?.message || 'not scheduled yet';
  const count = waiting.length === 1 ? '1 task is' : `${waiting.length} tasks are`;
  const remedy = oldest.nodeId === '' ? pendingDataRemedy(view, service, oldest) : undefined;
  return { cause: `${count} pending: ${why}`, ...(remedy && { remedy }) };
}

/** Reports whether a task has no node, or keeps running although it has never passed its health check. */
function isWaiting(task: StoredTask): boolean {
  return (task.isWanted && (task.state === 'new' || task.state === 'pending')) || isUnhealthy(task);
}

/** Returns a test for the tasks that wait for a planned restart of their node, or for the move of their data. */
function plannedAbsence(view: ReadView, service: Service): (task: Task) => boolean {
  const isRestarting = (nodeId: string) => isRestartingAsPlanned(view.get('node', nodeId));
  const awaitsData = (task: Task) =>
    view.byKey('location', 'service', nameOf(service)).some(({ nodeId }) => isRestarting(nodeId)) ||
    holdingTransfers(view, service).some(
      ({ kind, problem, covers }) => kind === 'move' && problem === '' && covers(task),
    );
  return (task) => (task.nodeId === '' ? awaitsData(task) : isRestarting(task.nodeId));
}

/** A global service keeps the history of the nodes that no longer qualify for it. */
function isCurrent(view: ReadView, { spec }: Service, { newest, live }: StoredReplica): boolean {
  if (newest.slot > 0 || live !== undefined) return true;
  const node = view.get('node', newest.nodeId);
  return (
    node !== undefined && !isDrained(node) && meets(spec?.task?.placement?.constraints ?? [], node)
  );
}

/** Returns when a replica that does not run starts to count as missing. */
function dueMsOf(
  { adjust }: Facts,
  { state, tasks, newest, live }: StoredReplica,
  isPlanned: (task: Task) => boolean,
): number {
  if (live === undefined) return newest.slot === 0 && state !== 'exited' ? Infinity : 0;
  if (isPlanned(live.stored) || isWaiting(live)) return Infinity;
  const previous = tasks.find((task) => task !== live);
  if (live.isNodeDown || (previous && (isFailure(previous) || previous.isNodeDown))) return 0;
  return adjust(live.createdAtMs) + PLANNED_START_MS;
}

function shortageOf(
  view: ReadView,
  service: Service,
  example: StoredReplica | undefined,
  present: number,
  wanted: number,
): Finding {
  const why = example ? absenceText(view, example) : service.allocationError;
  return {
    cause: `${present} of ${wanted} replicas are running${why && `: ${why}`}`,
    ...(present === 0 && { severity: 'critical' }),
    ...(example?.state === 'exited' && { remedy: EXITED_REMEDY }),
  };
}

function absenceText(view: ReadView, { state, newest, live }: StoredReplica): string {
  const task = live ?? newest;
  const name = nameOfTask(view, task.stored);
  const node = view.get('node', task.nodeId);
  if (state === 'exited')
    return `${name} exited with code 0, and its restart policy does not start it again`;
  if (node && task.isNodeDown) return `${name} is on ${displayName('node', node)}, which is down`;
  if (state === 'unconfirmed') return `the node of ${name} has only just returned`;
  if (live === undefined) return `${name} has stopped and is not replaced`;
  return `${name} is in the state ${task.state}${task.error && ` (${task.error})`}`;
}
