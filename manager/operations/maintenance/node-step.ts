import { formatCompactDuration } from '../../../shared/docker/duration.ts';
import type { NodeMaintenance } from '../../../shared/gen/shoal/v1/maintenance.ts';
import { type Node, NodeState } from '../../../shared/gen/shoal/v1/objects.ts';
import { phaseOf } from '../../../shared/maintenance/plan.ts';
import { compareVersions } from '../../../shared/upgrade-path.ts';
import { shoalVersionOf } from '../../../shared/version-gates/support.ts';
import { enter } from '../../model/nodes/maintenance-plan.ts';
import type { Checks } from './checks.ts';

export type Context = Readonly<{
  checks: Checks;
  hasAutolock: boolean;
  /** How long a node reports that it is not ready before its remaining tasks stop. */
  lbDelayMs: number;
  /** The index of the store. */
  index: number;
  /** Returns for how long every step has asked for `key`. The first call returns 0. */
  elapsedMs(key: string): number;
}>;

/** Limit for a download, and for an installation, which can wait 20 minutes for the lock of the package manager. */
const AGENT_LIMIT_MS = 45 * 60_000;
/** A node must pass its checks for this long, so that a daemon or a task that crashes after its start is noticed. */
const SETTLE_MS = 2_000;
/** Tasks are stopped while a node waits for a safe moment, so the wait is short. It covers a leader election. */
const UNSAFE_LIMIT_MS = 20_000;
/** Time for another node to accept the replacement of a task with a bind mount. After that, the task restarts in place. */
const BIND_LIMIT_MS = 15_000;
/** Longer than the longest TTL. */
const DNS_LIMIT_MS = 10 * 60_000;
const MAX_TEXT = 400;
const UNLOCK_HINT = ' (autolock is enabled: run "shoal node unlock --key-file FILE" on it)';

/** Returns the next record of a node that is in progress. */
export function stepNode(node: Node, record: NodeMaintenance, context: Context): NodeMaintenance {
  const { checks } = context;
  const { timeoutMs, attempt } = record;
  const phase = phaseOf(record);
  const elapsedMs = (of: string) => context.elapsedMs(`${node.id} ${attempt} ${phase} ${of}`);
  const isLate = (limitMs: number) => elapsedMs('phase') > limitMs;
  const late = (limitMs: number, note: string) =>
    `timed out after ${durationText(limitMs)}: ${note}`;
  const waitFor = (note: string, limitMs: number) =>
    isLate(limitMs) ? failed(record, late(limitMs, note)) : { ...record, note };
  // The phase itself shows that the node's agent is working.
  const waitForAgent = (note: string, limitMs: number) =>
    isLate(limitMs) ? failed(record, late(limitMs, note)) : record;
  const returned = () => ({ ...enter(record, 'verifying'), returnedAtIndex: context.index });
  const report = node.description?.maintenance;
  const result = report?.attempt === attempt && report.phase === phase ? report : undefined;

  if (node.status?.state !== NodeState.READY) {
    if (phase === 'downloading' || phase === 'moving' || phase === 'stopping')
      return enter(record, 'skipped', 'the node went down');
    const hint = context.hasAutolock && node.managerStatus ? UNLOCK_HINT : '';
    // The phase stays, so that the node continues if it returns, and its tasks wait for their data.
    return { ...record, note: '', error: record.error || `the node did not come back${hint}` };
  }
  if (result?.error) return failed(record, result.error);
  switch (phase) {
    case 'downloading':
      if (result !== undefined) return enter(record, 'downloaded');
      return waitForAgent('waiting for the download', AGENT_LIMIT_MS);
    case 'installing': {
      if (result === undefined)
        return waitForAgent('waiting for the installation', AGENT_LIMIT_MS + 2 * timeoutMs);
      const version = shoalVersionOf(node);
      if (compareVersions(version, record.version) === 0) return returned();
      return failed(record, `the node runs ${version} after the installation of ${record.version}`);
    }
    case 'moving': {
      const block = checks.blocker(node, 'reboot', 'stop-tasks');
      // The node receives tasks again, because the other operation or a missing replica may need it.
      const objection = block?.isTemporary ? block.reason : checks.grant(node).refusal;
      if (objection !== undefined) return enter(record, 'waiting');
      const immovable = isLate(Math.min(BIND_LIMIT_MS, timeoutMs / 2))
        ? checks.immovable(node)
        : [];
      if (immovable.length > 0)
        return { ...record, pinnedServiceIds: [...record.pinnedServiceIds, ...immovable] };
      const note = checks.unmoved(node) ?? checks.unready(record) ?? block?.reason;
      if (note !== undefined) return waitFor(note, timeoutMs);
      const resolved = checks.unreleased(node) ?? checks.unwithdrawn(node);
      if (resolved !== undefined) return waitFor(resolved, Math.max(timeoutMs, DNS_LIMIT_MS));
      if (elapsedMs('phase') >= context.lbDelayMs) return enter(record, 'stopping');
      return { ...record, note: `waiting ${durationText(context.lbDelayMs)} for load balancers` };
    }
    case 'stopping': {
      const hazard = checks.blocker(node, 'reboot', 'restart')?.reason;
      if (hazard !== undefined && elapsedMs('hazard') > UNSAFE_LIMIT_MS)
        return failed(record, hazard);
      const note = checks.unstopped(node) ?? hazard;
      if (note !== undefined) return waitFor(note, timeoutMs);
      return { ...enter(record, 'rebooting'), bootId: report?.bootId ?? '' };
    }
    case 'rebooting':
      if (report !== undefined && report.bootId !== record.bootId) return returned();
      // A node that is off is marked as down before this limit, so the limit applies to one that never shuts down.
      return waitForAgent('waiting for the reboot', 2 * timeoutMs + 60_000);
    case 'verifying': {
      const problem = record.hadProxyProblem ? undefined : node.description?.proxyProblem;
      const proxyNote = result === undefined ? 'waiting for the HTTP proxy' : problem;
      const note = checks.unrecovered(node) ?? checks.unready(record) ?? proxyNote;
      if (note === undefined)
        return elapsedMs('healthy') >= SETTLE_MS ? enter(record, 'done') : { ...record, note: '' };
      const error = record.error || (isLate(timeoutMs) ? late(timeoutMs, note) : '');
      return { ...record, note, error };
    }
    default:
      return record;
  }
}

export function durationText(ms: number): string {
  return formatCompactDuration(ms * 1e6);
}

function failed(record: NodeMaintenance, error: string): NodeMaintenance {
  return { ...enter(record, 'failed'), error: error.slice(0, MAX_TEXT) };
}
