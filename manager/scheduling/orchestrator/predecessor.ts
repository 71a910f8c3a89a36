// Finds the task whose ports a new task is expected to open too.
import type { Listeners, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { runsToCompletion } from '../../../shared/model/jobs/jobs.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { hasListened, isKnownSilent } from '../../../shared/model/service/readiness.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import type { ReadView } from '../../store/types.ts';

/** Sets `Task.predecessor` in the new tasks of one reconciliation. */
export class Predecessors {
  readonly #view: ReadView;
  /** For each spec version, a ready task of that version, or else a ready task that listens. */
  readonly #peers = new Map<number, Task | undefined>();

  constructor(view: ReadView) {
    this.#view = view;
  }

  /**
   * Returns `task` with the listeners of its predecessor. `earlier` has the other tasks of its slot, newest first. A task
   * of the same version takes precedence, so a version that has stopped listening delays only its first tasks.
   */
  assign(task: Task, earlier: readonly Task[]): Task {
    if (runsToCompletion(task)) return task;
    // A service that joins the task's network may be the one that listens, and it follows only later.
    if (this.#view.countByKey('service', 'networkOf', task.serviceName) > 0) return task;
    const { ports = [], unresponsive, errorStatus } = this.#listenersOf(task, earlier) ?? {};
    // A task that returns errors has responded.
    const predecessor = { ports, unresponsive: unresponsive === true && errorStatus === undefined };
    if (ports.length > 0) return { ...task, predecessor };
    return earlier.some((other) => isWorkerLike(task, other))
      ? { ...task, ignoresExposed: true }
      : task;
  }

  #listenersOf(task: Task, earlier: readonly Task[]): Listeners | undefined {
    const isCurrent = (other: Task | undefined) => other?.specVersion === task.specVersion;
    const own = earlier.find(hasListened);
    if (isCurrent(own)) return own?.status?.listeners;
    const peer = this.#peerOf(task);
    const source = isCurrent(peer) ? peer : (earlier.find(hasBeenReady) ?? peer);
    // The history of a slot whose tasks keep failing ends before the last one that was ready.
    return source?.status?.listeners ?? earlier[0]?.predecessor;
  }

  #peerOf({ serviceId, specVersion }: Task): Task | undefined {
    if (this.#peers.has(specVersion)) return this.#peers.get(specVersion);
    let peer: Task | undefined;
    for (const other of this.#view.tasksOfService(serviceId)) {
      const { desiredState, status } = other;
      if (!isWanted(desiredState) || !status?.healthy || !status.listeners || isPreStart(other))
        continue;
      if (other.specVersion === specVersion) {
        peer = other;
        break;
      }
      if (hasListened(other)) peer ??= other;
    }
    this.#peers.set(specVersion, peer);
    return peer;
  }
}

/** Reports whether `other` has run the command of `task`, instead of that of its image, without opening a port. */
function isWorkerLike(task: Task, other: Task): boolean {
  const commandOf = ({ spec }: Task) => [
    ...(spec?.container?.command ?? []),
    ...(spec?.container?.args ?? []),
  ];
  const isSilent = isKnownSilent(other) || (other.ignoresExposed === true && !hasListened(other));
  return isSilent && commandOf(task).length > 0 && sameValue(commandOf(task), commandOf(other));
}

function hasBeenReady(task: Task): boolean {
  return hasListened(task) || task.status?.listeners?.unresponsive === false;
}
