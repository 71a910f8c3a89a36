import { ShoalError } from '../../../shared/errors.ts';
import type { Network, PortConfig } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { destinationsOf, type HostRoutes } from '../../../shared/model/network/host-routes.ts';
import { addressesOverlap, hostAddressesOf } from '../../../shared/model/network/port-address.ts';
import { portKey } from '../../../shared/model/network/port-key.ts';
import { ReasonError } from '../../../shared/reasons/error.ts';
import type { PortReservation, PortReserver } from '../kernel/ports.ts';
import type { NamespaceState } from '../kernel/state.ts';
import type { AttachedTask, EgressLink, HostPort, LocalLink } from '../model/facts.ts';
import { egressLink } from '../model/names.ts';
import type { NetworkSlice } from '../model/slice.ts';
import type { LocalTask, TaskNetworking } from '../model/types.ts';
import { type AddressPort, type AddressPortRequest, reserveAddressPort } from './address-ports.ts';
import {
  type ContainerPlan,
  freeEgressAddress,
  planContainer,
  portAddresses,
  taskNetworkingOf,
} from './local.ts';

export type Waiter = {
  resolve: (networking: TaskNetworking) => void;
  reject: (error: unknown) => void;
};

export type Entry = {
  task: LocalTask;
  /** `attaching` until the task is first attached. `broken` if its attachment could not be repaired. */
  state: 'attaching' | 'attached' | 'broken';
  /** Resolves with the reason when the state becomes `broken`. */
  broken: PromiseWithResolvers<string>;
  waiters: Set<Waiter>;
  failures: number;
  plan?: ContainerPlan;
  networking?: TaskNetworking;
  egressAddress?: string;
  held: PortReservation[];
  /** Host-mode ports with dynamic port numbers filled in. Undefined until the ports are reserved. */
  hostPorts: readonly PortConfig[] | undefined;
  /** The reservations of those entries of `hostPorts` that have a host address. */
  addressPorts: Map<PortConfig, AddressPort>;
};

/** The external state that a task's network attachment depends on. */
export type AttachContext = Readonly<{
  slices: readonly NetworkSlice[];
  mtu: number;
  /** The host's kernel state, which shows the addresses that a previous shoald process assigned. */
  host: NamespaceState | undefined;
  /**
   * Returns the port forwardings that exist in the kernel, which are the entries of the nftables map `ports` in all
   * namespaces.
   */
  boundPorts: () => Iterable<readonly [string, string]>;
}>;

export type TaskTableDeps = Readonly<{
  ports: PortReserver;
  log: Log;
  egressPool: string;
  hostRoutes?: () => Promise<HostRoutes>;
  netnsDir: string;
}>;

/** Tracks this host's tasks with their interfaces, egress addresses and reserved ports. */
export class TaskTable {
  readonly #deps: TaskTableDeps;
  readonly #entries = new Map<string, Entry>();
  /** Tasks whose requests and connections are counted. */
  counted: ReadonlySet<string> = new Set();

  constructor(deps: TaskTableDeps) {
    this.#deps = deps;
  }

  get(taskId: string): Entry | undefined {
    return this.#entries.get(taskId);
  }

  has(taskId: string): boolean {
    return this.#entries.has(taskId);
  }

  ids(): string[] {
    return [...this.#entries.keys()];
  }

  all(): Entry[] {
    return [...this.#entries.values()];
  }

  add(task: LocalTask, state: 'attaching' | 'attached'): Entry {
    const entry: Entry = {
      task,
      state,
      broken: Promise.withResolvers(),
      waiters: new Set(),
      failures: 0,
      held: [],
      hostPorts: undefined,
      addressPorts: new Map(),
    };
    this.#entries.set(task.taskId, entry);
    return entry;
  }

  delete(taskId: string): void {
    this.#entries.delete(taskId);
  }

  /** Returns the IDs of the networks that have a local task. */
  usedNetworks(): Set<string> {
    return new Set(
      this.all().flatMap(({ task }) => task.attachments.map(({ networkId }) => networkId)),
    );
  }

  /**
   * Plans a task's interfaces and reserves its ports. Throws `failed-precondition` if a port is in use or a network
   * cannot be attached, and `resource-exhausted` if no egress address is free.
   */
  async plan(entry: Entry, context: AttachContext): Promise<void> {
    const { task } = entry;
    if (task.attachments.length === 0 || task.isBridged) {
      const routes = this.#deps.hostRoutes && (await this.#deps.hostRoutes());
      entry.egressAddress ??= this.#egressAddress(task.taskId, context.host, routes);
    }
    const networks = new Map<string, Network>();
    for (const { network } of context.slices) networks.set(network.id, network);
    const plan = planContainer(task, networks, context.mtu, entry.egressAddress);
    const hostPorts = entry.hostPorts ?? (await this.#reservePorts(entry, plan, context));
    entry.hostPorts = hostPorts;
    entry.plan = plan;
    entry.networking = taskNetworkingOf(
      plan,
      `${this.#deps.netnsDir}/${plan.namespace}`,
      hostPorts,
    );
  }

  /** Returns the task links that exist in a network's namespace. */
  localLinks(networkId: string, exists: (link: ContainerPlan['interfaces'][number]) => boolean) {
    const links: LocalLink[] = [];
    for (const { task, plan, state } of this.#entries.values()) {
      const link = plan?.interfaces.find((candidate) => candidate.networkId === networkId);
      if (link?.peerNamespace === undefined || state === 'broken' || !exists(link)) continue;
      const { taskId, serviceId } = task;
      const counted = this.counted.has(taskId);
      const { address, address6, peer } = link;
      const others = plan?.interfaces.filter((other) => other !== link) ?? [];
      // The ingress network must not give outbound access to a task whose own networks are all internal.
      const isInboundOnly = link.isIngress && task.hasPassiveIngress && plan?.gateway === undefined;
      links.push({
        ...{ taskId, serviceId, address, address6, link: peer, counted, others },
        ...(isInboundOnly && { isInboundOnly }),
        ...(task.diverted && { diverted: task.diverted }),
      });
    }
    return links;
  }

  egressLinks(exists: (link: ContainerPlan['interfaces'][number]) => boolean): EgressLink[] {
    const links: EgressLink[] = [];
    for (const { task, plan, state } of this.#entries.values()) {
      const link = plan?.interfaces.find(({ peerNamespace }) => peerNamespace === undefined);
      if (link === undefined) continue;
      if (state === 'broken' || !exists(link)) continue;
      const { taskId } = task;
      links.push({ taskId, address: link.address, counted: this.counted.has(taskId) });
    }
    return links;
  }

  unplannedLinks(): Set<string> {
    const waiting = this.all().filter(({ task, plan }) => task.isBridged && plan === undefined);
    return new Set(waiting.map(({ task }) => egressLink(task.taskId)));
  }

  /** Returns the host-mode ports. `ingressPorts` has keys such as `tcp 80`. */
  hostPorts(ingressPorts: Pick<ReadonlySet<string>, 'has'>): HostPort[] {
    const ports: HostPort[] = [];
    for (const { plan, hostPorts, addressPorts } of this.#entries.values()) {
      if (plan === undefined || plan.interfaces.length === 0) continue;
      const wanted = portAddresses(plan);
      // The IPv4 and IPv6 target addresses can be on different networks, so check each interface.
      for (const { networkId, ...link } of plan.interfaces) {
        const address = link.address === wanted.address ? link.address : '';
        const address6 = link.address6 === wanted.address6 ? link.address6 : undefined;
        if (address === '' && address6 === undefined) continue;
        for (const port of hostPorts ?? []) {
          const { protocol, publishedPort: published, targetPort: target } = port;
          const bound = addressPorts.get(port);
          if (bound === undefined) {
            ports.push({ networkId, protocol, published, address, address6, target });
            continue;
          }
          // An ingress port that was given the transit port's number later must not lead to this task.
          if (ingressPorts.has(`${protocol} ${bound.transit}`)) continue;
          const { transit, binding } = bound;
          ports.push({ networkId, protocol, published: transit, address, target, binding });
        }
      }
    }
    return ports;
  }

  attached(): AttachedTask[] {
    return this.all().flatMap(({ task, plan }) => {
      if (plan === undefined) return [];
      const addresses = plan.interfaces.map(({ networkId, address, address6 }) => ({
        networkId,
        address,
        address6,
      }));
      return [{ task, addresses }];
    });
  }

  /**
   * Returns a container's egress address. An existing route to its link determines the address. Otherwise, a free one
   * is allocated.
   */
  #egressAddress(
    taskId: string,
    host: NamespaceState | undefined,
    routes: HostRoutes | undefined,
  ): string {
    const { egressPool } = this.#deps;
    const taken = new Set<string>();
    for (const [key, value] of host?.routes ?? []) {
      const address = key.slice('main '.length);
      if (value === `dev ${egressLink(taskId)} scope link`) return address;
      taken.add(address);
    }
    for (const { egressAddress } of this.#entries.values()) {
      if (egressAddress !== undefined) taken.add(egressAddress);
    }
    const avoided = routes === undefined ? [] : destinationsOf(routes).map(({ cidr }) => cidr);
    // If routes cover the whole pool, avoid at least the single addresses, which include the DNS servers.
    const single = avoided.filter(({ prefix }) => prefix === 32);
    const address =
      freeEgressAddress(egressPool, taken, avoided) ?? freeEgressAddress(egressPool, taken, single);
    if (address !== undefined) return address;
    throw new ShoalError(
      'resource-exhausted',
      `all addresses of the egress pool ${egressPool} are in use on this host: set a larger "task-address-pool"`,
    );
  }

  async #reservePorts(
    entry: Entry,
    plan: ContainerPlan,
    context: AttachContext,
  ): Promise<readonly PortConfig[]> {
    const { ports, log } = this.#deps;
    const { address } = portAddresses(plan);
    const held: PortConfig[] = [];
    // Several published ports can have the same target port, so each existing binding must be matched only once.
    const claimedPorts = new Set(entry.task.hostPorts.map(({ publishedPort }) => publishedPort));
    try {
      for (const port of entry.task.hostPorts) {
        const protocol = port.protocol || 'tcp';
        const target = `${address} . ${port.targetPort}`;
        const known = boundPort(context.boundPorts(), protocol, target, claimedPorts);
        const [hostAddress] = hostAddressesOf(port);
        const wanted = port.publishedPort || (hostAddress === undefined && known) || 0;
        const taken = `port ${wanted}/${protocol} is already in use on this host`;
        if (
          wanted !== 0 &&
          this.#isPublished({ ...port, protocol, publishedPort: wanted }, entry, context.slices)
        ) {
          throw portTaken(taken);
        }
        if (hostAddress !== undefined) {
          const request = {
            protocol,
            address: hostAddress,
            published: wanted,
            knownTransit: known,
          };
          const bound = await this.#reserveAddressPort(entry, request);
          const reserved = { ...port, protocol, publishedPort: bound.published };
          claimedPorts.add(bound.transit);
          entry.addressPorts.set(reserved, bound);
          held.push(reserved);
          continue;
        }
        const hold = await ports.hold(protocol, wanted);
        if (hold !== undefined) entry.held.push(hold);
        else if (entry.state === 'attaching') throw portTaken(taken);
        else
          log.warn('the published port of a running task is in use by another process', {
            port: wanted,
          });
        claimedPorts.add(hold?.port ?? wanted);
        held.push({ ...port, protocol, publishedPort: hold?.port ?? wanted });
      }
    } catch (error) {
      await release(entry);
      throw error;
    }
    return held;
  }

  async #reserveAddressPort(entry: Entry, request: AddressPortRequest): Promise<AddressPort> {
    const bound = await reserveAddressPort(this.#deps.ports, request, entry.held);
    if (bound.problem === undefined) return bound;
    if (entry.state === 'attaching') throw portTaken(bound.problem);
    this.#deps.log.warn('failed to reserve the published port of a running task', {
      error: bound.problem,
    });
    return bound;
  }

  /** Reports whether another task or an ingress-mode service publishes the port. */
  #isPublished(port: PortConfig, except: Entry, slices: readonly NetworkSlice[]): boolean {
    const same = (other: PortConfig) => portKey(other) === portKey(port);
    const conflicts = (other: PortConfig) => same(other) && addressesOverlap(port, other);
    for (const entry of this.#entries.values()) {
      if (entry !== except && entry.hostPorts?.some(conflicts)) return true;
    }
    return slices.some(
      ({ isIngress, vips }) =>
        isIngress &&
        [...vips.values()].some(
          ({ ports, loopback }) =>
            ports.some((other) => other.publishMode !== 'host' && same(other)) ||
            loopback?.ports.some(same),
        ),
    );
  }
}

export function markBroken(entry: Entry, problem: string): void {
  entry.state = 'broken';
  entry.broken.resolve(problem);
}

export function rejectAll(entry: Entry, error: unknown): void {
  for (const waiter of entry.waiters) waiter.reject(error);
  entry.waiters.clear();
}

export async function release(entry: Entry): Promise<void> {
  const held = entry.held.splice(0);
  await Promise.all(held.map((port) => port.release()));
}

/** Returns a published port that the kernel already forwards to `target`, excluding the ports in `claimedPorts`. */
function boundPort(
  bound: Iterable<readonly [string, string]>,
  protocol: string,
  target: string,
  claimedPorts: ReadonlySet<number>,
): number | undefined {
  const prefix = `${protocol} . `;
  for (const [key, value] of bound) {
    if (value !== target || !key.startsWith(prefix)) continue;
    const port = Number(key.slice(prefix.length));
    if (!claimedPorts.has(port)) return port;
  }
  return undefined;
}

/** The process that holds a port can exit, and another node may have the port free. */
function portTaken(text: string): ShoalError {
  return new ReasonError('failed-precondition', { code: 'setup-delayed', text });
}
