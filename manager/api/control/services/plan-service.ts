import { sleep } from '../../../../shared/clock.ts';
import type {
  PlannedTask,
  PlanServiceRequest,
  PlanServiceResponse,
} from '../../../../shared/gen/shoal/v1/control.ts';
import {
  type Service,
  type Task,
  TaskState,
  UpdateConfig,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../../shared/ids.ts';
import { isPreStart } from '../../../../shared/model/service/pre-start.ts';
import { replicasOf } from '../../../../shared/model/service/replicas.ts';
import { shownDesiredState } from '../../../../shared/model/service/shown-state.ts';
import { slotName } from '../../../../shared/model/service/task-name.ts';
import { newestFirst } from '../../../../shared/model/service/task-order.ts';
import { isOnNode, isTerminal, isWanted } from '../../../../shared/model/service/task-state.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';
import { errorFields } from '../../../../shared/reasons/write.ts';
import { invalid } from '../../../model/errors.ts';
import { displayName } from '../../../model/find.ts';
import { isUpdating, updatePolicyOf } from '../../../model/services/service-policy.ts';
import type { ClusterContext, TaskLifetime } from '../../../scheduling/orchestrator/context.ts';
import { stateOf } from '../../../scheduling/orchestrator/draft.ts';
import { reconcileService } from '../../../scheduling/orchestrator/reconcile.ts';
import { groupOf } from '../../../scheduling/scheduler/group.ts';
import { Mirror } from '../../../scheduling/scheduler/mirror.ts';
import { StoreOccupancy } from '../../../scheduling/scheduler/occupancy.ts';
import { type Group, plan } from '../../../scheduling/scheduler/plan.ts';
import { preempt } from '../../../scheduling/scheduler/preempt.ts';
import { queueKey } from '../../../scheduling/scheduler/queue.ts';
import { taskStatusAction, updateAction } from '../../../store/tables.ts';
import { evaluate, type TransactionBase } from '../../../store/transaction.ts';
import type { ReadView, TableName, Tables } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';
import type { InScope } from '../ingress/routes.ts';
import { rehearsedStorage } from './plan-storage.ts';
import { createService, updateService } from './services.ts';

const MAX_TASKS = 1000;
/**
 * Updates of more tasks than this are simulated in `LARGE_STEPS` batches. The resulting placement is nearly the same.
 */
const EXACT_TASKS = 25;
const LARGE_STEPS = 5;
const MAX_ROUNDS = 1000;
/** Maximum number of node evaluations when searching for tasks to preempt. */
const MAX_EVALUATIONS = 100_000;
/** Above this number of tasks, the dry run yields to the event loop between its simulated scheduling rounds. */
const TASKS_WITHOUT_PAUSE = 1000;

/**
 * Predicts how creating or updating a service would affect its tasks, without writing anything. Runs the real
 * validation, orchestrator and scheduler on a copy of the state in which tasks start and stop instantly.
 */
export async function planService(
  deps: ControlDeps,
  { change }: PlanServiceRequest,
  signal?: AbortSignal,
  inScope?: InScope,
): Promise<PlanServiceResponse> {
  const { store, clock, random } = deps;
  const actions: StoreAction[] = [];
  const writer = {
    write: async (written: readonly StoreAction[]) => {
      actions.push(...written);
      return store.index;
    },
  };
  const object = change?.value.object?.kind;
  if (change === undefined || object?.$case !== 'service') {
    throw invalid('a service spec is required to compute a plan');
  }
  const { spec } = object.value;
  if (change.$case === 'create') {
    if (spec === undefined) throw invalid('the service spec is missing');
    await createService({ ...deps, writer }, spec, signal, inScope);
  } else {
    const { id, version, rollback, registryAuthFrom, removeAutoscale = false } = change.value;
    const options = { version, rollback, registryAuthFrom, removeAutoscale, inScope };
    await updateService({ ...deps, writer }, id, spec, options, signal);
  }
  const rehearsal = new DryRun(store, clock.now(), () => newId(random));
  rehearsal.write(actions);
  return await rehearsal.run(() => sleep(clock, 1, signal));
}

/** A view of the current cluster in which the tasks of one service are simulated. */
class DryRun implements TransactionBase {
  readonly #view: ReadView;
  readonly #mirror = new Mirror();
  readonly #newId: () => string;
  readonly #lifetimes = new Map<string, TaskLifetime>();
  readonly #occupancy: StoreOccupancy;
  readonly #preempted: PlannedTask[] = [];
  #nowMs: number;
  #index: number;
  #service: Service | undefined;
  #tasks = new Map<string, Task>();

  constructor(view: ReadView, nowMs: number, createId: () => string) {
    this.#view = view;
    this.#nowMs = nowMs;
    this.#index = view.index;
    this.#newId = createId;
    this.#mirror.load(view, nowMs);
    this.#occupancy = new StoreOccupancy(view, this.#mirror);
  }

  get<K extends TableName>(table: K, id: string): Tables[K] | undefined {
    if (table === 'task') return this.#tasks.get(id) as Tables[K] | undefined;
    if (table === 'service' && id === this.#service?.id) return this.#service as Tables[K];
    return this.#view.get(table, id);
  }

  count(table: TableName): number {
    return this.#view.count(table);
  }

  idOfName(table: TableName, name: string): string | undefined {
    return this.#view.byName(table, name)?.id;
  }

  write(actions: readonly StoreAction[]): boolean {
    this.#index += 1;
    const transaction = { id: '', atMs: this.#nowMs, actions: [...actions] };
    const result = evaluate(this, transaction, this.#index);
    if (result.kind === 'rejected') throw invalid(result.message);
    for (const change of result.changes) {
      if (change.table === 'service') {
        this.#service = change.object;
      } else if (change.table === 'task') {
        if (change.action === 'remove') this.#tasks.delete(change.object.id);
        else this.#tasks.set(change.object.id, change.object);
      }
      this.#mirror.apply(change, this.#nowMs);
    }
    return result.changes.length > 0;
  }

  async run(pause: () => Promise<void>): Promise<PlanServiceResponse> {
    const service = this.#service;
    if (service === undefined) throw invalid('nothing would change');
    this.#tasks = new Map([...this.#view.tasksOfService(service.id)].map((one) => [one.id, one]));
    const before = this.#bySlot();
    this.#service = inLargeSteps(service);
    for (let round = 0; round < MAX_ROUNDS; round++) {
      if (this.#tasks.size > TASKS_WITHOUT_PAUSE) await pause();
      const { units, wakeAtMs } = reconcileService(
        service.id,
        this.#service,
        this.#tasks.values(),
        this.#context(),
      );
      const isChanged = [this.write(units.flat()), this.#place(), this.#apply()].includes(true);
      if (isChanged) continue;
      if (wakeAtMs === undefined || !isUpdating(this.#service)) break;
      this.#nowMs = Math.max(wakeAtMs, this.#nowMs + 1);
    }
    return this.#compare(before);
  }

  #storage() {
    return rehearsedStorage(this.#view, this.#service?.id ?? '', [...this.#tasks.values()]);
  }

  #context(): ClusterContext {
    const spec = this.#view.cluster()?.spec;
    return {
      view: this.#view,
      nowMs: this.#nowMs,
      historyLimit: 1,
      defaultLogDriver: spec?.defaultLogDriver,
      node: (id) => this.#view.get('node', id),
      nodes: () => this.#view.all('node'),
      storage: this.#storage(),
      mayReplaceAtMs: () => 0,
      downSinceMs: () => undefined,
      adjust: (atMs) => Math.min(atMs, this.#nowMs),
      leadingSinceMs: 0,
      downForMs: () => Number.POSITIVE_INFINITY,
      lifetime: (id) => this.#lifetimes.get(id),
      newId: this.#newId,
    };
  }

  /** Schedules all pending tasks. Allocation is skipped, because the scheduler does not use its results. */
  #place(): boolean {
    const waiting = new Map<string, [Task, ...Task[]]>();
    for (const task of this.#tasks.values()) {
      if (!isWanted(task.desiredState) || stateOf(task) >= TaskState.ASSIGNED) continue;
      const key = queueKey(task);
      const group = waiting.get(key);
      if (group === undefined) waiting.set(key, [task]);
      else group.push(task);
    }
    const groups = [...waiting.values()].map((tasks) => {
      const group = groupOf(this.#view, this.#mirror, tasks, this.#service);
      return group.storage === undefined ? group : { ...group, storage: this.#storage() };
    });
    const decisions = plan(this.#mirror, groups);
    const isStuck = decisions.length > 0 && decisions.every(({ kind }) => kind === 'wait');
    if (isStuck && this.#preempt(groups)) return true;
    const actions = decisions.flatMap((decision) => {
      const { task } = decision;
      if (decision.kind === 'assign') {
        const status = statusOf(task, TaskState.ASSIGNED, this.#nowMs);
        return [updateAction('task', { ...task, nodeId: decision.nodeId, status })];
      }
      if (task.status?.err === decision.err) return [];
      const status = {
        ...statusOf(task, TaskState.PENDING, this.#nowMs),
        ...errorFields(decision.reason),
      };
      return [taskStatusAction(task.id, status)];
    });
    return actions.length > 0 && this.write(actions);
  }

  /** Preempts tasks to free capacity. In the simulation, preempted tasks disappear immediately. */
  #preempt(groups: readonly Group[]): boolean {
    if (!this.#mirror.hasPriorities) return false;
    const { victims } = preempt(this.#mirror, this.#occupancy, groups, MAX_EVALUATIONS);
    for (const { victim, reason } of victims) {
      this.#occupancy.stopped(victim);
      const change = { action: 'remove', table: 'task', object: victim, previous: victim } as const;
      this.#mirror.apply(change, this.#nowMs);
      this.#preempted.push({
        name: slotName(victim),
        from: this.#hostOf(victim),
        to: '',
        reason: reasonText(reason),
      });
    }
    return victims.length > 0;
  }

  /** Simulates the agents by moving every assigned task to its desired state. */
  #apply(): boolean {
    const actions: StoreAction[] = [];
    for (const task of this.#tasks.values()) {
      if (!isOnNode(task)) continue;
      const wanted = isPreStart(task) ? shownDesiredState(task) : task.desiredState;
      const state = isWanted(task.desiredState) ? wanted : TaskState.SHUTDOWN;
      if (stateOf(task) >= state) continue;
      actions.push(taskStatusAction(task.id, statusOf(task, state, this.#nowMs)));
      this.#lifetimes.set(task.id, { runningSinceMs: this.#nowMs });
    }
    return actions.length > 0 && this.write(actions);
  }

  /** Returns the newest task of each slot that is neither stopping nor terminated. */
  #bySlot(): Map<string, Task> {
    const found = new Map<string, Task>();
    for (const task of this.#tasks.values()) {
      if (!isWanted(task.desiredState) || isTerminal(stateOf(task)) || isPreStart(task)) continue;
      const name = slotName(task);
      const other = found.get(name);
      if (other === undefined || newestFirst(task, other) < 0) found.set(name, task);
    }
    return found;
  }

  #compare(before: ReadonlyMap<string, Task>): PlanServiceResponse {
    const after = this.#bySlot();
    const names = [...new Set([...before.keys(), ...after.keys()])];
    const slotOf = (name: string) => (after.get(name) ?? before.get(name))?.slot ?? 0;
    const changed = names
      .filter((name) => before.get(name)?.id !== after.get(name)?.id)
      .sort((a, b) => slotOf(a) - slotOf(b) || (a < b ? -1 : 1));
    const tasks = changed.slice(0, MAX_TASKS).map((name): PlannedTask => {
      const next = after.get(name);
      return {
        name,
        from: this.#hostOf(before.get(name)),
        to: this.#hostOf(next),
        reason: next?.status?.err ?? '',
      };
    });
    const service = this.#service;
    const { state = '', message = '' } = service?.updateStatus ?? {};
    return {
      serviceName: service?.spec?.name ?? '',
      tasks,
      moreTasks: changed.length - tasks.length,
      kept: names.length - changed.length,
      displaced: this.#preempted.slice(0, MAX_TASKS),
      note: state === '' || state.endsWith('completed') ? '' : message,
    };
  }

  #hostOf(task: Task | undefined): string {
    if (task === undefined || stateOf(task) < TaskState.ASSIGNED) return '';
    const node = this.#view.get('node', task.nodeId);
    return node === undefined ? task.nodeId : displayName('node', node) || node.id;
  }
}

function statusOf(task: Task, state: TaskState, nowMs: number): NonNullable<Task['status']> {
  const base = { container: undefined, ports: [], message: '' };
  const atMs = Math.max(nowMs, task.status?.atMs ?? 0);
  return { ...base, ...task.status, atMs, state, err: '', healthy: state === TaskState.RUNNING };
}

function inLargeSteps(service: Service): Service {
  const { spec } = service;
  if (spec === undefined || service.updateStatus === undefined) return service;
  const isRollback = service.updateStatus.state === 'rollback_started';
  const { parallelism } = updatePolicyOf(service, isRollback);
  const replicas = replicasOf(spec) ?? 0;
  const step = Math.ceil(replicas / LARGE_STEPS);
  if (replicas <= EXACT_TASKS || parallelism === 0 || parallelism >= step) return service;
  const field = isRollback ? 'rollback' : 'update';
  const config = { ...UpdateConfig.fromPartial({}), ...spec[field], parallelism: step };
  return { ...service, spec: { ...spec, [field]: config } };
}
