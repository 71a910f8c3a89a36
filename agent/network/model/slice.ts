import type { Endpoint, ServiceVip } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import { addressIn, IPV4 } from './family.ts';
import { MultiMap } from './multimap.ts';

/** The ids of the items of one network that have changed. */
export class SliceDiff {
  /** Services whose `ServiceVip` was added, changed or removed. */
  readonly vips = new Set<string>();
  /** Tasks whose `Endpoint` was added, changed or removed. */
  readonly endpoints = new Set<string>();
  /** The last state of the endpoints that were removed, by task id. */
  readonly removed = new Map<string, Endpoint>();
  /** Services whose backends may have changed. */
  readonly backends = new Set<string>();
  /** Nodes that have gained their first endpoint or lost their last one. */
  readonly nodes = new Set<string>();
}

/** One overlay network with its service VIPs and task endpoints. `ViewIndex` updates it in place. */
export class NetworkSlice {
  network: Network;
  readonly #vips = new Map<string, ServiceVip>();
  readonly #endpoints = new Map<string, Endpoint>();
  readonly #byService = new MultiMap<Endpoint>();
  readonly #byNode = new MultiMap<Endpoint>();
  /**
   * Removed services whose tasks are still stopping. Until those tasks are gone, the services' network policies and
   * their access to other services still apply.
   */
  readonly #ending = new Map<string, ServiceVip>();
  /** Ids of the current and ending services that have a network policy. */
  readonly #guarded = new Set<string>();
  readonly #held = new Map<string, ServiceVip>();
  #wasGuarded = false;
  #diff = new SliceDiff();

  constructor(network: Network) {
    this.network = network;
  }

  /** Keyed by service id. */
  get vips(): ReadonlyMap<string, ServiceVip> {
    return this.#vips;
  }

  /** Keyed by task id. */
  get endpoints(): ReadonlyMap<string, Endpoint> {
    return this.#endpoints;
  }

  /** The services that have no ready backend and hold connections until one starts, by service id. */
  get held(): ReadonlyMap<string, ServiceVip> {
    return this.#held;
  }

  get isIngress(): boolean {
    return this.network.spec?.ingress === true;
  }

  /** Whether any service on this network restricts which services can connect to it. */
  get isGuarded(): boolean {
    return this.#guarded.size > 0 && !this.isIngress;
  }

  /** Returns a service for evaluating network policies, even if it has been removed and its tasks are stopping. */
  policySubject(serviceId: string): ServiceVip | undefined {
    return this.#vips.get(serviceId) ?? this.#ending.get(serviceId);
  }

  /** Returns the ids of the services that have endpoints. */
  servicesWithEndpoints(): Iterable<string> {
    return this.#byService.keys();
  }

  endpointsOf(serviceId: string): Iterable<Endpoint> {
    return this.#byService.get(serviceId);
  }

  /** Returns the ids of the nodes that have endpoints. */
  nodes(): Iterable<string> {
    return this.#byNode.keys();
  }

  hasNode(nodeId: string): boolean {
    return this.#byNode.has(nodeId);
  }

  endpointsOn(nodeId: string): Iterable<Endpoint> {
    return this.#byNode.get(nodeId);
  }

  addVip(vip: ServiceVip): void {
    this.#vips.set(vip.serviceId, vip);
    this.#ending.delete(vip.serviceId);
    this.#diff.vips.add(vip.serviceId);
  }

  removeVip(vip: ServiceVip): void {
    this.#vips.delete(vip.serviceId);
    this.#ending.set(vip.serviceId, vip);
    this.#diff.vips.add(vip.serviceId);
  }

  addEndpoint(endpoint: Endpoint): void {
    const { taskId, serviceId, nodeId } = endpoint;
    if (!this.#byNode.has(nodeId)) this.#diff.nodes.add(nodeId);
    this.#endpoints.set(taskId, endpoint);
    this.#diff.removed.delete(taskId);
    this.#byService.add(serviceId, endpoint);
    this.#byNode.add(nodeId, endpoint);
    this.#noteEndpoint(endpoint);
  }

  removeEndpoint(endpoint: Endpoint): void {
    const { taskId, serviceId, nodeId } = endpoint;
    this.#endpoints.delete(taskId);
    this.#diff.removed.set(taskId, endpoint);
    this.#byService.delete(serviceId, endpoint);
    this.#byNode.delete(nodeId, endpoint);
    if (!this.#byNode.has(nodeId)) this.#diff.nodes.add(nodeId);
    this.#noteEndpoint(endpoint);
  }

  /** Completes a batch of additions and removals, and returns what the batch has changed. */
  commit(): SliceDiff {
    const diff = this.#diff;
    this.#diff = new SliceDiff();
    for (const serviceId of this.#ending.keys()) {
      if (this.#wasGuarded && this.#byService.has(serviceId)) continue;
      this.#ending.delete(serviceId);
      diff.vips.add(serviceId);
    }
    for (const serviceId of diff.vips) {
      if (this.policySubject(serviceId)?.allowFrom === undefined) this.#guarded.delete(serviceId);
      else this.#guarded.add(serviceId);
    }
    for (const serviceId of [...diff.vips, ...diff.backends]) {
      const vip = this.#vips.get(serviceId);
      if (vip?.hold && !this.#hasBackend(serviceId)) this.#held.set(serviceId, vip);
      else this.#held.delete(serviceId);
    }
    this.#wasGuarded = this.isGuarded;
    return diff;
  }

  #noteEndpoint({ taskId, serviceId, ready, starting }: Endpoint): void {
    this.#diff.endpoints.add(taskId);
    if (ready || (starting && this.#vips.get(serviceId)?.reachesStarting))
      this.#diff.backends.add(serviceId);
  }

  #hasBackend(serviceId: string): boolean {
    for (const endpoint of this.#byService.get(serviceId)) {
      if (endpoint.ready && addressIn(IPV4, endpoint) !== '') return true;
    }
    return false;
  }
}
