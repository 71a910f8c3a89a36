import {
  type Node,
  type Task,
  TaskState,
  type VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { boundServices, isCurrentCopy } from '../../../../shared/model/volume/copy-records.ts';
import type { Observer, Write } from '../world/environment.ts';
import { taskName } from '../world/journal.ts';
import { sourcesOf } from '../world/mounts.ts';
import type { World } from '../world/world.ts';
import { isRebooting, isUp, updatesOf } from './facts.ts';

/**
 * Checks that two services never write to one volume or bind, unless a placement group shares it on purpose, and that no
 * task starts while the stopped task of its slot still writes. A task that keeps running counts too, unless the manual
 * lets the two overlap.
 */
export function oneWriterRule(world: World): Observer {
  return {
    starting(host, task) {
      const isStopping = ({ id }: Task) =>
        (world.store.get('task', id)?.desiredState ?? TaskState.REMOVE) > TaskState.RUNNING;
      const isReplaced = (other: Task, source: string) =>
        other.slot === task.slot &&
        (task.preStart || other.preStart
          ? isSecondServer(task, other, source)
          : isStopping(other) || !mayOverlap(task, other, source));
      const isRival = (other: Task, source: string) =>
        other.serviceId === task.serviceId
          ? isReplaced(other, source)
          : !('shoal.place-group' in task.serviceLabels);
      for (const type of ['volume', 'bind']) {
        for (const source of sourcesOf(task, type)) {
          if (world.ledger.untracked.has(source)) continue;
          const other = host.tasks.running.find(
            (one) => isRival(one, source) && sourcesOf(one, type).includes(source),
          );
          if (other)
            world.fail(
              'one writer',
              `${taskName(task)} starts while ${taskName(other)} writes to ${source}`,
            );
        }
      }
    },
  };
}

/** Reports whether a task can write to a source while the running task of its slot does. */
function mayOverlap(task: Task, old: Task, source: string): boolean {
  if (mountOf(task, source)?.volume?.labels['stack.image-volume'] !== undefined) return false;
  const isOfDocker = [task, old].every(
    ({ serviceLabels }) =>
      !('stack.meaning' in serviceLabels || 'shoal.lifecycle' in serviceLabels),
  );
  return isOfDocker || isMarked(task, source) || 'shoal.http.host' in task.serviceLabels;
}

/** A simulated task without arguments runs the server of its image. A step or a one-off task with arguments is a client. */
function isSecondServer(task: Task, other: Task, source: string): boolean {
  const serverOf = ({ spec }: Task) =>
    spec?.container?.args.length === 0 ? spec.container.image.split(':')[0] : undefined;
  const isAllowed = isMarked(task, source) || isMarked(other, source);
  return serverOf(task) !== undefined && serverOf(task) === serverOf(other) && !isAllowed;
}

function mountOf({ spec, slot }: Task, source: string) {
  return spec?.container?.mounts.find(
    (one) => one.source.replace('{{.Task.Slot}}', String(slot)) === source,
  );
}

function isMarked(task: Task, source: string): boolean {
  const targets = task.serviceLabels['stack.shared-mounts']?.split(',') ?? [];
  return targets.includes(mountOf(task, source)?.target ?? '');
}

/**
 * Decides when the ledger lets a volume continue without its acknowledged writes. That takes the operator's choice of a
 * copy, or the documented failover of the policy `prefer`, which leaves a record for its alert.
 */
export function dataRule(world: World): Observer {
  const failovers = new WeakMap<Write, Set<string>>();
  /** The sources of the moves that ended while their source was unreachable, by record, until the source returns. */
  const interrupted = new Map<string, string>();
  const isConnected = (nodeId: string) =>
    world.hosts.some(({ id, isConnected }) => id === nodeId && isConnected);
  return {
    proposed(write) {
      if (write.author !== 'scheduler') return;
      const { store } = world;
      const allowed = updatesOf(store, write, 'location').filter(
        ([next, stored]) =>
          isCurrentCopy(stored) &&
          next.nodeId !== stored.nodeId &&
          !(interrupted.has(stored.id) && store.get('node', stored.nodeId)) &&
          mayFailOver(world, stored, store.get('node', stored.nodeId)),
      );
      if (allowed.length > 0) failovers.set(write, new Set(allowed.map(([{ id }]) => id)));
    },
    committed({ changes }, write) {
      for (const { table, object, previous } of changes) {
        if (table !== 'location' || previous === undefined || !isCurrentCopy(object)) continue;
        if (object.copyId !== previous.copyId) interrupted.delete(object.id);
        else if (previous.move?.toNodeId && object.move?.id !== previous.move.id)
          interrupted.set(object.id, object.nodeId);
      }
      for (const [id, nodeId] of interrupted) if (isConnected(nodeId)) interrupted.delete(id);
      for (const { table, object, previous } of changes) {
        if (table !== 'location' || previous === undefined || object.copyId === previous.copyId)
          continue;
        if (!isCurrentCopy(object)) continue;
        const former = world.store.byKey('location', 'current', object.id);
        const isListed = former.some(({ nodeId }) => nodeId === previous.nodeId);
        if (write.author !== 'control' && !(isListed && failovers.get(write)?.has(object.id))) {
          if (object.isArriving) world.journal.count('moves completed');
          continue;
        }
        world.journal.count(write.author === 'control' ? 'copies chosen' : 'failovers');
        world.ledger.abandon(object.volume, previous.copyId);
      }
    },
    deleting(host) {
      // The operator has removed the node, or it has failed.
      if (!isUp(world.store.get('node', host.id))) return;
      for (const [volume, { lastWrite, movedTo }] of host.disk.volumes) {
        const isCurrent = world.store
          .byKey('location', 'volume', volume)
          .some(({ nodeId }) => nodeId === host.id);
        if (isCurrent && movedTo === '' && lastWrite === world.ledger.acknowledged.get(volume))
          world.fail('data', `the pool deletes ${host.id} with the current copy of ${volume}`);
      }
    },
  };
}

/** `prefer` does not fail over from a node whose absence is planned, or in the middle of a move. */
function mayFailOver({ store }: World, location: VolumeLocation, node: Node | undefined): boolean {
  const policies = boundServices(location).map(
    (name) => store.byName('service', name)?.spec?.labels['shoal.place-volume'],
  );
  if (isUp(node) || policies.some((policy) => policy !== 'prefer')) return false;
  const isExpected =
    location.move !== undefined ||
    location.isArriving ||
    node?.spec?.keepVolumes ||
    isRebooting(node);
  return node === undefined || !isExpected;
}
