import { overlapWarnings } from '../../../shared/model/network/host-routes.ts';
import { MESH_PORT } from '../../../shared/model/network/mesh.ts';
import { SLOW_ROUND_TRIP_MS } from '../../../shared/net/round-trip.ts';
import { ADDRESS_COLLISION_REMEDY } from '../../../shared/problems/kinds.ts';
import { VXLAN_OVERHEAD_BYTES, WIREGUARD_OVERHEAD_BYTES } from '../../network/model/encryption.ts';
import type { MeshPeerStatus } from '../../network/model/mesh.ts';
import { ok, problem, warning } from './finding.ts';
import type { Finding, NetworkCheck, TcpPath } from './types.ts';

/** Minimum number and fraction of lost TCP segments for a warning. Smaller losses also occur on a healthy link. */
const MIN_LOST_SEGMENTS = 3;
const MIN_LOSS_RATIO = 0.005;

/** Evaluates how Shoal fits into the network around this host. */
export function networkFindings(check: NetworkCheck): Finding[] {
  return [
    ...check.forwarding.flatMap(forwardingFinding),
    ...check.dnsServers.map(({ address, error }) =>
      error === undefined
        ? ok('dns', `DNS server ${address} responds`)
        : warning(
            'dns',
            `DNS server ${address} does not respond (${error}), so containers cannot resolve external names with it`,
            'correct /etc/resolv.conf or the setting "dns", or allow UDP and TCP port 53 to the server',
          ),
    ),
    ...check.networks
      .flatMap(({ name, subnets }) => overlapWarnings(name, subnets, check.hosts))
      .map((text) =>
        warning(
          'subnets',
          text,
          'create the network again with a --subnet that your site does not use',
        ),
      ),
    ...Object.entries(check.ranges ?? {}).map(([name, range]) =>
      ok('subnets', `the address range ${name} is ${range}`),
    ),
    ...(check.collisions ?? []).map((text) => warning('subnets', text, ADDRESS_COLLISION_REMEDY)),
    ...inboundFindings(check),
    ...(check.mesh ?? []).flatMap((peer) =>
      meshFindings(peer, check.overlayMtu + VXLAN_OVERHEAD_BYTES),
    ),
    // The findings of the mesh already include the MTU of each path.
    ...check.paths.flatMap((path) => [
      ...(check.mesh === undefined ? pathMtu(path, check.overlayMtu) : []),
      ...linkQuality(path),
    ]),
  ];
}

function inboundFindings({ outwardOnly, mesh }: NetworkCheck): Finding[] {
  if (outwardOnly === undefined) return [];
  const { hostname, address, problem: message } = outwardOnly;
  return [
    mesh === undefined
      ? problem(
          'inbound',
          `node ${hostname} can only connect outward: it is not reachable at ${address}`,
          "open the cluster's ports in the node's firewall or, behind one-to-one NAT, rejoin the node with its public address as --advertise-addr",
        )
      : problem(
          'mesh',
          `node ${hostname} reports: ${message}`,
          `allow UDP port ${MESH_PORT} between this host and the managers`,
        ),
  ];
}

function forwardingFinding({ family, state }: NetworkCheck['forwarding'][number]): Finding[] {
  const [name, tool] = family === 'ip' ? ['IPv4', 'iptables'] : ['IPv6', 'ip6tables'];
  switch (state) {
    case 'restricted':
      return [ok('forward', `a firewall restricts ${name} forwarding`)];
    case 'router':
      return [ok('forward', `this host is configured as an ${name} router`)];
    case 'open':
      return [
        warning(
          'forward',
          `this host forwards all ${name} traffic, so neighbors can use it as a router`,
          `run "${tool} -P FORWARD DROP", or set "ip-forward-no-drop" if the host is meant to be a router`,
        ),
      ];
    case 'disabled':
      return [
        problem(
          'forward',
          `${name} forwarding is disabled, so containers cannot reach other machines`,
          'run "sysctl -w net.ipv4.ip_forward=1", or remove the setting "ip-forward"',
        ),
      ];
    case 'unused':
      return [];
  }
}

function meshFindings(peer: MeshPeerStatus, neededMtu: number): Finding[] {
  const { hostname, endpoint, state, relay, handshakeAgeMs, mtu } = peer;
  const facts = [
    relay === undefined ? `direct to ${endpoint}` : `relayed by ${relay}`,
    handshakeAgeMs === undefined
      ? 'no handshake'
      : `last handshake ${Math.max(0, Math.round(handshakeAgeMs / 1_000))} s ago`,
    mtu === undefined ? 'MTU not measured' : `MTU ${mtu}`,
  ];
  const text = `${hostname}: ${facts.join(', ')}`;
  if (state === 'node-down') return [ok('mesh', `${text}; not probed, because the node is down`)];
  if (state === 'down') {
    const remedy = `allow UDP port ${MESH_PORT} between this host and ${relay ?? hostname}, or from both nodes to a manager`;
    return [problem('mesh', `${text}; probes get no answer`, remedy)];
  }
  // `node add` waits until the check `mesh` has no warning.
  if (state === 'unknown' && handshakeAgeMs === undefined)
    return [warning('mesh', text, `if this persists, run "shoal doctor" on ${hostname}`)];
  if (mtu === undefined || mtu >= neededMtu) return [ok('mesh', text)];
  return [
    ok('mesh', text),
    warning(
      'mtu',
      `${text}; packets of up to ${neededMtu} bytes are fragmented`,
      `for more throughput, set the MTU of the interface of one of the two hosts to ${mtu + WIREGUARD_OVERHEAD_BYTES} and restart its shoald; all nodes then use the smaller size`,
    ),
  ];
}

function pathMtu({ peer, mtu }: TcpPath, overlayMtu: number): Finding[] {
  const needed = overlayMtu + VXLAN_OVERHEAD_BYTES;
  if (mtu >= needed) return [];
  return [
    warning(
      'mtu',
      `the path to ${peer} has MTU ${mtu}, but overlay packets have up to ${needed} bytes and are fragmented or lost`,
      `set the MTU of the interface of one of the two hosts to ${mtu} and restart its shoald; all nodes then use the smaller size`,
    ),
  ];
}

function linkQuality({ peer, roundTripMs, sent, lost }: TcpPath): Finding[] {
  const faults = [
    ...(roundTripMs > SLOW_ROUND_TRIP_MS
      ? [`has a round trip of ${Math.round(roundTripMs)} ms`]
      : []),
    ...(lost >= MIN_LOST_SEGMENTS && lost / sent >= MIN_LOSS_RATIO
      ? [`has lost ${((100 * lost) / sent).toFixed(1)} % of ${sent} packets`]
      : []),
  ];
  if (faults.length === 0) return [];
  return [
    warning(
      'link',
      `the link to ${peer} ${faults.join(' and ')}`,
      'keep a majority of the managers on one side of this link; if healthy nodes are declared down, raise --dispatcher-heartbeat',
    ),
  ];
}
