import type { ReadView } from '../../../../manager/store/types.ts';
import {
  MovePhase,
  type Node,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { boundServices } from '../../../../shared/model/volume/copy-records.ts';
import type { Observer, Write } from '../world/environment.ts';
import { taskName } from '../world/journal.ts';
import type { World } from '../world/world.ts';
import { ruleOnDecisions } from './decisions.ts';
import {
  isInPhase,
  isLive,
  isReady,
  isRebooting,
  isStopGranted,
  isUp,
  movesEntering,
  nodesEntering,
  stackOf,
  updatesOf,
} from './facts.ts';
import { hasData, stopsOf } from './stops.ts';

export const BLOCK_LABEL = 'shoal.block-maintenance';

type Action = 'begins to reboot' | 'stops its tasks' | 'is upgraded' | 'is removed';

/** Checks that nothing blocks a node when its reboot, upgrade or removal is decided, and the waits in the other direction. */
export function blockerRule(world: World): Observer {
  return ruleOnDecisions(world, 'blockers', function* (write) {
    for (const [nodeId, action] of nodeActionsOf(world.store, write)) {
      world.journal.count(`a node ${action}`);
      for (const blocker of blockersOf(world, nodeId, action))
        yield `${nodeId} ${action} despite ${blocker}`;
    }
    yield* disturbancesOf(world.store, write);
  });
}

/** Checks the outcome, which two decisions can violate together although each was correct when it was made. */
export function interruptionRule(world: World): Observer {
  return {
    committed({ changes }) {
      const { store } = world;
      for (const { table, object, previous } of changes) {
        if (
          table === 'task' &&
          isRunningStep(object) &&
          previous?.desiredState !== TaskState.RUNNING
        ) {
          world.journal.count('steps');
          const stopping = [...store.all('task')].find(
            (task) => mayUse(object, task) && isReady(store, task) && isStopGranted(store, task),
          );
          if (stopping)
            world.fail(
              'blockers',
              `${taskName(object)} starts while ${taskName(stopping)} is being stopped`,
            );
        }
        const isReboot =
          table === 'node' && isInPhase(object, 'stopping') && !isInPhase(previous, 'stopping');
        const isMove =
          table === 'location' &&
          object.move?.phase === MovePhase.STOPPING &&
          previous?.move?.phase !== MovePhase.STOPPING;
        if (!isReboot && !isMove) continue;
        const stopped = [
          ...store.tasksOfNode(table === 'location' ? object.nodeId : object.id),
        ].filter((task) => isReady(store, task) && isStopGranted(store, task));
        const step = runningSteps(store).find((one) => stopped.some((task) => mayUse(one, task)));
        if (step)
          world.fail(
            'blockers',
            `a ${isReboot ? 'reboot' : 'move'} stops a task under the running step ${taskName(step)}`,
          );
      }
    },
    restarting(host, kind) {
      const { store, backups } = world;
      world.journal.count(`${kind}s`);
      // A fault can delay an order until its plan has given up on the node.
      if (!isInPhase(store.get('node', host.id), 'installing', 'rebooting') || host.hasFailed)
        return;
      if (backups.writing > 0)
        world.fail('blockers', `the ${kind} of ${host.id} interrupts a backup`);
      const [task] = kind === 'reboot' ? host.tasks.running : [];
      if (task)
        world.fail('blockers', `${host.id} reboots with running tasks, such as ${taskName(task)}`);
    },
  };
}

function* nodeActionsOf(view: ReadView, write: Write): Generator<readonly [string, Action]> {
  for (const { id } of nodesEntering(view, write, 'moving')) yield [id, 'begins to reboot'];
  for (const { id } of nodesEntering(view, write, 'stopping')) yield [id, 'stops its tasks'];
  for (const { id } of nodesEntering(view, write, 'installing')) yield [id, 'is upgraded'];
  const removed = write.actions.flatMap(({ action }) =>
    write.author === 'control' && action?.$case === 'remove' ? [action.value.id] : [],
  );
  for (const [next, stored] of updatesOf(view, write, 'cluster')) {
    const wasRemoving = (name: string) =>
      stored.hostPool?.hosts.some((one) => one.name === name && one.state === 'removing');
    for (const { name, state, nodeId } of next.hostPool?.hosts ?? [])
      if (state === 'removing' && !wasRemoving(name)) removed.push(nodeId);
  }
  for (const id of removed) if (isUp(view.get('node', id))) yield [id, 'is removed'];
}

function* blockersOf({ store, backups }: World, nodeId: string, action: Action): Generator<string> {
  const node = store.get('node', nodeId);
  const tasks = [...store.tasksOfNode(nodeId)].filter(isLive);
  const ready = tasks.filter((task) => isReady(store, task));
  const isReboot = action === 'begins to reboot' || action === 'stops its tasks';
  if (BLOCK_LABEL in (node?.spec?.labels ?? {})) yield 'its label';
  for (const task of ready) {
    const { spec, updateStatus } = store.get('service', task.serviceId) ?? {};
    // The tasks of a removed service are about to stop anyway.
    if (spec === undefined) continue;
    if (BLOCK_LABEL in spec.labels) yield `the label of ${task.serviceName}`;
    if (
      store
        .byKey('release', 'stack', stackOf(task) ?? '')
        .some(({ state }) => state === 'deploying')
    )
      yield 'a release';
    const isReplacing =
      ['updating', 'rollback_started'].includes(updateStatus?.state ?? '') &&
      updateStatus?.heldBy !== 'canary';
    if (isReboot && isReplacing) yield `an update of ${task.serviceName}`;
  }
  for (const step of runningSteps(store))
    if (step.nodeId === nodeId || ready.some((task) => mayUse(step, task)))
      yield `the step ${taskName(step)}`;
  for (const { volume, nodeId: from, move } of store.byKey('location', 'state', 'moving'))
    if (
      move?.phase !== MovePhase.WAITING &&
      !move?.problem &&
      [from, move?.toNodeId].includes(nodeId)
    )
      yield `the move of ${volume}`;
  if (backups.writing > 0 && (action === 'begins to reboot' || action === 'is upgraded'))
    yield 'a backup';
  if (store.cluster()?.recovery?.isFinished === false && action !== 'is upgraded')
    yield 'a recovery';
  if (action === 'is removed' && isMaintained(node)) yield 'its maintenance';
}

/** Returns how a write disturbs a node in maintenance, a running step, or a service that a recovery holds. */
function* disturbancesOf(view: ReadView, write: Write): Generator<string> {
  for (const { volume, nodeId, move } of movesEntering(view, write, MovePhase.STOPPING))
    for (const id of [nodeId, move?.toNodeId ?? ''])
      if (isMaintained(view.get('node', id)) && !(id === nodeId && isUnwritten(view, id, volume)))
        yield `${volume} moves during the maintenance of ${id}`;
  for (const { task, cause } of stopsOf(view, write)) {
    const step =
      cause !== 'update' && hasData(task) && runningSteps(view).find((one) => mayUse(one, task));
    if (step) yield `a ${cause} stops ${taskName(task)} under the running step ${taskName(step)}`;
  }
  for (const [next, stored] of updatesOf(view, write, 'location')) {
    const isHeld = boundServices(next).some((name) => view.byName('service', name)?.hold);
    if (isHeld && next.move && !next.move.isRequested && !stored.move)
      yield `${next.volume} of a held service begins to move`;
  }
  for (const [next, stored] of updatesOf(view, write, 'task')) {
    const isAssigned =
      next.status?.state === TaskState.ASSIGNED && stored.status?.state !== TaskState.ASSIGNED;
    if (isAssigned && isInPhase(view.get('node', next.nodeId), 'stopping', 'rebooting'))
      yield `${taskName(next)} is assigned to a node that is being rebooted`;
  }
  if (write.author !== 'host-pool') return;
  for (const [next, stored] of updatesOf(view, write, 'node'))
    if (next.spec?.drainUntilMs && !stored.spec?.drainUntilMs && isRebooting(stored))
      yield `the pool drains ${next.id} during its reboot`;
}

function isUnwritten(view: ReadView, nodeId: string, volume: string): boolean {
  const reported = view.get('node', nodeId)?.description?.unwritten?.volumes ?? [];
  return reported.some(({ name }) => name === volume);
}

function isMaintained(node: Node | undefined): boolean {
  return isRebooting(node) || isInPhase(node, 'installing');
}

function isRunningStep(task: Task): boolean {
  return task.preStart !== undefined && task.desiredState === TaskState.RUNNING && isLive(task);
}

function runningSteps(view: ReadView): Task[] {
  return [...view.all('task')].filter(isRunningStep);
}

function mayUse(step: Task, task: Task): boolean {
  return (
    step.serviceId === task.serviceId ||
    (stackOf(step) !== undefined && stackOf(step) === stackOf(task))
  );
}
