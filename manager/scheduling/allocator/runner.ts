import { type ErrorCode, messageOf } from '../../../shared/errors.ts';
import {
  type Network,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
  type Unit,
} from '../../model/loop/loop.ts';
import { taskStatusAction, updateAction } from '../../store/tables.ts';
import type { Change, ChangeBatch } from '../../store/types.ts';
import {
  AllocationFailure,
  allocateNetwork,
  allocateService,
  allocateTask,
  NetworkFull,
  networkNeedsAllocation,
} from './allocate.ts';
import { allocationContext } from './default-pools.ts';
import { growNetwork, needsGrowth } from './growth.ts';
import { Ledger, nothingReleased, type Released } from './ledger.ts';
import { isIngress } from './ports.ts';

/** Maximum numbers of tasks and services that one round allocates, so that it does not block the event loop. */
const TASKS_PER_ROUND = 1000;
const SERVICES_PER_ROUND = 1000;
/** Maximum number of tasks that one round reads without allocating them, at startup or to size a new subnet. */
const READS_PER_ROUND = 4_000;

/** Runs the allocator on the leader until `signal` aborts. */
export function runAllocator(deps: LeaderDeps, signal: AbortSignal): Promise<void> {
  return runLeaderLoop(deps, new Allocator(deps), signal);
}

/**
 * Tracks the objects that need allocation and those whose allocation failed. A failed network or service is retried
 * when a resource that it could use is released. A failed task is retried when its service or one of its networks
 * changes.
 */
class Allocator implements LoopBody {
  readonly name = 'allocator';
  readonly #deps: LeaderDeps;
  #ledger = new Ledger();
  readonly #networks = new Set<string>();
  readonly #services = new Set<string>();
  readonly #tasks = new Set<string>();
  readonly #waitingNetworks = new Set<string>();
  /** Services whose allocation failed, with the reason. */
  readonly #waitingServices = new Map<string, AllocationFailure>();
  readonly #waitingTasks = new Waiting();
  /** Networks that may need a further subnet. */
  readonly #growthCandidates = new Set<string>();
  /** Networks that could not grow, with the reason. They are tried again when the free subnets change. */
  readonly #growthRefusals = new Map<string, string>();
  /** The tasks that existed at startup and that the ledger has not loaded yet. */
  #unloaded: Iterator<Task> | undefined;
  #round = emptyRound();

  constructor(deps: LeaderDeps) {
    this.#deps = deps;
  }

  start(): void {
    const { store } = this.#deps;
    this.#ledger = new Ledger();
    this.#ledger.load(store);
    for (const network of store.all('network')) {
      if (networkNeedsAllocation(network)) this.#networks.add(network.id);
      else this.#growthCandidates.add(network.id);
    }
    for (const service of store.all('service')) this.#services.add(service.id);
    this.#unloaded = [...store.all('task')].values();
  }

  onCommit(batch: ChangeBatch): boolean {
    const released = nothingReleased();
    let dirty = false;
    for (const change of batch.changes) {
      this.#ledger.apply(change, released);
      if (this.#trackChange(change)) dirty = true;
    }
    return this.#retry(released) || dirty;
  }

  decide(): Round {
    this.#round = emptyRound();
    const units: Unit[] = [];
    if (!this.#loadTasks()) return { units, wakeInMs: 0 };
    // The order matters. Services depend on networks and tasks depend on both, and all three can be new in one pass of
    // the allocator.
    const allocatedServices = new Map<string, Service>();
    this.#decideNetworks(units);
    this.#decideServices(units, allocatedServices);
    if (this.#services.size === 0) this.#decideTasks(units, allocatedServices);
    this.#decideGrowth(units);
    this.#saveFormerVips(units);
    return { units, wakeInMs: this.#tasks.size + this.#services.size > 0 ? 0 : undefined };
  }

  committed(wrote: boolean): boolean {
    this.#round = emptyRound();
    return this.#retry(this.#ledger.committed(wrote));
  }

  failed(code: ErrorCode | undefined): void {
    // Unless the write was definitely rejected, it may have been committed.
    const refused = code !== undefined && code !== 'unknown-outcome' && code !== 'internal';
    this.#retry(this.#ledger.failed(!refused));
    for (const id of this.#round.networks) this.#networks.add(id);
    for (const id of this.#round.growing) this.#growthCandidates.add(id);
    for (const id of this.#round.saving) this.#ledger.unsavedFormerVips.add(id);
    for (const id of this.#round.services) this.#services.add(id);
    for (const id of this.#round.tasks) this.#tasks.add(id);
    this.#round = emptyRound();
  }

  // ---- Pending work: queue the objects that need allocation or a retry ----

  /** Loads the next tasks that existed at startup. Returns true once all of them are loaded. */
  #loadTasks(): boolean {
    for (let count = 0; this.#unloaded !== undefined && count < READS_PER_ROUND; count++) {
      const next = this.#unloaded.next();
      if (next.done) this.#unloaded = undefined;
      else if (next.value.networks.length > 0 || isNew(next.value)) {
        // The task may have changed since startup.
        const task = this.#deps.store.get('task', next.value.id);
        if (task === undefined) continue;
        this.#ledger.loadTask(task);
        if (isNew(task)) this.#tasks.add(task.id);
      }
    }
    return this.#unloaded === undefined;
  }

  #trackChange(change: Change): boolean {
    const { store } = this.#deps;
    switch (change.table) {
      case 'network': {
        const { id } = change.object;
        this.#networks.delete(id);
        this.#waitingNetworks.delete(id);
        this.#growthRefusals.delete(id);
        if (change.action === 'remove') return false;
        if (networkNeedsAllocation(change.object)) {
          // Writing the allocation error must not trigger another attempt.
          if (isAllocationErrorUpdate(change)) this.#waitingNetworks.add(id);
          else this.#networks.add(id);
        } else {
          this.#growthCandidates.add(id);
          this.#wakeWaitersOf(id);
        }
        return true;
      }
      case 'service': {
        const { id } = change.object;
        if (change.action === 'remove') {
          this.#services.delete(id);
          this.#waitingServices.delete(id);
        } else if (isAllocationErrorUpdate(change)) {
          return false;
        } else {
          this.#services.add(id);
        }
        for (const task of store.tasksOfService(id)) if (isNew(task)) this.#tasks.add(task.id);
        return true;
      }
      case 'task': {
        const { id } = change.object;
        if (change.action === 'remove' || !isNew(change.object)) {
          this.#tasks.delete(id);
          this.#waitingTasks.delete(id);
          return false;
        }
        if (change.action === 'update' && this.#waitingTasks.has(id)) return false;
        this.#tasks.add(id);
        return true;
      }
      default:
        return false;
    }
  }

  #retry({ networks, ports, subnets }: Released): boolean {
    let woken = false;
    if (subnets) {
      for (const id of this.#waitingNetworks) this.#networks.add(id);
      this.#waitingNetworks.clear();
      woken = this.#retryGrowth() || this.#networks.size > 0;
    }
    if (ports || subnets || networks.size > 0) {
      for (const [id, { networkId }] of this.#waitingServices) {
        if (networkId === undefined ? ports : networks.has(networkId)) {
          this.#services.add(id);
          woken = true;
        }
      }
    }
    for (const networkId of networks) if (this.#wakeTasksOf(networkId)) woken = true;
    return woken;
  }

  #retryGrowth(): boolean {
    for (const id of this.#growthRefusals.keys()) this.#growthCandidates.add(id);
    return this.#growthRefusals.size > 0;
  }

  #wakeWaitersOf(networkId: string): void {
    for (const [id, refusal] of this.#waitingServices) {
      const on = refusal.networkId ?? networkId;
      if (on === networkId) this.#services.add(id);
    }
    this.#wakeTasksOf(networkId);
  }

  #wakeTasksOf(networkId: string): boolean {
    const ids = this.#waitingTasks.take(networkId);
    for (const id of ids) this.#tasks.add(id);
    return ids.length > 0;
  }

  // ---- Allocation rounds: allocate resources for the queued networks, services and tasks ----

  #decideNetworks(units: Unit[]): void {
    const context = this.#networks.size > 0 ? allocationContext(this.#deps.store) : undefined;
    for (const id of this.#networks) {
      this.#networks.delete(id);
      const network = this.#deps.store.get('network', id);
      if (network === undefined || context === undefined) continue;
      if (!networkNeedsAllocation(network)) continue;
      this.#round.networks.push(id);
      const result = this.#guarded('network', id, () =>
        allocateNetwork(this.#ledger, network, context),
      );
      if (result instanceof AllocationFailure) {
        this.#waitingNetworks.add(id);
        if (network.allocationError !== result.message) {
          units.push([networkUpdate({ ...network, allocationError: result.message })]);
        }
      } else if (result !== undefined) {
        units.push([networkUpdate(result)]);
      }
    }
  }

  #decideServices(units: Unit[], allocated: Map<string, Service>): void {
    let examined = 0;
    for (const id of this.#services) {
      if (examined >= SERVICES_PER_ROUND) break;
      examined += 1;
      this.#services.delete(id);
      this.#waitingServices.delete(id);
      const service = this.#deps.store.get('service', id);
      if (service === undefined) continue;
      this.#round.services.push(id);
      let result = this.#guarded('service', id, () => allocateService(this.#ledger, service));
      if (result instanceof NetworkFull) result = this.#growFull(result, units);
      if (result instanceof AllocationFailure) {
        this.#waitingServices.set(id, result);
        if (!(result instanceof NetworkFull) && service.allocationError !== result.message) {
          units.push([updateAction('service', { ...service, allocationError: result.message })]);
        }
      } else if (result !== undefined) {
        units.push([updateAction('service', result)]);
        allocated.set(id, result);
      }
    }
  }

  #decideTasks(units: Unit[], allocated: ReadonlyMap<string, Service>): void {
    const { store, clock } = this.#deps;
    const nowMs = clock.now();
    let examined = 0;
    for (const id of this.#tasks) {
      if (examined >= TASKS_PER_ROUND) break;
      examined += 1;
      this.#tasks.delete(id);
      const task = store.get('task', id);
      if (task === undefined || !isNew(task)) continue;
      this.#round.tasks.push(id);
      const service = allocated.get(task.serviceId) ?? store.get('service', task.serviceId);
      let result = this.#guarded('task', id, () => this.#tryTask(task, service, nowMs));
      if (result instanceof NetworkFull) result = this.#growFull(result, units);
      if (result instanceof AllocationFailure) {
        this.#waitingTasks.add(id, result.networkId);
        const status = task.status;
        if (
          !(result instanceof NetworkFull) &&
          status !== undefined &&
          status.err !== result.message
        ) {
          const atMs = Math.max(nowMs, status.atMs);
          units.push([taskStatusAction(id, { ...status, atMs, err: result.message })]);
        }
      } else if (result !== undefined) {
        units.push([allocationAction(result)]);
      }
    }
  }

  #tryTask(task: Task, service: Service | undefined, nowMs: number): Task | AllocationFailure {
    // The task waits for its service. `#trackChange` requeues it when the service changes.
    const refusal = this.#waitingServices.get(task.serviceId);
    if (refusal !== undefined) return refusal;
    return allocateTask(this.#ledger, task, service, nowMs);
  }

  /** Writes the former VIPs to their networks, for the next leader. All releases since the last round share a write. */
  #saveFormerVips(units: Unit[]): void {
    const { networks, unsavedFormerVips } = this.#ledger;
    for (const id of unsavedFormerVips) {
      // A round can update a network only once. The commit of the new subnet starts another round.
      if (this.#round.growing.has(id)) continue;
      unsavedFormerVips.delete(id);
      const known = networks.get(id);
      if (known === undefined) continue;
      const entries = [...known.families.values()].flatMap(({ formerVips }) => [
        ...formerVips.entries.values(),
      ]);
      this.#round.saving.push(id);
      units.push([networkUpdate({ ...known.network, formerVips: { entries } })]);
    }
  }

  // ---- Growth: add subnets to networks that are running out of addresses ----

  #decideGrowth(units: Unit[]): void {
    for (const id of this.#ledger.takeAllocatedFrom()) {
      if (!this.#growthRefusals.has(id)) this.#growthCandidates.add(id);
    }
    for (const id of this.#growthCandidates) {
      const known = this.#ledger.networks.get(id);
      const before = this.#growthRefusals.get(id);
      this.#growthRefusals.delete(id);
      if (known === undefined || !needsGrowth(known)) continue;
      const refusal = this.#grow(id, units);
      // Update the error messages of the waiting services and tasks.
      if (refusal !== undefined && refusal !== before) this.#wakeWaitersOf(id);
    }
    this.#growthCandidates.clear();
  }

  /**
   * Grows a network that has no free address. Returns `failure` itself if the network is growing, in which case there
   * is no error to report, and the commit of the network triggers a retry.
   */
  #growFull(failure: NetworkFull, units: Unit[]): AllocationFailure {
    const { message, networkId } = failure;
    const refusal = this.#growthRefusals.get(networkId) ?? this.#grow(networkId, units);
    if (refusal === undefined) return failure;
    return new AllocationFailure(`${message}, and it cannot grow because ${refusal}`, networkId);
  }

  /** Adds a subnet to a network, at most once in a round. Returns the reason if that is not possible. */
  #grow(id: string, units: Unit[]): string | undefined {
    const { store } = this.#deps;
    const known = this.#ledger.networks.get(id);
    // A network that this round allocates cannot be updated again until that write is committed.
    const isStored = (store.get('network', id)?.ipam.length ?? 0) > 0;
    if (known === undefined || !isStored || this.#round.growing.has(id)) return undefined;
    const result = growNetwork(
      this.#ledger,
      known,
      this.#demandOn(known.network),
      allocationContext(store),
    );
    if (typeof result === 'string') {
      this.#growthRefusals.set(id, result);
      return result;
    }
    this.#round.growing.add(id);
    units.push([networkUpdate(result)]);
    return undefined;
  }

  /** Estimates the number of tasks that still need an address on a network. */
  #demandOn({ id, spec }: Network): number {
    let demand = this.#waitingTasks.count(id);
    for (const taskId of this.#tasks.values().take(READS_PER_ROUND)) {
      const task = this.#deps.store.get('task', taskId);
      const isAttached = task?.spec?.networks.some(({ target }) => target === id);
      if (isAttached || (spec?.ingress && task?.ports.some(isIngress))) demand += 1;
    }
    return demand;
  }

  /**
   * Converts an exception to an `AllocationFailure`, so that one invalid object cannot block the allocation of all
   * others.
   */
  #guarded<T>(kind: string, id: string, allocate: () => T): T | AllocationFailure {
    try {
      return allocate();
    } catch (error) {
      this.#deps.log.error(`failed to allocate network resources for a ${kind}`, {
        id,
        error: messageOf(error),
      });
      return new AllocationFailure(`network allocation failed: ${messageOf(error)}`);
    }
  }
}

/** Tasks whose allocation failed, indexed by the network that they wait for. */
class Waiting {
  readonly #byNetwork = new Map<string, Set<string>>();
  readonly #networkOf = new Map<string, string>();

  add(taskId: string, networkId = ''): void {
    this.delete(taskId);
    this.#networkOf.set(taskId, networkId);
    const tasks = this.#byNetwork.get(networkId);
    if (tasks === undefined) this.#byNetwork.set(networkId, new Set([taskId]));
    else tasks.add(taskId);
  }

  count(networkId: string): number {
    return this.#byNetwork.get(networkId)?.size ?? 0;
  }

  has(taskId: string): boolean {
    return this.#networkOf.has(taskId);
  }

  delete(taskId: string): void {
    const networkId = this.#networkOf.get(taskId);
    if (networkId === undefined) return;
    this.#networkOf.delete(taskId);
    const tasks = this.#byNetwork.get(networkId);
    tasks?.delete(taskId);
    if (tasks?.size === 0) this.#byNetwork.delete(networkId);
  }

  take(networkId: string): string[] {
    const tasks = [...(this.#byNetwork.get(networkId) ?? [])];
    for (const id of tasks) this.#networkOf.delete(id);
    this.#byNetwork.delete(networkId);
    return tasks;
  }
}

function emptyRound() {
  return {
    networks: [] as string[],
    services: [] as string[],
    tasks: [] as string[],
    growing: new Set<string>(),
    saving: [] as string[],
  };
}

function networkUpdate(network: Network) {
  return updateAction('network', network);
}

function isNew(task: Task): boolean {
  return (task.status?.state ?? TaskState.NEW) === TaskState.NEW && isWanted(task.desiredState);
}

/** Reports whether the change is the allocator's own update of `allocationError`. */
function isAllocationErrorUpdate(change: Change): boolean {
  if (change.table !== 'service' && change.table !== 'network') return false;
  const { object, previous } = change;
  if (previous === undefined || object.allocationError === '') return false;
  return object.allocationError !== previous.allocationError && object.spec === previous.spec;
}

/** A task without addresses and ports changes only its status, which is much smaller to write than the whole task. */
function allocationAction(task: Task): StoreAction {
  const { id, status, networks, ports } = task;
  return status !== undefined && networks.length === 0 && ports.length === 0
    ? taskStatusAction(id, status)
    : updateAction('task', task);
}
