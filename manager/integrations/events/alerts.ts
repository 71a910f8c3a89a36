import { ClockSteps } from '../../../shared/clock-steps.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { ORIGINAL_HEARTBEAT_LABEL } from '../../../shared/maintenance/plan.ts';
import { type LeaderDeps, type LoopBody, type Round, runLeaderLoop } from '../../model/loop.ts';
import type { Consensus, MemberStatus } from '../../raft/client/consensus.ts';
import { createAction, removeAction } from '../../store/tables.ts';
import type { Change, ChangeBatch } from '../../store/types.ts';
import {
  type AlertKind,
  alertId,
  alertOf,
  backupShrunk,
  backupSuspended,
  backupUnreadable,
  certificateExpiring,
  certificateFailed,
  crashLoop,
  dataLeftBehind,
  dataUnavailable,
  diskPressure,
  type Finding,
  heartbeatExtended,
  isRestartingAsPlanned,
  nodeDown,
  pendingTasks,
  planStopped,
  quorumAtRisk,
  releaseFailed,
  unreadableMetric,
} from './alert-rules.ts';
import { isSink, pendingSecondsOf } from './settings.ts';

export type AlertDeps = LeaderDeps & Readonly<{ consensus: Pick<Consensus, 'onStatus'> }>;

/** Changes are batched for this long, because a rollout changes a service's tasks many times per second. */
const ROUND_INTERVAL_MS = 1_000;
/**
 * Delay before a quorum alert. It covers a manager restart, and a new leader that has not heard from the others yet.
 */
const AT_RISK_FOR_MS = 10_000;

/**
 * Runs the leader loop that stores an alert when a problem starts and removes it when the problem ends. Both are store
 * changes, so each produces exactly one event, even across leader changes. Alerts exist only while a sink is
 * configured.
 */
export async function runAlerts(deps: AlertDeps, signal: AbortSignal): Promise<void> {
  const alerts = new Alerts(deps);
  const unsubscribe = deps.consensus.onStatus(({ members }) => alerts.membersAre(members));
  try {
    await runLeaderLoop(deps, alerts, signal);
  } finally {
    unsubscribe();
  }
}

class Alerts implements LoopBody {
  readonly name = 'alerts';
  readonly #deps: AlertDeps;
  readonly #steps: ClockSteps;
  /** How long a task can be pending before it raises an alert, or undefined if there is no event sink. */
  #pendingMs: number | undefined;
  /** Ids of the services and nodes that changed since the alert rules were last evaluated. */
  readonly #services = new Set<string>();
  readonly #nodes = new Set<string>();
  /** When to check each service again, by service id. */
  readonly #recheckAtMs = new Map<string, number>();
  /** The host names whose certificates have changed, and when to check each of the others again. */
  readonly #hosts = new Set<string>();
  readonly #hostRecheckAtMs = new Map<string, number>();
  /** The stacks whose releases have changed. */
  readonly #stacks = new Set<string>();
  #members: readonly MemberStatus[] = [];
  #isAtRisk = false;
  #atRiskSinceMs = 0;
  /** The monotonic time since which this leader has seen an extended heartbeat period. */
  #extendedSinceMs: number | undefined;
  #isPlanned = false;
  #wake: () => void = () => undefined;

  constructor(deps: AlertDeps) {
    this.#deps = deps;
    this.#steps = new ClockSteps(deps.clock);
  }

  start(wake: () => void): void {
    this.#wake = wake;
    this.#sinksChanged();
  }

  onCommit({ changes }: ChangeBatch): boolean {
    const ofSinks = changes.some(
      (change) => change.table === 'config' && (isSink(change.object) || isSink(change.previous)),
    );
    if (ofSinks) {
      this.#sinksChanged();
      return true;
    }
    if (this.#pendingMs !== undefined) {
      for (const change of changes) this.#trackChange(change);
      const ofCluster = changes.some(({ table }) => table === 'cluster');
      const tracked = [this.#services, this.#nodes, this.#hosts, this.#stacks];
      if (ofCluster || tracked.some(({ size }) => size > 0)) this.#plan();
    }
    return false;
  }

  membersAre(members: readonly MemberStatus[]): void {
    this.#members = members;
    const isAtRisk = quorumAtRisk(members).message !== undefined;
    if (isAtRisk === this.#isAtRisk) return;
    this.#isAtRisk = isAtRisk;
    this.#atRiskSinceMs = this.#deps.clock.monotonicMs();
    if (this.#pendingMs !== undefined) this.#plan();
  }

  decide(): Round {
    const { store, clock } = this.#deps;
    if (this.#pendingMs === undefined) {
      return { units: [...store.all('alert')].map(({ id }) => [removeAction('alert', id)]) };
    }
    if (this.#steps.take() !== 0) this.#trackAll();
    const nowMs = clock.now();
    for (const [id, recheckAtMs] of this.#recheckAtMs)
      if (recheckAtMs <= nowMs) this.#services.add(id);
    const heartbeat = this.#heartbeat(nowMs);
    const actions = [...this.#ofCertificates(nowMs), ...this.#ofCluster(heartbeat)];
    for (const id of this.#services) actions.push(...this.#ofService(id, nowMs, this.#pendingMs));
    for (const id of this.#nodes) {
      const node = store.get('node', id);
      const name = node?.description?.hostname ?? '';
      actions.push(
        ...this.#change('node-down', { id, name }, node === undefined ? {} : nodeDown(node)),
        ...this.#change(
          'disk-pressure',
          { id, name },
          node === undefined ? {} : diskPressure(node),
        ),
      );
    }
    for (const name of this.#stacks) {
      const finding = releaseFailed(store.byKey('release', 'stack', name));
      actions.push(...this.#change('release-failed', { id: name, name }, finding));
    }
    this.#stacks.clear();
    this.#services.clear();
    this.#nodes.clear();
    const riskInMs = this.#atRiskSinceMs + AT_RISK_FOR_MS - clock.monotonicMs();
    const isSettled = !this.#isAtRisk || riskInMs <= 0;
    if (isSettled) actions.push(...this.#ofManagers());
    const next = Math.min(
      ...this.#recheckAtMs.values(),
      ...this.#hostRecheckAtMs.values(),
      heartbeat.recheckAtMs ?? Number.POSITIVE_INFINITY,
      isSettled ? Number.POSITIVE_INFINITY : nowMs + riskInMs,
    );
    return {
      units: actions.map((action) => [action]),
      wakeInMs:
        next === Number.POSITIVE_INFINITY ? undefined : Math.max(ROUND_INTERVAL_MS, next - nowMs),
    };
  }

  failed(): void {
    this.#trackAll();
  }

  #ofService(id: string, nowMs: number, pendingMs: number): StoreAction[] {
    const { store } = this.#deps;
    const service = store.get('service', id);
    const tasks = service === undefined ? [] : [...store.tasksOfService(id)];
    const unplanned = tasks.filter(({ nodeId }) => !this.#isRestarting(nodeId));
    const findings: readonly (readonly [AlertKind, Finding])[] = [
      ['task-pending', pendingTasks(unplanned, nowMs, pendingMs, this.#steps.adjust)],
      [
        'crash-loop',
        service === undefined ? {} : crashLoop(service, tasks, nowMs, this.#steps.adjust),
      ],
      ['data-unavailable', service === undefined ? {} : dataUnavailable(store, service, tasks)],
      ['data-left-behind', service === undefined ? {} : dataLeftBehind(store, service)],
      [
        'metric-unreadable',
        service === undefined ? {} : unreadableMetric(store.get('autoscaling', id), service),
      ],
    ];
    const times = findings.flatMap(([, { recheckAtMs }]) => recheckAtMs ?? []);
    // The end of a node's restart does not always change its tasks.
    if (unplanned.length < tasks.length) times.push(nowMs + pendingMs);
    if (times.length > 0) this.#recheckAtMs.set(id, Math.min(...times));
    else this.#recheckAtMs.delete(id);
    const subject = { id, name: service?.spec?.name ?? '' };
    return findings.flatMap(([kind, finding]) => this.#change(kind, subject, finding));
  }

  #ofCertificates(nowMs: number): StoreAction[] {
    for (const [id, atMs] of this.#hostRecheckAtMs) if (atMs <= nowMs) this.#hosts.add(id);
    const actions = [...this.#hosts].flatMap((id) => {
      const record = this.#deps.store.get('certificate', id);
      const expiring = certificateExpiring(record, nowMs);
      if (expiring.recheckAtMs === undefined) this.#hostRecheckAtMs.delete(id);
      else this.#hostRecheckAtMs.set(id, expiring.recheckAtMs);
      return [
        ...this.#change('certificate-failed', { id, name: id }, certificateFailed(record)),
        ...this.#change('certificate-expiring', { id, name: id }, expiring),
      ];
    });
    this.#hosts.clear();
    return actions;
  }

  #heartbeat(nowMs: number): Finding {
    const { store, clock } = this.#deps;
    const cluster = store.cluster();
    if (cluster?.spec?.labels[ORIGINAL_HEARTBEAT_LABEL] === undefined) {
      this.#extendedSinceMs = undefined;
      return {};
    }
    this.#extendedSinceMs ??= clock.monotonicMs();
    // An alert of the previous leader stays active.
    const active = store.get('alert', alertId('heartbeat-extended', cluster.id));
    return active ?? heartbeatExtended(clock.monotonicMs() - this.#extendedSinceMs, nowMs);
  }

  #ofCluster(heartbeat: Finding): StoreAction[] {
    const cluster = this.#deps.store.cluster();
    const subject = { id: cluster?.id ?? '', name: cluster?.spec?.name ?? '' };
    return [
      ...this.#change('upgrade-stopped', subject, planStopped(cluster, 'upgrade')),
      ...this.#change('reboot-stopped', subject, planStopped(cluster, 'reboot')),
      ...this.#change('heartbeat-extended', subject, heartbeat),
      ...this.#change('backup-suspended', subject, backupSuspended(cluster)),
      ...this.#change('backup-shrunk', subject, backupShrunk(cluster)),
      ...this.#change('backup-unreadable', subject, backupUnreadable(cluster)),
    ];
  }

  #ofManagers(): StoreAction[] {
    const cluster = this.#deps.store.cluster();
    const subject = { id: cluster?.id ?? '', name: cluster?.spec?.name ?? '' };
    const members = this.#members.map((status) => ({
      ...status,
      active: status.active || this.#isRestarting(status.member.nodeId),
    }));
    return this.#change('quorum-at-risk', subject, quorumAtRisk(members));
  }

  #isRestarting(nodeId: string): boolean {
    return isRestartingAsPlanned(this.#deps.store.get('node', nodeId));
  }

  #change(
    kind: AlertKind,
    subject: Readonly<{ id: string; name: string }>,
    { message }: Finding,
  ): StoreAction[] {
    const id = alertId(kind, subject.id);
    const isStored = this.#deps.store.get('alert', id) !== undefined;
    if (isStored === (message !== undefined)) return [];
    if (message === undefined) return [removeAction('alert', id)];
    return [createAction('alert', alertOf(kind, subject, message))];
  }

  #sinksChanged(): void {
    const seconds = [...this.#deps.store.all('config')].filter(isSink).map(pendingSecondsOf);
    this.#pendingMs = seconds.length === 0 ? undefined : Math.min(...seconds) * 1000;
    this.#trackAll();
  }

  #trackAll(): void {
    this.#services.clear();
    this.#nodes.clear();
    this.#recheckAtMs.clear();
    this.#hosts.clear();
    this.#hostRecheckAtMs.clear();
    if (this.#pendingMs === undefined) return;
    const { store } = this.#deps;
    for (const { id } of store.all('service')) this.#services.add(id);
    for (const { id } of store.all('node')) this.#nodes.add(id);
    for (const { id } of store.all('certificate')) this.#hosts.add(id);
    for (const { stack } of store.all('release')) this.#stacks.add(stack);
    // Also check existing alerts, whose subject may have been removed. Node and service ids never collide.
    for (const { subjectId } of store.all('alert')) {
      this.#services.add(subjectId);
      this.#nodes.add(subjectId);
      this.#hosts.add(subjectId);
      this.#stacks.add(subjectId);
    }
  }

  #trackChange({ table, object }: Change): void {
    if (table === 'task' && object.serviceId !== '') this.#services.add(object.serviceId);
    else if (table === 'service' || table === 'autoscaling') this.#services.add(object.id);
    else if (table === 'node') this.#nodes.add(object.id);
    else if (table === 'certificate') this.#hosts.add(object.id);
    else if (table === 'release') this.#stacks.add(object.stack);
    else if (table === 'location') {
      const services = object.services.flatMap(
        (name) => this.#deps.store.byName('service', name) ?? [],
      );
      for (const { id } of services) this.#services.add(id);
    }
  }

  #plan(): void {
    if (this.#isPlanned) return;
    this.#isPlanned = true;
    this.#deps.clock.after(ROUND_INTERVAL_MS, () => {
      this.#isPlanned = false;
      this.#wake();
    });
  }
}
