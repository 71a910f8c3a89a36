// No planned action leaves a service with fewer ready replicas than its replica count minus its update parallelism.
import {
  MovePhase,
  NodeAvailability,
  type Service,
  type Task,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { stopsAllTasks } from '../../shared/maintenance/plan.ts';
import { isJob } from '../../shared/model/jobs/jobs.ts';
import { replicasOf } from '../../shared/model/service/replicas.ts';
import { slotName } from '../../shared/model/service/task-name.ts';
import { isWanted } from '../../shared/model/service/task-state.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import type { Presence } from '../model/loop/presence.ts';
import { isDown, isDrained, meets } from '../model/nodes/node-state.ts';
import { replicaTasks, type SlotId, slotIdOf } from '../model/services/replica-tasks.ts';
import { currentPolicyOf } from '../model/services/service-policy.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import { nameOf, setOfLocation } from '../model/volumes/locations/volume-set.ts';
import { hasData } from '../model/volumes/task-data.ts';
import { updateAction } from '../store/tables.ts';
import type { ReadView } from '../store/types.ts';
import { CAUSES, type StopCause } from './causes.ts';

type Census = Readonly<{
  /** The ready tasks whose stop has not been granted, by slot. A slot has two during a start-first replacement. */
  ready: Map<SlotId, Set<string>>;
  /** The tasks whose node is late or has just returned, and may not have reported their exit. They do not count as ready. */
  unconfirmed: ReadonlySet<string>;
  /** The tasks that are meant to run. */
  wanted: readonly Task[];
  replicas: number;
  /** Number of slots that a scale-down is about to remove. Any of them can be ready. */
  surplus: number;
}>;

/** Reports whether a task is meant to run, has passed its readiness check, and is on a node that is not down. */
export function isReady(
  view: Pick<ReadView, 'get'>,
  { desiredState, status, nodeId }: Task,
): boolean {
  return (
    isWanted(desiredState) &&
    status?.state === TaskState.RUNNING &&
    status.healthy &&
    !isDown(view.get('node', nodeId))
  );
}

/**
 * Decides which tasks of one service can stop. Every permission is in the store, so the budget covers every cause and
 * survives an election. An instance is valid for one decision, whose transaction must include `record()`.
 */
export class StopBudget {
  readonly #view: ReadView;
  readonly #service: Service;
  readonly #presence: Presence | undefined;
  readonly #tasks: () => Iterable<Task>;
  #known: Census | undefined;
  #isUsed = false;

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
  }

  /** Number of slots that have a ready task. */
  get available(): number {
    return this.#census.ready.size;
  }

  get replicas(): number {
    return this.#census.replicas;
  }

  /** True if the budget can grow without a change of the store. */
  get hasUnconfirmed(): boolean {
    return this.#census.unconfirmed.size > 0;
  }

  /** Number of ready slots that can stop now. It is negative if the service already has too few. */
  get spare(): number {
    if (isJob(this.#service.spec)) return Number.POSITIVE_INFINITY;
    return this.available - this.#census.surplus - this.#minimum;
  }

  /** Returns how many slots can begin an update or a move while `busy` slots are in one. `task` is the one that would move. */
  openings(cause: StopCause, busy: number, task?: Task): number {
    // A replica that keeps restarting counts as busy, so it would defeat the override.
    if (
      task &&
      this.#covers(cause, task) &&
      CAUSES[cause].isExempt(this.#view, this.#service, task)
    )
      return Number.POSITIVE_INFINITY;
    const { parallelism } = currentPolicyOf(this.#service);
    const { spec, moves } = this.#service;
    // As in Swarm, the tasks of a service without update settings all begin to leave a node at once.
    const isPaced = cause === 'update' || spec?.update !== undefined || moves !== undefined;
    return isPaced && parallelism > 0 ? parallelism - busy : Number.POSITIVE_INFINITY;
  }

  /** Reports whether the rule can delay the stop of a task, whatever the state of the other replicas is. */
  guards(cause: StopCause, task: Task): boolean {
    return this.#covers(cause, task) && !CAUSES[cause].isExempt(this.#view, this.#service, task);
  }

  /** Returns the number of slots that have a ready task after `tasks` have stopped. */
  availableWithout(tasks: readonly Task[]): number {
    const ids = new Set(tasks.map(({ id }) => id));
    const lost = [...new Set(tasks.map(slotIdOf))].filter((slot) => {
      const ready = this.#census.ready.get(slot);
      return ready !== undefined && [...ready].every((id) => ids.has(id));
    });
    return this.available - lost.length;
  }

  /** Returns why the tasks cannot stop together and how to override that, or undefined if they can. */
  refusal(cause: StopCause, tasks: readonly Task[]): Reason | undefined {
    const guarded = tasks.find((task) => this.guards(cause, task));
    if (guarded === undefined || this.#minimum === 0) return undefined;
    const left = this.availableWithout(tasks);
    const lost = this.available - left;
    const unconfirmed = tasks.find(({ id }) => this.#census.unconfirmed.has(id));
    if (unconfirmed === undefined && (lost === 0 || lost <= this.spare)) return undefined;
    const override = CAUSES[cause].remedy(this.#view, this.#service, guarded);
    if (unconfirmed !== undefined)
      return { code: 'node-in-doubt', task: slotName(unconfirmed), override };
    return {
      code: 'too-few-ready',
      service: nameOf(this.#service),
      ready: Math.max(0, left - this.#census.surplus),
      replicas: this.replicas,
      minimum: this.#minimum,
      missing: this.#missing(),
      override,
    };
  }

  /** Deducts tasks that stop. Returns true if that uses a part of the budget, which the transaction must then record. */
  take(cause: StopCause, tasks: readonly Task[]): boolean {
    const isGuarded = tasks.some((task) => this.guards(cause, task));
    const isUsed = isGuarded && this.availableWithout(tasks) < this.available;
    for (const task of tasks) {
      const ready = this.#known?.ready.get(slotIdOf(task));
      if (ready?.delete(task.id) && ready.size === 0) this.#known?.ready.delete(slotIdOf(task));
    }
    this.#isUsed ||= isUsed;
    return isUsed;
  }

  /**
   * Returns the actions that record the use of the budget. They rewrite the service, so of two decisions that have read
   * the same budget, only the first commits.
   */
  record(): StoreAction[] {
    return this.#isUsed ? [updateAction('service', this.#service)] : [];
  }

  #covers(cause: StopCause, task: Task): boolean {
    const service = this.#service;
    const { parallelism } = currentPolicyOf(service);
    if (isJob(service.spec) || parallelism === 0) return false;
    if ((replicasOf(service.spec) ?? Number.POSITIVE_INFINITY) <= parallelism) return false;
    return !CAUSES[cause].needsData || hasData(service, task.spec);
  }

  /** Names the replica with the lowest slot that is unavailable, if there is one. */
  #missing(): Reason | undefined {
    const { ready, unconfirmed, wanted } = this.#census;
    const [first] = wanted
      .filter((task) => !ready.has(slotIdOf(task)))
      .sort((a, b) => a.slot - b.slot);
    if (first === undefined) return undefined;
    const name =
      first.slot > 0 ? slotName(first) : `the task on ${hostnameOf(this.#view, first.nodeId)}`;
    return { code: 'replica-unavailable', task: name, isInDoubt: unconfirmed.has(first.id) };
  }

  get #minimum(): number {
    const { parallelism } = currentPolicyOf(this.#service);
    return parallelism === 0 ? 0 : Math.max(0, this.replicas - parallelism);
  }

  get #census(): Census {
    this.#known ??= censusOf(this.#view, this.#service, [...this.#tasks()], this.#presence);
    return this.#known;
  }
}

/** Returns the slots whose tasks have to stop for the final pass of a volume move. */
export function slotsOfStoppingMoves(view: ReadView, service: Service): Set<number> {
  const members = view
    .byKey('location', 'state', 'moving')
    .filter(({ move }) => move?.phase === MovePhase.STOPPING)
    .flatMap((location) => setOfLocation(view, location).members);
  return new Set(members.filter((one) => one.service.id === service.id).map(({ slot }) => slot));
}

function censusOf(
  view: ReadView,
  service: Service,
  tasks: readonly Task[],
  presence: Presence | undefined,
): Census {
  const moving = slotsOfStoppingMoves(view, service);
  const ready = new Map<SlotId, Set<string>>();
  const wanted = tasks.filter(({ desiredState }) => isWanted(desiredState));
  const occupied = new Set(wanted.map(slotIdOf));
  const kept = new Set(wanted.flatMap(({ fallbackFor }) => fallbackFor ?? []));
  const unconfirmed = new Set<string>();
  for (const task of wanted) {
    const slot = slotIdOf(task);
    // A reboot or a move records its permission before the orchestrator stops the tasks.
    const isGranted = moving.has(task.slot) || stopsAllTasks(view.get('node', task.nodeId));
    if (isGranted || !isReady(view, task)) continue;
    if (kept.has(task.id) || presence?.isConfirmed(task) === false) unconfirmed.add(task.id);
    else ready.set(slot, (ready.get(slot) ?? new Set<string>()).add(task.id));
  }
  const replicas = replicasOf(service.spec);
  if (replicas !== undefined)
    return { ready, unconfirmed, wanted, replicas, surplus: Math.max(0, occupied.size - replicas) };
  const nodeIds = new Set<SlotId>(globalNodes(view, service, tasks, occupied));
  return {
    ready,
    unconfirmed,
    wanted,
    replicas: nodeIds.size,
    surplus: [...ready.keys()].filter((id) => !nodeIds.has(id)).length,
  };
}

/** Returns the nodes on which a global service should run. A node that is down counts only if it has the service's data. */
function globalNodes(
  view: ReadView,
  service: Service,
  tasks: readonly Task[],
  occupied: ReadonlySet<SlotId>,
): string[] {
  const spec = service.spec?.task;
  return [...new Set(tasks.map(({ nodeId }) => nodeId))].filter((id) => {
    const node = view.get('node', id);
    if (node === undefined || isDrained(node)) return false;
    if (!meets(spec?.placement?.constraints ?? [], node)) return false;
    if (isDown(node)) return hasData(service, spec);
    return occupied.has(id) || node.spec?.availability === NodeAvailability.ACTIVE;
  });
}
