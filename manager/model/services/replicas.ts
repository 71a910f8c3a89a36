// Reads replicas from the store.
import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { isJob } from '../../../shared/model/jobs/jobs.ts';
import { isDown } from '../../../shared/model/node/down.ts';
import { type Replica, replicasIn } from '../../../shared/model/replica/replica.ts';
import { hasClients, type TaskFacts } from '../../../shared/model/replica/task.ts';
import {
  declaresHealthcheck,
  isServer,
  mayFinish,
} from '../../../shared/model/service/lifecycle.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { awaitsResponse } from '../../../shared/model/service/readiness.ts';
import { restartPolicyOf } from '../../../shared/model/service/restart-policy.ts';
import { shownDesiredState } from '../../../shared/model/service/shown-state.ts';
import { newestFirst } from '../../../shared/model/service/task-order.ts';
import { isWanted, taskStateName } from '../../../shared/model/service/task-state.ts';
import { taskReason } from '../../../shared/reasons/read.ts';
import type { ReadView } from '../../store/types.ts';
import { waitsOn } from './releases.ts';

/** The facts of a stored task. Each is computed on access, because most decisions read only a few. */
export class StoredTask implements TaskFacts {
  readonly #view: Pick<ReadView, 'get'>;
  readonly stored: Task;

  constructor(view: Pick<ReadView, 'get'>, stored: Task) {
    this.#view = view;
    this.stored = stored;
  }

  get id() {
    return this.stored.id;
  }
  get slot() {
    return this.stored.slot;
  }
  get nodeId() {
    return this.stored.nodeId;
  }
  get jobIteration() {
    return this.stored.jobIteration;
  }
  get fallbackFor() {
    return this.stored.fallbackFor;
  }
  get isStep() {
    return isPreStart(this.stored);
  }
  get state() {
    return taskStateName(this.stored.status?.state ?? TaskState.NEW);
  }
  get isWanted() {
    return isWanted(this.stored.desiredState);
  }
  get isRemoved() {
    return this.stored.desiredState === TaskState.REMOVE;
  }
  get isHeldBack() {
    return shownDesiredState(this.stored) === TaskState.READY;
  }
  get isNodeDown() {
    return this.nodeId !== '' && isDown(this.#view.get('node', this.nodeId));
  }
  get isHealthy() {
    return this.stored.status?.healthy === true;
  }
  get awaitsResponse() {
    return awaitsResponse(this.stored);
  }
  get hasStopReason() {
    return this.stored.stopReason !== undefined;
  }
  get error() {
    return this.stored.status?.err ?? '';
  }
  get reason() {
    return taskReason(this.stored.status);
  }
  get createdAtMs() {
    return this.stored.meta?.createdAtMs ?? 0;
  }
  /** When a leader stored the task's last change. */
  get changedAtMs() {
    return this.stored.meta?.updatedAtMs ?? 0;
  }
  get statusAtMs() {
    return this.stored.status?.atMs ?? 0;
  }
  get lifetimeMs() {
    return Math.max(0, this.changedAtMs - Math.max(this.createdAtMs, this.stored.startNotBeforeMs));
  }
  get restart() {
    return restartPolicyOf(this.stored);
  }
  get hasClients() {
    return hasClients(this.stored.serviceLabels, this.stored.ports);
  }
  get hasTty() {
    return this.stored.spec?.container?.tty === true;
  }
  get isUnchecked() {
    return this.stored.status?.unchecked === true;
  }
  get mountTargets() {
    return (this.stored.spec?.container?.mounts ?? []).map(({ target }) => target);
  }
  get closedPorts() {
    return this.stored.status?.closedPorts;
  }
  get closedTargets() {
    return this.stored.status?.closedTargets;
  }
}

export type StoredReplica = Replica<StoredTask>;

/** Returns the replicas that the given tasks of a service belong to. The `deleted` tasks extend their history. */
export function storedReplicas(
  view: ReadView,
  service: Service,
  tasks: readonly Task[],
  deleted: readonly Task[] = [],
): StoredReplica[] {
  const read = (task: Task) => new StoredTask(view, task);
  let known: boolean | undefined;
  return replicasIn(tasks.map(read), {
    newestFirst: (a, b) => newestFirst(a.stored, b.stored),
    isServer: () => (known ??= isStackServer(view, service)),
    deleted: deleted.map(read),
  });
}

function isStackServer(view: ReadView, { spec }: Service): boolean {
  const stack = spec?.labels[STACK_LABEL];
  if (spec === undefined || stack === undefined || isJob(spec) || mayFinish(spec.labels))
    return false;
  const waits = waitsOn(view, stack, spec.name);
  return isServer(declaresHealthcheck(spec.task?.container?.healthcheck), waits);
}
