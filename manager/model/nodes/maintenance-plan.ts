// The changes of a maintenance plan that both the control API and the leader's loop make.
import type {
  Maintenance,
  MaintenancePlan,
  NodeMaintenance,
} from '../../../shared/gen/shoal/v1/maintenance.ts';
import { type Cluster, type Node, NodeState } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { type Phase, type PlanState, phaseOf, recordIn } from '../../../shared/maintenance/plan.ts';
import { updateAction } from '../../store/tables.ts';

/** Returns the actions of one transaction. It fails if the plan or one of the nodes has changed meanwhile. */
export function maintenanceActions(
  cluster: Cluster,
  change: Partial<Maintenance>,
  nodes: readonly Node[] = [],
): StoreAction[] {
  return [
    updateAction('cluster', { ...cluster, maintenance: { ...cluster.maintenance, ...change } }),
    ...nodes.map((node) => updateAction('node', node)),
  ];
}

export function withState(plan: MaintenancePlan, state: PlanState, message = ''): MaintenancePlan {
  return plan.state === state && plan.message === message ? plan : { ...plan, state, message };
}

export function enter(record: NodeMaintenance, phase: Phase, note = ''): NodeMaintenance {
  const next = { ...record, phase, note, error: '', sources: [] };
  const isOver = ['done', 'skipped', 'failed', 'cancelled'].includes(phase);
  return isOver ? { ...next, readyTasks: {}, pinnedServiceIds: [] } : next;
}

/** Returns the records of the nodes whose failure has stopped a plan, for another attempt. */
export function resumedNodes(plan: MaintenancePlan, nodes: readonly Node[]): Node[] {
  return nodes.flatMap((node) => {
    const record = recordIn(plan, node);
    if (!record?.error) return [];
    if (node.status?.state !== NodeState.READY)
      return { ...node, maintenance: enter(record, 'skipped', record.error) };
    if (phaseOf(record) === 'failed') return { ...node, maintenance: enter(record, 'waiting') };
    // A new attempt restarts the timeout of the checks. An order that is being carried out must keep its attempt.
    const attempt = phaseOf(record) === 'verifying' ? attemptOf(plan) : record.attempt;
    return { ...node, maintenance: { ...record, attempt, error: '' } };
  });
}

export function attemptOf({ id, resumes }: MaintenancePlan): string {
  return `${id}-${resumes}`;
}
