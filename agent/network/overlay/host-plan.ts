import type { Host, ServiceVip } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import { subnetsOverlap } from '../../../shared/model/network/cidr.ts';
import { meshAddress } from '../../../shared/model/network/mesh.ts';
import type { LinkState } from '../kernel/state.ts';
import { ADDRESS_PORTS } from '../kernel/tables.ts';
import { TASK_COUNTERS, WAKEUP_SET } from '../kernel/traffic-rules.ts';
import { disjoint, type EgressLink, type HostPort, hasIpv6, subnetsOf } from '../model/facts.ts';
import { type Family, familiesOf, IPV4 } from '../model/family.ts';
import {
  containerMac,
  EGRESS_NETWORK,
  egressLink,
  gatewayMac,
  isIpv4,
  networkLink,
} from '../model/names.ts';
import type { NetworkSlice } from '../model/slice.ts';
import type { ViewDiff } from '../model/view-index.ts';
import { backendsOf, heldPortKeys, loopbackKeys, publishedKeys } from './backends.ts';
import { DesiredState, type PartWriter } from './desired-state.ts';
import { natAddress } from './nat-addresses.ts';
import {
  type HostSettings,
  hostPortTargets,
  hostTableOf,
  networkHostLink,
  type Plan,
  portsOn,
  sameItems,
  via,
} from './plan.ts';

export type HostInputs = Readonly<{
  networks: readonly Network[];
  hosts: ReadonlyMap<string, Host>;
  ingress: NetworkSlice | undefined;
  /** The index of each network's NAT address, by network id. */
  natIndexes: ReadonlyMap<string, number>;
  egressLinks: readonly EgressLink[];
  /** Subnet for containers that have no networks. */
  egressPool: string;
  hostPorts: readonly HostPort[];
  /** Whether an IPv6 table exists. It is still maintained after the last IPv6 network is removed. */
  hasTable6?: boolean;
}>;

/**
 * The desired state of Shoal's share of the host's namespace. It has a part for each node and each published service,
 * and one for the networks and tasks of this host.
 */
export class HostPlan implements Plan<HostInputs> {
  readonly desired: DesiredState;
  readonly #ingress: NetworkSlice | undefined;
  readonly #families: readonly Family[];
  readonly #ingressFamilies: readonly Family[];
  readonly #basis: readonly unknown[];
  #localKeys: readonly unknown[] = [];
  /** The ids of the nodes and services whose parts are outdated. */
  readonly #nodes: Set<string>;
  readonly #services: Set<string>;

  /** Plans the whole namespace. */
  constructor(settings: HostSettings, inputs: HostInputs) {
    const { ingress, hosts, hasTable6, networks } = inputs;
    const isDualStack = hasTable6 || networks.some(hasIpv6);
    const [ipv4, ipv6] = settings.families;
    const shape = hostTableOf(settings);
    this.desired = new DesiredState(isDualStack ? [shape, hostTableOf(settings, ipv6)] : [shape]);
    this.#ingress = ingress;
    this.#families = isDualStack ? [ipv4, ipv6] : [ipv4];
    this.#ingressFamilies =
      ingress === undefined ? [] : familiesOf(ingress.network, settings.families);
    this.#basis = basisOf(settings, inputs);
    this.#nodes = new Set(hosts.keys());
    this.#services = new Set(ingress?.vips.keys());
    this.update(settings, inputs);
    this.desired.commit();
  }

  note({ hosts, slices }: ViewDiff): void {
    for (const nodeId of hosts) this.#nodes.add(nodeId);
    const diff = this.#ingress && slices.get(this.#ingress);
    if (diff === undefined) return;
    for (const serviceId of [...diff.vips, ...diff.backends]) this.#services.add(serviceId);
  }

  update(settings: HostSettings, inputs: HostInputs): boolean {
    if (!sameItems(this.#basis, basisOf(settings, inputs))) return false;
    const { desired } = this;
    const localKeys = localKeysOf(inputs);
    if (!sameItems(this.#localKeys, localKeys)) {
      this.#localKeys = localKeys;
      desired.links = linksOf(settings, inputs);
      // This name sorts last, so a host-mode port takes precedence over an ingress port with the same number.
      desired.setPart('this host', (part) => {
        writeEgressLinks(part, inputs.egressLinks);
        for (const family of this.#families) writeNetworks(part, family, inputs);
      });
    }
    for (const id of this.#nodes) {
      const { dataPathAddress: address = '', mesh } = inputs.hosts.get(id) ?? {};
      desired.setPart(`node ${id}`, (part) => {
        if (isIpv4(address)) part.element(IPV4, 'nodes', address);
        if (mesh !== undefined) part.element(IPV4, 'nodes', meshAddress(mesh));
      });
    }
    for (const id of this.#services) {
      const vip = this.#ingress?.vips.get(id);
      desired.setPart(`service ${id}`, (part) => {
        if (vip === undefined) return;
        for (const family of this.#ingressFamilies)
          writeService(part, family, vip, settings, inputs);
      });
    }
    this.#nodes.clear();
    this.#services.clear();
    return true;
  }
}

/** Returns the inputs whose change requires a new plan. */
function basisOf(settings: HostSettings, inputs: HostInputs): unknown[] {
  const { mtu, dataPathPort, blocksEgress, keptPorts } = settings;
  const { networks, hosts, ingress, natIndexes } = inputs;
  const basis: unknown[] = [mtu, dataPathPort, blocksEgress, keptPorts, hosts, ingress];
  for (const network of networks) basis.push(network, natIndexes.get(network.id));
  return basis;
}

/** Returns the inputs of the part for this host, in a form that `sameItems` can compare. */
function localKeysOf({ egressPool, egressLinks, hostPorts }: HostInputs): unknown[] {
  return [egressPool, ...[...egressLinks, ...hostPorts].flatMap((each) => Object.values(each))];
}

function linksOf(
  settings: HostSettings,
  { networks, egressLinks }: HostInputs,
): Map<string, LinkState> {
  const links = new Map<string, LinkState>();
  for (const network of networks) {
    links.set(networkLink(network.id), networkHostLink(settings, network));
  }
  for (const { taskId } of egressLinks) links.set(egressLink(taskId), { kind: 'veth', up: true });
  return links;
}

function writeEgressLinks(part: PartWriter, egressLinks: readonly EgressLink[]): void {
  for (const { taskId, address, counted } of egressLinks) {
    const link = egressLink(taskId);
    part.route(`main ${address}`, `dev ${link} scope link`);
    part.neighbour(`${link} ${address}`, containerMac(taskId, ''));
    part.element(IPV4, 'loops', `${link} . ${link}`);
    if (counted) for (const set of TASK_COUNTERS) part.element(IPV4, set, address);
  }
}

function writeNetworks(part: PartWriter, family: Family, inputs: HostInputs): void {
  const { hostInner, networkInner, bits, version } = family;
  const egress = version === 4 ? egressSources(inputs) : [];
  const onAllAddresses = inputs.hostPorts.filter(({ binding }) => binding === undefined);
  part.address(`lo ${hostInner}/${bits}`);
  for (const [key, target] of hostPortTargets(portsOn(onAllAddresses, EGRESS_NETWORK), family)) {
    part.element(family, 'ports', key, target);
  }
  if (version === 4) writeBindings(part, family, inputs);
  for (const network of inputs.networks) {
    const subnets = subnetsOf(network, version);
    const natIndex = inputs.natIndexes.get(network.id);
    if (subnets.length === 0 || natIndex === undefined) continue;
    const link = networkLink(network.id);
    const nat = natAddress(family, natIndex);
    part.neighbour(`${link} ${networkInner}`, gatewayMac(network.id, 'network'));
    part.route(`main ${nat}`, via(networkInner, link));
    if (network.spec?.internal === true) part.element(family, 'closed', link);
    else egress.push(`${nat}/${bits}`);
    for (const [key] of hostPortTargets(portsOn(onAllAddresses, network.id), family)) {
      writePort(part, family, key, nat);
    }
  }
  // nft lists a single address without its prefix length.
  for (const each of disjoint(egress)) part.element(family, 'egress', each.replace(`/${bits}`, ''));
}

/** A task keeps its address if the host gets another pool while the task runs. */
function egressSources({ egressPool, egressLinks }: HostInputs): string[] {
  const addresses = egressLinks.map(({ address }) => `${address}/32`);
  return [egressPool, ...addresses.filter((address) => !subnetsOverlap(egressPool, address))];
}

/** Forwards the host-mode ports that are published on one address. */
function writeBindings(
  part: PartWriter,
  ipv4: Family,
  { hostPorts, natIndexes }: HostInputs,
): void {
  for (const { binding, networkId, protocol, published, address, target } of hostPorts) {
    if (binding === undefined || address === '') continue;
    const key = `${protocol} . ${binding}`;
    const natIndex = natIndexes.get(networkId);
    if (networkId === EGRESS_NETWORK) {
      part.element(IPV4, ADDRESS_PORTS, key, `${address} . ${target}`);
    } else if (natIndex !== undefined) {
      part.element(IPV4, ADDRESS_PORTS, key, `${natAddress(ipv4, natIndex)} . ${published}`);
    }
  }
}

/** Forwards the published ports of a service that has ready tasks, or holds the connections to them. */
function writeService(
  part: PartWriter,
  family: Family,
  vip: ServiceVip,
  { keptPorts }: HostSettings,
  { ingress, natIndexes }: HostInputs,
): void {
  const natIndex = natIndexes.get(vip.networkId);
  if (ingress === undefined || natIndex === undefined) return;
  const held = new Set(ingress.held.has(vip.serviceId) ? heldPortKeys(vip) : []);
  const hasBackend = backendsOf(ingress, vip.serviceId, family).length > 0;
  for (const { key } of publishedKeys(vip)) {
    if (keptPorts?.has(key)) continue;
    if (held.has(key)) for (const set of ['held', WAKEUP_SET]) part.element(family, set, key);
    if (hasBackend) writePort(part, family, key, natAddress(family, natIndex));
  }
  if (family.version !== 4) return;
  for (const { key, port, addresses } of loopbackKeys(vip)) {
    // The set `held` applies to all of the host's addresses, so the network's table holds a loopback port instead.
    if (held.has(key)) part.element(family, WAKEUP_SET, key);
    else if (!hasBackend) continue;
    const target = `${natAddress(family, natIndex)} . ${port}`;
    for (const address of addresses)
      part.element(family, ADDRESS_PORTS, `${key} . ${address}`, target);
  }
}

/** Forwards a port to a network's NAT address. The rules in the network's namespace then choose the task. */
function writePort(part: PartWriter, family: Family, key: string, nat: string): void {
  part.element(family, 'ports', key, `${nat} . ${key.split(' . ')[1]}`);
}
