// The rules about the cluster as a whole, and about its sinks.

import { SUSPENDED_TEXT, shrunkText } from '../../shared/backups/messages.ts';
import type { AddressStatus } from '../../shared/gen/shoal/v1/address.ts';
import type { Cluster } from '../../shared/gen/shoal/v1/objects.ts';
import { ORIGINAL_HEARTBEAT_LABEL } from '../../shared/maintenance/plan.ts';
import { CURRENT_FORMAT } from '../../shared/migrations/format.ts';
import { isAlertSink } from '../../shared/model/cluster/alert-sink.ts';
import { problemOf } from '../../shared/model/http/dns-settings.ts';
import { nextTime, parseCron } from '../../shared/model/jobs/cron.ts';
import { SUSPENDED_ADDRESS_TEXT } from '../../shared/model/network/floating-address.ts';
import { blockingNode } from '../../shared/version-gates/support.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { failingNames } from '../model/routes/dns.ts';
import { proxyNodeFilter } from '../model/routes/routes.ts';
import { FORMAT_FEATURE } from '../model/version-gates.ts';
import type { MemberStatus } from '../raft/client/consensus.ts';
import { PUBLIC_ROUTE } from '../store/route-keys.ts';
import type { ReadView } from '../store/types.ts';
import {
  causeIf,
  type Evaluation,
  type Facts,
  type Finding,
  type Findings,
  isRestartingAsPlanned,
  UNCHANGED,
} from './finding.ts';
import { growthText, lostNodeRemedy } from './lost-node.ts';

/** Longer than a large backup takes, and than a backup waits for the restart of a node. */
const BACKUP_OVERDUE_MS = 6 * 3_600_000;

/** Maximum number of similar commands in a remedy. The next ones appear once these have run. */
const MAX_COMMANDS = 5;

export function evaluateCluster(facts: Facts, id: string): Evaluation | undefined {
  const { view } = facts;
  const cluster = view.get('cluster', id);
  if (cluster === undefined) return undefined;
  const { spec, maintenance, recovery, rootCa } = cluster;
  const plan = maintenance?.plan;
  const lacksProxy =
    view.countByKey('service', 'route', PUBLIC_ROUTE) > 0 &&
    ![...view.all('node')].some(proxyNodeFilter(view));
  const findings: Findings = {
    'quorum-at-risk': quorumFinding(facts, id),
    'proxy-missing': causeIf(lacksProxy && 'no node runs an HTTP proxy, so no route is served'),
    'dns-failing': dnsFailing(view, cluster),
    'address-failing': addressFailing(cluster),
    'upgrade-stopped': planStopped(cluster, 'upgrade'),
    'reboot-stopped': planStopped(cluster, 'reboot'),
    'maintenance-stalled': causeIf(
      (plan?.state === 'paused' || plan?.state === 'cancelling') &&
        `the ${plan.spec?.kind} is still ${plan.state}`,
    ),
    'heartbeat-extended': causeIf(
      (spec?.dispatcherHeartbeatNs ?? 0) > Number(spec?.labels[ORIGINAL_HEARTBEAT_LABEL]) &&
        'an interrupted upgrade has not restored the heartbeat period, so failed nodes are detected late',
    ),
    'migration-waiting': migrationWaiting(view),
    'recovery-unfinished': causeIf(
      recovery?.isFinished === false && `the recovery from ${recovery.backup} has not finished`,
    ),
    'rotation-stalled': rootCa?.rotation ? rotationStalled(view) : {},
    'host-pool-failing': hostPoolFailing(cluster),
    ...backupFindings(facts, cluster),
  };
  return { name: spec?.name ?? '', findings };
}

function migrationWaiting(view: ReadView): Finding {
  if (view.format === CURRENT_FORMAT) return {};
  const node = blockingNode(view.sorted('node'), FORMAT_FEATURE);
  if (node === undefined) return {};
  const name = node.description?.hostname || node.id;
  return { cause: `the migration to data format ${CURRENT_FORMAT} waits for manager ${name}` };
}

function dnsFailing(view: ReadView, { spec, dns }: Cluster): Finding {
  if (!spec?.dns?.provider || spec.drill) return {};
  if (spec.dns.suspended)
    return {
      cause:
        'a restore has suspended the DNS records, so visitors can still reach the original cluster',
      remedy: 'once the original cluster is off, run "shoal dns resume"',
    };
  const [first, ...more] = failingNames(view);
  const others = more.length > 0 ? ` (and ${more.length} more)` : '';
  const cause = dns?.error || (first && `${first.host}: ${problemOf(first)}${others}`);
  const isHarmful = dns?.stale.some(
    ({ nodeId, hosts }) =>
      isDown(view.get('node', nodeId)) &&
      hosts.some((host) => dns.names.some((one) => one.host === host)),
  );
  return cause ? { cause, ...(isHarmful && { severity: 'critical' }) } : {};
}

function addressFailing({ spec, floating }: Cluster): Finding {
  const addresses = (!spec?.drill && spec?.floating?.addresses) || [];
  const failing = floating.filter(({ problem }) => problem !== '');
  const isWorking = ({ address, isActive }: AddressStatus) =>
    isActive && addresses.some((one) => one.address === address && one.provider !== '');
  const worst = failing.find((one) => !isWorking(one)) ?? failing[0];
  if (worst !== undefined)
    return {
      cause: `${worst.address}: ${worst.problem}`,
      ...(isWorking(worst) && { severity: 'warning' }),
    };
  const { address } = addresses.find(({ suspended }) => suspended) ?? {};
  if (address === undefined) return {};
  return {
    cause: `${address} is suspended, because ${SUSPENDED_ADDRESS_TEXT}`,
    severity: 'warning',
    remedy: `once the original cluster is off, run "shoal address add ${address}"`,
  };
}

export function evaluateSink({ view }: Facts, id: string): Evaluation | undefined {
  const config = view.get('config', id);
  if (config?.spec === undefined) return undefined;
  const { spec } = config;
  const remedy = isAlertSink(config)
    ? {}
    : { remedy: 'check the receiver, its address and its credentials' };
  const failure = view.get('sink', id)?.failure;
  // A sink has no record until its delivery has started.
  const finding = failure === undefined ? UNCHANGED : causeIf(failure);
  const findings = { 'sink-failing': { ...finding, ...remedy } };
  return { name: spec.name, findings };
}

/** Detects that losing one more manager would lose the quorum. A single-manager cluster is exempt. */
export function quorumAtRisk(members: readonly MemberStatus[]): Finding {
  const voters = members.filter(({ learner }) => !learner);
  const alive = voters.filter(({ active }) => active).length;
  const quorum = Math.floor(voters.length / 2) + 1;
  if (voters.length < 2 || alive > quorum) return {};
  return { cause: `${alive} of ${voters.length} managers are reachable, ${quorum} are needed` };
}

/** Detects a maintenance plan that a failure has stopped. */
export function planStopped(cluster: Cluster | undefined, kind: 'upgrade' | 'reboot'): Finding {
  const plan = cluster?.maintenance?.plan;
  return plan?.state === 'stopped' && plan.spec?.kind === kind ? { cause: plan.message } : {};
}

export function backupShrunk(cluster: Cluster | undefined): Finding {
  const [first, ...more] = cluster?.backupStatus?.shrunk ?? [];
  if (first === undefined) return {};
  const accept = [first, ...more]
    .slice(0, MAX_COMMANDS)
    .map((name) => `"shoal backup accept ${name}"`);
  return {
    cause: `${shrunkText(first)}${more.length > 0 ? ` (and ${more.length} more)` : ''}`,
    remedy: `check the data. If it has really shrunk, run ${accept.join(' and ')}`,
  };
}

export function backupUnreadable(cluster: Cluster | undefined): Finding {
  return causeIf(cluster?.backupStatus?.verification?.errors.join('; '));
}

function quorumFinding(facts: Facts, clusterId: string): Finding {
  const isActive = facts.active('quorum-at-risk', clusterId) !== undefined;
  const members = facts.members.map((status) => {
    const node = facts.view.get('node', status.member.nodeId);
    const isExcused = !isActive && isRestartingAsPlanned(node);
    return {
      ...status,
      active: (status.active && !(isActive && node && isDown(node))) || isExcused,
    };
  });
  const finding = quorumAtRisk(members);
  if (finding.cause === undefined) return facts.ifConfirmed;
  const silent = members.filter(({ active, learner }) => !active && !learner);
  return { ...finding, remedy: quorumRemedy(facts.view, silent) };
}

/** A promotion alone does not help while a lost manager has a vote: three of four are as few as two of three. */
function quorumRemedy(view: ReadView, silent: readonly MemberStatus[]): string {
  const [lost] = silent.flatMap(({ member }) => view.get('node', member.nodeId) ?? []);
  return lost === undefined ? growthText(view, 1) : lostNodeRemedy(view, lost);
}

function rotationStalled(view: ReadView): Finding {
  const [down] = view.sorted('node', isDown);
  return {
    cause: 'not all nodes have a certificate from the new root',
    ...(down && { remedy: lostNodeRemedy(view, down) }),
  };
}

function hostPoolFailing({ hostPool }: Cluster): Finding {
  const { hosts = [], lastGivenUpAtMs = 0, lastJoinedAtMs = 0, note = '' } = hostPool ?? {};
  const failing = hosts.find(({ failures, error }) => failures > 0 && error !== '');
  if (failing !== undefined) return { cause: `host ${failing.name}: ${failing.error}` };
  const isNeeded = note !== '' || hosts.some(({ state }) => state === 'adding');
  return causeIf(isNeeded && lastGivenUpAtMs > lastJoinedAtMs && 'the last host never joined');
}

function backupFindings(facts: Facts, cluster: Cluster): Findings {
  const schedule = cluster.spec?.backupSchedule;
  if (!schedule?.target) return {};
  const { error = '', volumes } = cluster.backupStatus ?? {};
  // A run that fails before it reaches the volumes has not backed them up either.
  const lacksVolumes = error !== '' && schedule.volumes !== undefined && volumes?.failed !== 0;
  return {
    'backup-failed': lacksVolumes ? UNCHANGED : causeIf(error),
    'volume-backup-failed': causeIf(lacksVolumes && (volumes?.errors.join('; ') || error)),
    'backup-overdue':
      error !== '' || schedule.suspended ? UNCHANGED : backupOverdue(facts, cluster),
    'backup-suspended': causeIf(schedule.suspended && SUSPENDED_TEXT),
    'backup-shrunk': backupShrunk(cluster),
    'backup-unreadable': backupUnreadable(cluster),
  };
}

function backupOverdue({ nowMs }: Facts, { spec, backupStatus }: Cluster): Finding {
  const { schedule = '', timeZone: timezone = '' } = spec?.backupSchedule ?? {};
  const cron = schedule === '' ? undefined : parseCron(schedule);
  const scheduledMs =
    cron && backupStatus && nextTime({ cron, timezone }, backupStatus.doneUntilMs);
  if (scheduledMs === undefined) return {};
  const dueMs = scheduledMs + BACKUP_OVERDUE_MS;
  if (dueMs > nowMs) return { recheckAtMs: dueMs };
  const awaited = backupStatus?.run?.awaitedNode;
  const why = awaited ? `, because it waits for ${awaited}` : '';
  return { cause: `the backup of ${new Date(scheduledMs).toISOString()} has not ended${why}` };
}
