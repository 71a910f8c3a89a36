// Finds out where the traffic of a failed check is lost. The kernel counts the packets of each flow before and after all
// firewalls of this host, so the result does not depend on the tool that manages the rules.

import { parseIp } from '../../../shared/model/network/cidr.ts';
import { splitHostPort } from '../../../shared/model/network/host-port.ts';
import { MESH_PORT } from '../../../shared/model/network/mesh.ts';
import { CONTROL_PORT } from '../../../shared/process/manager-start.ts';
import { MESH_LINK } from '../../network/model/names.ts';
import { problem, warning } from './finding.ts';
import type { Finding, Flow, HostCheck, TracedFlow } from './types.ts';

const MAX_FLOWS = 32;
/** The checks that a firewall can cause to fail. */
const CONNECTIVITY_CHECKS = ['managers', 'mesh', 'overlay', 'inbound'];

const MESH_TRAFFIC: Flow = {
  name: `traffic on ${MESH_LINK}`,
  outbound: `oifname "${MESH_LINK}" meta l4proto udp`,
};
const MESH_PROBES: Flow = { ...MESH_TRAFFIC, outbound: `oifname "${MESH_LINK}" meta l4proto tcp` };

/** Returns the flows that the failed checks depend on. */
export function failedFlows(
  { cluster, network }: Pick<HostCheck, 'cluster' | 'network'>,
  ports: Readonly<{ dataPath: number; image: number }>,
): Flow[] {
  const { managers = [], overlay = [] } = cluster ?? {};
  const closed = overlay.filter(({ isOpen }) => !isOpen);
  const flows = managers.flatMap(({ address, error }) => {
    const { host, port } = splitHostPort(address, CONTROL_PORT);
    return error === undefined ? [] : peerFlow(host, host, 'tcp', port);
  });
  const mesh = network?.mesh;
  if (mesh === undefined) {
    for (const { host, isEncrypted } of closed)
      flows.push(...peerFlow(host, host, 'udp', ports.dataPath + (isEncrypted ? 1 : 0)));
    if (network?.outwardOnly !== undefined)
      flows.unshift({ name: `TCP port ${ports.image}`, inbound: `tcp dport ${ports.image}` });
    return flows.slice(0, MAX_FLOWS);
  }
  const down = mesh.filter(({ state }) => state === 'down');
  const hops = new Set(down.map(({ hostname, relay }) => relay ?? hostname));
  for (const { hostname, endpoint } of mesh)
    if (hops.has(hostname)) flows.push(...peerFlow(hostname, endpoint, 'udp', MESH_PORT));
  if (down.length > 0) flows.unshift(MESH_PROBES);
  if (closed.length > 0) flows.unshift(MESH_TRAFFIC);
  return flows.slice(0, MAX_FLOWS);
}

/** Returns no flow if `address` is a host name. */
function peerFlow(peer: string, address: string, protocol: 'tcp' | 'udp', port: number): Flow[] {
  const family = parseIp(address)?.family;
  if (family === undefined) return [];
  const ip = family === 4 ? 'ip' : 'ip6';
  // Both ends of a tunnel listen on the same port.
  const inboundPort = protocol === 'udp' ? 'dport' : 'sport';
  return [
    {
      name: `${protocol.toUpperCase()} port ${port}`,
      peer,
      outbound: `${ip} daddr ${address} ${protocol} dport ${port}`,
      inbound: `${ip} saddr ${address} ${protocol} ${inboundPort} ${port}`,
    },
  ];
}

/**
 * Adds findings that locate the blocking firewall. If a rule of this host is the cause, the remedies of the failed
 * checks refer to that rule instead of a closed port.
 */
export function withFirewallFindings(
  found: readonly Finding[],
  flows: readonly TracedFlow[],
): Finding[] {
  const local = flows.flatMap(localFindings);
  if (local.length === 0) return [...found, ...flows.flatMap(remoteFinding)];
  const remedy = 'first change the rule on this host that the check "firewall" reports';
  return [
    ...new Map(local.map((finding) => [finding.text, finding])).values(),
    ...found.map((finding) =>
      finding.level === 'problem' && CONNECTIVITY_CHECKS.includes(finding.check)
        ? { ...finding, remedy }
        : finding,
    ),
  ];
}

function localFindings({ name, peer, sent, received }: TracedFlow): Finding[] {
  const directions = [
    { counts: sent, direction: 'outbound', chain: 'output', of: peer && ` to ${peer}` },
    { counts: received, direction: 'inbound', chain: 'input', of: peer && ` from ${peer}` },
  ];
  return directions
    .filter(({ counts }) => counts !== undefined && counts.before > 0 && counts.after === 0)
    .map(({ direction, chain, of = '' }) =>
      problem(
        'firewall',
        `a rule on this host blocks ${direction} ${name}${of}`,
        `accept this traffic in the host's ${chain} chain; "nft list ruleset" and "iptables -S" list the rules`,
      ),
    );
}

function remoteFinding({ name, peer, sent, received }: TracedFlow): Finding[] {
  if (received?.before !== 0 || sent?.after === 0) return [];
  if (peer === undefined) {
    const text = `no packet arrives on ${name}, so the cause is not a rule on this host`;
    return [warning('firewall', text, `allow ${name} in your provider's firewall or your router`)];
  }
  const finding = warning(
    'firewall',
    `packets to ${name} of ${peer} leave this host and none return, so the cause is not a rule on this host`,
    `check that ${peer} is running, and allow ${name} in your provider's firewall and in the firewall of ${peer}`,
  );
  return [{ ...finding, address: peer }];
}
