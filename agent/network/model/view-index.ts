import type { Endpoint, Host, ServiceVip } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import { clusterMtu, isAllocated } from './facts.ts';
import { MultiMap } from './multimap.ts';
import { NetworkSlice, type SliceDiff } from './slice.ts';
import type { NetworkView, ViewUpdate } from './types.ts';

/** The changes of one `ViewIndex.commit`. A network that was added or removed has a different `NetworkSlice` object. */
export type ViewDiff = Readonly<{
  /** Ids of the nodes whose `Host` was added, changed or removed. */
  hosts: ReadonlySet<string>;
  slices: ReadonlyMap<NetworkSlice, SliceDiff>;
}>;

export const NO_CHANGES: ViewDiff = { hosts: new Set(), slices: new Map() };

/** The items of one kind, and the changes that have not been committed yet. */
class Items<V> {
  readonly current = new Map<string, V>();
  readonly #pending = new Map<string, V | undefined>();

  replace(items: ReadonlyMap<string, V>): void {
    this.#pending.clear();
    for (const key of this.current.keys()) if (!items.has(key)) this.#pending.set(key, undefined);
    this.update(items);
  }

  update(items: ReadonlyMap<string, V | undefined>): void {
    for (const [key, item] of items) {
      if (item === this.current.get(key)) this.#pending.delete(key);
      else this.#pending.set(key, item);
    }
  }

  commit(onChange: (key: string, before: V | undefined, now: V | undefined) => void): void {
    for (const [key, item] of this.#pending) {
      onChange(key, this.current.get(key), item);
      if (item === undefined) this.current.delete(key);
      else this.current.set(key, item);
    }
    this.#pending.clear();
  }
}

/**
 * The managers' network state, indexed by network, service and node. `replace` and `update` only queue changes, so the
 * state is stable from one `commit` to the next. Items are compared by identity and must not be modified.
 */
export class ViewIndex {
  readonly #networks = new Items<Network>();
  readonly #vips = new Items<ServiceVip>();
  readonly #endpoints = new Items<Endpoint>();
  readonly #hosts = new Items<Host>();
  readonly #slices = new Map<string, NetworkSlice>();
  readonly #published = new MultiMap<ServiceVip>();
  #pending = { revision: 0, dataPathPort: 0, blocksEgress: false };
  #committed = this.#pending;
  #mtu = clusterMtu([]);

  /** The store index of the committed state, or 0 if there is none. */
  get revision(): number {
    return this.#committed.revision;
  }

  get dataPathPort(): number {
    return this.#committed.dataPathPort;
  }

  get blocksEgress(): boolean {
    return this.#committed.blocksEgress;
  }

  /** The smallest overlay MTU of all hosts. */
  get mtu(): number {
    return this.#mtu;
  }

  /** Keyed by node id. */
  get hosts(): ReadonlyMap<string, Host> {
    return this.#hosts.current;
  }

  /**
   * The networks that have a VNI and a subnet, by id. The slice of a removed network keeps the VIPs and endpoints that
   * it had before the removal.
   */
  get slices(): ReadonlyMap<string, NetworkSlice> {
    return this.#slices;
  }

  /** The ports that services publish on every host, in the form `tcp 80`. */
  get publishedPorts(): Pick<ReadonlySet<string>, 'has'> {
    return this.#published;
  }

  /** Whether any service or task is on an overlay network. */
  get isServing(): boolean {
    return this.#vips.current.size + this.#endpoints.current.size > 0;
  }

  replace(view: NetworkView): void {
    const { revision, dataPathPort, blocksEgress = false, networks, vips, endpoints, hosts } = view;
    this.#pending = { revision, dataPathPort, blocksEgress };
    this.#networks.replace(networks);
    this.#vips.replace(vips);
    this.#endpoints.replace(endpoints);
    this.#hosts.replace(hosts);
  }

  update({ revision, dataPathPort, networks, vips, endpoints, hosts }: ViewUpdate): void {
    this.#pending = { ...this.#pending, revision, dataPathPort };
    this.#networks.update(networks);
    this.#vips.update(vips);
    this.#endpoints.update(endpoints);
    this.#hosts.update(hosts);
  }

  /** Applies the queued changes and returns them. */
  commit(): ViewDiff {
    this.#committed = this.#pending;
    const hosts = new Set<string>();
    this.#hosts.commit((nodeId) => hosts.add(nodeId));
    if (hosts.size > 0) this.#mtu = clusterMtu(this.hosts.values());
    const added = this.#commitNetworks();
    const changed = new Set<NetworkSlice>();
    const sliceOf = ({ networkId }: ServiceVip | Endpoint) => {
      const slice = this.#slices.get(networkId);
      if (slice !== undefined) changed.add(slice);
      return slice;
    };
    this.#vips.commit((_key, before, now) => {
      if (before !== undefined) {
        for (const port of ingressPorts(before)) this.#published.delete(port, before);
        sliceOf(before)?.removeVip(before);
      }
      if (now === undefined) return;
      for (const port of ingressPorts(now)) this.#published.add(port, now);
      sliceOf(now)?.addVip(now);
    });
    this.#endpoints.commit((_key, before, now) => {
      if (before !== undefined) sliceOf(before)?.removeEndpoint(before);
      if (now !== undefined) sliceOf(now)?.addEndpoint(now);
    });
    this.#addSlices(added);
    return { hosts, slices: new Map([...changed].map((slice) => [slice, slice.commit()])) };
  }

  /** Updates and removes slices. Returns empty slices for the networks that are new. */
  #commitNetworks(): Map<string, NetworkSlice> {
    const added = new Map<string, NetworkSlice>();
    this.#networks.commit((id, _before, network) => {
      const slice = this.#slices.get(id);
      if (network === undefined || !isAllocated(network)) this.#slices.delete(id);
      else if (slice === undefined) added.set(id, new NetworkSlice(network));
      else slice.network = network;
    });
    return added;
  }

  /** Fills new slices. Their VIPs and endpoints may have arrived before the network did. */
  #addSlices(added: ReadonlyMap<string, NetworkSlice>): void {
    if (added.size === 0) return;
    for (const vip of this.#vips.current.values()) added.get(vip.networkId)?.addVip(vip);
    for (const endpoint of this.#endpoints.current.values()) {
      added.get(endpoint.networkId)?.addEndpoint(endpoint);
    }
    for (const [id, slice] of added) {
      slice.commit();
      this.#slices.set(id, slice);
    }
  }
}

function ingressPorts({ ports, loopback }: ServiceVip): string[] {
  return [...ports, ...(loopback?.ports ?? [])]
    .filter(({ publishMode }) => publishMode !== 'host')
    .map(({ protocol, publishedPort }) => `${protocol || 'tcp'} ${publishedPort}`);
}
