import type { Change } from '../../../../manager/store/types.ts';
import { type Service, type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Observer } from '../world/environment.ts';
import { taskName } from '../world/journal.ts';
import type { World } from '../world/world.ts';
import { isReady } from './facts.ts';
import { hasData, stopsOf } from './stops.ts';

export const AFTER_LABEL = 'shoal.rebalance-after';
export const STABLE_MS = 10 * 60_000;
/** A slot can move once for the spread of its service, and once more for its node. */
const MAX_MOVES_OF_SLOT = 2;

/**
 * Checks the moves of the rebalancer. They end unless the cluster changes. Without a label, a task moves only after the
 * stable period, only if that interrupts and deletes nothing, and only once its replacement is ready.
 */
export function moveRule(world: World): Observer {
  const movesOfSlot = new Map<string, number>();
  const movedByDefault = new Set<string>();
  let nodesChangedAtMs = 0;
  const check = (service: Service, task: Task) => {
    const slot = `${service.id}/${task.slot}`;
    const count = (movesOfSlot.get(slot) ?? 0) + 1;
    movesOfSlot.set(slot, count);
    if (count > MAX_MOVES_OF_SLOT)
      world.fail('moves', `they do not end: ${taskName(task)} moves ${count} times`);
    const label = service.spec?.labels[AFTER_LABEL];
    if (label !== undefined && label !== 'never') return;
    world.journal.count('default moves');
    movedByDefault.add(task.id);
    // A change can commit between the decision and its write.
    const stableMs = world.nowMs - nodesChangedAtMs;
    const obstacle =
      (label === 'never' && 'its label') ||
      (hasData(task) && 'its data') ||
      (stableMs > 5_000 && stableMs < STABLE_MS && 'a recent change of a node') ||
      world.usage.attachmentOf(task);
    if (obstacle) world.fail('moves', `${taskName(task)} moves by default despite ${obstacle}`);
  };
  return {
    proposed(write) {
      if (movedByDefault.size === 0) return;
      const { store } = world;
      for (const { task, cause } of stopsOf(store, write)) {
        if (cause !== 'rebalance' || !movedByDefault.has(task.id)) continue;
        const isReplaced = [...store.tasksOfService(task.serviceId)].some(
          (other) => other.slot === task.slot && other.id !== task.id && isReady(store, other),
        );
        if (!isReplaced)
          world.fail(
            'availability',
            `a move stops ${taskName(task)} before its replacement serves`,
          );
      }
    },
    committed({ changes }, { author }) {
      if (changes.some(isDisturbance)) movesOfSlot.clear();
      for (const { table, object, previous } of changes) {
        if (table === 'node' && object.spec?.availability !== previous?.spec?.availability)
          nodesChangedAtMs = world.nowMs;
        if (table !== 'service' || author !== 'rebalancer') continue;
        for (const id of object.moves?.taskIds ?? []) {
          const task = world.store.get('task', id);
          if (task !== undefined) check(object, task);
        }
      }
    },
  };
}

function isDisturbance({ table, object, previous }: Change): boolean {
  if (table === 'task')
    return object.status?.state === TaskState.FAILED || object.status?.state === TaskState.REJECTED;
  if (table === 'service') return object.spec !== previous?.spec;
  if (table === 'autoscaling') return object.size?.peakBytes !== previous?.size?.peakBytes;
  return table === 'node';
}
