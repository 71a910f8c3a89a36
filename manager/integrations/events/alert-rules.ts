import { SUSPENDED_TEXT, shrunkText } from '../../../shared/backups/messages.ts';
import type { AdjustTime } from '../../../shared/clock-steps.ts';
import type { VolumeRowJson } from '../../../shared/docker/api/volume-overview.ts';
import {
  type Alert,
  type Autoscaling,
  type Cluster,
  type Node,
  NodeState,
  type Release,
  type RouteCertificate,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { phaseOf } from '../../../shared/maintenance/plan.ts';
import { isMeasuredPerTask, metricName } from '../../../shared/model/autoscale/autoscale.ts';
import { effectiveAutoscale } from '../../../shared/model/autoscale/labels.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { leftDataText } from '../../../shared/model/volume/left-data.ts';
import { NEARLY_FULL_PERCENT, usedPercent } from '../../../shared/volumes/row-text.ts';
import { expiryAlertAtMs, servedCertificate } from '../../model/certificates.ts';
import { lossReason } from '../../model/locations/home.ts';
import {
  isActive,
  type LocationView,
  nameOf,
  setOfTask,
} from '../../model/locations/volume-set.ts';
import { kindOf, stateOf } from '../../model/releases.ts';
import type { MemberStatus } from '../../raft/client/consensus.ts';

export type AlertKind =
  | 'task-pending'
  | 'crash-loop'
  | 'metric-unreadable'
  | 'data-unavailable'
  | 'data-left-behind'
  | 'release-failed'
  | 'node-down'
  | 'disk-pressure'
  | 'certificate-failed'
  | 'certificate-expiring'
  | 'quorum-at-risk'
  | 'upgrade-stopped'
  | 'reboot-stopped'
  | 'heartbeat-extended'
  | 'backup-suspended'
  | 'backup-shrunk'
  | 'backup-unreadable'
  | 'volume-degraded'
  | 'volume-waiting'
  | 'volume-nearly-full'
  | 'volume-backup-failed';

/**
 * The result of an alert rule. `message` is set if the alert is active. `recheckAtMs` is when the passing of time alone
 * can change the result.
 */
export type Finding = Readonly<{ message?: string; recheckAtMs?: number }>;

/** A crash loop is this many failures in one slot within CRASH_WINDOW_MS. */
const CRASHES = 3;
const CRASH_WINDOW_MS = 5 * 60_000;
const FULL_HYSTERESIS_PERCENT = 5;
const MAX_MESSAGE = 500;
/** Number of temporary errors of a certificate order that raise an alert. */
const ORDER_RETRIES = 3;
/** An expiry can be further away than the longest delay of a timer. */
const EXPIRY_RECHECK_MS = 86_400_000;
/** An upgrade over SSH normally restores the heartbeat period well within this time. */
const EXTENDED_HEARTBEAT_MS = 30 * 60_000;

export function alertId(kind: AlertKind, subjectId: string): string {
  return `${kind}/${subjectId}`;
}

export function alertOf(
  kind: AlertKind,
  subject: Readonly<{ id: string; name: string }>,
  message: string,
): Alert {
  return {
    id: alertId(kind, subject.id),
    meta: undefined,
    kind,
    subjectId: subject.id,
    subjectName: subject.name,
    message: message.slice(0, MAX_MESSAGE),
  };
}

/**
 * Detects long-pending tasks, including those that keep running although they have never passed their health check. A
 * service gets one alert, with the reason of its oldest such task.
 */
export function pendingTasks(
  tasks: readonly Task[],
  nowMs: number,
  pendingMs: number,
  adjust: AdjustTime,
): Finding {
  const waiting = tasks
    .filter(({ desiredState, status }) => {
      const { state = TaskState.NEW, err = '' } = status ?? {};
      const isUnhealthy = state === TaskState.STARTING && err !== '';
      return isWanted(desiredState) && (state < TaskState.ASSIGNED || isUnhealthy);
    })
    .map((task) => ({ task, dueMs: adjust(task.meta?.createdAtMs ?? 0) + pendingMs }))
    .sort((a, b) => a.dueMs - b.dueMs || (a.task.id < b.task.id ? -1 : 1));
  const [oldest] = waiting;
  if (oldest === undefined) return {};
  if (oldest.dueMs > nowMs) return { recheckAtMs: oldest.dueMs };
  const { status } = oldest.task;
  const why = status?.err || status?.message || 'not scheduled yet';
  const count = waiting.filter(({ dueMs }) => dueMs <= nowMs).length;
  return { message: `${count} pending for more than ${pendingMs / 1000} s: ${why}` };
}

/** Detects a task that waits for the lost node of its local volume. */
export function dataUnavailable(
  view: LocationView,
  service: Service,
  tasks: readonly Task[],
): Finding {
  for (const task of tasks) {
    const set = isActive(task) && task.nodeId === '' ? setOfTask(view, service, task) : undefined;
    const message = set && lossReason(view, set);
    if (message !== undefined) return { message };
  }
  return {};
}

/** Detects a service that continued without the data of a local volume. The alert ends when an operator chooses a copy. */
export function dataLeftBehind(view: LocationView, service: Service): Finding {
  for (const { volume, left } of view.byKey('location', 'service', nameOf(service))) {
    const oldest = left.at(-1);
    if (oldest !== undefined) return { message: leftDataText(volume, oldest.nodeName) };
  }
  return {};
}

/** Detects a crash loop. Only the current spec version counts, so an update immediately clears the alert. */
export function crashLoop(
  service: Service,
  tasks: readonly Task[],
  nowMs: number,
  adjust: AdjustTime,
): Finding {
  const slots = new Map<string, Task[]>();
  for (const task of tasks) {
    const state = task.status?.state ?? TaskState.NEW;
    if (state !== TaskState.FAILED && state !== TaskState.REJECTED) continue;
    if (task.specVersion !== service.specVersion || isPreStart(task)) continue;
    const slot = task.slot > 0 ? `slot ${task.slot}` : `node ${task.nodeId}`;
    const failed = slots.get(slot);
    if (failed === undefined) slots.set(slot, [task]);
    else failed.push(task);
  }
  // The time in the status comes from the node's clock, so use the time at which a leader stored the failure.
  const endedMs = (task: Task) => adjust(task.meta?.updatedAtMs ?? 0);
  let found: Readonly<{ slot: string; last: Task; untilMs: number }> | undefined;
  for (const [slot, failed] of slots) {
    const newest = failed.sort((a, b) => endedMs(b) - endedMs(a));
    const [last, nth] = [newest[0], newest[CRASHES - 1]];
    if (last === undefined || nth === undefined) continue;
    const untilMs = endedMs(nth) + CRASH_WINDOW_MS;
    if (untilMs > nowMs && untilMs > (found?.untilMs ?? 0)) found = { slot, last, untilMs };
  }
  if (found === undefined) return {};
  const { slot, last, untilMs } = found;
  const why = last.status?.err || last.status?.message || 'unknown reason';
  const message = `${slot} failed ${CRASHES} times in ${CRASH_WINDOW_MS / 60_000} minutes: ${why}`;
  return { message, recheckAtMs: untilMs };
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
  return failed === undefined ? {} : { message: `${failed.name}: ${failed.error}` };
}

/** Detects a stack whose last release has failed. The alert ends when a later deployment or manual rollback succeeds. */
export function releaseFailed(releases: readonly Release[]): Finding {
  const newestFirst = releases.toSorted((a, b) => b.number - a.number);
  const at = newestFirst.findIndex(
    (one) => stateOf(one) === 'failed' || (stateOf(one) === 'deployed' && kindOf(one) !== 'undo'),
  );
  const last = newestFirst[at];
  if (last === undefined || stateOf(last) !== 'failed') return {};
  const undo = newestFirst[at - 1]?.kind === 'undo' ? ' and is rolled back' : '';
  return { message: `release ${last.number} failed${undo}: ${last.message}` };
}

/**
 * Reports whether a plan is restarting a node that has not failed so far. Its absence begins no alert, because a weekly
 * reboot would otherwise notify people, and use up the messages that a real failure needs.
 */
export function isRestartingAsPlanned(node: Node | undefined): boolean {
  const record = node?.maintenance;
  if (record === undefined || record.error !== '' || node?.status?.state !== NodeState.READY)
    return false;
  return ['installing', 'stopping', 'rebooting', 'verifying'].includes(phaseOf(record));
}

export function nodeDown({ status }: Node): Finding {
  if (status?.state !== NodeState.DOWN) return {};
  return { message: status.message || 'the node is not responding' };
}

/** Detects disk pressure. A down node is skipped, because its report is outdated and it has its own alert. */
export function diskPressure({ status, description }: Node): Finding {
  const reason = description?.diskPressure;
  if (!reason || status?.state === NodeState.DOWN) return {};
  return { message: `${reason}: the node receives no new tasks` };
}

/** Detects that losing one more manager would lose the quorum. A single-manager cluster is exempt. */
export function quorumAtRisk(members: readonly MemberStatus[]): Finding {
  const voters = members.filter(({ learner }) => !learner);
  const alive = voters.filter(({ active }) => active).length;
  const quorum = Math.floor(voters.length / 2) + 1;
  if (voters.length < 2 || alive > quorum) return {};
  return { message: `${alive} of ${voters.length} managers are reachable, ${quorum} are needed` };
}

/** Detects a failed ACME order, or a certificate secret that cannot be used. */
export function certificateFailed(record: RouteCertificate | undefined): Finding {
  if (record === undefined || record.unusedSinceMs > 0) return {};
  const { failure, order, local, localError } = record;
  if (failure && (failure.count > 0 || (order?.retries ?? 0) >= ORDER_RETRIES))
    return { message: failure.message };
  return localError === '' || local?.issuer === 'self-signed' ? {} : { message: localError };
}

export function certificateExpiring(record: RouteCertificate | undefined, nowMs: number): Finding {
  const served = record?.unusedSinceMs === 0 ? servedCertificate(record) : undefined;
  if (served === undefined) return {};
  const atMs = expiryAlertAtMs(served);
  if (nowMs < atMs) return { recheckAtMs: Math.min(atMs, nowMs + EXPIRY_RECHECK_MS) };
  return { message: `the certificate is valid until ${new Date(served.notAfterMs).toISOString()}` };
}

/** Detects a volume that is degraded or waiting. A degraded volume that starts waiting stays degraded. */
export function unhealthyVolume(
  { Health, Message }: VolumeRowJson,
  health: 'degraded' | 'waiting',
  isActive: boolean,
): Finding {
  const matches = Health === health || (isActive && Health === 'waiting');
  return matches ? { message: Message || `the volume is ${Health}` } : {};
}

/** Detects a nearly full volume. An active alert ends only at a clearly lower usage, and not while the usage is unknown. */
export function nearlyFullVolume(row: VolumeRowJson, isActive: boolean): Finding {
  const percent = usedPercent(row);
  if (percent === undefined) return isActive ? { message: 'the usage is unknown' } : {};
  const threshold = NEARLY_FULL_PERCENT - (isActive ? FULL_HYSTERESIS_PERCENT : 0);
  return percent >= threshold ? { message: `the volume is ${percent}% full` } : {};
}

/** A run that fails before it reaches the volumes has not backed them up either. */
export function volumeBackupFailed(cluster: Cluster | undefined): Finding {
  const { error = '', volumes } = cluster?.backupStatus ?? {};
  if (cluster?.spec?.backupSchedule?.volumes === undefined || error === '') return {};
  if (volumes === undefined) return { message: error };
  return volumes.failed > 0 ? { message: volumes.errors.join('; ') } : {};
}

/** Detects a maintenance plan that a failure has stopped. The alert ends when the plan is resumed or cancelled. */
export function planStopped(cluster: Cluster | undefined, kind: 'upgrade' | 'reboot'): Finding {
  const plan = cluster?.maintenance?.plan;
  return plan?.state === 'stopped' && plan.spec?.kind === kind ? { message: plan.message } : {};
}

/** Detects a heartbeat period that a killed client has not restored. `forMs` is how long it has been extended. */
export function heartbeatExtended(forMs: number, nowMs: number): Finding {
  if (forMs < EXTENDED_HEARTBEAT_MS) return { recheckAtMs: nowMs + EXTENDED_HEARTBEAT_MS - forMs };
  return {
    message:
      'an upgrade over SSH has not restored the heartbeat period, so failed nodes are detected late: run "shoal cluster upgrade" again',
  };
}

export function backupSuspended(cluster: Cluster | undefined): Finding {
  return cluster?.spec?.backupSchedule?.suspended ? { message: SUSPENDED_TEXT } : {};
}

export function backupShrunk(cluster: Cluster | undefined): Finding {
  const [first, ...more] = cluster?.backupStatus?.shrunk ?? [];
  if (first === undefined) return {};
  return { message: `${shrunkText(first)}${more.length > 0 ? ` (and ${more.length} more)` : ''}` };
}

export function backupUnreadable(cluster: Cluster | undefined): Finding {
  const errors = cluster?.backupStatus?.verification?.errors ?? [];
  return errors.length > 0 ? { message: errors.join('; ') } : {};
}
