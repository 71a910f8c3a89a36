import { ShoalError } from '../../../shared/errors.ts';
import { PortConfig } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  cidrContains,
  parseCidr,
  parseIp,
  withoutPrefix,
} from '../../../shared/model/network/cidr.ts';
import { interfaceNameProblem, sysctlsOn } from '../../../shared/model/network/endpoint-options.ts';
import type { PortReservation } from '../kernel/ports.ts';
import { CONTAINER_NAMESERVER, NETNS_DIR } from '../model/names.ts';
import { freeAddress, isHostAddress, macOf, withPrefixOf } from './addresses.ts';
import type { NamedContainer } from './container-names.ts';
import { BRIDGE_ID, isHidden } from './definitions.ts';
import { aliasOf, type BridgePlan, type InterfacePlan, type LinkPlan } from './links.ts';
import { ETHERNET_MTU } from './mtu.ts';
import { bridgeOf, hostLinkOf, namespaceOf } from './names.ts';
import { bridgeOptions, isOnParent, parentOptions } from './options.ts';
import type { PortFacts } from './table.ts';
import type {
  AddressPool,
  EndpointRequest,
  HostAttachment,
  HostEndpoint,
  HostNetwork,
  HostNetworkStatus,
  PublishedPort,
} from './types.ts';

/** A container's endpoint on one network. */
export type BridgeEndpoint = Readonly<{
  network: HostNetwork;
  request: EndpointRequest;
  endpoint: HostEndpoint;
}>;

/** A container that is attached to its networks. */
export type AttachedContainer = {
  attachment: HostAttachment;
  /** Endpoints in the order in which they were added. */
  places: readonly BridgeEndpoint[];
  ports: readonly PublishedPort[];
  held: readonly PortReservation[];
};

/** `defaultMtu` applies to a network without an MTU option. */
export function bridgePlan(network: HostNetwork, defaultMtu = ETHERNET_MTU): BridgePlan {
  const { bridgeName, mtu = defaultMtu } = bridgeOptions(network);
  return {
    name: bridgeName || bridgeOf(network.id),
    networkId: network.id,
    addresses: network.pools.map(({ gateway, subnet }) => withPrefixOf(gateway, subnet)),
    mtu,
  };
}

/** Reports whether an endpoint uses macvlan or ipvlan, in which case its link has no end on the host. */
export function isDirect({ network }: BridgeEndpoint): boolean {
  return isOnParent(network);
}

type Named = Pick<HostAttachment, 'name' | 'containerId' | 'hostname'>;

/** Allocates a container's addresses and DNS names on a network. Throws ShoalError with Docker's message. */
export function allocateEndpointOn(
  network: HostNetwork,
  request: EndpointRequest,
  container: Named,
  known: Readonly<{
    endpointId: string;
    interfaceName: string;
    /** Addresses that other containers are using. */
    taken: ReadonlySet<string>;
  }>,
): BridgeEndpoint {
  const { endpointId, interfaceName, taken } = known;
  checkRequest(network, request);
  const pool = poolOf(network, 4);
  const pool6 = poolOf(network, 6);
  if (pool === undefined) throw new RangeError(`network ${network.name} has no IPv4 subnet`);
  const address = addressIn(network, 4, request.address, taken);
  const address6 = pool6 === undefined ? '' : addressIn(network, 6, request.address6, taken);
  const isRouted = isOnParent(network) && parentOptions(network).isRouted;
  const hasGateway = !network.internal && !isRouted;
  const macAddress = network.driver === 'ipvlan' ? '' : macOf(address);
  return {
    network,
    request,
    endpoint: {
      endpointId,
      networkId: network.id,
      networkName: network.name,
      address: withPrefixOf(address, pool.subnet),
      gateway: hasGateway ? pool.gateway : '',
      address6: pool6 === undefined ? '' : withPrefixOf(address6, pool6.subnet),
      gateway6: hasGateway ? (pool6?.gateway ?? '') : '',
      macAddress: request.macAddress?.toLowerCase() || macAddress,
      aliases: request.aliases ?? [],
      dnsNames: dnsNames(network, request, container),
      interfaceName,
    },
  };
}

/** Returns the endpoint with its DNS names updated for a renamed container. */
export function withContainerName(endpoint: BridgeEndpoint, container: Named): BridgeEndpoint {
  const names = dnsNames(endpoint.network, endpoint.request, container);
  return { ...endpoint, endpoint: { ...endpoint.endpoint, dnsNames: names } };
}

/** Returns the endpoint without a `--link` alias. */
export function withoutLinkAlias(endpoint: BridgeEndpoint, alias: string): BridgeEndpoint {
  const { [alias]: _, ...links } = endpoint.request.links ?? {};
  return { ...endpoint, request: { ...endpoint.request, links } };
}

function dnsNames(
  { id }: HostNetwork,
  { aliases = [] }: EndpointRequest,
  { name, containerId, hostname }: Named,
): string[] {
  if (id === BRIDGE_ID || isHidden({ id })) return [];
  return [...new Set([name, ...aliases, containerId.slice(0, 12), hostname])];
}

/** Returns the endpoint that has the default route, or undefined if all networks are internal. */
export function gatewayOf(
  endpoints: readonly BridgeEndpoint[],
  family: 4 | 6 = 4,
): BridgeEndpoint | undefined {
  const priority = ({ request, network }: BridgeEndpoint) =>
    isHidden(network) ? Number.MIN_SAFE_INTEGER : (request.gatewayPriority ?? 0);
  return endpoints
    .filter(({ network }) => !network.internal && poolOf(network, family) !== undefined)
    .sort((a, b) => priority(b) - priority(a) || (a.network.name < b.network.name ? -1 : 1))[0];
}

/**
 * Reports whether a container needs the hidden bridge network that provides egress. That is the case if the container's
 * cluster networks allow egress and none of its other networks provides it.
 */
export function needsHiddenEgress(
  endpoints: readonly BridgeEndpoint[],
  cluster: HostAttachment['cluster'],
): boolean {
  const shown = endpoints.filter(({ network }) => !isHidden(network));
  return cluster === 'open' && gatewayOf(shown) === undefined;
}

/**
 * Returns the endpoint that published ports forward to. Returns undefined if the default route uses macvlan or ipvlan,
 * because the container is then directly reachable.
 */
export function publishedEndpoint(
  endpoints: readonly BridgeEndpoint[],
  family: 4 | 6 = 4,
): BridgeEndpoint | undefined {
  const gateway = gatewayOf(endpoints, family);
  return gateway?.network.driver === 'bridge' ? gateway : undefined;
}

export function interfacesOf({ attachment, places }: AttachedContainer): InterfacePlan[] {
  const [gateway, gateway6] = [gatewayOf(places), gatewayOf(places, 6)];
  return places.map((endpoint) => ({
    name: endpoint.endpoint.interfaceName,
    alias: isDirect(endpoint) ? aliasOf(linkPlan(attachment.containerId, endpoint)) : '',
    isInternal: endpoint.network.internal,
    macAddress: endpoint.endpoint.macAddress,
    address: endpoint.endpoint.address,
    address6: endpoint.endpoint.address6,
    linkLocal: (endpoint.request.linkLocal ?? []).map(withLinkPrefix),
    host: hostOf(endpoint, 4),
    host6: hostOf(endpoint, 6),
    isGateway: endpoint === gateway,
    isGateway6: endpoint === gateway6,
  }));
}

function hostOf({ network }: BridgeEndpoint, family: 4 | 6): string {
  if (isOnParent(network) && parentOptions(network).isRouted) return '';
  return poolOf(network, family)?.gateway ?? '';
}

/** Adds the prefix length of a link-local address, which is 16 for IPv4 (RFC 3927) and 64 for IPv6 (RFC 4291). */
function withLinkPrefix(address: string): string {
  return `${address}/${address.includes(':') ? 64 : 16}`;
}

export function linkPlan(
  containerId: string,
  { network, endpoint }: BridgeEndpoint,
  defaultMtu?: number,
): LinkPlan {
  const { endpointId, address, address6, macAddress, interfaceName } = endpoint;
  const common = {
    name: hostLinkOf(endpointId),
    containerId,
    networkId: network.id,
    endpointId,
    address,
    address6,
    macAddress,
    interfaceName,
  };
  if (isOnParent(network)) {
    const { parent: bridge, linkType, mtu } = parentOptions(network);
    return { ...common, bridge, mtu: Number(mtu), isIsolated: false, linkType };
  }
  const { name: bridge, mtu } = bridgePlan(network, defaultMtu);
  const isIsolated = !bridgeOptions(network).areConnected;
  return { ...common, bridge, mtu, isIsolated, linkType: '' };
}

export function portFacts({ places, ports }: AttachedContainer): PortFacts[] {
  return ports.flatMap((port) => {
    const family = port.hostAddress.includes(':') ? 6 : 4;
    const endpoint = publishedEndpoint(places, family);
    if (endpoint === undefined) return [];
    const address = withoutPrefix(
      family === 4 ? endpoint.endpoint.address : endpoint.endpoint.address6,
    );
    return [{ ...port, address, bridge: bridgePlan(endpoint.network).name }];
  });
}

/** Returns an endpoint's sysctls. They are applied at container start, together with the container's own sysctls. */
export function sysctlsOf({
  request: { sysctls = {} },
  endpoint,
}: Pick<BridgeEndpoint, 'request' | 'endpoint'>): Readonly<Record<string, string>> {
  return sysctlsOn(endpoint.interfaceName, sysctls);
}

/** Throws `unimplemented` if the request has sysctls, which can be applied only when a container starts. */
export function rejectLiveSysctls({ sysctls = {} }: EndpointRequest): void {
  if (Object.keys(sysctls).length === 0) return;
  const what = 'setting endpoint sysctls on a running container: stop the container first';
  throw new ShoalError('unimplemented', `this is not supported yet: ${what}`);
}

export function networkStatusOf({
  attachment,
  places,
  ports,
}: AttachedContainer): HostNetworkStatus {
  const reachable = places.length > 0 || attachment.cluster !== undefined;
  const shown = places.filter(({ network }) => !isHidden(network));
  return {
    netnsPath: `${NETNS_DIR}/${namespaceOf(attachment)}`,
    nameservers: reachable ? [CONTAINER_NAMESERVER] : [],
    sysctls: Object.assign({}, ...shown.map(sysctlsOf)),
    hostPorts: ports.map(({ protocol, target, published }) =>
      PortConfig.fromPartial({
        protocol,
        targetPort: target,
        publishedPort: published,
        publishMode: 'host',
      }),
    ),
    interfaces: shown.map(({ endpoint }) => ({
      networkId: endpoint.networkId,
      address: endpoint.address,
      ...(endpoint.address6 === '' ? {} : { address6: endpoint.address6 }),
      gateway: endpoint.gateway,
      macAddress: endpoint.macAddress,
      name: endpoint.interfaceName,
      isIngress: false,
    })),
    endpoints: shown.map(({ endpoint }) => endpoint),
    ports,
    hostAddress: gatewayOf(places)?.endpoint.gateway ?? '',
  };
}

export function namesOf({ attachment, places }: AttachedContainer): NamedContainer {
  const { containerId, name, nameservers, sharedNamespace } = attachment;
  return {
    containerId,
    name,
    nameservers,
    sharedNamespace,
    isInside: gatewayOf(places) === undefined,
    endpoints: places.map(({ endpoint, request }) => ({
      networkId: endpoint.networkId,
      networkName: endpoint.networkName,
      addresses: [endpoint.address, endpoint.address6].filter(Boolean).map(withoutPrefix),
      names: endpoint.dnsNames,
      links: request.links ?? {},
    })),
  };
}

function checkRequest(network: HostNetwork, request: EndpointRequest): void {
  const { aliases = [], address = '', address6 = '', macAddress = '' } = request;
  const refuse = (reason: string) => new ShoalError('invalid-argument', reason);
  if (network.configOnly) {
    throw refuse(
      `network ${network.name} is a config-only network: create a network with --config-from ${network.name}`,
    );
  }
  if (network.driver !== 'bridge' && !isOnParent(network)) {
    throw refuse(
      `container cannot be connected to network ${network.name}: the network does not assign IP addresses`,
    );
  }
  if (network.id === BRIDGE_ID && aliases.length > 0) {
    throw refuse('network-scoped alias is supported only for containers in user defined networks');
  }
  if (network.id === BRIDGE_ID && (address || address6)) {
    throw refuse('user specified IP address is supported on user defined networks only');
  }
  if (macAddress !== '' && !/^([0-9a-f]{2}:){5}[0-9a-f]{2}$/i.test(macAddress)) {
    throw refuse(`invalid MAC address: address ${macAddress}: invalid MAC address`);
  }
  if (macAddress !== '' && network.driver === 'ipvlan') {
    throw refuse('ipvlan interfaces do not support custom mac address assignment');
  }
  const wrong = request.linkLocal?.find((each) => parseIp(each) === undefined);
  if (wrong !== undefined) throw refuse(`invalid link-local IP address: ${wrong}`);
  const problem = request.interfaceName && interfaceNameProblem(request.interfaceName);
  if (problem) throw refuse(problem);
  for (const [family, requested] of [
    [4, address],
    [6, address6],
  ] as const) {
    if (requested === '') continue;
    const ip = parseIp(requested);
    const subnet = parseCidr(poolOf(network, family)?.subnet ?? '');
    const problems = `invalid config for network ${network.name}: invalid endpoint settings:\n`;
    if (ip?.family !== family)
      throw refuse(`${problems}invalid IPv${family} address: ${requested}`);
    if (subnet === undefined || !cidrContains(subnet, ip)) {
      throw refuse(`${problems}no configured subnet contains IP address ${requested}`);
    }
  }
}

function addressIn(
  network: HostNetwork,
  family: 4 | 6,
  requested: string | undefined,
  taken: ReadonlySet<string>,
): string {
  const pool = poolOf(network, family);
  const subnet = parseCidr(pool?.subnet ?? '');
  if (pool === undefined || subnet === undefined) return '';
  if (requested) {
    const ip = parseIp(requested);
    const reserved = [pool.gateway, ...Object.values(pool.auxAddresses), ...taken];
    if (ip !== undefined && isHostAddress(subnet, ip) && !reserved.includes(requested))
      return requested;
    throw new ShoalError('permission-denied', 'Address already in use');
  }
  const address = freeAddress(pool, taken);
  if (address !== undefined) return address;
  throw new ShoalError(
    'resource-exhausted',
    `no available IPv${family} addresses on this network's address pools: ${network.name} (${network.id})`,
  );
}

function poolOf(network: HostNetwork, family: 4 | 6): AddressPool | undefined {
  return network.pools.find(({ subnet }) => subnet.includes(':') === (family === 6));
}
