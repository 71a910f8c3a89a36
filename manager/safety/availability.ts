// No planned action leaves a service with fewer ready replicas than its replica count minus its update parallelism.
// The services of an availability group count as one service with a parallelism of 1.

import { NodeAvailability, type Service, type Task } from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { CSI_ID_LABEL } from '../../shared/labels/names.ts';
import { stopsAllTasks } from '../../shared/maintenance/plan.ts';
import { isJob } from '../../shared/model/jobs/jobs.ts';
import { isReadyTask } from '../../shared/model/replica/replica.ts';
import { replicasOf } from '../../shared/model/service/replicas.ts';
import { slotName } from '../../shared/model/service/task-name.ts';
import { isWanted } from '../../shared/model/service/task-state.ts';
import { sharesOneCopy } from '../../shared/model/volume/copies.ts';
import { taskSpecOf } from '../../shared/model/volume/kept-mounts.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import type { Presence } from '../model/loop/presence.ts';
import { isDown, isDrained, meets } from '../model/nodes/node-state.ts';
import { availabilityGroupOf, otherMembersOf } from '../model/services/availability-group.ts';
import { replicaTasks, type SlotId, slotIdOf } from '../model/services/replica-tasks.ts';
import { StoredTask } from '../model/services/replicas.ts';
import { currentPolicyOf } from '../model/services/service-policy.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import { hasCommonCopy } from '../model/volumes/locations/volume-set.ts';
import { isStateful } from '../model/volumes/task-data.ts';
import { expectAction, updateAction } from '../store/tables.ts';
import type { ReadView } from '../store/types.ts';
import { CAUSES, type StopCause } from './causes.ts';
import { hasFailedBefore, hasTurnBefore } from './update-turn.ts';

type Census = Readonly<{
  service: Service;
  /** The ready tasks whose stop has not been granted, by slot. A slot has two during a start-first replacement. */
  ready: Map<SlotId, Set<string>>;
  /** The tasks whose node is late or has just returned, and may not have reported their exit. They do not count as ready. */
  unconfirmed: ReadonlySet<string>;
  /** The tasks that a backup can pause now. They do not count as ready either. */
  paused: ReadonlySet<string>;
  /** The tasks that are meant to run. */
  wanted: readonly Task[];
  /** The nodes that count as the replicas of a global service. */
  nodeIds: readonly string[];
  replicas: number;
  /** Number of slots that a scale-down is about to remove. Any of them can be ready. */
  surplus: number;
}>;

/** Reports whether a task makes its replica ready. */
export function isReady(view: Pick<ReadView, 'get'>, task: Task): boolean {
  return isReadyTask(new StoredTask(view, task));
}

/**
 * Decides which tasks of a service or of its availability group can stop. Every permission is in the store, so the
 * budget covers every cause and survives an election. An instance is valid for one decision, whose transaction must
 * include `record()`.
 */
export class StopBudget {
  readonly #view: ReadView;
  readonly #service: Service;
  readonly #presence: Presence | undefined;
  readonly #tasks: () => Iterable<Task>;
  readonly #group: string | undefined;
  #known: readonly [own: Census, ...others: Census[]] | undefined;
  /** The ids of the services whose tasks have used the budget. */
  readonly #users = new Set<string>();

  /**
   * Only the leader has a `presence`, so the API, which runs on any manager, decides by the store alone. `tasks` returns
   * the service's replica tasks. A caller with uncommitted changes passes its own versions.
   */
  constructor(
    view: ReadView,
    service: Service,
    presence?: Presence,
    tasks: () => Iterable<Task> = () => replicaTasks(view, service.id),
  ) {
    this.#view = view;
    this.#service = service;
    this.#presence = presence;
    this.#tasks = tasks;
    this.#group = availabilityGroupOf(service);
  }

  /** The service's replica count, without the other members of its group. */
  get replicas(): number {
    return this.#members[0].replicas;
  }

  /** Maximum number of replicas that can be unavailable. 0 means no limit. */
  get parallelism(): number {
    return this.#group === undefined ? currentPolicyOf(this.#service).parallelism : 1;
  }

  /** True if the budget can grow without a change of a task, a service or a node. */
  get hasUnconfirmed(): boolean {
    return this.#members.some(({ unconfirmed, paused }) => unconfirmed.size + paused.size > 0);
  }

  /** Number of ready slots that can stop now. It is negative if the service already has too few. */
  get spare(): number {
    if (isJob(this.#service.spec)) return Number.POSITIVE_INFINITY;
    return this.#sum(({ ready, surplus }) => ready.size - surplus) - this.#minimum;
  }

  /** Returns how many slots can begin an update or a move while `busy` slots are in one. `task` is the one that would move. */
  openings(cause: StopCause, busy: number, task?: Task): number {
    // A replica that keeps restarting counts as busy, so it would defeat the override.
    if (task && this.#covers(cause, task) && this.#isExempt(cause, task))
      return Number.POSITIVE_INFINITY;
    const { parallelism } = currentPolicyOf(this.#service);
    const { spec, moves } = this.#service;
    // As in Swarm, the tasks of a service without update settings all begin to leave a node at once.
    const isPaced = cause === 'update' || spec?.update !== undefined || moves !== undefined;
    return isPaced && parallelism > 0 ? parallelism - busy : Number.POSITIVE_INFINITY;
  }

  /** Reports whether the rule can delay the stop of a task, whatever the state of the other replicas is. */
  guards(cause: StopCause, task: Task): boolean {
    return this.#covers(cause, task) && !this.#isExempt(cause, task);
  }

  /** Returns the number of the service's own slots that have a ready task after `tasks` have stopped. */
  availableWithout(tasks: readonly Task[]): number {
    const [own] = this.#members;
    return own.ready.size - lostSlots(own, tasks);
  }

  /** Returns why the tasks cannot stop together and how to override that, or undefined if they can. */
  refusal(cause: StopCause, tasks: readonly Task[]): Reason | undefined {
    const guarded = tasks.find((task) => this.guards(cause, task));
    if (guarded === undefined || this.#minimum === 0) return undefined;
    const lost = this.#sum((member) => lostSlots(member, tasks));
    const unconfirmed = tasks.find(({ id }) =>
      this.#members.some((one) => one.unconfirmed.has(id)),
    );
    if (unconfirmed === undefined && lost === 0) return undefined;
    const service = this.#serviceOf(guarded);
    const override = CAUSES[cause].remedy(this.#view, service, guarded);
    if (unconfirmed !== undefined)
      return { code: 'node-in-doubt', task: slotName(unconfirmed), override };
    const group = this.#group ?? '';
    const [own, ...all] = this.#members;
    const others = cause === 'update' ? all : [];
    const failed = others.find((other) => hasFailedBefore(other, own));
    if (failed !== undefined)
      return { code: 'member-failed', group, service: nameOf(failed.service), override };
    const first = others.find((other) => hasTurnBefore(other, own));
    const isAffordable = lost <= this.spare;
    // Waiting for another member is the normal course of an update, unless a task of that member cannot start.
    if (first !== undefined && (isAffordable || !first.wanted.some(({ status }) => status?.err)))
      return { code: 'member-updating', group, service: nameOf(first.service) };
    if (isAffordable) return undefined;
    return {
      code: 'too-few-ready',
      service: nameOf(service),
      group: this.#group,
      ready: Math.max(0, this.spare + this.#minimum - lost),
      replicas: this.#total,
      minimum: this.#minimum,
      missing: this.#missing(),
      override,
    };
  }

  /** Deducts tasks that stop. Returns true if that uses a part of the budget, which the transaction must then record. */
  take(cause: StopCause, tasks: readonly Task[]): boolean {
    const isGuarded = tasks.some((task) => this.guards(cause, task));
    const users = isGuarded ? this.#members.filter((one) => lostSlots(one, tasks) > 0) : [];
    for (const task of tasks) {
      const slots = this.#known?.find(({ service }) => service.id === task.serviceId)?.ready;
      const ready = slots?.get(slotIdOf(task));
      if (ready?.delete(task.id) && ready.size === 0) slots?.delete(slotIdOf(task));
    }
    for (const { service } of users) this.#users.add(service.id);
    return users.length > 0;
  }

  /**
   * Returns the actions that record the use of the budget. They rewrite the services whose tasks stop and check the
   * versions of the other members, so of two decisions that have read the same budget, only the first commits. `own`
   * is the service with the caller's changes.
   */
  record(own = this.#service): StoreAction[] {
    if (this.#users.size === 0) return [];
    const services = this.#members.map(({ service }) => (service.id === own.id ? own : service));
    const others = services.filter(({ id }) => !this.#users.has(id));
    const write = (service: Service) => updateAction('service', service);
    // Rewriting the others would fail `docker stack deploy`, which reads all versions before its first update.
    return [
      ...others.map((service) => expectAction('service', service)),
      ...services.filter(({ id }) => this.#users.has(id)).map(write),
    ];
  }

  #isExempt(cause: StopCause, task: Task): boolean {
    const service = this.#serviceOf(task);
    const { stopsCopy, isExempt } = CAUSES[cause];
    const stopsTogether = () =>
      sharesOneCopy(service.spec?.labels) || hasCommonCopy(this.#view, service);
    if (stopsCopy && this.#group === undefined && stopsTogether()) return true;
    return isExempt(this.#view, service, task);
  }

  #covers(cause: StopCause, task: Task): boolean {
    if (this.#group !== undefined) return this.#minimum > 0;
    const service = this.#service;
    const { parallelism } = currentPolicyOf(service);
    if (isJob(service.spec) || parallelism === 0) return false;
    if ((replicasOf(service.spec) ?? Number.POSITIVE_INFINITY) <= parallelism) return false;
    return !CAUSES[cause].needsData || isStateful(service, task.spec);
  }

  /** Names the first replica that is unavailable, if there is one. */
  #missing(): Reason | undefined {
    for (const { ready, unconfirmed, paused, wanted, nodeIds } of this.#members) {
      const [first] = wanted
        .filter((task) => !ready.has(slotIdOf(task)))
        .sort((a, b) => a.slot - b.slot);
      const nodeId = first?.nodeId ?? nodeIds.find((id) => !ready.has(id));
      if (nodeId === undefined) continue;
      const name = first?.slot ? slotName(first) : `the task on ${hostnameOf(this.#view, nodeId)}`;
      if (first && paused.has(first.id)) return { code: 'replica-paused', task: name };
      const isInDoubt = first !== undefined && unconfirmed.has(first.id);
      return { code: 'replica-unavailable', task: name, isInDoubt };
    }
    return undefined;
  }

  #serviceOf({ serviceId }: Task): Service {
    if (serviceId === this.#service.id) return this.#service;
    return this.#view.get('service', serviceId) ?? this.#service;
  }

  get #total(): number {
    return this.#sum(({ replicas }) => replicas);
  }

  get #minimum(): number {
    const { parallelism } = this;
    return parallelism === 0 ? 0 : Math.max(0, this.#total - parallelism);
  }

  #sum(count: (member: Census) => number): number {
    return this.#members.reduce((sum, member) => sum + count(member), 0);
  }

  get #members(): readonly [own: Census, ...others: Census[]] {
    const [view, presence] = [this.#view, this.#presence];
    this.#known ??= [
      censusOf(view, this.#service, [...this.#tasks()], presence),
      ...otherMembersOf(view, this.#service).map((other) =>
        censusOf(view, other, replicaTasks(view, other.id), presence),
      ),
    ];
    return this.#known;
  }
}

/** Returns the number of a service's slots whose ready tasks are all among `tasks`. */
function lostSlots({ ready }: Census, tasks: readonly Task[]): number {
  const ids = new Set(tasks.map(({ id }) => id));
  return [...new Set(tasks.map(slotIdOf))].filter((slot) => {
    const ofSlot = ready.get(slot);
    return ofSlot !== undefined && [...ofSlot].every((id) => ids.has(id));
  }).length;
}

/**
 * Reports whether a drained node still counts as a replica of a global service. The replica cannot start elsewhere, so the
 * service lacks it until the node is active again or removed. A CSI plugin serves only its own node.
 */
function countsDrainedNodes(service: Service): boolean {
  const { mode, labels = {}, task } = service.spec ?? {};
  return mode?.$case === 'global' && isStateful(service, task) && !(CSI_ID_LABEL in labels);
}

function censusOf(
  view: ReadView,
  service: Service,
  tasks: readonly Task[],
  presence: Presence | undefined,
): Census {
  const ready = new Map<SlotId, Set<string>>();
  const wanted = tasks.filter(({ desiredState }) => isWanted(desiredState));
  const occupied = new Set(wanted.map(slotIdOf));
  const kept = new Set(wanted.flatMap(({ fallbackFor }) => fallbackFor ?? []));
  const unconfirmed = new Set<string>();
  const paused = new Set<string>();
  const pausedIds = view.cluster()?.backupStatus?.run?.pausedTaskIds ?? [];
  for (const task of wanted) {
    const slot = slotIdOf(task);
    // A reboot records its permission before the orchestrator stops the tasks.
    if (stopsAllTasks(view.get('node', task.nodeId)) || !isReady(view, task)) continue;
    if (pausedIds.includes(task.id)) paused.add(task.id);
    else if (kept.has(task.id) || presence?.isConfirmed(task) === false) unconfirmed.add(task.id);
    else ready.set(slot, (ready.get(slot) ?? new Set<string>()).add(task.id));
  }
  const replicas = replicasOf(service.spec);
  const counted = { service, ready, unconfirmed, paused, wanted };
  if (replicas !== undefined)
    return { ...counted, nodeIds: [], replicas, surplus: Math.max(0, occupied.size - replicas) };
  const nodeIds = globalNodes(view, service, tasks, occupied);
  const surplus = ready.size - nodeIds.filter((id) => ready.has(id)).length;
  return { ...counted, nodeIds, replicas: nodeIds.length, surplus };
}

/** Returns the nodes on which a global service should run. A node that is down or drained counts only if it has the service's data. */
function globalNodes(
  view: ReadView,
  service: Service,
  tasks: readonly Task[],
  occupied: ReadonlySet<SlotId>,
): string[] {
  const spec = taskSpecOf(service);
  return [...new Set(tasks.map(({ nodeId }) => nodeId))].filter((id) => {
    const node = view.get('node', id);
    if (node === undefined) return false;
    if (!meets(spec?.placement?.constraints ?? [], node)) return false;
    if (isDrained(node)) return countsDrainedNodes(service);
    if (isDown(node)) return isStateful(service, spec);
    return occupied.has(id) || node.spec?.availability === NodeAvailability.ACTIVE;
  });
}
