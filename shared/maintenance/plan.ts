import type { MaintenancePlan, NodeMaintenance } from '../gen/shoal/v1/maintenance.ts';
import type { Node } from '../gen/shoal/v1/objects.ts';

export const PLAN_KINDS = ['upgrade', 'reboot'] as const;
export type PlanKind = (typeof PLAN_KINDS)[number];

/** `stopped` is a pause that a failure has caused. A `cancelling` plan waits for the nodes that are restarting. */
export type PlanState = 'running' | 'paused' | 'stopped' | 'cancelling' | 'cancelled' | 'completed';

/**
 * An upgrade passes through downloading, downloaded, installing and verifying. A reboot passes through moving, stopping,
 * rebooting and verifying.
 */
export type Phase =
  | 'waiting'
  | 'downloading'
  | 'downloaded'
  | 'installing'
  | 'moving'
  | 'stopping'
  | 'rebooting'
  | 'verifying'
  | 'done'
  | 'skipped'
  | 'failed'
  | 'cancelled';

export const DEFAULT_TIMEOUT_MS = { upgrade: 120_000, reboot: 600_000 } as const;
export const DEFAULT_BATCH_SIZE = 5;
/** How long a node reports that it is not ready before its last tasks stop for a reboot, so that load balancers notice. */
export const DEFAULT_LB_DELAY_MS = 30_000;
export const MAX_LB_DELAY_MS = 3_600_000;

/** The label in which an interrupted `cluster upgrade` of 0.7.0 can have left the cluster's own heartbeat period, in nanoseconds. */
export const ORIGINAL_HEARTBEAT_LABEL = 'shoal-upgrade-heartbeat';

const CORDONED: readonly Phase[] = ['moving', 'stopping', 'rebooting'];
const ACTIVE: readonly Phase[] = [...CORDONED, 'downloading', 'installing', 'verifying'];

type Subject = Pick<Node, 'maintenance'> | undefined;

export function stateOf(plan: MaintenancePlan): PlanState {
  return plan.state as PlanState;
}

export function phaseOf(record: NodeMaintenance | undefined): Phase {
  return (record?.phase ?? 'waiting') as Phase;
}

/** Reports whether there is a plan that has neither completed nor been cancelled. */
export function isOpen(plan: MaintenancePlan | undefined): boolean {
  return plan !== undefined && plan.state !== 'completed' && plan.state !== 'cancelled';
}

/** Returns a node's progress in a plan. A node keeps the record of an earlier plan until the next one reaches it. */
export function recordIn(plan: MaintenancePlan, node: Subject): NodeMaintenance | undefined {
  return node?.maintenance?.planId === plan.id ? node.maintenance : undefined;
}

export function isInProgress(record: NodeMaintenance | undefined): boolean {
  return ACTIVE.includes(phaseOf(record));
}

/** Reports whether a reboot keeps new tasks off the node. */
export function isCordoned(node: Subject): boolean {
  return node?.maintenance !== undefined && CORDONED.includes(phaseOf(node.maintenance));
}

/** Reports whether the tasks that do not move to other nodes have to stop for a reboot. */
export function stopsAllTasks(node: Subject): boolean {
  return isCordoned(node) && phaseOf(node?.maintenance) !== 'moving';
}

/** Returns how long a node that a plan restarts can be silent before it is marked as down, or 0 for other nodes. */
export function allowedSilenceMs({ maintenance: record }: Pick<Node, 'maintenance'>): number {
  if (record === undefined) return 0;
  // If the new version misses the timeout, the previous one gets the same time to come back.
  if (phaseOf(record) === 'installing') return 2 * record.timeoutMs;
  return phaseOf(record) === 'rebooting' ? record.timeoutMs : 0;
}
