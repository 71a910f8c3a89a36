import type { Endpoint, ServiceVip } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import type { AttachedTask } from '../model/facts.ts';
import { type Addressed, addressIn, IPV4, IPV6 } from '../model/family.ts';
import { MultiMap } from '../model/multimap.ts';
import type { NetworkSlice, SliceDiff } from '../model/slice.ts';

/** A service keeps its VIP for its whole lifetime. */
const VIP_TTL_SECONDS = 30;
/** Tasks change often, so this is the lowest TTL that resolvers honor. */
export const TASK_TTL_SECONDS = 3;
const TASKS_PREFIX = 'tasks.';

/** The IPv4 and IPv6 addresses of a name. */
export type Records = Readonly<{ addresses: readonly string[]; ttlSeconds: number }>;

/**
 * The names on one overlay network. The zone has its own indexes, because the slice changes at the start of a
 * reconciliation round, and a name must not resolve before that round has added its route.
 */
export class Zone {
  readonly slice: NetworkSlice;
  #network: Network;
  readonly #vips = new Map<string, ServiceVip>();
  readonly #endpoints = new Map<string, Endpoint>();
  readonly #vipsByName = new MultiMap<ServiceVip>();
  readonly #vipsByAddress = new MultiMap<ServiceVip>();
  readonly #endpointsByName = new MultiMap<Endpoint>();
  readonly #endpointsByAddress = new MultiMap<Endpoint>();
  /** The ready and the starting tasks of each service, by service id and then by address. */
  readonly #ready = new Map<string, MultiMap<Endpoint>>();
  readonly #starting = new Map<string, MultiMap<Endpoint>>();
  #localsByName = new MultiMap<Addressed & Readonly<{ serviceId: string }>>();

  constructor(slice: NetworkSlice, tasks: readonly AttachedTask[]) {
    this.slice = slice;
    this.#network = slice.network;
    for (const serviceId of slice.vips.keys()) this.#updateVip(serviceId);
    for (const taskId of slice.endpoints.keys()) this.#updateEndpoint(taskId);
    this.setLocalTasks(tasks);
  }

  get network(): Network {
    return this.#network;
  }

  /** Applies the changes of the slice. */
  update(diff: SliceDiff | undefined): void {
    this.#network = this.slice.network;
    for (const serviceId of diff?.vips ?? []) this.#updateVip(serviceId);
    for (const taskId of diff?.endpoints ?? []) this.#updateEndpoint(taskId);
  }

  /** The hostnames of local tasks resolve immediately, before a manager announces them. */
  setLocalTasks(tasks: readonly AttachedTask[]): void {
    this.#localsByName = new MultiMap();
    for (const { task, addresses } of tasks) {
      const own = addresses.find(({ networkId }) => networkId === this.#network.id);
      if (own === undefined) continue;
      this.#localsByName.add(task.hostname.toLowerCase(), { ...own, serviceId: task.serviceId });
    }
  }

  /** Returns the stack of a service on this network, also while the tasks of a removed service stop. */
  stackOf(serviceId: string): string | undefined {
    return this.slice.policySubject(serviceId)?.stack;
  }

  /** Reports whether the client's stack defines a lower-case name, although it does not have the name on this network. */
  isReserved(name: string, { task }: AttachedTask): boolean {
    const names = this.slice.policySubject(task.serviceId)?.reservedNames?.names ?? [];
    return names.includes(name) || names.includes(serviceOfTasks(name) ?? '');
  }

  /**
   * Resolves a lower-case name. Service names and aliases take precedence over the names of individual tasks. With
   * `stack`, only the names of that stack count.
   */
  find(name: string, client: AttachedTask, stack?: string): Records | undefined {
    if (name === '') return undefined;
    const named = <T extends Readonly<{ serviceId: string }>>(index: MultiMap<T>, key: string) =>
      [...index.get(key)].filter(
        ({ serviceId }) => stack === undefined || this.stackOf(serviceId) === stack,
      );
    const found = named(this.#vipsByName, name).map(
      (vip) => this.#ownRecords(vip, client) ?? this.#serviceRecords(vip),
    );
    const service = serviceOfTasks(name);
    if (service !== undefined)
      for (const vip of named(this.#vipsByName, service)) found.push(this.#taskRecords(vip));
    if (found.length === 1) return found[0];
    if (found.length > 1) {
      return {
        addresses: unique(found.flatMap(({ addresses }) => addresses)),
        ttlSeconds: Math.min(...found.map(({ ttlSeconds }) => ttlSeconds)),
      };
    }
    const tasks = [...named(this.#endpointsByName, name), ...named(this.#localsByName, name)];
    const addresses = unique(tasks.flatMap(addressesOf));
    return addresses.length === 0 ? undefined : { addresses, ttlSeconds: TASK_TTL_SECONDS };
  }

  /** Returns the id of the service that has an address, or an empty string if a standalone container has it. */
  serviceAt(address: string): string | undefined {
    const [vip] = this.#vipsByAddress.get(address);
    const [endpoint] = this.#endpointsByAddress.get(address);
    return (vip ?? endpoint)?.serviceId;
  }

  /** Returns the qualified name of the task or service that has an address. */
  nameOf(address: string): string | undefined {
    const tasks = [...this.#endpointsByAddress.get(address)].map(({ name }) => name);
    const services = [...this.#vipsByAddress.get(address)].map(({ serviceName }) => serviceName);
    // If an address has several owners, every host returns the same one.
    const name = tasks.sort()[0] ?? services.sort()[0];
    return name === undefined ? undefined : `${name}.${this.#network.spec?.name ?? ''}`;
  }

  /**
   * Returns the records of a service for one of its own tasks, which can bind to that name and reach itself before it is
   * ready. The task's address replaces the VIP. Without a VIP, it is added to the other tasks' addresses.
   */
  #ownRecords(vip: ServiceVip, client: AttachedTask): Records | undefined {
    if (!client.task.resolvesToItself || client.task.serviceId !== vip.serviceId) return undefined;
    const own = client.addresses.find(({ networkId }) => networkId === this.#network.id);
    if (own === undefined) return undefined;
    const others = addressesOf(vip).length === 0 ? this.#taskRecords(vip).addresses : [];
    return { addresses: unique([...addressesOf(own), ...others]), ttlSeconds: TASK_TTL_SECONDS };
  }

  #serviceRecords(vip: ServiceVip): Records {
    const addresses = addressesOf(vip.hasInternalRoute ? { address: vip.address } : vip);
    if (addresses.length === 0) return this.#taskRecords(vip);
    return { addresses, ttlSeconds: VIP_TTL_SECONDS };
  }

  #taskRecords({ serviceId }: ServiceVip): Records {
    // Fall back to starting tasks, because clustered databases discover each other before any of them is ready.
    const tasks = this.#ready.get(serviceId) ?? this.#starting.get(serviceId);
    return { addresses: Array.from(tasks?.keys() ?? []), ttlSeconds: TASK_TTL_SECONDS };
  }

  #updateVip(serviceId: string): void {
    const [before, now] = [this.#vips.get(serviceId), this.slice.vips.get(serviceId)];
    if (before !== undefined) this.#indexVip('delete', before);
    if (now !== undefined) this.#indexVip('add', now);
    if (now === undefined) this.#vips.delete(serviceId);
    else this.#vips.set(serviceId, now);
  }

  #indexVip(action: 'add' | 'delete', vip: ServiceVip): void {
    for (const name of [vip.serviceName, ...vip.aliases]) {
      this.#vipsByName[action](name.toLowerCase(), vip);
    }
    for (const address of addressesOf(vip)) this.#vipsByAddress[action](address, vip);
  }

  #updateEndpoint(taskId: string): void {
    const [before, now] = [this.#endpoints.get(taskId), this.slice.endpoints.get(taskId)];
    if (before !== undefined) this.#indexEndpoint('delete', before);
    if (now !== undefined) this.#indexEndpoint('add', now);
    if (now === undefined) this.#endpoints.delete(taskId);
    else this.#endpoints.set(taskId, now);
  }

  #indexEndpoint(action: 'add' | 'delete', endpoint: Endpoint): void {
    for (const name of [endpoint.name, ...endpoint.hostNames]) {
      this.#endpointsByName[action](name.toLowerCase(), endpoint);
    }
    const addresses = addressesOf(endpoint);
    for (const address of addresses) this.#endpointsByAddress[action](address, endpoint);
    if (!endpoint.ready && !endpoint.starting) return;
    const services = endpoint.ready ? this.#ready : this.#starting;
    const tasks = services.get(endpoint.serviceId) ?? new MultiMap();
    for (const address of addresses) tasks[action](address, endpoint);
    if (tasks.size === 0) services.delete(endpoint.serviceId);
    else services.set(endpoint.serviceId, tasks);
  }
}

/** Returns `web` for `tasks.web`. */
function serviceOfTasks(name: string): string | undefined {
  return name.startsWith(TASKS_PREFIX) ? name.slice(TASKS_PREFIX.length) : undefined;
}

function addressesOf(item: Addressed): string[] {
  const [ipv4, ipv6] = [addressIn(IPV4, item), addressIn(IPV6, item)];
  if (ipv6 === '') return ipv4 === '' ? [] : [ipv4];
  return ipv4 === '' ? [ipv6] : [ipv4, ipv6];
}

function unique(addresses: readonly string[]): string[] {
  return [...new Set(addresses)];
}
