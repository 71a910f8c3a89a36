import type { Change, ReadView } from '../../../../manager/store/types.ts';
import {
  NodeAvailability,
  NodeState,
  type Service,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { meetsConstraints, parseConstraints } from '../../../../shared/model/service/constraint.ts';
import type { Observer } from '../world/environment.ts';
import type { World } from '../world/world.ts';
import { isLive } from './facts.ts';
import { hasData } from './stops.ts';

/**
 * Checks that an update puts no more tasks on one node than the service had there before. It skips the updates during
 * which a node changes or a task fails, because the scheduler can then have no better node.
 */
export function spreadRule(world: World): Observer {
  const before = new Map<string, Readonly<{ most: number; replicas: number }>>();
  return {
    committed({ changes }) {
      if (changes.some(isDisturbance)) before.clear();
      for (const { table, object, previous } of changes) {
        if (table !== 'service' || previous === undefined) continue;
        const tasks = replicasOf(world.store, object);
        const state = object.updateStatus?.state;
        const known = before.get(object.id);
        if (object.specVersion !== previous.specVersion) {
          before.delete(object.id);
          if (state === 'updating' && canStay(world.store, object, tasks))
            before.set(object.id, { most: mostOnOneNode(tasks), replicas: tasks.length });
        } else if (state === 'completed' && known !== undefined) {
          before.delete(object.id);
          if (tasks.length !== known.replicas) continue;
          world.journal.count('spreads checked');
          const most = mostOnOneNode(tasks);
          if (most > known.most)
            world.fail(
              'spread',
              `${most} tasks of ${object.spec?.name} share a node after an update`,
            );
        }
      }
    },
    restored: () => before.clear(),
  };
}

function isDisturbance({ table, object }: Change): boolean {
  const state = table === 'task' ? object.status?.state : undefined;
  return table === 'node' || state === TaskState.FAILED || state === TaskState.REJECTED;
}

function replicasOf(view: ReadView, { id }: Service): Task[] {
  return [...view.tasksOfService(id)].filter((task) => task.preStart === undefined && isLive(task));
}

function mostOnOneNode(tasks: readonly Task[]): number {
  const counts = Map.groupBy(tasks, ({ nodeId }) => nodeId).values();
  return Math.max(0, ...counts.map(({ length }) => length));
}

/** Reports whether each new task could run on the node of its predecessor, whatever else runs there. */
function canStay(view: ReadView, { spec }: Service, tasks: readonly Task[]): boolean {
  const { placement, resources } = spec?.task ?? {};
  const constraints = parseConstraints(placement?.constraints ?? []);
  const isUsable = ({ nodeId }: Task) => {
    const node = view.get('node', nodeId);
    return (
      node?.status?.state === NodeState.READY &&
      node.spec?.availability === NodeAvailability.ACTIVE &&
      !node.maintenance &&
      !node.description?.diskPressure &&
      meetsConstraints(constraints, node)
    );
  };
  return (
    spec?.mode?.$case === 'replicated' &&
    tasks.length === spec.mode.value.replicas &&
    new Set(tasks.map(({ slot }) => slot)).size === tasks.length &&
    resources?.reservations === undefined &&
    tasks.every((task) => isUsable(task) && !hasData(task))
  );
}
