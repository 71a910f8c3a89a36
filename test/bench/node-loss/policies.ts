// The rankings that the benchmark compares.
import { nodeLossesOf } from '../../../manager/problems/server-loss.ts';
import { groupOf } from '../../../manager/scheduling/scheduler/group.ts';
import { Mirror } from '../../../manager/scheduling/scheduler/mirror.ts';
import { relocate } from '../../../manager/scheduling/scheduler/relocation.ts';
import { Store } from '../../../manager/store/store.ts';
import { createAction, scaleDecisionAction } from '../../../manager/store/tables.ts';
import type { MemoryGrade } from '../../../shared/docker/api/server-loss.ts';
import { type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { nodeFixture, serviceFixture, taskOf, taskSpecFixture } from '../../support/objects.ts';
import { lossSourceOf } from '../../support/server-loss.ts';
import { applyDirect } from '../../support/store.ts';
import { learnedSize, type Tenant, type Workload } from './workload.ts';

/** The node of each tenant that runs. */
export type Placement = ReadonlyMap<Tenant, string>;

export type Situation = Workload &
  Readonly<{
    /** The nodes that are up. */
    nodeIds: readonly string[];
    running: Placement;
    /** The node without a copy of the volume, for each tenant with data that has been deployed. */
    withoutCopy: Placement;
    /** False at the first deployment, when no task has been measured. */
    isMeasured: boolean;
  }>;

/** Returns the nodes of all tenants, after it has placed those that do not run. */
export type Policy = (situation: Situation) => Placement;

/** SwarmKit takes the node with the fewest tasks of the service, which is 0 here, and then with the fewest in total. */
export const swarmKit: Policy = ({ tenants, nodeIds, running, withoutCopy }) => {
  const placement = new Map(running);
  const count = (id: string) => [...placement.values()].filter((other) => other === id).length;
  for (const tenant of tenants.filter((one) => !running.has(one))) {
    const [best = ''] = nodeIds
      .filter((id) => id !== withoutCopy.get(tenant))
      .sort((a, b) => count(a) - count(b));
    placement.set(tenant, best);
  }
  return placement;
};

export const shoal: Policy = (situation) => {
  const { store, pending } = storeOf(situation);
  const mirror = new Mirror();
  mirror.load(store, 0);
  const groups = pending.map((task) => groupOf(store, mirror, [task]));
  const placement = new Map(situation.running);
  for (const decision of relocate(mirror, [...store.all('node')], groups, mirror).decisions) {
    const tenant = situation.tenants.find(({ id }) => id === decision.task.serviceId);
    if (decision.kind === 'wait' || tenant === undefined)
      throw new Error(`no node for ${decision.task.serviceId}`);
    placement.set(tenant, decision.nodeId);
  }
  return placement;
};

/** Returns the product's grade for the loss of each node, while all tenants run. */
export function gradesOf(situation: Situation): (MemoryGrade | undefined)[] {
  const source = lossSourceOf(storeOf(situation).store);
  const lossOf = nodeLossesOf(source);
  return situation.nodeIds.map((id) => lossOf(id).memory?.grade);
}

/** Returns the leader's store in a situation, and the tasks that need a node. */
function storeOf({ capacities, tenants, nodeIds, running, withoutCopy, isMeasured }: Situation) {
  const store = new Store();
  const pending: Task[] = [];
  const nodes = nodeIds.map((id) =>
    nodeFixture({ id, description: { resources: { memoryBytes: capacities.get(id) ?? 0 } } }),
  );
  applyDirect(
    store,
    nodes.map((node) => createAction('node', node)),
  );
  for (const tenant of tenants) {
    const { id, series } = tenant;
    const constraints = withoutCopy.has(tenant) ? [`node.id!=${withoutCopy.get(tenant)}`] : [];
    const service = serviceFixture({
      id,
      spec: { name: id, task: taskSpecFixture({ placement: { constraints } }) },
    });
    const nodeId = running.get(tenant) ?? '';
    const task = taskOf(service, {
      nodeId,
      status: { state: nodeId ? TaskState.RUNNING : TaskState.PENDING },
    });
    if (nodeId === '') pending.push(task);
    const size = isMeasured ? learnedSize(series) : undefined;
    const measured =
      size &&
      scaleDecisionAction({
        serviceId: id,
        serviceName: id,
        size,
        record: undefined,
        memory: undefined,
      });
    applyDirect(store, [
      createAction('service', service),
      createAction('task', task),
      ...(measured ? [measured] : []),
    ]);
  }
  return { store, pending };
}
