import type { AssignmentChange, Endpoint } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type {
  HostCertificate,
  HttpIngressSettings,
  ServiceRoutes,
} from '../../../shared/gen/shoal/v1/ingress.ts';
import { isInternal } from '../../../shared/model/http/internal-routes.ts';
import { parseKey } from '../../../shared/topics/keys.ts';
import { isIpv4 } from '../../network/model/names.ts';
import type { Diversions } from '../../network/proxy/attachment.ts';
import { LOCAL_TASKS, type ProxiedService, type ProxyUpdate } from '../../network/proxy/types.ts';
import { idOf, kindOf, valueOfKind } from '../task/assignment-set.ts';
import { withoutAvoided } from './backends.ts';

/** An item and the revision from which the kernel needs to have it. */
type Dated<T> = Readonly<{ value: T; since: number }>;

/** An update, and the revision that the kernel must have applied before the proxy can reach its backends. */
export type PendingUpdate = Readonly<{
  update: ProxyUpdate;
  diversions: Diversions;
  kernelRevision: number;
}>;

/** This node, and the source addresses with which its tasks connect to the host. */
export type LocalNode = Readonly<{ nodeId: string; localRange: string }>;

/** A map that records which keys have changed. */
class TrackedMap<V> {
  readonly values = new Map<string, V>();
  readonly changed = new Set<string>();

  set(key: string, value: V | undefined): void {
    if (value === undefined) this.values.delete(key);
    else this.values.set(key, value);
    this.changed.add(key);
  }

  /** Returns the changed entries, or all entries, and starts a new record. */
  take(isComplete: boolean): Map<string, V | undefined> {
    const keys = [...(isComplete ? this.values.keys() : this.changed)];
    this.changed.clear();
    return new Map(keys.map((key) => [key, this.values.get(key)]));
  }
}

/** Converts a node's assignments into updates for its proxy. The cost of an update depends only on what has changed. */
export class RouteTable {
  /** The ID of the ingress network. */
  readonly networkId: string;
  readonly #routes = new TrackedMap<Dated<ServiceRoutes>>();
  readonly #certificates = new TrackedMap<HostCertificate>();
  readonly #challenges = new TrackedMap<string>();
  /** Service IDs by task ID. */
  readonly #serviceOf = new Map<string, string>();
  /** The endpoints on the ingress network, by service ID and task ID. */
  readonly #endpoints = new Map<string, Map<string, Dated<Endpoint>>>();
  readonly #node: LocalNode;
  /** The underlay addresses of the nodes, by ID. */
  readonly #hosts = new Map<string, string>();
  /** The endpoints of this node's tasks on other networks, by key. */
  readonly #local = new Map<string, Endpoint>();
  /** The IDs of the node's networks. */
  readonly #networks = new Set<string>();
  /** The services whose calls pass through the proxies, by ID. */
  readonly #internal = new Map<string, ServiceRoutes>();
  /** Undefined after a change of the networks or the internal routes. */
  #diversions: Diversions | undefined;
  /** Whether the node has had an internal route. Until then, a change of its networks needs no update. */
  #hasDiverted = false;
  /** The IDs of the nodes that do not answer probes on the ingress network. */
  #silentNodes: ReadonlySet<string> = new Set();
  #settings: HttpIngressSettings;
  #haveSettingsChanged = true;

  constructor(networkId: string, settings: HttpIngressSettings, node: LocalNode) {
    this.#node = node;
    this.networkId = networkId;
    this.#settings = settings;
  }

  get settings(): HttpIngressSettings {
    return this.#settings;
  }

  /** Whether all routes have been removed, and are only listed for their open connections. */
  get isClosing(): boolean {
    const all = this.#routes.values;
    return all.size > 0 && all.values().every(({ value }) => value.closing && !value.routes[0]);
  }

  /** Whether `take` would return any change. */
  get hasChanges(): boolean {
    const maps = [this.#routes, this.#certificates, this.#challenges];
    const hasOtherNetworks = this.#hasDiverted && this.#diversions === undefined;
    return (
      this.#haveSettingsChanged || hasOtherNetworks || maps.some(({ changed }) => changed.size > 0)
    );
  }

  apply(changes: Iterable<AssignmentChange>, revision: number): void {
    const endpointPrefix = `endpoint/${this.networkId}/`;
    const movedHosts = new Set<string>();
    for (const { key, item } of changes) {
      const id = idOf(key);
      switch (kindOf(key)) {
        case 'proxy':
          this.#settings = valueOfKind('proxy', item) ?? this.#settings;
          this.#haveSettingsChanged = true;
          break;
        case 'routes':
          this.#setRoutes(parseKey(key).first, valueOfKind('routes', item), revision);
          break;
        case 'network':
          this.#networks[item === undefined ? 'delete' : 'add'](id);
          this.#diversions = undefined;
          break;
        case 'host':
          if (this.#setHost(id, valueOfKind('host', item)?.dataPathAddress)) movedHosts.add(id);
          break;
        case 'certificate':
          this.#certificates.set(id, valueOfKind('certificate', item));
          break;
        case 'challenge':
          this.#challenges.set(id, valueOfKind('challenge', item)?.keyAuthorization);
          break;
        case 'endpoint':
          if (key.startsWith(endpointPrefix))
            this.#setEndpoint(idOf(id), valueOfKind('endpoint', item), revision);
          else this.#setLocal(key, valueOfKind('endpoint', item));
      }
    }
    this.#touchServicesOn(movedHosts);
  }

  /** Sets the nodes that do not answer probes on the ingress network. */
  setSilentNodes(nodeIds: ReadonlySet<string>): void {
    this.#touchServicesOn(new Set([...nodeIds].filter((id) => !this.#silentNodes.has(id))));
    this.#silentNodes = nodeIds;
  }

  /** Returns a service with all of its backends, including the avoided ones. */
  service(serviceId: string): ProxiedService | undefined {
    const routes = this.#routes.values.get(serviceId)?.value;
    if (routes === undefined) return undefined;
    const backends = new Map<string, string>();
    const silentAddresses: string[] = [];
    const notListening = new Set(routes.notListening?.taskIds);
    for (const [taskId, { value }] of this.#endpoints.get(serviceId) ?? []) {
      if (isBackend(value) && !notListening.has(taskId)) backends.set(taskId, value.address);
      if (this.#silentNodes.has(value.nodeId)) silentAddresses.push(value.address);
    }
    // Without a backend, the proxy closes the connections of a removed route, so that its callers connect again.
    const closing = backends.size > 0 ? routes.closing?.routes : undefined;
    return {
      routes: closing ? { ...routes, routes: [...routes.routes, ...closing] } : routes,
      backends,
      ownAddresses: this.#ownAddresses(serviceId, backends.keys()),
      ...(silentAddresses.length > 0 && { silentAddresses }),
    };
  }

  /** Includes the service in the next update. */
  touch(serviceId: string): void {
    if (this.#routes.values.has(serviceId)) this.#routes.changed.add(serviceId);
  }

  /** Returns the changes since the previous call, or the whole state. Touch a service when `isAvoided` changes for its tasks. */
  take(complete: boolean, isAvoided: (taskId: string) => boolean = () => false): PendingUpdate {
    let kernelRevision = 0;
    const services = new Map<string, ProxiedService | undefined>();
    for (const [serviceId, routes] of this.#routes.take(complete)) {
      const all = this.service(serviceId);
      const service = all && withoutAvoided(all, isAvoided);
      services.set(serviceId, service);
      for (const [taskId, { since }] of this.#endpoints.get(serviceId) ?? []) {
        if (routes && service?.backends.has(taskId))
          kernelRevision = Math.max(kernelRevision, since, routes.since);
      }
    }
    this.#haveSettingsChanged = false;
    const certificates = this.#certificates.take(complete);
    const challenges = this.#challenges.take(complete);
    const settings = this.#settings;
    const update = {
      complete,
      settings,
      localRange: this.#node.localRange,
      services,
      certificates,
      challenges,
    };
    this.#diversions ??= diversionsOf(this.#networks, this.#internal.values());
    return { update, diversions: this.#diversions, kernelRevision };
  }

  #touchServicesOn(nodeIds: ReadonlySet<string>): void {
    for (const [serviceId, endpoints] of nodeIds.size > 0 ? this.#endpoints : [])
      if (endpoints.values().some(({ value }) => nodeIds.has(value.nodeId))) this.touch(serviceId);
  }

  /** A task reaches a host name with its node's address, and an internal route with its own. */
  #ownAddresses(serviceId: string, backends: Iterable<string>): string[] {
    const addresses = new Set<string>();
    for (const taskId of backends) {
      const nodeId = this.#endpoints.get(serviceId)?.get(taskId)?.value.nodeId ?? '';
      addresses.add(nodeId === this.#node.nodeId ? LOCAL_TASKS : (this.#hosts.get(nodeId) ?? ''));
    }
    for (const each of this.#internal.has(serviceId) ? this.#local.values() : [])
      if (each.serviceId === serviceId) addresses.add(each.address);
    return [...addresses].filter((each) => each === LOCAL_TASKS || isIpv4(each)).sort();
  }

  /** Reports whether the address has changed. */
  #setHost(nodeId: string, address: string | undefined): boolean {
    const before = this.#hosts.get(nodeId);
    if (address === undefined) this.#hosts.delete(nodeId);
    else this.#hosts.set(nodeId, address);
    return address !== before;
  }

  #setLocal(key: string, endpoint: Endpoint | undefined): void {
    const before = this.#local.get(key);
    const now = endpoint?.nodeId === this.#node.nodeId ? endpoint : undefined;
    if (now === undefined) this.#local.delete(key);
    else this.#local.set(key, now);
    const { serviceId = '' } = now ?? before ?? {};
    if (before?.address !== now?.address && this.#internal.has(serviceId)) this.touch(serviceId);
  }

  #setRoutes(serviceId: string, value: ServiceRoutes | undefined, revision: number): void {
    const since = this.#routes.values.get(serviceId)?.since ?? revision;
    this.#routes.set(serviceId, value && { value, since });
    if (value?.internal !== undefined) this.#internal.set(serviceId, value);
    else if (!this.#internal.delete(serviceId)) return;
    this.#diversions = undefined;
    this.#hasDiverted = true;
  }

  #setEndpoint(taskId: string, now: Endpoint | undefined, revision: number): void {
    const serviceId = now?.serviceId ?? this.#serviceOf.get(taskId);
    if (serviceId === undefined) return;
    const ofService = this.#endpoints.get(serviceId) ?? new Map<string, Dated<Endpoint>>();
    const before = ofService.get(taskId);
    if (now === undefined) {
      ofService.delete(taskId);
      this.#serviceOf.delete(taskId);
    } else {
      const isRouted = before?.value.address === now.address && before.value.nodeId === now.nodeId;
      ofService.set(taskId, { value: now, since: isRouted ? before.since : revision });
      this.#serviceOf.set(taskId, serviceId);
    }
    if (ofService.size === 0) this.#endpoints.delete(serviceId);
    else this.#endpoints.set(serviceId, ofService);
    if (backendOf(before?.value) !== backendOf(now)) this.touch(serviceId);
  }
}

function diversionsOf(networks: Iterable<string>, services: Iterable<ServiceRoutes>): Diversions {
  const diversions = new Map<string, string[]>(Array.from(networks, (id) => [id, []]));
  for (const { internal, routes } of services) {
    for (const [networkId, address] of Object.entries(internal?.byNetwork ?? {})) {
      const keys = routes.filter(isInternal).map(({ port }) => `${address} . ${port}`);
      if (isIpv4(address)) diversions.get(networkId)?.push(...keys);
    }
  }
  return diversions;
}

function isBackend({ ready, address }: Endpoint): boolean {
  return ready && isIpv4(address);
}

function backendOf(endpoint: Endpoint | undefined): string | undefined {
  return endpoint !== undefined && isBackend(endpoint)
    ? `${endpoint.address} ${endpoint.nodeId}`
    : undefined;
}
