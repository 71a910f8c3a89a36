// The rules about nodes.

import { type Node, NodeState } from '../../shared/gen/shoal/v1/objects.ts';
import { RESTORED_LABEL } from '../../shared/labels/names.ts';
import { isRunning } from '../../shared/model/replica/task.ts';
import { UPGRADE_NODE } from '../../shared/upgrade-path.ts';
import { displayName } from '../model/find.ts';
import { isDown, isDrained, isJoining } from '../model/nodes/node-state.ts';
import { isOutwardOnly, isUnreachable } from '../model/nodes/outward-only.ts';
import { unrelayedPeers, usesMesh } from '../model/nodes/paths.ts';
import { StoredTask } from '../model/services/replicas.ts';
import type { ReadView } from '../store/types.ts';
import {
  causeIf,
  type Evaluation,
  type Facts,
  type Finding,
  type Findings,
  isRestartingAsPlanned,
  UNCHANGED,
  UNOBSERVED,
} from './finding.ts';
import { lostNodeRemedy } from './lost-node.ts';
import { memoryLow, nodeOutOfMemory } from './memory.ts';
import { brokenPaths } from './paths.ts';

const DAY_MS = 86_400_000;
const REBOOT_OVERDUE_DAYS = 14;
const MAX_NAMES = 5;
/** A clone reports itself once a minute. */
const DUPLICATE_MS = 180_000;

export function evaluateNode(facts: Facts, id: string): Evaluation | undefined {
  const node = facts.view.get('node', id);
  if (node === undefined) return undefined;
  const reported = reportedFindings(facts, node);
  // The last report of a node that is not ready neither starts nor ends a problem.
  const findings =
    node.status?.state === NodeState.READY
      ? reported
      : {
          ...Object.fromEntries(Object.keys(reported).map((kind) => [kind, UNOBSERVED])),
          'node-down': isDown(node) ? nodeDown(facts, node) : UNCHANGED,
        };
  const ofDisk = { 'node-duplicated': duplicated(facts, node), 'node-restored': restored(node) };
  return { name: displayName('node', node), findings: { ...findings, ...ofDisk } };
}

function duplicated({ nowMs }: Facts, { duplicate }: Node): Finding {
  if (duplicate === undefined || Math.abs(nowMs - duplicate.seenAtMs) >= DUPLICATE_MS) return {};
  return {
    cause: `the server ${duplicate.hostname} at ${duplicate.address} is a clone with the same identity, and gets no tasks`,
    recheckAtMs: duplicate.seenAtMs + DUPLICATE_MS,
  };
}

function restored(node: Node): Finding {
  const volumes = node.spec?.labels[RESTORED_LABEL];
  const cause = 'the server has returned from a snapshot';
  if (volumes === undefined) return {};
  if (volumes !== '')
    return {
      cause: `${cause}, so these volumes lack their later writes: ${volumes.replaceAll(',', ', ')}`,
    };
  const remedy = `run "shoal node label ${displayName('node', node)} --rm ${RESTORED_LABEL}"`;
  return { cause: `${cause}. No service has lost data`, severity: 'warning', remedy };
}

function nodeDown({ view }: Facts, node: Node): Finding {
  const pooled = view.cluster()?.hostPool?.hosts.find(({ nodeId }) => nodeId === node.id);
  if (pooled?.state === 'removing') return UNCHANGED;
  const cause = (node.status?.message || 'the node is not responding') + staleNames(view, node);
  if (node.status?.downRule === 'too-old') return { cause, remedy: UPGRADE_NODE };
  const isExpected = node.status?.downRule === 'left' || isDrained(node);
  return {
    cause,
    remedy: lostNodeRemedy(view, node),
    ...(isExpected && { severity: 'warning' }),
  };
}

function staleNames(view: ReadView, { id }: Node): string {
  const { hosts = [] } = view.cluster()?.dns?.stale.find(({ nodeId }) => nodeId === id) ?? {};
  if (hosts.length === 0) return '';
  const more = hosts.length > MAX_NAMES ? ` and ${hosts.length - MAX_NAMES} more` : '';
  return `. DNS still has its address for ${hosts.slice(0, MAX_NAMES).join(', ')}${more}, so some visitors fail until you remove it`;
}

function reportedFindings(facts: Facts, node: Node): Findings {
  const { id, description } = node;
  const { diskPressure, diskWarning } = description ?? {};
  // A daemon that has just started has not checked its network and its proxy yet.
  const unlessRestarting = (finding: Finding) =>
    isRestartingAsPlanned(node) ? UNCHANGED : finding;
  const isSilent = facts.members.some(({ member, active }) => member.nodeId === id && !active);
  const proxyProblem = facts.proxyProblem(node);
  return {
    'disk-pressure': causeIf(diskPressure && `${diskPressure}: the node receives no new tasks`),
    'disk-nearly-full': diskPressure ? UNCHANGED : causeIf(diskWarning),
    'memory-low': memoryLow(node),
    'node-out-of-memory': nodeOutOfMemory(facts, node),
    'manager-unreachable': unlessRestarting(
      isSilent ? { cause: 'the manager does not respond to the leader' } : facts.ifConfirmed,
    ),
    'join-incomplete': causeIf(description?.joinProblem),
    'node-unreachable': isJoining(node) ? {} : unlessRestarting(nodeUnreachable(facts, node)),
    'mesh-path-failing': isJoining(node) ? {} : unlessRestarting(meshPathFailing(facts, node)),
    'proxy-failing': unlessRestarting(proxyProblem ? { cause: proxyProblem } : facts.ifConfirmed),
    'address-collision': causeIf(description?.addressCollision),
    'reboot-overdue': rebootOverdue(facts, node),
    'drain-stalled': isDrained(node) ? drainStalled(facts, node) : {},
  };
}

function nodeUnreachable(facts: Facts, node: Node): Finding {
  const problem = node.description?.inboundProblem;
  if (problem) return usesMesh(node) ? {} : { cause: problem };
  if (isUnreachable(node)) return { cause: 'overlay traffic does not reach the node' };
  return isOutwardOnly(node) ? UNCHANGED : brokenPaths(facts, node);
}

function meshPathFailing({ view }: Facts, node: Node): Finding {
  if (node.mesh === undefined) return {};
  const { inboundProblem, mesh } = node.description ?? {};
  if (mesh?.meshProblem)
    return { cause: `the mesh cannot be switched on: the node ${mesh.meshProblem}` };
  if (!usesMesh(node)) return {};
  if (mesh?.underlayProblem && !view.cluster()?.spec?.mesh)
    return { cause: `the mesh cannot be switched off: the node ${mesh.underlayProblem}` };
  return inboundProblem ? { cause: inboundProblem } : unrelayedPath(view, node);
}

/** Detects a pair of nodes without a direct path, for which no manager can relay. */
function unrelayedPath(view: ReadView, node: Node): Finding {
  const cutOff = unrelayedPeers(view, node);
  const peer = cutOff.find((one) => !isDown(one));
  if (peer === undefined) return cutOff.length > 0 ? UNOBSERVED : {};
  return { cause: `neither a direct path nor a relay leads to ${displayName('node', peer)}` };
}

function rebootOverdue({ nowMs }: Facts, { description }: Node): Finding {
  const { needsReboot, needsRebootSinceMs } = description?.maintenance ?? {};
  if (!needsReboot || needsRebootSinceMs === undefined) return {};
  const dueMs = needsRebootSinceMs + REBOOT_OVERDUE_DAYS * DAY_MS;
  if (dueMs > nowMs) return { recheckAtMs: dueMs };
  const day = new Date(needsRebootSinceMs).toISOString().slice(0, 10);
  return { cause: `installed updates have needed a reboot since ${day}` };
}

/** The cause names no service, because every role can read the problems of nodes. */
function drainStalled({ view }: Facts, { id }: Node): Finding {
  const staying = [...view.tasksOfNode(id)].filter(
    (task) =>
      task.slot > 0 && task.jobIteration === undefined && isRunning(new StoredTask(view, task)),
  ).length;
  if (staying === 0) return {};
  const isCopying = view
    .byKey('location', 'node', id)
    .some(({ nodeId, move }) => nodeId === id && move?.problem === '');
  if (isCopying) return UNCHANGED;
  return {
    cause: `the node is drained, but still runs ${staying === 1 ? '1 task' : `${staying} tasks`}`,
  };
}
