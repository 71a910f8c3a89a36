// Every cause for which a running task stops. A planned cause needs a permit from the budget, and an exemption does not.

import {
  NodeAvailability,
  type Service,
  type Task,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { isOpen, stopsAllTasks } from '../../shared/maintenance/plan.ts';
import { isJob } from '../../shared/model/jobs/jobs.ts';
import { isPreStart } from '../../shared/model/service/pre-start.ts';
import { replicasOf } from '../../shared/model/service/replicas.ts';
import { isBetweenRuns } from '../../shared/model/service/restart-policy.ts';
import { isOnNode, isWanted } from '../../shared/model/service/task-state.ts';
import { isDown, isDrained, meets } from '../model/nodes/node-state.ts';
import { otherMembersOf } from '../model/services/availability-group.ts';
import { runnableVersion } from '../model/services/pre-start.ts';
import { runningReleases } from '../model/services/releases.ts';
import { hostnameOf, losesVolume, type StorageView } from '../model/volumes/claims.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import { isActive, tyingCopies } from '../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../store/types.ts';
import { tieOf } from './home.ts';
import type { Transfer } from './transfers.ts';

export type StopCause =
  | 'update'
  | 'drain'
  | 'constraint'
  | 'scale-in'
  | 'rebalance'
  | 'unreachable'
  | 'volume-move'
  | 'replacement'
  | 'reboot'
  | 'preemption'
  | 'backup';

type OfTask<T> = (view: ReadView, service: Service, task: Task) => T;

type Cause = Readonly<{
  /** If true, the rule applies only to tasks with data or in an availability group. The others stop as they do in Swarm. */
  needsData: boolean;
  /** True if the cause concerns a node or its volumes. Replicas that share one copy then stop together, like a single one. */
  stopsCopy?: true;
  /** Reports whether the operator has overridden the rule, or it cannot be met. */
  isExempt: OfTask<boolean>;
  /** Returns how to override the rule. The result completes "to override, ...". */
  remedy: OfTask<string>;
}>;

/** A cause that has no flag of its own. An operator can still remove the task from its node with a drain. */
const BY_DRAIN = {
  isExempt: (view, _, { nodeId }) => {
    const node = view.get('node', nodeId);
    return node !== undefined && isDrained(node) && node.spec?.allowDowntime === true;
  },
  remedy: (view, _, { nodeId }) =>
    `run "shoal node drain ${hostnameOf(view, nodeId)} --allow-downtime"`,
} satisfies Partial<Cause>;

export const CAUSES: Readonly<Record<StopCause, Cause>> = {
  update: {
    needsData: true,
    isExempt: (view, service) =>
      service.downtimeSpecVersion === service.specVersion ||
      runningReleases(view).some(
        ({ stack, allowDowntime }) => allowDowntime && stack === service.spec?.labels[STACK_LABEL],
      ),
    remedy: (_, service) =>
      `${service.spec?.labels[STACK_LABEL] === undefined ? '' : 'deploy with --allow-downtime, or '}run "shoal rollout resume ${nameOf(service)} --allow-downtime"`,
  },
  drain: { needsData: true, stopsCopy: true, ...BY_DRAIN },
  constraint: { needsData: true, stopsCopy: true, ...BY_DRAIN },
  'scale-in': { needsData: false, stopsCopy: true, ...BY_DRAIN },
  rebalance: { needsData: false, ...BY_DRAIN },
  unreachable: { needsData: false, ...BY_DRAIN },
  preemption: { needsData: false, ...BY_DRAIN },
  backup: {
    needsData: false,
    stopsCopy: true,
    isExempt: () => false,
    remedy: () => 'back up the volume in the mode "live", which is not safe for a database',
  },
  'volume-move': {
    needsData: false,
    stopsCopy: true,
    isExempt: (view, service, task) =>
      BY_DRAIN.isExempt(view, service, task) ||
      tyingCopies(view, task).some(({ move }) => move?.allowDowntime),
    remedy: (view, service, task) => {
      const node = view.get('node', task.nodeId);
      return node && isDrained(node)
        ? BY_DRAIN.remedy(view, service, task)
        : 'run "shoal volume move" with --allow-downtime';
    },
  },
  replacement: {
    needsData: false,
    stopsCopy: true,
    isExempt: () => false,
    remedy: (_, service) =>
      `run "shoal service scale ${nameOf(service)}=0", and scale it up afterwards`,
  },
  reboot: {
    needsData: false,
    stopsCopy: true,
    isExempt: (view, service, task) => {
      const plan = view.cluster()?.maintenance?.plan;
      const isAllowed = isOpen(plan) && plan?.spec?.allowDowntime === true;
      const members = [service, ...otherMembersOf(view, service)];
      return isAllowed || members.every((member) => isOnlyNode(view, member, task.nodeId));
    },
    remedy: () =>
      'add --allow-downtime to "shoal cluster reboot" or "shoal cluster maintenance resume"',
  },
};

export type Exemption =
  | 'exited'
  | 'not-started'
  | 'duplicate'
  | 'fallback'
  | 'node-lost'
  | 'volume-lost'
  | 'data-elsewhere'
  | 'reboot-granted'
  | 'transfer'
  | 'scale-down'
  | 'service-removed'
  | 'job'
  | 'step'
  | 'recovery';

/** The state against which an exemption is checked. `service` and `tasks` include the caller's uncommitted changes. */
export type StopFacts = Readonly<{
  view: ReadView;
  /** The cluster volumes and their claims, if they differ from those of `view`, as in a dry run. */
  storage?: StorageView | undefined;
  service: Service | undefined;
  transfer?: Transfer;
  /** Returns the service's replica tasks, or only those in the slot of `task`. */
  tasks(task?: Task): readonly Task[];
}>;

type ExemptionRule = Readonly<{
  /** Reports whether the exemption covers `task`, which may be running and is one of the `stopping` tasks. */
  applies(facts: StopFacts, task: Task, stopping: readonly Task[]): boolean;
  /** If true, the result is the same for all of the tasks, so it is computed only once. */
  isOfService?: boolean;
  /** If true, the task can also be deleted before its node has reported its exit. */
  allowsDeletion?: boolean;
}>;

/** The stops that the budget does not delay, each with its reason. */
export const EXEMPTIONS: Readonly<Record<Exemption, ExemptionRule>> = {
  /** The task has terminated or waits for its restart, so the stop interrupts nothing. */
  exited: { applies: (_, task) => !isOnNode(task) || isBetweenRuns(task) },
  /** The task's process has not started. */
  'not-started': { applies: (_, task) => stateOf(task) < TaskState.STARTING },
  /** The slot keeps another task that has advanced as far. A write with an unknown outcome can create both. */
  duplicate: {
    applies: (facts, task, stopping) =>
      othersInSlot(facts, task, stopping).some(
        (other) => isOnNode(other) && stateOf(other) >= stateOf(task),
      ),
  },
  /** The task was to replace one on a down node, which has returned and still runs that task. */
  fallback: {
    applies: (facts, task, stopping) =>
      othersInSlot(facts, task, stopping).some(({ id }) => id === task.fallbackFor),
  },
  /** The node is down or was removed, so the task already counts as unavailable. */
  'node-lost': {
    applies: ({ view }, { nodeId }) => isDown(view.get('node', nodeId)),
    allowsDeletion: true,
  },
  /** A cluster volume was drained by the operator or taken from the node, so the task must not write to it any more. */
  'volume-lost': {
    applies: ({ view, storage = view }, task) => losesVolume(storage, task),
  },
  /** The local volumes of the task or of its group are on another node. */
  'data-elsewhere': {
    applies: ({ view, service }, task) =>
      service !== undefined && tieOf(view, service, task)?.kind === 'leave',
  },
  /** The reboot of the node has obtained the permit for all tasks that are still on it. */
  'reboot-granted': {
    applies: ({ view }, { nodeId }) => stopsAllTasks(view.get('node', nodeId)),
  },
  /** The task uses the data of a transfer that switches. The operator has asked for that stop, or the switch was already permitted. */
  transfer: {
    applies: ({ transfer }, task) =>
      transfer?.phase === 'switching' && !transfer.awaits(task) && transfer.users().includes(task),
  },
  /** The operator or the autoscaler has lowered the replica count, and that many slots remain. */
  'scale-down': {
    isOfService: true,
    applies: ({ service, tasks }, _, stopping) => {
      const replicas = replicasOf((service && runnableVersion(service))?.spec);
      const slots = new Set(
        tasks().flatMap(({ slot, desiredState }) => (desiredState < TaskState.REMOVE ? slot : [])),
      );
      for (const { slot } of stopping) slots.delete(slot);
      return replicas !== undefined && slots.size >= replicas;
    },
  },
  /** The operator has removed the service. */
  'service-removed': {
    applies: ({ view }, { serviceId }) => view.get('service', serviceId) === undefined,
  },
  /** A job has no replicas that must stay available. */
  job: {
    applies: ({ service }) => isJob(service?.spec),
  },
  /** A `pre_start` step or a one-off task is not a replica. */
  step: { applies: (_, task) => isPreStart(task) },
  /** The cluster is being restored from a backup, so the stored task describes a node of the lost cluster. */
  recovery: {
    applies: ({ service }) => service?.hold !== undefined,
    allowsDeletion: true,
  },
};

function stateOf({ status }: Task): TaskState {
  return status?.state ?? TaskState.NEW;
}

/** Returns the tasks of a slot that are still meant to run after `stopping` have stopped. */
function othersInSlot({ tasks }: StopFacts, task: Task, stopping: readonly Task[]): Task[] {
  return tasks(task).filter(
    (other) => isWanted(other.desiredState) && !stopping.some(({ id }) => id === other.id),
  );
}

/** Reports whether no other node can run a service. A node that is down can, and so can one that has a replica or its data. */
function isOnlyNode(view: ReadView, service: Service, nodeId: string): boolean {
  const constraints = service.spec?.task?.placement?.constraints ?? [];
  const tasks = [...view.tasksOfService(service.id)].filter(isActive);
  const locations = view.byKey('location', 'service', nameOf(service));
  const used = new Set([...tasks, ...locations].map((one) => one.nodeId));
  return ![...view.all('node')].some(
    (node) =>
      node.id !== nodeId &&
      (used.has(node.id) ||
        (node.spec?.availability === NodeAvailability.ACTIVE && meets(constraints, node))),
  );
}
