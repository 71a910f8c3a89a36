import { type ErrorCode, messageOf } from '../../shared/errors.ts';
import {
  type Network,
  type Service,
  type Task,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import { type IpAddress, parseIp } from '../../shared/model/network/cidr.ts';
import { destinationsOf } from '../../shared/model/network/host-routes.ts';
import { isWanted } from '../../shared/model/service/task-state.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
  type Unit,
} from '../model/loop.ts';
import { taskStatusAction, updateAction } from '../store/tables.ts';
import type { Change, ChangeBatch } from '../store/types.ts';
import {
  type AllocationContext,
  AllocationFailure,
  allocateNetwork,
  allocateService,
  allocateTask,
  networkNeedsAllocation,
} from './allocate.ts';
import { Ledger, nothingReleased, type Released } from './ledger.ts';

/** Maximum number of tasks that one pass of the allocator handles, so that it does not block the event loop. */
const BATCH_SIZE = 2000;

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
  #round: { networks: string[]; services: string[]; tasks: string[] } = emptyRound();

  constructor(deps: LeaderDeps) {
    this.#deps = deps;
  }

  start(): void {
    const { store } = this.#deps;
    this.#ledger = new Ledger();
    this.#ledger.load(store);
    for (const network of store.all('network')) {
      if (networkNeedsAllocation(network)) this.#networks.add(network.id);
    }
    for (const service of store.all('service')) this.#services.add(service.id);
    for (const task of store.all('task')) if (isNew(task)) this.#tasks.add(task.id);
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
    // The order matters. Services depend on networks and tasks depend on both, and all three can be new in one pass of
    // the allocator.
    const allocatedServices = new Map<string, Service>();
    this.#decideNetworks(units);
    this.#decideServices(units, allocatedServices);
    this.#decideTasks(units, allocatedServices);
    return { units, wakeInMs: this.#tasks.size > 0 ? 0 : undefined };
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
    for (const id of this.#round.services) this.#services.add(id);
    for (const id of this.#round.tasks) this.#tasks.add(id);
    this.#round = emptyRound();
  }

  // ---- Pending work: queue the objects that need allocation or a retry ----

  #trackChange(change: Change): boolean {
    const { store } = this.#deps;
    switch (change.table) {
      case 'network': {
        const { id } = change.object;
        this.#networks.delete(id);
        this.#waitingNetworks.delete(id);
        if (change.action === 'remove') return false;
        if (networkNeedsAllocation(change.object)) {
          // Writing the allocation error must not trigger another attempt.
          if (isAllocationErrorUpdate(change)) this.#waitingNetworks.add(id);
          else this.#networks.add(id);
        } else {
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
      woken = this.#networks.size > 0;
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
    const context = this.#networks.size > 0 ? this.#allocationContext() : undefined;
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
    for (const id of this.#services) {
      this.#services.delete(id);
      this.#waitingServices.delete(id);
      const service = this.#deps.store.get('service', id);
      if (service === undefined) continue;
      this.#round.services.push(id);
      const result = this.#guarded('service', id, () => allocateService(this.#ledger, service));
      if (result instanceof AllocationFailure) {
        this.#waitingServices.set(id, result);
        if (service.allocationError !== result.message) {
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
      if (examined >= BATCH_SIZE) break;
      examined += 1;
      this.#tasks.delete(id);
      const task = store.get('task', id);
      if (task === undefined || !isNew(task)) continue;
      this.#round.tasks.push(id);
      const service = allocated.get(task.serviceId) ?? store.get('service', task.serviceId);
      const result = this.#guarded('task', id, () => this.#tryTask(task, service, nowMs));
      if (result instanceof AllocationFailure) {
        this.#waitingTasks.add(id, result.networkId);
        const status = task.status;
        if (status !== undefined && status.err !== result.message) {
          const atMs = Math.max(nowMs, status.atMs);
          units.push([taskStatusAction(id, { ...status, atMs, err: result.message })]);
        }
      } else if (result !== undefined) {
        units.push([updateAction('task', result)]);
      }
    }
  }

  #tryTask(task: Task, service: Service | undefined, nowMs: number): Task | AllocationFailure {
    // The task waits for its service. `#trackChange` requeues it when the service changes.
    const refusal = this.#waitingServices.get(task.serviceId);
    if (refusal !== undefined) return refusal;
    return allocateTask(this.#ledger, task, service, nowMs);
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

  #allocationContext(): AllocationContext {
    const hostAddresses: IpAddress[] = [];
    for (const node of this.#deps.store.all('node')) {
      for (const text of [node.status?.address, node.description?.dataPathAddress]) {
        const ip = text ? parseIp(text) : undefined;
        if (ip !== undefined) hostAddresses.push(ip);
      }
    }
    const descriptions = [...this.#deps.store.all('node')].flatMap(
      (node) => node.description ?? [],
    );
    // Remove duplicates, because most nodes have the same routes.
    const hostRoutes = destinationsOf({
      routes: [...new Set(descriptions.flatMap(({ routes }) => routes))],
      dnsServers: [...new Set(descriptions.flatMap(({ dnsServers }) => dnsServers))],
    }).map(({ cidr }) => cidr);
    return { cluster: this.#deps.store.cluster(), hostAddresses, hostRoutes };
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
  return { networks: [] as string[], services: [] as string[], tasks: [] as string[] };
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
