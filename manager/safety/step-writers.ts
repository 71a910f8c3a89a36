// Asks the gate for writing whether a `pre_start` step or a one-off task can run beside a server that writes the same data.

import { repositoryOf } from '../../shared/docker/reference.ts';
import type { ContainerSpec, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { isOneOff } from '../../shared/model/service/one-off.ts';
import { isPreStart } from '../../shared/model/service/pre-start.ts';
import { likenessOf, startsDatabase } from '../../shared/model/service/server-command.ts';
import { isOnNode } from '../../shared/model/service/task-state.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { isActive } from '../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../store/types.ts';
import { sharingOfWrite } from './slot-writers.ts';
import { permissionFor } from './write-gate.ts';
import { commonWrites, intersects, type Write, writesOfTask } from './written-data.ts';

/**
 * Returns why a step or a one-off task must not start. `isReplicaCommand` is set if the client has found the task's
 * command in a replica's container, because the managers cannot read the default command of an image.
 */
export function secondServerOf(
  view: ReadView,
  step: Task,
  isReplicaCommand = false,
): Reason | undefined {
  const container = step.spec?.container;
  if (container === undefined || writesOfTask(step).length === 0) return undefined;
  const tasks = startsDatabase(container) ? view.all('task') : view.tasksOfService(step.serviceId);
  for (const other of tasks) {
    if (other.id === step.id || !mayWrite(view, other)) continue;
    const write = refusedWrite(view, step, other, isReplicaCommand);
    if (write === undefined) continue;
    const { serviceName: service } = other;
    if (isOneOff(other)) return { code: 'held-for-one-off', task: other.id, data: write.data };
    return { code: 'second-server', service, data: write.data, isOneOff: isOneOff(step) };
  }
  return undefined;
}

/** Returns why a task must not be scheduled while a one-off task runs its server, as one can while a service is stopped. */
export function oneOffHoldOf(view: ReadView, task: Task): Reason | undefined {
  if (isPreStart(task)) return undefined;
  for (const oneOff of view.byKey('task', 'kind', 'one-off')) {
    const write = mayWrite(view, oneOff) ? refusedWrite(view, oneOff, task, false) : undefined;
    if (write !== undefined) return { code: 'held-for-one-off', task: oneOff.id, data: write.data };
  }
  return undefined;
}

/** A stopped task on a lost node does not count. Its local data is on that node, and the claims protect a cluster volume. */
function mayWrite(view: ReadView, task: Task): boolean {
  return isActive(task) || (isOnNode(task) && !isDown(view.get('node', task.nodeId)));
}

/** Returns a write of `step` that the gate does not permit beside `other`. */
function refusedWrite(
  view: ReadView,
  step: Task,
  other: Task,
  isReplicaCommand: boolean,
): Write | undefined {
  const own = step.spec?.container;
  const server = serverOf(view, other);
  if (own === undefined || server === undefined) return undefined;
  const isSameService = step.serviceId === other.serviceId;
  const likeness = isSameService ? likenessIn(own, server) : 'other';
  const written = writesOfTask(other);
  const common = commonWrites(view.get('service', other.serviceId)?.spec);
  return writesOfTask(step).find(
    (write) =>
      written.some(({ data }) => intersects(data, write.data)) &&
      !permissionFor('step', {
        isMarkedShared: sharingOfWrite(view, write).isMarkedShared,
        isDatabase: startsDatabase(own) && (isSameService || startsDatabase(server)),
        isReplicaCommand: likeness !== 'other' || isReplicaCommand,
        hasSeveralWriters: common.some(({ data }) => data === write.data),
        isDeclaredVariant:
          !isOneOff(step) && (likeness === 'options' || !sameValue(own.env, server.env)),
      }),
  );
}

/** Returns the container of a replica. A step counts only if it runs a database or the command of its service. */
function serverOf(view: ReadView, task: Task): ContainerSpec | undefined {
  const own = task.spec?.container;
  if (own === undefined || !isPreStart(task) || startsDatabase(own)) return own;
  const usual = view.get('service', task.serviceId)?.spec?.task?.container;
  return usual && likenessIn(own, usual) !== 'other' ? usual : undefined;
}

function likenessIn(own: ContainerSpec, server: ContainerSpec) {
  return repositoryOf(own.image) === repositoryOf(server.image) ? likenessOf(own, server) : 'other';
}
