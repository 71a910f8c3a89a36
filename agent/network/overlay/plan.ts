import type { Host } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import { LEGACY_BACKENDS, LEGACY_RULE, LEGACY_TABLE } from '../kernel/legacy-flows.ts';
import { peerRules } from '../kernel/peer-rules.ts';
import { isGuarded, policyElements } from '../kernel/policies.ts';
import { assignSlots, type Backend, hashRangeFor, maxHashRange } from '../kernel/slots.ts';
import type { LinkState, NamespaceState, TableState } from '../kernel/state.ts';
import {
  hostTable,
  networkTable,
  SLOT_MAPS,
  slotChain,
  type TableShape,
} from '../kernel/tables.ts';
import { countedElements } from '../kernel/traffic-rules.ts';
import {
  disjoint,
  type EgressLink,
  type HostPort,
  hasIpv6,
  isEncryptedNetwork,
  type LocalLink,
  networkMtu,
  subnetsOf,
} from '../model/facts.ts';
import { addressIn, type Family, familiesOf, IPV4, IPV6, nextHop } from '../model/family.ts';
import {
  containerMac,
  EGRESS_NETWORK,
  egressLink,
  GATEWAY_LINK,
  gatewayMac,
  HOST_MARK,
  ipv4Number,
  isIpv4,
  networkLink,
  VXLAN_LINK,
  vtepMac,
} from '../model/names.ts';
import type { NetworkSlice } from '../model/view.ts';
import { heldAddresses, heldPorts, publishedKeys, readyByService } from './held-connections.ts';
import { natAddress } from './nat-addresses.ts';

/** Host-wide settings for computing the desired state of each network namespace. */
export type HostSettings = Readonly<{
  nodeId: string;
  /** Underlay address of this host, as the other hosts see it. */
  hostAddress: string;
  /**
   * Whether the host is behind NAT, so that none of its interfaces has `hostAddress`. The kernel then chooses the
   * source address of VXLAN packets.
   */
  isBehindNat?: boolean;
  dataPathPort: number;
  /** Largest inner packet that every host of the cluster can carry. */
  mtu: number;
}>;

export type NetworkInputs = Readonly<{
  slice: NetworkSlice;
  hosts: ReadonlyMap<string, Host>;
  locals: readonly LocalLink[];
  /** Host-mode ports of the tasks on this network. */
  hostPorts: readonly HostPort[];
  natIndex: number;
  /**
   * Set while an upgrade moves the network's routes off the host. The host cannot route the NAT address yet, so
   * outbound traffic keeps the tasks' own source addresses.
   */
  isNatDeferred?: boolean;
}>;

/**
 * Cache of the load-balancing tables that map hash slots to backends. Unchanged backends yield the identical array,
 * which lets `diff` skip that table.
 */
export type SlotMemo = Map<string, Readonly<{ signature: string; slots: readonly string[] }>>;

export function networkTableOf(slice: NetworkSlice, family = IPV4): TableShape {
  const { internal = false, ingress = false } = slice.network.spec ?? {};
  return networkTable({
    internal,
    ingress,
    guarded: isGuarded(slice),
    maxHashRange: maxHashRange(slice.network),
    family,
  });
}

export function hostTableOf(
  settings: Pick<HostSettings, 'dataPathPort'>,
  family = IPV4,
): TableShape {
  return hostTable({ ...settings, family });
}

/** Returns the VXLAN and gateway devices that every network's namespace has. */
export function networkDevices(settings: HostSettings, network: Network): Map<string, LinkState> {
  const mtu = networkMtu(network, settings.mtu);
  // An encrypted network sends from the WireGuard device, which always has the advertised address.
  const isUnbound = settings.isBehindNat && !isEncryptedNetwork(network);
  const vxlan = {
    vni: network.vni,
    port: settings.dataPathPort,
    local: isUnbound ? '' : settings.hostAddress,
  };
  return new Map<string, LinkState>([
    [VXLAN_LINK, { kind: 'vxlan', up: true, mtu, mac: vtepMac(settings.hostAddress), vxlan }],
    [GATEWAY_LINK, { kind: 'veth', up: true, mtu, mac: gatewayMac(network.id, 'network') }],
  ]);
}

/** Returns the host's end of a network's gateway link. */
export function networkHostLink(settings: HostSettings, network: Network): LinkState {
  const mtu = networkMtu(network, settings.mtu);
  return { kind: 'veth', up: true, mtu, mac: gatewayMac(network.id, 'host') };
}

/**
 * Returns the desired state of one network's namespace. `memo` is only a cache, and it is updated for the next plan.
 */
export function planNetwork(
  settings: HostSettings,
  inputs: NetworkInputs,
  memo: SlotMemo = new Map(),
): NamespaceState {
  const { network } = inputs.slice;
  const links = networkDevices(settings, network);
  for (const { link } of inputs.locals) links.set(link, { kind: 'veth', up: true });
  const peers = peersOf(settings, inputs);
  const forwarding = new Map([...peers.values()].map((address) => [vtepMac(address), address]));
  const routing: RoutingState = {
    addresses: new Set(),
    routes: new Map(),
    neighbours: new Map(),
    rules: new Set(),
  };
  const seen = new Set<string>();
  const table = networkPart(inputs, peers, IPV4, routing, { memo, seen });
  const table6 = hasIpv6(network)
    ? networkPart(inputs, peers, IPV6, routing, { memo, seen })
    : undefined;
  forget(memo, seen);
  return { links, ...routing, forwarding, table, ...(table6 && { table6 }) };
}

/** The desired addresses, routes, neighbors and routing rules of a namespace, for IPv4 and IPv6 together. */
type RoutingState = {
  addresses: Set<string>;
  routes: Map<string, string>;
  neighbours: Map<string, string>;
  rules: Set<string>;
};

/** The cache of load-balancing tables, and the cache keys used so far while computing one namespace's desired state. */
type Memory = Readonly<{ memo: SlotMemo; seen: Set<string> }>;

function networkPart(
  { slice, locals, hostPorts, natIndex, isNatDeferred }: NetworkInputs,
  peers: ReadonlyMap<string, string>,
  family: Family,
  { addresses, routes, neighbours, rules }: RoutingState,
  memory: Memory,
): TableState {
  const { network, endpoints } = slice;
  const { internal = false, ingress = false } = network.spec ?? {};
  const { hostInner, networkInner, bits, anywhere, rulePrefix } = family;
  const subnets = subnetsOf(network, family.version);
  const vtep = new Map<string, string>();

  const nat = natAddress(family, natIndex);
  for (const own of [networkInner, nat]) addresses.add(`${GATEWAY_LINK} ${own}/${bits}`);
  routes.set(`main ${hostInner}`, `dev ${GATEWAY_LINK} scope link`);
  neighbours.set(`${GATEWAY_LINK} ${hostInner}`, gatewayMac(network.id, 'host'));
  if (!internal) routes.set(`main ${anywhere}`, via(hostInner, GATEWAY_LINK));
  routes.set(`${HOST_MARK} ${anywhere}`, via(hostInner, GATEWAY_LINK));
  rules.add(`${rulePrefix}pref 99 fwmark 0x${HOST_MARK} lookup ${HOST_MARK}`);
  // Packets to an address without a task fail immediately and never leak to the default route. Ingress uses an nft rule
  // for this.
  if (!ingress) for (const subnet of subnets) routes.set(`main ${subnet}`, 'unreachable');

  for (const address of new Set(peers.values())) {
    const mac = vtepMac(address);
    const hop = nextHop(family, address);
    neighbours.set(`${VXLAN_LINK} ${hop}`, mac);
    if (!ingress) continue;
    // A peer's underlay address serves as its mark and its routing table ID, so nothing has to be allocated.
    const mark = ipv4Number(address);
    vtep.set(mac, String(mark));
    routes.set(`${mark} ${anywhere}`, via(hop, VXLAN_LINK));
    for (const rule of peerRules(family, mark)) rules.add(rule);
  }

  for (const endpoint of endpoints) {
    const peer = peers.get(endpoint.nodeId);
    const address = addressIn(family, endpoint);
    if (peer === undefined || address === '') continue;
    routes.set(`main ${address}`, via(nextHop(family, peer), VXLAN_LINK));
  }
  // Routes to local tasks override routes to remote endpoints, because the managers' endpoint list may be stale.
  const here: { address: string; counted: boolean; serviceId: string }[] = [];
  const hairpin = new Map<string, string>();
  const otherSubnets: string[] = [];
  for (const local of locals) {
    const address = addressIn(family, local);
    if (address === '') continue;
    const { link, taskId, counted, serviceId = '' } = local;
    here.push({ address, counted, serviceId });
    routes.set(`main ${address}`, `dev ${link} scope link`);
    neighbours.set(`${link} ${address}`, containerMac(taskId, network.id));
    hairpin.set(`${address} . ${address}`, '');
    for (const other of local.others ?? []) {
      const own = addressIn(family, other);
      if (own !== '') hairpin.set(`${own} . ${address}`, '');
      otherSubnets.push(...(family.version === 4 ? other.subnets : (other.subnets6 ?? [])));
    }
  }
  const vips = vipElements(slice, family, memory, {
    hairpin,
    vtep,
    subnets: elementsOf(disjoint(subnets)),
    othersubnets: elementsOf(disjoint(otherSubnets)),
    outbound: new Map(isNatDeferred ? [] : [[GATEWAY_LINK, nat]]),
    ports: hostPortTargets(hostPorts, family),
    ...countedElements(here),
    ...(isGuarded(slice) && policyElements(slice, family, here)),
  });
  const published = ingress ? publishedElements(slice, family, memory) : undefined;
  return {
    fingerprint: networkTableOf(slice, family).fingerprint,
    sets: new Map([...vips.sets, ...(published?.sets ?? [])]),
    slots: new Map([...vips.slots, ...(published?.slots ?? [])]),
  };
}

export type HostInputs = Readonly<{
  networks: readonly Network[];
  hosts: ReadonlyMap<string, Host>;
  ingress: NetworkSlice | undefined;
  /** The index of each network's NAT address, by network id. */
  natIndexes: ReadonlyMap<string, number>;
  /**
   * Ids of the networks that can still have connections from a version that routed overlay subnets on the host. See
   * `../kernel/legacy-flows.ts`.
   */
  legacy?: ReadonlySet<string>;
  egressLinks: readonly EgressLink[];
  /** Subnet for containers that have no networks. */
  egressPool: string;
  hostPorts: readonly HostPort[];
  /** Whether an IPv6 table exists. It is still maintained after the last IPv6 network is removed. */
  hasTable6?: boolean;
}>;

/** Returns the desired state of Shoal's part of the host's namespace. */
export function planHost(settings: HostSettings, inputs: HostInputs): NamespaceState {
  const { networks, hosts, egressLinks, egressPool } = inputs;
  const links = new Map<string, LinkState>();
  const routing: RoutingState = {
    addresses: new Set(),
    routes: new Map(),
    neighbours: new Map(),
    rules: new Set(),
  };
  for (const network of networks) {
    links.set(networkLink(network.id), networkHostLink(settings, network));
  }
  for (const { taskId, address } of egressLinks) {
    const link = egressLink(taskId);
    links.set(link, { kind: 'veth', up: true });
    routing.routes.set(`main ${address}`, `dev ${link} scope link`);
    routing.neighbours.set(`${link} ${address}`, containerMac(taskId, ''));
  }
  const nodes = new Map<string, string>();
  for (const { dataPathAddress } of hosts.values()) {
    if (isIpv4(dataPathAddress)) nodes.set(dataPathAddress, '');
  }
  const table = hostPart(settings, inputs, IPV4, routing, [egressPool], {
    nodes,
    ...countedElements(egressLinks),
  });
  const table6 =
    inputs.hasTable6 || networks.some(hasIpv6)
      ? hostPart(settings, inputs, IPV6, routing, [], countedElements([]))
      : undefined;
  return { links, ...routing, forwarding: new Map(), table, ...(table6 && { table6 }) };
}

function hostPart(
  settings: HostSettings,
  inputs: HostInputs,
  family: Family,
  { addresses, routes, neighbours, rules }: RoutingState,
  egress: string[],
  sets: Sets,
): TableState {
  const { hostInner, networkInner, bits, version, rulePrefix } = family;
  const closed = new Map<string, string>();
  const ports = hostPortTargets(portsOn(inputs.hostPorts, EGRESS_NETWORK), family);
  const legacy: string[] = [];
  const legacyBackends: string[] = [];
  addresses.add(`lo ${hostInner}/${bits}`);
  for (const network of inputs.networks) {
    const subnets = subnetsOf(network, version);
    const natIndex = inputs.natIndexes.get(network.id);
    if (subnets.length === 0 || natIndex === undefined) continue;
    const link = networkLink(network.id);
    const nat = natAddress(family, natIndex);
    const legacySubnets = inputs.legacy?.has(network.id) ? subnets : [];
    neighbours.set(`${link} ${networkInner}`, gatewayMac(network.id, 'network'));
    routes.set(`main ${nat}`, via(networkInner, link));
    for (const subnet of legacySubnets) {
      routes.set(`${LEGACY_TABLE} ${subnet}`, via(networkInner, link));
      rules.add(`${rulePrefix}${LEGACY_RULE}`);
      legacy.push(subnet);
    }
    if (network.spec?.internal === true) closed.set(link, '');
    else egress.push(`${nat}/${bits}`, ...legacySubnets);
    for (const [key, targets] of portTargets(network, inputs, family)) {
      // Forward the port to the network's NAT address. The rules in the network's namespace then choose the task.
      ports.set(key, `${nat} . ${key.split(' . ')[1]}`);
      if (legacySubnets.length === 0 || !key.startsWith('udp ')) continue;
      legacyBackends.push(...targets.map((target) => `${key} . ${target}`));
    }
  }
  const loops = version === 4 ? inputs.egressLinks.map(({ taskId }) => egressLink(taskId)) : [];
  // Hold connections only in the address families that the ingress network has.
  const isServed =
    inputs.ingress !== undefined && familiesOf(inputs.ingress.network).includes(family);
  const held = elementsOf(isServed ? heldPorts(inputs.ingress).keys() : []);
  const own = {
    // nft lists a single address without its prefix length.
    egress: elementsOf(disjoint(egress).map((subnet) => subnet.replace(`/${bits}`, ''))),
    closed,
    loops: elementsOf(loops.map((link) => `${link} . ${link}`)),
    ports,
    held,
    knocks: held,
    legacy: elementsOf(disjoint(legacy)),
    [LEGACY_BACKENDS]: elementsOf(legacyBackends),
  };
  return {
    fingerprint: hostTableOf(settings, family).fingerprint,
    sets: new Map(Object.entries({ ...sets, ...own })),
    slots: new Map(),
  };
}

/**
 * Returns the published ports that forward into a network, each with its targets. A host-mode port takes precedence
 * over an ingress port with the same number.
 */
function portTargets(
  network: Network,
  { ingress, hostPorts }: HostInputs,
  family: Family,
): Map<string, string[]> {
  const targets = new Map<string, string[]>();
  if (ingress?.network.id === network.id) {
    const taken = hostPortTargets(hostPorts, family);
    for (const [key, backends] of publishedBackends(ingress, family)) {
      if (!taken.has(key))
        targets.set(
          key,
          backends.map(({ address }) => address),
        );
    }
  }
  for (const [key, target] of hostPortTargets(portsOn(hostPorts, network.id), family)) {
    targets.set(key, [target]);
  }
  return targets;
}

export function portsOn(hostPorts: readonly HostPort[], networkId: string): HostPort[] {
  return hostPorts.filter((port) => port.networkId === networkId);
}

/** Returns elements of the map `ports`: `tcp . 8080` -> `10.0.1.5 . 80`. */
function hostPortTargets(hostPorts: readonly HostPort[], family: Family): Map<string, string> {
  const ports = new Map<string, string>();
  for (const port of hostPorts) {
    const address = addressIn(family, port);
    if (address === '') continue;
    ports.set(`${port.protocol} . ${port.published}`, `${address} . ${port.target}`);
  }
  return ports;
}

type Elements = Pick<TableState, 'sets' | 'slots'>;
type Sets = Readonly<Record<string, ReadonlyMap<string, string>>>;

function vipElements(slice: NetworkSlice, family: Family, memory: Memory, sets: Sets): Elements {
  const { vips, endpoints, network } = slice;
  const backends = readyByService(endpoints, family);
  const verdicts = new Map<string, string>();
  const empty = new Map<string, string>();
  const slots = new Map<string, readonly string[]>();
  for (const vip of vips) {
    const address = addressIn(family, vip);
    if (address === '') continue;
    const ready = backends.get(vip.serviceId) ?? [];
    if (ready.length === 0) {
      empty.set(address, '');
      continue;
    }
    const count = hashRangeFor(ready.length);
    verdicts.set(address, `goto ${slotChain(count, 'vip')}`);
    const key = `${network.id}/${address}`;
    slots.set(`${SLOT_MAPS.vip} ${address}`, memoize(memory, key, address, ready));
  }
  const heldElements = elementsOf(heldAddresses(slice, family).keys());
  const own = { svc: verdicts, empty, knocks: heldElements };
  return { sets: new Map(Object.entries({ ...sets, ...own })), slots };
}

/** Returns the published ports that have ready tasks. The address of a backend includes the target port. */
function publishedBackends(ingress: NetworkSlice, family: Family): Map<string, Backend[]> {
  const ready = readyByService(ingress.endpoints, family);
  const backends = new Map<string, Backend[]>();
  for (const vip of ingress.vips) {
    for (const { key, targetPort } of publishedKeys(vip)) {
      const tasks = ready
        .get(vip.serviceId)
        ?.map(({ taskId, address }) => ({ taskId, address: `${address} . ${targetPort}` }));
      if (tasks !== undefined) backends.set(key, tasks);
    }
  }
  return backends;
}

function publishedElements(ingress: NetworkSlice, family: Family, memory: Memory): Elements {
  const pub = new Map<string, string>();
  const slots = new Map<string, readonly string[]>();
  for (const [key, backends] of publishedBackends(ingress, family)) {
    const count = hashRangeFor(backends.length);
    pub.set(key, `goto ${slotChain(count, 'port')}`);
    const assigned = memoize(memory, `${family.ip} ${key}`, key, backends);
    slots.set(`${SLOT_MAPS.port} ${key}`, assigned);
  }
  const held = elementsOf(heldPorts(ingress).keys());
  const targets = elementsOf(ingressTargets(ingress, family));
  return { sets: new Map(Object.entries({ pub, held, targets })), slots };
}

/** Returns what tasks can reach on the ingress network: the target ports of each service, on its VIP and on its tasks. */
function ingressTargets({ vips, endpoints }: NetworkSlice, family: Family): string[] {
  const ports = new Map(vips.map(({ serviceId, ports }) => [serviceId, ports]));
  return [...vips, ...endpoints].flatMap((item) => {
    const address = addressIn(family, item);
    if (address === '') return [];
    return (ports.get(item.serviceId) ?? []).map(
      ({ protocol, targetPort }) => `${address} . ${protocol || 'tcp'} . ${targetPort}`,
    );
  });
}

function memoize(
  { memo, seen }: Memory,
  memoKey: string,
  slotKey: string,
  backends: readonly Backend[],
): readonly string[] {
  const signature = backends.map(({ taskId, address }) => `${taskId} ${address}`).join();
  const known = memo.get(memoKey);
  seen.add(memoKey);
  if (known?.signature === signature) return known.slots;
  const slots = assignSlots(slotKey, backends);
  memo.set(memoKey, { signature, slots });
  return slots;
}

function forget(memo: SlotMemo, seen: ReadonlySet<string>): void {
  for (const key of memo.keys()) if (!seen.has(key)) memo.delete(key);
}

/**
 * Returns the underlay addresses of a network's peer hosts, by node ID. On the ingress network, all hosts are peers,
 * because any host can accept a client's connection and must receive the replies.
 */
function peersOf(settings: HostSettings, inputs: NetworkInputs): Map<string, string> {
  const wanted =
    inputs.slice.network.spec?.ingress === true
      ? inputs.hosts.keys()
      : new Set(inputs.slice.endpoints.map(({ nodeId }) => nodeId));
  const peers = new Map<string, string>();
  for (const nodeId of wanted) {
    const address = inputs.hosts.get(nodeId)?.dataPathAddress ?? '';
    if (nodeId === settings.nodeId || address === settings.hostAddress || !isIpv4(address))
      continue;
    peers.set(nodeId, address);
  }
  return peers;
}

function elementsOf(keys: Iterable<string>): Map<string, string> {
  return new Map([...keys].map((key) => [key, '']));
}

function via(gateway: string, device: string): string {
  return `via ${gateway} dev ${device} onlink`;
}
