import type { ReadView } from '../../../../manager/store/types.ts';
import type { Service, Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { meetsConstraints, parseConstraints } from '../../../../shared/model/service/constraint.ts';
import type { Observer, Write } from '../world/environment.ts';
import { taskName } from '../world/journal.ts';
import { sourcesOf } from '../world/mounts.ts';
import type { World } from '../world/world.ts';
import { Contacts } from './contact.ts';
import {
  GROUP_LABEL,
  isDrained,
  isLive,
  isReady,
  isStopGranted,
  isUp,
  membersOf,
} from './facts.ts';
import { hasData, type Stop, stopsOf } from './stops.ts';

type Decision = Readonly<{
  stop: Stop;
  available: readonly Task[];
  /** The silent nodes, and the tasks whose status the leader cannot rely on. */
  doubted: ReadonlySet<string>;
  needed: number;
}>;

/**
 * Checks that no planned action leaves a service with fewer ready replicas than its replica count minus its update
 * parallelism, or an availability group with more than one replica missing. A failure that commits between a decision and its write does not count, but another planned stop does.
 */
export function availabilityRule(world: World): Observer {
  const decisions = new WeakMap<Write, Decision[]>();
  /** The index at which each task lost its availability under the rule. */
  const stoppedAt = new Map<string, number>();
  const decidedAt = new WeakMap<Write, number>();
  const contacts = new Contacts(world);
  return {
    heard: ({ id }) => contacts.heard(id),
    proposed(write) {
      const { store } = world;
      const guarded = stopsOf(store, write).filter((stop) => !isExempt(store, stop));
      if (guarded.length === 0) return;
      decidedAt.set(write, store.index);
      decisions.set(
        write,
        guarded.map((stop) => {
          const available = availableTasks(store, stop.service);
          const doubted = [
            ...world.hosts.filter(({ id }) => contacts.isSilent(id)),
            ...available.filter((task) => contacts.isStale(task)),
          ];
          const needed = neededReplicas(store, stop.service);
          return { stop, available, doubted: new Set(doubted.map(({ id }) => id)), needed };
        }),
      );
    },
    committed({ index }, write) {
      const mine = decisions.get(write) ?? [];
      for (const { stop } of mine) stoppedAt.set(stop.task.id, index);
      for (const { stop, available, doubted, needed } of mine) {
        const { task, service, cause } = stop;
        const kept = available.filter(
          ({ id }) => (stoppedAt.get(id) ?? 0) <= (decidedAt.get(write) ?? 0),
        );
        const left = [...kept, ...availableTasks(world.store, service)];
        const isCounted = ({ id, nodeId }: Task) => !doubted.has(id) && !doubted.has(nodeId);
        const slots = new Set(left.filter(isCounted).map(slotOf));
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

function isExempt(view: ReadView, { task, service, cause, isOverridden }: Stop): boolean {
  if (isOverridden) return true;
  if (cause === 'update' || cause === 'drain') return !hasData(task) && !isGrouped(service);
  // A drained node does not count as a replica of a global service without data, whoever has drained it.
  if (cause === 'scale-in' && service.spec?.mode?.$case === 'global' && !hasData(task)) return true;
  // Replicas that write to one host path stop together, like a single one.
  const sharesPath = (other: Task) => other.nodeId === task.nodeId || !isReady(view, other);
  const hasPath = !isGrouped(service) && sourcesOf(task, 'bind').length > 0;
  if (cause === 'reboot' && hasPath && tasksOf(view, service).every(sharesPath)) return true;
  const constraints = parseConstraints(service.spec?.task?.placement?.constraints ?? []);
  const hasOtherNode =
    [...view.all('node')].some(
      (node) => node.id !== task.nodeId && !isDrained(node) && meetsConstraints(constraints, node),
    ) ||
    tasksOf(view, service).some((other) => other.nodeId !== task.nodeId && isReady(view, other));
  return cause === 'reboot' && !hasOtherNode;
}

function isGrouped({ spec }: Service): boolean {
  return GROUP_LABEL in (spec?.labels ?? {});
}

/** Returns the tasks of a service and of the other members of its group. */
function tasksOf(view: ReadView, service: Service): Task[] {
  return membersOf(view, service.id).flatMap(({ id }) => [...view.tasksOfService(id)]);
}

function availableTasks(view: ReadView, service: Service): Task[] {
  return tasksOf(view, service).filter((task) => isReady(view, task) && !isStopGranted(view, task));
}

function neededReplicas(view: ReadView, service: Service): number {
  const { id, spec, updateStatus } = service;
  const isRollingBack = ['rollback_started', 'rollback_paused'].includes(updateStatus?.state ?? '');
  const own = (isRollingBack ? spec?.rollback : spec?.update)?.parallelism ?? 1;
  const parallelism = isGrouped(service) ? 1 : own;
  if (parallelism === 0) return 0;
  return membersOf(view, id).reduce((sum, one) => sum + replicasOf(view, one), 0) - parallelism;
}

/** A global service with data lacks the replica of a node that is down or drained. */
function replicasOf(view: ReadView, { id, spec }: Service): number {
  if (spec?.mode?.$case !== 'global')
    return spec?.mode?.$case === 'replicated' ? (spec.mode.value.replicas ?? 1) : 1;
  const constraints = parseConstraints(spec.task?.placement?.constraints ?? []);
  const counted = [...view.tasksOfService(id)].filter((task) => {
    const node = view.get('node', task.nodeId);
    if (node === undefined || !meetsConstraints(constraints, node)) return false;
    return isUp(node) && !isDrained(node) ? isLive(task) : hasData(task);
  });
  return new Set(counted.map(slotOf)).size;
}

function slotOf({ serviceId, slot, nodeId }: Task): string {
  return `${serviceId}/${slot || nodeId}`;
}
