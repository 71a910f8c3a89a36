import {
  NodeAvailability,
  NodeState,
  type Service,
  type ServiceSpec,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { meetsConstraints, parseConstraints } from '../../../../shared/model/service/constraint.ts';
import { replicasOf } from '../../../../shared/model/service/replicas.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import { precondition } from '../../../model/errors.ts';
import { replicaTasks } from '../../../model/services/replica-tasks.ts';
import { canStartFirst } from '../../../safety/slot-writers.ts';
import type { ReadView } from '../../../store/types.ts';

/**
 * Rejects a start-first update that could never progress because no node can run an additional task. Tasks that are not
 * running, or that stop first because of their data, are replaced in place.
 */
export function checkUpdateCapacity(
  view: ReadView,
  stored: Service,
  spec: ServiceSpec,
  isRollback: boolean,
): void {
  const config = isRollback ? spec.rollback : spec.update;
  if (config?.order !== 'start-first') return;
  const limit = limitOf(spec);
  if (limit === undefined || !overlapsRunningTask(view, stored.id, spec)) return;
  const advice = `use the ${isRollback ? 'rollback' : 'update'} order stop-first`;
  if (spec.mode?.$case === 'global') {
    if (!limit.isPort) return; // Global services have no per-node replica limit.
    throw precondition(
      `cannot update ${spec.name} with start-first: the new task would need ${limit.why} while the old task still uses it: ${advice}`,
    );
  }
  const replicas = replicasOf(spec) ?? 0;
  const nodes = nodesFor(view, spec);
  if (replicas + 1 <= nodes * limit.perNode) return;
  throw precondition(
    `cannot update ${spec.name} with start-first: the update needs one task in addition to the ${replicas} replicas, but ${limit.why} allows only ${limit.perNode} on each of ${nodes} nodes: ${advice}, or fewer replicas`,
  );
}

type Limit = Readonly<{ perNode: number; why: string; isPort: boolean }>;

function limitOf(spec: ServiceSpec): Limit | undefined {
  const port = spec.endpoint?.ports.find(
    ({ publishMode, publishedPort }) => publishMode === 'host' && publishedPort !== 0,
  );
  if (port !== undefined) {
    return { perNode: 1, why: `host port ${port.publishedPort}`, isPort: true };
  }
  const perNode = spec.task?.placement?.maxReplicasPerNode ?? 0;
  return perNode > 0 ? { perNode, why: 'replicas-max-per-node', isPort: false } : undefined;
}

function overlapsRunningTask(view: ReadView, serviceId: string, spec: ServiceSpec): boolean {
  return replicaTasks(view, serviceId).some(
    (task) =>
      task.status?.state === TaskState.RUNNING &&
      isWanted(task.desiredState) &&
      canStartFirst(view, spec, task),
  );
}

function nodesFor(view: ReadView, spec: ServiceSpec): number {
  const constraints = parseConstraints(spec.task?.placement?.constraints ?? []);
  let count = 0;
  for (const node of view.all('node')) {
    const isOpen =
      node.status?.state === NodeState.READY && node.spec?.availability === NodeAvailability.ACTIVE;
    if (isOpen && meetsConstraints(constraints, node)) count += 1;
  }
  return count;
}
