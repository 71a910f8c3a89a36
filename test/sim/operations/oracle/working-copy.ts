import type { ReadView } from '../../../../manager/store/types.ts';
import { MovePhase, type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { IMAGE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { meetsConstraints, parseConstraints } from '../../../../shared/model/service/constraint.ts';
import type { Observer } from '../world/environment.ts';
import { taskName } from '../world/journal.ts';
import type { World } from '../world/world.ts';
import { ruleOnDecisions } from './decisions.ts';
import {
  isDrained,
  isInPhase,
  isLive,
  isUp,
  locationsOf,
  movesEntering,
  updatesOf,
} from './facts.ts';
import { hasData, type Stop, stoppedTasks, stopsOf } from './stops.ts';

/**
 * Checks that no automatic action stops a serving task in order to place it elsewhere, before its replacement has a
 * reachable node, its image and the first copy of its data.
 */
export function workingCopyRule(world: World): Observer {
  /** The monotonic time of each drain's deadline, which a step of the wall clock does not postpone. */
  const deadlinesMs = new Map<string, number>();
  return ruleOnDecisions(world, 'last working copy', function* (write) {
    const { store, clock, nowMs } = world;
    for (const [{ id, spec }, stored] of updatesOf(store, write, 'node'))
      if (spec?.drainUntilMs !== stored.spec?.drainUntilMs)
        deadlinesMs.set(id, nowMs + (spec?.drainUntilMs ?? Infinity) - clock.now());
    for (const task of write.author === 'orchestrator' ? stoppedTasks(store, write) : [])
      if (isIrreplaceable(store, task))
        yield `${taskName(task)} is stopped on a down node, although nothing can replace it`;
    const moves = movesEntering(store, write, MovePhase.STOPPING);
    for (const stop of stopsOf(store, write)) {
      const { task, cause } = stop;
      const name = `a ${cause} stops ${taskName(task)}`;
      if (cause !== 'move') {
        if (write.author !== 'orchestrator' || !needsReplacement(world, stop)) continue;
        if (cause === 'drain' && (deadlinesMs.get(task.nodeId) ?? Infinity) <= nowMs) continue;
        world.journal.count('handovers');
        if (!hasReplacement(store, task)) yield `${name} before its replacement is prepared`;
        continue;
      }
      for (const { volume, nodeId, move } of moves) {
        if (nodeId !== task.nodeId || move === undefined) continue;
        const { disk } = world.host(move.toNodeId);
        if (!disk.staged.has(`${volume}/${move.id}`))
          yield `${name} before the first pass of ${volume} has ended`;
        // An update can replace the task between the fetch and the stop.
        const repository = task.spec?.container?.image.replace(/:.*/, ':') ?? '';
        const hasImage = [...disk.images].some((image) => image.startsWith(repository));
        if (!hasImage) yield `${name} before ${move.toNodeId} has its image`;
      }
    }
  });
}

/** Reports whether a task may still serve on a down node, and its replacement would have to wait for that node. */
function isIrreplaceable(view: ReadView, task: Task): boolean {
  const [node, service] = [view.get('node', task.nodeId), view.get('service', task.serviceId)];
  if (node === undefined || isUp(node) || isDrained(node) || node.maintenance) return false;
  const locations = locationsOf(view, task);
  const others = [...view.tasksOfService(task.serviceId)].filter(
    (other) => other.id !== task.id && other.slot === task.slot && isLive(other),
  );
  // The policy `follow` covers neither an unwritten volume nor the volume of an image.
  const unwritten = (node.description?.unwritten?.volumes ?? []).map(({ name }) => name);
  const isCovered = (task.spec?.container?.mounts ?? []).some(
    ({ source, volume }) => !unwritten.includes(source) && !volume?.labels[IMAGE_VOLUME_LABEL],
  );
  return (
    isCovered &&
    isLive(task) &&
    task.status?.state === TaskState.RUNNING &&
    task.specVersion === service?.specVersion &&
    service.spec?.labels['shoal.place-volume'] === 'follow' &&
    meetsConstraints(parseConstraints(task.spec?.placement?.constraints ?? []), node) &&
    others.length === 0 &&
    locations.length > 0 &&
    locations.every(({ move }) => move === undefined)
  );
}

function needsReplacement(
  { store, clock }: World,
  { task, service, cause, isOverridden }: Stop,
): boolean {
  const node = store.get('node', task.nodeId);
  // The replacement of a task with a cluster volume cannot be prepared, because the task holds the volume.
  if (cause === 'update' || service.spec?.mode?.$case === 'global' || task.volumes !== undefined)
    return false;
  if (isDrained(node)) {
    if ((node?.spec?.drainUntilMs ?? 0) <= clock.now()) return false;
    // A task whose volumes stay on the node has no other place.
    if (task.localVolumes !== undefined || locationsOf(store, task).length > 0) return false;
    if (cause === 'drain' && (isOverridden || !hasData(task) || isInPhase(node, 'moving')))
      return false;
  }
  const constraints = parseConstraints(task.spec?.placement?.constraints ?? []);
  return [...store.all('node')].some(
    (other) => other !== node && !isDrained(other) && meetsConstraints(constraints, other),
  );
}

function hasReplacement(view: ReadView, task: Task): boolean {
  return [...view.tasksOfService(task.serviceId)].some(
    (other) =>
      other.id !== task.id &&
      other.slot === task.slot &&
      other.preStart === undefined &&
      isLive(other) &&
      (other.status?.state ?? 0) >= TaskState.READY &&
      isUp(view.get('node', other.nodeId)),
  );
}
