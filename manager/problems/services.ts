// The rules about services and stacks.

import { nsToMs } from '../../shared/docker/units.ts';
import {
  type Autoscaling,
  type Release,
  type Service,
  type Task,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import type { RouteStatus } from '../../shared/gen/shoal/v1/route_status.ts';
import { PORT_PROBE_LABEL, STACK_LABEL } from '../../shared/labels/names.ts';
import { isMeasuredPerTask, metricName } from '../../shared/model/autoscale/autoscale.ts';
import { effectiveAutoscale, followsLoad } from '../../shared/model/autoscale/labels.ts';
import { probePathOf } from '../../shared/model/http/probe.ts';
import { routesOfSpec } from '../../shared/model/http/service-routes.ts';
import { isOneOff } from '../../shared/model/service/one-off.ts';
import { missingPortsOf } from '../../shared/model/service/readiness.ts';
import { replicasOf } from '../../shared/model/service/replicas.ts';
import { isWanted } from '../../shared/model/service/task-state.ts';
import { serves } from '../../shared/model/serving/serving.ts';
import { isWorking } from '../integrations/traffic/route-health.ts';
import {
  addressOf,
  errorRatio,
  isAbandoned,
  routeStatuses,
} from '../integrations/traffic/route-status.ts';
import { displayName } from '../model/find.ts';
import { portProblemOf } from '../model/routes/route-readiness.ts';
import { proxyNodeFilter } from '../model/routes/routes.ts';
import { hasSpec, revertedRelease } from '../model/services/release-specs.ts';
import { isRunning, kindOf, stateOf } from '../model/services/releases.ts';
import { replicaTasks } from '../model/services/replica-tasks.ts';
import { describeMissing, holdsConnections, scalingOf } from '../model/services/scaling.ts';
import { isUpToDate } from '../model/services/spec-change.ts';
import { oneCopyLimit } from '../model/volumes/locations/service-copies.ts';
import { describeFallback } from '../safety/working-version.ts';
import { labelFilterKey } from '../store/indexes.ts';
import type { ReadView } from '../store/types.ts';
import { backupMissing, dataLeftBehind } from './data.ts';
import {
  causeIf,
  type Evaluation,
  type Facts,
  type Finding,
  type Findings,
  UNCHANGED,
  UNOBSERVED,
} from './finding.ts';
import { gitFindings } from './git.ts';
import { groupNotSpread } from './groups.ts';
import { portConflict } from './host-ports.ts';
import { dataIncomplete } from './incomplete-data.ts';
import { tasksKilled } from './killed-tasks.ts';
import { filesLeftBehind } from './left-files.ts';
import { nameNotFound } from './lookups.ts';
import { memoryLimitReached } from './memory.ts';
import { imageFindings } from './newer-images.ts';
import { capacityRemedy, overloaded } from './overload.ts';
import { taskFindings } from './replicas.ts';
import { requestsRejected, withQueueAdvice } from './request-queue.ts';
import { copiesSeparate } from './separate-copies.ts';
import { nameOfTask } from './task-text.ts';

const STALLED_MS = 3_600_000;
const MAX_ERROR_RATIO = 0.05;
/** A change of a task does not evaluate its stack. */
const RELEASE_RECHECK_MS = 10_000;
const ROUTE_RECHECK_MS = 5_000;

export function evaluateService(facts: Facts, id: string): Evaluation | undefined {
  const { view } = facts;
  const service = view.get('service', id);
  if (service === undefined) return undefined;
  // The client of a one-off task reports its errors. A step counts, because it can keep the service from starting.
  const tasks = [...view.tasksOfService(id)].filter((task) => !isOneOff(task));
  const stack = service.spec?.labels[STACK_LABEL] ?? '';
  const findings = {
    ...taskFindings(facts, service, tasks),
    ...routeFindings(facts, service, tasks),
    'route-visit-failed': visitFailed(facts, service),
    'task-unresponsive': unresponsiveTasks(facts, service, tasks),
    'name-not-found': nameNotFound(view, service, tasks),
    'update-stalled': updateStalled(facts, service, tasks),
    'scaling-failed-version': scalingFailedVersion(view, service),
    'port-conflict': portConflict(view, service),
    'metric-unreadable': unreadableMetric(view.get('autoscaling', id), service),
    'queue-missing': missingQueue(view.get('autoscaling', id), service),
    'memory-limit-reached': memoryLimitReached(facts, service),
    'tasks-killed': tasksKilled(facts, service),
    'service-overloaded': withQueueAdvice(
      overloaded(view.get('autoscaling', id), service, () => oneCopyLimit(view, service)),
      () => routeStatuses(view, facts.traffic, service),
    ),
    'data-incomplete': dataIncomplete(facts, service, tasks),
    'data-left-behind': dataLeftBehind(view, service),
    'files-left-behind': filesLeftBehind(facts, tasks),
    'copies-separate': copiesSeparate(view, service),
    'group-not-spread': groupNotSpread(facts, service),
    'backup-missing': isPreview(view, stack) ? {} : backupMissing(facts, service),
  };
  return { name: service.spec?.name ?? '', stack, findings };
}

export function evaluateStack(facts: Facts, name: string): Evaluation {
  const { view } = facts;
  const ofGit = gitFindings(facts, view.get('gitSource', name));
  const releases = view.byKey('release', 'stack', name);
  const paused = releases.find((release) => stateOf(release) === 'paused');
  const findings = {
    ...ofGit,
    // The problem of a failed commit already describes its release.
    'release-failed':
      ofGit['git-failed']?.cause === undefined ? releaseFailed(view, releases, facts.nowMs) : {},
    'release-stalled': paused ? releaseStalled(view, paused) : {},
    ...imageFindings(facts, name),
  };
  return { name, stack: name, findings };
}

/** Reports whether a stack expires. */
export function isPreview(view: ReadView, stack: string): boolean {
  const [newest] = newestFirst(view.byKey('release', 'stack', stack));
  return (newest?.expiresAtMs ?? 0) > 0;
}

/** Detects a stack whose last release has failed. Each further failure gives the problem a new start. */
export function releaseFailed(view: ReadView, releases: readonly Release[], nowMs = 0): Finding {
  const sorted = newestFirst(releases);
  const at = sorted.findIndex(
    (one) => stateOf(one) === 'failed' || (stateOf(one) === 'deployed' && kindOf(one) !== 'undo'),
  );
  const last = sorted[at];
  if (last === undefined || stateOf(last) !== 'failed') return {};
  if (at === 0 && isRevertedManually(view, last)) return {};
  const isUndone = sorted[at - 1]?.kind === 'undo' || revertedRelease(view, sorted) !== undefined;
  const undo = isUndone ? ' and is rolled back' : '';
  const good = sorted.slice(at).find((one) => stateOf(one) === 'deployed');
  const sinceMs = last.finishedAtMs || (last.meta?.createdAtMs ?? 0);
  // Without a failed task, the message can describe an obstacle that goes away, such as a node that is down.
  const mayBeOutdated = at === 0 && !isUndone && last.failedService && !last.failedTaskId;
  if (mayBeOutdated && hasRecovered(view, last))
    return {
      cause: `release ${last.number} failed, but ${last.failedService} has started since`,
      remedy: 'deploy again to complete the release',
      sinceMs,
      recheckAtMs: nowMs + RELEASE_RECHECK_MS,
    };
  return {
    cause: `release ${last.number} failed${undo}: ${last.message}`,
    ...(mayBeOutdated && { recheckAtMs: nowMs + RELEASE_RECHECK_MS }),
    ...(good && {
      remedy: `deploy a fix, or run "shoal stack rollback --to ${good.number} ${last.stack}" to keep the last good release`,
    }),
    sinceMs,
  };
}

/** Reports whether all tasks of the failed service serve with the release's spec, and one has started after the failure. */
function hasRecovered(view: ReadView, release: Release): boolean {
  const { failedService: name, finishedAtMs, services, verdict } = release;
  const service = view.byName('service', name);
  const specId = services.find((one) => one.name === name)?.specId ?? '';
  if (service === undefined || !hasSpec(view, name, specId)) return false;
  if (verdict?.addresses.some(({ severity }) => severity === 'failure')) return false;
  const tasks = replicaTasks(view, service.id).filter(({ desiredState }) => isWanted(desiredState));
  return (
    tasks.every((task) => serves(task) && isUpToDate(task, service)) &&
    tasks.some(({ status }) => (status?.atMs ?? 0) > finishedAtMs)
  );
}

/**
 * Reports whether a user has replaced all specs that a failed release has applied, as with the rollback of a service. An
 * automatic rollback does not count, because the user may not have noticed the failure.
 */
function isRevertedManually(view: ReadView, { services, finishedAtMs }: Release): boolean {
  const changes = services.filter(({ applied, runsOnce }) => applied > 0 && !runsOnce);
  return (
    changes.length > 0 &&
    changes.every(({ name, specId }) => {
      const { state = '', startedAtMs = 0 } = view.byName('service', name)?.updateStatus ?? {};
      const isManual = state === 'rollback_completed' && startedAtMs > finishedAtMs;
      return !hasSpec(view, name, specId) && (isManual || !state.startsWith('rollback'));
    })
  );
}

/**
 * Detects a metric error in the autoscaler's last recorded decision. At zero replicas, per-task metrics are ignored,
 * because there is no task to measure.
 */
export function unreadableMetric(scaling: Autoscaling | undefined, { spec }: Service): Finding {
  const record = scaling?.records.at(-1);
  const metrics = record?.from === 0 && spec !== undefined ? effectiveAutoscale(spec)?.metrics : [];
  const ignored = new Set(metrics?.filter(isMeasuredPerTask).map(metricName));
  const failed = record?.metrics.find(({ name, error }) => error !== '' && !ignored.has(name));
  return causeIf(failed && `${failed.name}: ${failed.error}`);
}

/** Detects a queue of which the autoscaler has never found a trace. */
export function missingQueue(scaling: Autoscaling | undefined, service: Service): Finding {
  const results = scalingOf(service) && scaling?.memory?.queues?.results;
  const found = results?.find(
    ({ missing, isInconclusive }) => missing.length > 0 && !isInconclusive,
  );
  return causeIf(found && describeMissing(found));
}

function newestFirst(releases: readonly Release[]): Release[] {
  return releases.toSorted((a, b) => b.number - a.number);
}

function updateStalled(facts: Facts, service: Service, tasks: readonly Task[]): Finding {
  const { view, nowMs, adjust } = facts;
  const { id, spec, specVersion, updateStatus } = service;
  const { state = 'completed', message = '', heldBy, startedAtMs = 0 } = updateStatus ?? {};
  if (state.endsWith('completed')) return {};
  // The problems of the stack already cover an update that a release has started.
  const releases = view.byKey('release', 'stack', spec?.labels[STACK_LABEL] ?? '');
  const isCovered = releases.some(isRunning) || releaseFailed(view, releases).cause !== undefined;
  if (isCovered && !facts.active('update-stalled', id)) return {};
  if (state.endsWith('paused') && heldBy === undefined)
    return { cause: message || 'the update is paused' };
  const progressMs = tasks
    .filter((task) => task.specVersion === specVersion)
    .reduce((max, { meta }) => Math.max(max, meta?.createdAtMs ?? 0), startedAtMs);
  const dueMs = adjust(progressMs) + nsToMs(spec?.update?.delayNs ?? 0) + STALLED_MS;
  if (dueMs > nowMs) return { recheckAtMs: dueMs };
  const cause = `the update has not advanced for an hour: ${message}`;
  if (heldBy === undefined) return { cause };
  return { cause, remedy: rolloutRemedy(service) };
}

function scalingFailedVersion(view: ReadView, service: Service): Finding {
  const fallback = describeFallback(view, service);
  if (fallback?.remedy === undefined || !service.spec || !followsLoad(service.spec)) return {};
  const { text: cause, remedy, isDown } = fallback;
  return { cause, remedy, ...(isDown && { severity: 'critical' }) };
}

function releaseStalled(view: ReadView, { stack, number, message }: Release): Finding {
  const held = view
    .byKey('service', 'label', labelFilterKey(`${STACK_LABEL}=${stack}`))
    .find(({ updateStatus }) => updateStatus?.heldBy && updateStatus.state.endsWith('paused'));
  return {
    cause: `release ${number} is paused: ${message}`,
    ...(held && { remedy: rolloutRemedy(held) }),
  };
}

function rolloutRemedy({ spec, updateStatus }: Service): string {
  const verb = updateStatus?.heldBy === 'canary' ? 'promote' : 'resume';
  return `run "shoal rollout ${verb} ${spec?.name}", or "shoal rollout abort ${spec?.name}"`;
}

/** Detects a task that does not listen on the target of a published port. */
function closedPort(view: ReadView, tasks: readonly Task[]): Finding {
  const closed = tasks.filter((task) => portProblemOf(task) !== undefined);
  const [first] = closed.sort((a, b) => a.slot - b.slot || (a.id < b.id ? -1 : 1));
  if (first !== undefined) return { cause: `${nameOfTask(view, first)}: ${portProblemOf(first)}` };
  // A replacement reports its error only after it has had time to open the port.
  const isUnproven = (task: Task) =>
    isWanted(task.desiredState) &&
    (task.status?.state !== TaskState.RUNNING || missingPortsOf(task).length > 0);
  return tasks.some(isUnproven) ? UNCHANGED : {};
}

/** Detects a route whose last requests have all failed. `routes` are those that lead to the tasks. */
function routeDown(facts: Facts, service: Service, routes: readonly RouteStatus[]): Finding {
  const recheckAtMs = facts.nowMs + ROUTE_RECHECK_MS;
  const cause = routes.find(({ failure }) => failure !== undefined)?.failure;
  if (cause !== undefined) {
    const remedy =
      pathRemedy(facts) ??
      capacityRemedy(facts.view.get('autoscaling', service.id), service, () =>
        oneCopyLimit(facts.view, service),
      );
    return { cause, recheckAtMs, ...(remedy && { remedy }) };
  }
  if (routes.length === 0 || !facts.active('route-down', service.id)) return {};
  const served = routes.filter(({ readyBackends }) => readyBackends > 0);
  if (served.length === 0)
    return replicasOf(service.spec) === 0 && !holdsConnections(service) ? {} : UNOBSERVED;
  // A new leader does not know which route has failed, so it waits for the probes of all routes.
  const unproven = routesOfSpec(service.spec).filter(({ name }) => {
    const health = facts.traffic.healthOf(service.id, name);
    return served.some((one) => one.name === name) && !(health && isWorking(health));
  });
  const isOver = unproven.length < served.length && !unproven.some(probePathOf);
  return isOver ? {} : { ...UNCHANGED, recheckAtMs };
}

function visitFailed(facts: Facts, service: Service): Finding {
  const visit = facts.traffic.failedVisit(service);
  if (visit === undefined || (replicasOf(service.spec) === 0 && !holdsConnections(service)))
    return {};
  if (visit === 'unknown' || facts.active('route-down', service.id)) return UNCHANGED;
  // A site can reject a node's address, and still work under its own host name.
  const where = visit.status === 400 && !visit.route ? ' at that address' : '';
  const cause = `${visit.address} does not work${where}: ${visit.error}`;
  const name = service.spec?.name;
  const setting = visit.route ? 'the option "probe" of the route' : `the label ${PORT_PROBE_LABEL}`;
  const remedy = `read "shoal service logs --tail 50 ${name}", fix the cause, and deploy again. If the response is intended, set ${setting} to another path or to false`;
  return { cause, remedy };
}

function unresponsiveTasks(facts: Facts, service: Service, tasks: readonly Task[]): Finding {
  const names = tasks
    .filter(({ id, desiredState }) => isWanted(desiredState) && facts.traffic.isUnresponsive(id))
    .map((task) => nameOfTask(facts.view, task))
    .sort();
  if (names.length === 0)
    return facts.active('task-unresponsive', service.id) ? facts.ifConfirmed : {};
  const more = names.length > 1 ? `, and ${names.length - 1} more` : '';
  const remedy = pathRemedy(facts);
  return {
    cause: `proxies avoid a task that does not respond while others do: ${names[0]}${more}`,
    recheckAtMs: facts.nowMs + ROUTE_RECHECK_MS,
    ...(remedy && { remedy }),
  };
}

function routeFindings(facts: Facts, service: Service, tasks: readonly Task[]): Findings {
  const { view, traffic } = facts;
  if (routesOfSpec(service.spec).length === 0) return { 'route-failing': closedPort(view, tasks) };
  const routes = routeStatuses(view, traffic, service);
  const broken = routes.find(({ portProblem }) => portProblem !== undefined);
  const backed = routes.filter(({ redirectTo }) => redirectTo === undefined);
  // Other rules report a service without tasks. Whether its routes work is unknown meanwhile.
  const isDown = backed.some((route) => route.desiredBackends > 0 && route.readyBackends === 0);
  const measured = backed.filter((route) => (route.traffic?.requestsPerSecond ?? 0) > 0);
  const erring = measured.find((route) => errorRatio(traffic, route) > MAX_ERROR_RATIO);
  const abandoned = backed.find((route) => isAbandoned(traffic, route));
  const failures = erring
    ? `more than ${100 * MAX_ERROR_RATIO}% of the requests to ${addressOf(erring)} fail`
    : abandoned &&
      `clients abandon nearly all requests to ${addressOf(abandoned)} before the response`;
  const down = routeDown(facts, service, backed);
  const remedy = erring && pathRemedy(facts);
  return {
    'route-down': down,
    'requests-rejected': requestsRejected(backed, facts.nowMs + ROUTE_RECHECK_MS),
    'route-failing': broken?.portProblem
      ? { cause: broken.portProblem, ...(broken.readyBackends === 0 && { severity: 'critical' }) }
      : isDown
        ? UNOBSERVED
        : closedPort(view, tasks),
    'route-errors':
      isDown || (backed.length > 0 && measured.length === 0 && !abandoned)
        ? UNOBSERVED
        : down.cause !== undefined
          ? UNCHANGED
          : { ...causeIf(failures), ...(remedy && { remedy }) },
  };
}

/** A proxy that cannot reach the tasks fails its requests, whatever the application does. */
function pathRemedy({ view, missingPaths }: Facts): string | undefined {
  const missing = [...missingPaths()].sort(([, a], [, b]) => (a === b ? 0 : b - a));
  const node = missing.flatMap(([id]) => view.get('node', id) ?? []).find(proxyNodeFilter(view));
  const name = node && displayName('node', node);
  return (
    name &&
    `the proxy of ${name} cannot reach the tasks on some other nodes: run "shoal doctor" on ${name}, and allow the cluster's ports between the hosts`
  );
}
