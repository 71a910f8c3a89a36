import { parseIp } from '../../../shared/model/network/cidr.ts';
import { hash32 } from './hash.ts';

/** The directory of the named network namespaces. */
export const NETNS_DIR = '/run/netns';
/** Name prefixes of Shoal's namespaces. Other namespaces in that directory are never touched. */
export const NETWORK_NAMESPACE_PREFIX = 'sw-n-';
export const TASK_NAMESPACE_PREFIX = 'sw-t-';
/** The path of the host's own network namespace. */
export const HOST_NETNS = '/proc/self/ns/net';
/** The namespace that contains only the WireGuard link to other hosts. */
export const ENCRYPTED_NAMESPACE = 'sw-wireguard';
/**
 * Name prefixes of Shoal's links in the host's namespace. They lead to a network's namespace or directly to a
 * container.
 */
export const HOST_LINK_PREFIX = 'sw-';
export const NETWORK_LINK_PREFIX = 'sw-n';
export const EGRESS_LINK_PREFIX = 'sw-g';
/** Devices in a network's namespace. */
export const VXLAN_LINK = 'vx';
export const GATEWAY_LINK = 'gw';
export const CONTAINER_LINK_PREFIX = 'c';
export const NETWORK_TABLE = 'sw';
export const HOST_TABLE = 'swi';
/** The WireGuard device of the mesh in the host's namespace, and its nftables table. */
export const MESH_LINK = 'wg-shoal-mesh';
export const MESH_TABLE = 'shoal_mesh';
/** The metric of the blackhole route for the addresses of the mesh. */
export const MESH_FALLBACK_METRIC = 4096;
/** Name prefix of the WireGuard devices of replicated volumes. */
export const REPLICATION_LINK_PREFIX = 'wg-drbd';
/** The nftables table for this host's bridge networks. */
export const BRIDGE_TABLE = 'shoal_bridge';

/** The containers' gateway. No device has this address, and containers resolve it through a static neighbor entry. */
export const CONTAINER_GATEWAY = '169.254.1.1';
export const CONTAINER_GATEWAY6 = 'fe80::1';
export const CONTAINER_GATEWAY_MAC = 'ee:ee:ee:ee:ee:ee';
/** Network name for the direct link between a container and its host. This is Docker's name for such a network. */
export const EGRESS_NETWORK = 'bridge';
/** The HTTP proxy is attached to the ingress network like a task with this ID. */
export const PROXY_TASK_ID = 'proxy';
/**
 * The start of the IDs with which the proxy is attached to the networks of internal routes. It has the length that
 * `containerLink` uses, so the link has the same name in all networks.
 */
export const CALLS_TASK_PREFIX = 'proxy-calls-';
/** The source ports of the proxy's probes. `native/proxy/sandbox.c` keeps its other connections above them and `CALLS_PORT`. */
export const PROBE_SOURCE_PORTS = '1024-1086';
/** The port in the proxy's namespace that receives the calls to all internal routes. */
export const CALLS_PORT = 1087;
/**
 * The packet mark, conntrack mark and routing table ID for traffic from a network's namespace to the host. Traffic to a
 * peer host uses that host's IPv4 address as its mark and table ID instead.
 */
export const HOST_MARK = 1;
/** Conntrack mark of a connection from a task to an outside address that lies in the ingress subnet. */
export const OUTBOUND_MARK = 2;
/** Conntrack mark of a connection from a task to an internal route. */
export const CALL_MARK = 3;
/**
 * TCP port that `shoal doctor` connects to on other tasks. The ingress network forwards it although it is not published.
 * The mesh sends its TCP and UDP probes to the same port.
 */
export const PROBE_PORT = 1;
/** The UDP port of a task's ingress address at which the task's node answers the proxies' queries for its backlog. */
export const BACKLOG_PORT = 2;
/** The DNS server in containers' /etc/resolv.conf. It matches Docker's address because images hard-code it. */
export const CONTAINER_NAMESERVER = '127.0.0.11';
/** The port on which that server listens. IANA assigns no service to it. An ephemeral port would occasionally collide with one that the container binds later. */
export const NAMESERVER_PORT = 1013;

export function networkNamespace(networkId: string): string {
  return NETWORK_NAMESPACE_PREFIX + networkId.slice(0, 8);
}

export function taskNamespace(taskId: string): string {
  return TASK_NAMESPACE_PREFIX + taskId.slice(0, 12);
}

/** The host's end of the link to a network's namespace. */
export function networkLink(networkId: string): string {
  return NETWORK_LINK_PREFIX + networkId.slice(0, 8);
}

/** The host's end of the link to a container that is on no network. */
export function egressLink(taskId: string): string {
  return EGRESS_LINK_PREFIX + taskId.slice(0, 10);
}

/** A container's link in a network's namespace. */
export function containerLink(taskId: string): string {
  return CONTAINER_LINK_PREFIX + taskId.slice(0, 12);
}

/**
 * Returns a container's MAC address. It is derived from the task and network IDs, so it does not need to be stored. It
 * does not depend on the IP address, so stale state from a previous owner of that address can never match.
 */
export function containerMac(taskId: string, networkId: string): string {
  return `02:42:${hexBytes(hash32(`${taskId}/${networkId}`))}`;
}

/** Returns the MAC address of one end of the link between the host and a network's namespace. */
export function gatewayMac(networkId: string, end: 'host' | 'network'): string {
  return `02:${end === 'host' ? '45' : '46'}:${hexBytes(hash32(networkId))}`;
}

/** Returns the MAC address of a host's VXLAN device. Every host can derive it from the underlay address. */
export function vtepMac(hostAddress: string): string {
  return `02:44:${hexBytes(ipv4Number(hostAddress))}`;
}

export function macBytes(mac: string): number[] {
  return mac.split(':').map((digits) => Number.parseInt(digits, 16));
}

/** Converts an IPv4 address to a 32-bit number. Throws RangeError for an invalid address. */
export function ipv4Number(address: string): number {
  const ip = parseIp(address);
  if (ip?.family !== 4) throw new RangeError(`invalid IPv4 address "${address}"`);
  return Number(ip.value);
}

/** Accepts the same addresses as `parseIp`, and allocates nothing. Planning a service checks each of its backends. */
const IPV4_ADDRESS =
  /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)\.){3}(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)$/;

export function isIpv4(address: string): boolean {
  return IPV4_ADDRESS.test(address);
}

function hexBytes(value: number): string {
  return [24, 16, 8, 0]
    .map((shift) => ((value >>> shift) & 0xff).toString(16).padStart(2, '0'))
    .join(':');
}
