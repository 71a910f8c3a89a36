import type { Host, ServiceVip } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { DIVERTED_SET } from '../kernel/call-rules.ts';
import { peerRules } from '../kernel/peer-rules.ts';
import { admittingMarks, type LocalPolicy, localPolicies } from '../kernel/policies.ts';
import { assignSlots, type Backend, hashRangeFor, maxHashRange } from '../kernel/slots.ts';
import { SLOT_MAPS, type SlotKind, slotChain } from '../kernel/tables.ts';
import { TASK_COUNTERS, WAKEUP_SET } from '../kernel/traffic-rules.ts';
import {
  disjoint,
  type HostPort,
  isEncryptedNetwork,
  type LocalLink,
  subnetsOf,
} from '../model/facts.ts';
import { addressIn, type Family, familiesOf, nextHop } from '../model/family.ts';
import { packetDestination } from '../model/mesh.ts';
import {
  containerMac,
  GATEWAY_LINK,
  gatewayMac,
  HOST_MARK,
  ipv4Number,
  isIpv4,
  VXLAN_LINK,
  vtepMac,
} from '../model/names.ts';
import type { NetworkSlice } from '../model/slice.ts';
import type { ViewDiff } from '../model/view-index.ts';
import { backendsOf, heldPortKeys, loopbackKeys, portTargets, publishedKeys } from './backends.ts';
import { DesiredState, type PartWriter } from './desired-state.ts';
import { natAddress } from './nat-addresses.ts';
import {
  type HostSettings,
  hostPortTargets,
  networkDevices,
  networkShapes,
  type Plan,
  sameItems,
  via,
} from './plan.ts';

export type NetworkInputs = Readonly<{
  slice: NetworkSlice;
  hosts: ReadonlyMap<string, Host>;
  locals: readonly LocalLink[];
  /** Host-mode ports of the tasks on this network. */
  hostPorts: readonly HostPort[];
  natIndex: number;
}>;

/**
 * The desired state of one network's namespace. It has a part for each service, endpoint and peer, and one for
 * everything that depends on this host and its tasks.
 */
export class NetworkPlan implements Plan<NetworkInputs> {
  readonly desired: DesiredState;
  readonly #settings: HostSettings;
  readonly #slice: NetworkSlice;
  readonly #hosts: ReadonlyMap<string, Host>;
  readonly #families: readonly Family[];
  readonly #maxHashRange: number;
  readonly #basis: readonly unknown[];
  readonly #isProxied: boolean;
  #localKeys: readonly unknown[] = [];
  #policies: ReadonlyMap<string, LocalPolicy> = new Map();
  /** The ids of the services, tasks and nodes whose parts are outdated. */
  readonly #services: Set<string>;
  readonly #endpoints: Set<string>;
  readonly #peers: Set<string>;

  /** Plans the whole namespace. */
  constructor(settings: HostSettings, inputs: NetworkInputs) {
    const { slice, hosts } = inputs;
    this.#isProxied = proxyLinkOf(inputs) !== undefined;
    this.desired = new DesiredState(networkShapes(slice, settings.families, this.#isProxied));
    this.#settings = settings;
    this.#slice = slice;
    this.#hosts = hosts;
    this.#families = familiesOf(slice.network, settings.families);
    this.#maxHashRange = maxHashRange(slice.network);
    this.#basis = basisOf(settings, inputs);
    this.#services = new Set(slice.vips.keys());
    this.#endpoints = new Set(slice.endpoints.keys());
    this.#peers = new Set(slice.isIngress ? hosts.keys() : slice.nodes());
    this.update(settings, inputs);
    this.desired.commit();
  }

  note({ hosts, slices }: ViewDiff): void {
    const slice = this.#slice;
    for (const nodeId of hosts) {
      if (slice.isIngress || slice.hasNode(nodeId)) this.#peers.add(nodeId);
      for (const { taskId } of slice.endpointsOn(nodeId)) this.#endpoints.add(taskId);
    }
    const diff = slices.get(slice);
    if (diff === undefined) return;
    for (const taskId of diff.endpoints) this.#endpoints.add(taskId);
    for (const nodeId of diff.nodes) this.#peers.add(nodeId);
    for (const serviceId of diff.backends) this.#services.add(serviceId);
    for (const serviceId of diff.vips) {
      this.#services.add(serviceId);
      // The elements of an endpoint depend on its service's target ports, routes or name.
      if (slice.isIngress || slice.isGuarded) this.#noteEndpointsOf(serviceId);
    }
  }

  update(settings: HostSettings, inputs: NetworkInputs): boolean {
    if (!sameItems(this.#basis, basisOf(settings, inputs))) return false;
    const { desired } = this;
    const havePoliciesChanged = this.#updatePolicies(inputs.locals);
    const localKeys = localKeysOf(inputs);
    if (havePoliciesChanged || !sameItems(this.#localKeys, localKeys)) {
      this.#localKeys = localKeys;
      const links = networkDevices(settings, this.#slice.network);
      for (const { link } of inputs.locals) links.set(link, { kind: 'veth', up: true });
      desired.links = links;
      // This name sorts last, so routes to local tasks override routes to remote endpoints, which may be stale.
      desired.setPart('this host', (part) => {
        for (const family of this.#families) {
          this.#writeGateway(part, family, inputs);
          this.#writeLocalTasks(part, family, inputs);
        }
      });
    }
    for (const id of this.#peers)
      desired.setPart(`peer ${id}`, (part) => this.#writePeer(part, id));
    for (const id of this.#endpoints) {
      desired.setPart(`endpoint ${id}`, (part) => this.#writeEndpoint(part, id));
    }
    for (const id of this.#services) {
      const vip = this.#slice.vips.get(id);
      desired.setPart(`service ${id}`, (part) => {
        if (vip === undefined) return;
        for (const family of this.#families) this.#writeService(part, family, vip);
      });
    }
    for (const ids of [this.#peers, this.#endpoints, this.#services]) ids.clear();
    return true;
  }

  #noteEndpointsOf(serviceId: string): void {
    for (const { taskId } of this.#slice.endpointsOf(serviceId)) this.#endpoints.add(taskId);
  }

  /** Reports whether the policies of the local tasks have changed, and notes the endpoints whose access has. */
  #updatePolicies(locals: readonly LocalLink[]): boolean {
    const slice = this.#slice;
    if (!slice.isGuarded) return false;
    const [before, now] = [this.#policies, localPolicies(slice, locals)];
    const isSame = ([id, { allowFrom }]: [string, LocalPolicy]) =>
      before.get(id)?.allowFrom === allowFrom;
    if (before.size === now.size && [...now].every(isSame)) return false;
    this.#policies = now;
    for (const serviceId of slice.servicesWithEndpoints()) {
      const sender = slice.policySubject(serviceId);
      if (sameItems(admittingMarks(before, sender), admittingMarks(now, sender))) continue;
      this.#noteEndpointsOf(serviceId);
    }
    return true;
  }

  #writeGateway(part: PartWriter, family: Family, inputs: NetworkInputs): void {
    const { network, isIngress } = this.#slice;
    const { hostInner, networkInner, bits, anywhere, rulePrefix } = family;
    const subnets = subnetsOf(network, family.version);
    const nat = natAddress(family, inputs.natIndex);
    for (const own of [networkInner, nat]) part.address(`${GATEWAY_LINK} ${own}/${bits}`);
    part.route(`main ${hostInner}`, `dev ${GATEWAY_LINK} scope link`);
    part.neighbour(`${GATEWAY_LINK} ${hostInner}`, gatewayMac(network.id, 'host'));
    if (!network.spec?.internal) part.route(`main ${anywhere}`, via(hostInner, GATEWAY_LINK));
    part.route(`${HOST_MARK} ${anywhere}`, via(hostInner, GATEWAY_LINK));
    part.rule(`${rulePrefix}pref 99 fwmark 0x${HOST_MARK} lookup ${HOST_MARK}`);
    // Packets to an address without a task fail immediately and never leak to the default route. Ingress uses an nft
    // rule for this.
    const proxy = family.version === 4 ? proxyLinkOf(inputs) : undefined;
    // The proxy gets the whole subnet, so that it can still close the connections to the virtual IP of a removed service.
    const unassigned = proxy ? via(proxy.address, proxy.link) : 'unreachable';
    if (!isIngress) for (const subnet of subnets) part.route(`main ${subnet}`, unassigned);
    for (const key of proxy?.diverted ?? []) part.element(family, DIVERTED_SET, key);
    for (const subnet of disjoint(subnets)) part.element(family, 'subnets', subnet);
    part.element(family, 'outbound', GATEWAY_LINK, nat);
  }

  #writeLocalTasks(part: PartWriter, family: Family, { locals, hostPorts }: NetworkInputs): void {
    const otherSubnets: string[] = [];
    for (const local of locals) {
      const address = addressIn(family, local);
      if (address === '') continue;
      const { link, taskId, counted, serviceId = '' } = local;
      part.route(`main ${address}`, `dev ${link} scope link`);
      part.neighbour(`${link} ${address}`, containerMac(taskId, this.#slice.network.id));
      part.element(family, 'hairpin', `${address} . ${address}`);
      for (const other of local.others ?? []) {
        const own = addressIn(family, other);
        if (own !== '') part.element(family, 'hairpin', `${own} . ${address}`);
        otherSubnets.push(...(family.version === 4 ? other.subnets : (other.subnets6 ?? [])));
      }
      if (counted) for (const set of TASK_COUNTERS) part.element(family, set, address);
      if (local.isInboundOnly) part.element(family, 'inboundonly', address);
      const policy = this.#policies.get(serviceId);
      if (policy !== undefined) part.element(family, 'guarded', address, String(policy.mark));
    }
    for (const subnet of disjoint(otherSubnets)) part.element(family, 'othersubnets', subnet);
    for (const [key, target] of hostPortTargets(hostPorts, family)) {
      part.element(family, 'ports', key, target);
    }
  }

  /**
   * On the ingress network, all hosts are peers, because any host can accept a client's connection and must receive the
   * replies. On other networks, only the hosts that have endpoints are peers.
   */
  #writePeer(part: PartWriter, nodeId: string): void {
    const { isIngress } = this.#slice;
    const address = this.#peerAddress(nodeId);
    const host = this.#hosts.get(nodeId);
    if (host === undefined || address === undefined) return;
    if (!(isIngress || this.#slice.hasNode(nodeId))) return;
    const mac = vtepMac(address);
    // The mesh changes only this entry. Marks and MAC addresses stay, so connections survive a switch.
    // An encrypted network always sends to the underlay address, and its own tunnel takes the detour through the mesh.
    const destination = isEncryptedNetwork(this.#slice.network)
      ? address
      : packetDestination(this.#settings.meshPhase, host);
    if (destination !== undefined) part.forwarding(mac, destination);
    for (const family of this.#families) {
      const hop = nextHop(family, address);
      part.neighbour(`${VXLAN_LINK} ${hop}`, mac);
      if (!isIngress) continue;
      // A peer's underlay address serves as its mark and its routing table ID, so nothing has to be allocated.
      const mark = ipv4Number(address);
      part.element(family, 'vtep', mac, String(mark));
      part.route(`${mark} ${family.anywhere}`, via(hop, VXLAN_LINK));
      for (const rule of peerRules(family, mark)) part.rule(rule);
    }
  }

  #writeEndpoint(part: PartWriter, taskId: string): void {
    const slice = this.#slice;
    const endpoint = slice.endpoints.get(taskId);
    if (endpoint === undefined) return;
    const peer = this.#peerAddress(endpoint.nodeId);
    for (const family of this.#families) {
      const address = addressIn(family, endpoint);
      if (address === '') continue;
      if (peer !== undefined) part.route(`main ${address}`, via(nextHop(family, peer), VXLAN_LINK));
      if (slice.isIngress) {
        const vip = slice.vips.get(endpoint.serviceId);
        writeTargets(part, family, address, vip);
        // A service without routes and published ports has no ingress VIP, but a removed route can have open connections.
        if ((vip === undefined || vip.http !== undefined) && family.version === 4)
          part.element(family, 'routed', address);
      }
      if (!slice.isGuarded) continue;
      part.element(family, 'peers', address);
      for (const mark of admittingMarks(this.#policies, slice.policySubject(endpoint.serviceId))) {
        part.element(family, 'allowed', `${mark} . ${address}`);
      }
    }
  }

  #writeService(part: PartWriter, family: Family, vip: ServiceVip): void {
    const slice = this.#slice;
    const backends = backendsOf(slice, vip.serviceId, family);
    const isHeld = slice.held.has(vip.serviceId);
    const address = addressIn(family, vip);
    // Nothing can connect to the ingress VIP of a service that only has routes. Without slots, removing a backend needs no
    // search for its UDP flows, for which every host would scan its conntrack table.
    const isProxiedOnly = vip.http !== undefined && vip.ports.length === 0;
    if (address !== '') {
      if (backends.length === 0) part.element(family, 'empty', address);
      else if (!isProxiedOnly) this.#writeSlots(part, family, 'vip', address, backends);
      if (isHeld) part.element(family, WAKEUP_SET, address);
      const policy = this.#isProxied ? this.#policies.get(vip.serviceId) : undefined;
      if (policy !== undefined) part.element(family, 'guarded', address, String(policy.mark));
    }
    if (!slice.isIngress) return;
    if (address !== '') writeTargets(part, family, address, vip);
    if (isHeld) for (const key of heldPortKeys(vip)) part.element(family, 'held', key);
    if (backends.length === 0) return;
    // Loopback ports are not in the set `targets`, so other tasks on the ingress network cannot connect to them.
    const targetsOf = portTargets(vip, backends);
    for (const port of [...publishedKeys(vip), ...loopbackKeys(vip)])
      this.#writeSlots(part, family, 'port', port.key, targetsOf(port));
  }

  #writeSlots(
    part: PartWriter,
    family: Family,
    kind: SlotKind,
    key: string,
    backends: readonly Backend[],
  ): void {
    // A network has no more backends than addresses. If it did, a missing chain would fail the whole transaction.
    const range = Math.min(hashRangeFor(backends.length), this.#maxHashRange);
    part.element(family, kind === 'vip' ? 'svc' : 'pub', key, `goto ${slotChain(range, kind)}`);
    part.slots(family, `${SLOT_MAPS[kind]} ${key}`, assignSlots(key, backends));
  }

  /** Returns the underlay address of another host, or undefined if this host cannot send packets to that node. */
  #peerAddress(nodeId: string): string | undefined {
    const { nodeId: ownId, hostAddress } = this.#settings;
    const address = this.#hosts.get(nodeId)?.dataPathAddress ?? '';
    return nodeId !== ownId && address !== hostAddress && isIpv4(address) ? address : undefined;
  }
}

/** Returns the inputs that every part depends on. */
function basisOf(settings: HostSettings, inputs: NetworkInputs): unknown[] {
  const { slice, hosts } = inputs;
  const { mtu, dataPathPort, isBehindNat, hostAddress, meshPhase } = settings;
  const ofHost = [mtu, dataPathPort, isBehindNat, hostAddress, meshPhase];
  return [slice, slice.network, slice.isGuarded, hosts, proxyLinkOf(inputs)?.link, ...ofHost];
}

function proxyLinkOf({ locals }: NetworkInputs): LocalLink | undefined {
  return locals.find(({ diverted }) => diverted !== undefined);
}

/** Returns the inputs of the part for this host, in a form that `sameItems` can compare. */
function localKeysOf({ locals, hostPorts, natIndex }: NetworkInputs): unknown[] {
  const keys: unknown[] = [natIndex];
  for (const { taskId, serviceId, address, address6, others = [], ...link } of locals) {
    keys.push(taskId, serviceId, address, address6, ...others);
    keys.push(link.counted, link.isInboundOnly, link.diverted);
  }
  for (const port of hostPorts) keys.push(...Object.values(port));
  return keys;
}

/** Tasks on the ingress network can reach the target ports of each service, on its VIP and on its tasks. */
function writeTargets(
  part: PartWriter,
  family: Family,
  address: string,
  vip: ServiceVip | undefined,
): void {
  for (const { protocol, targetPort } of vip?.ports ?? []) {
    part.element(family, 'targets', `${address} . ${protocol || 'tcp'} . ${targetPort}`);
  }
}
