import type { ReadView } from '../../../../manager/store/types.ts';
import type { Service, Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { meetsConstraints, parseConstraints } from '../../../../shared/model/service/constraint.ts';
import type { Observer, Write } from '../world/environment.ts';
import type { Host } from '../world/host.ts';
import { taskName } from '../world/journal.ts';
import type { World } from '../world/world.ts';
import { isDrained, isLive, isReady, isStopGranted, isUp } from './facts.ts';
import { hasData, type Stop, stopsOf } from './stops.ts';

type Decision = Readonly<{
  stop: Stop;
  available: readonly Task[] /** The hosts whose silence the leader could have noticed. */;
  lost: ReadonlySet<string>;
  needed: number;
}>;

const SILENT_MS = 2_100;

/**
 * Checks that no planned action leaves a service with fewer ready replicas than its replica count minus its update
 * parallelism. A failure that commits between a decision and its write does not count, but another planned stop does.
 */
export function availabilityRule(world: World): Observer {
  const decisions = new WeakMap<Write, Decision[]>();
  /** The index at which each task lost its availability under the rule. */
  const stoppedAt = new Map<string, number>();
  const decidedAt = new WeakMap<Write, number>();
  return {
    proposed(write) {
      const { store } = world;
      const guarded = stopsOf(store, write).filter((stop) => !isExempt(store, stop));
      if (guarded.length === 0) return;
      decidedAt.set(write, store.index);
      decisions.set(
        write,
        guarded.map((stop) => ({
          stop,
          available: availableTasks(store, stop.service),
          lost: new Set(world.hosts.filter((host) => isSilent(world, host)).map(({ id }) => id)),
          needed: neededReplicas(store, stop.service),
        })),
      );
    },
    committed({ index }, write) {
      const mine = decisions.get(write) ?? [];
      for (const { stop } of mine) stoppedAt.set(stop.task.id, index);
      for (const { stop, available, lost, needed } of mine) {
        const { task, service, cause } = stop;
        const kept = available.filter(
          ({ id }) => (stoppedAt.get(id) ?? 0) <= (decidedAt.get(write) ?? 0),
        );
        const left = [...kept, ...availableTasks(world.store, service)];
        const slots = new Set(left.filter(({ nodeId }) => !lost.has(nodeId)).map(slotOf));
        world.journal.count('guarded stops');
        if (slots.size >= needed || slots.has(slotOf(task))) continue;
        world.fail(
          'availability',
          `a ${cause} stops ${taskName(task)}, which leaves ${slots.size} ready replicas instead of ${needed}`,
        );
      }
    },
  };
}

function isSilent({ nowMs }: World, { isConnected, changedAtMs }: Host): boolean {
  return !isConnected && nowMs - changedAtMs > SILENT_MS;
}

function isExempt(view: ReadView, { task, service, cause, isOverridden }: Stop): boolean {
  if (isOverridden) return true;
  if (cause === 'update' || cause === 'drain') {
    if (!hasData(task)) return true;
    if (cause === 'drain' && service.spec?.mode?.$case === 'global') return true;
  }
  const constraints = parseConstraints(service.spec?.task?.placement?.constraints ?? []);
  const hasOtherNode =
    [...view.all('node')].some(
      (node) => node.id !== task.nodeId && !isDrained(node) && meetsConstraints(constraints, node),
    ) ||
    [...view.tasksOfService(service.id)].some(
      (other) => other.nodeId !== task.nodeId && isReady(view, other),
    );
  return cause === 'reboot' && !hasOtherNode;
}

function availableTasks(view: ReadView, { id }: Service): Task[] {
  return [...view.tasksOfService(id)].filter(
    (task) => isReady(view, task) && !isStopGranted(view, task),
  );
}

function neededReplicas(view: ReadView, { id, spec, updateStatus }: Service): number {
  const isRollingBack = ['rollback_started', 'rollback_paused'].includes(updateStatus?.state ?? '');
  const parallelism = (isRollingBack ? spec?.rollback : spec?.update)?.parallelism ?? 1;
  if (parallelism === 0) return 0;
  if (spec?.mode?.$case !== 'global')
    return (spec?.mode?.$case === 'replicated' ? (spec.mode.value.replicas ?? 1) : 1) - parallelism;
  const constraints = parseConstraints(spec.task?.placement?.constraints ?? []);
  const counted = [...view.tasksOfService(id)].filter((task) => {
    const node = view.get('node', task.nodeId);
    if (node === undefined || isDrained(node) || !meetsConstraints(constraints, node)) return false;
    return (isUp(node) ? isLive(task) : hasData(task));
  });
  return new Set(counted.map(slotOf)).size - parallelism;
}

function slotOf({ slot, nodeId }: Task): number | string {
  return slot || nodeId;
}
