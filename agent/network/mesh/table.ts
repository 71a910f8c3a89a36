import { MeshPhase } from '../../../shared/gen/shoal/v1/objects.ts';
import { meshAddress } from '../../../shared/model/network/mesh.ts';
import { PROBE_UDP_LENGTH } from '../../../shared/model/network/overlay-probe.ts';
import { shape, tableText } from '../kernel/tables.ts';
import { isIpv4, MESH_LINK, MESH_TABLE, PROBE_PORT } from '../model/names.ts';
import type { DeviceSettings } from './mesh.ts';

/** The address and port on which this host serves images and exec sessions to other nodes. */
export type PeerListener = Readonly<{ host: string; port: number }>;

/** The ports of replicated volumes. */
const REPLICATION_PORTS = '7900-8899';

/** Returns the nft script that replaces the table of the mesh. A listener on IPv6 needs a second table. */
export function meshTable(
  { number, phase, dataPathPort }: DeviceSettings,
  listener: PeerListener | undefined,
  subnet: string,
): string {
  const link = `"${MESH_LINK}"`;
  const outside = `!= { ${link}, "lo" }`;
  const vxlan = `udp dport ${dataPathPort}`;
  const address = meshAddress({ number, subnet });
  // Connections that were opened before the switch to the mesh continue.
  const closePort =
    phase === MeshPhase.ENFORCED && listener !== undefined
      ? [`iifname ${outside} tcp dport ${listener.port} tcp flags & (syn | ack) == syn drop`]
      : [];
  const hook = 'type filter hook input priority -10';
  const chains = [
    {
      name: 'in',
      // This runs before other firewalls, so that they cannot drop probes.
      hook,
      rules: [
        `iifname ${outside} ip saddr ${subnet} drop`,
        `iifname ${outside} ip daddr ${subnet} drop`,
        // The managers' probes of the underlay are too short to be VXLAN packets.
        ...(phase === MeshPhase.ENFORCED
          ? [`iifname != ${link} ${vxlan} udp length != ${PROBE_UDP_LENGTH} drop`]
          : []),
        ...closePort,
        `iifname != ${link} accept`,
        // Shoal lets the mesh through the host's firewall, so it must not expose the host's other ports.
        `udp dport { ${PROBE_PORT}, ${dataPathPort}, ${dataPathPort + 1} } accept`,
        'ct state established,related accept',
        `tcp dport ${PROBE_PORT} reject with tcp reset`,
        ...(listener === undefined ? [] : [`tcp dport ${listener.port} accept`]),
        `meta l4proto { tcp, udp } th dport ${REPLICATION_PORTS} accept`,
        'icmp type echo-request accept',
        'drop',
      ],
    },
    {
      name: 'transit',
      hook: 'type filter hook forward priority -10',
      rules: [`iifname ${link} oifname != ${link} drop`, `oifname ${link} iifname != ${link} drop`],
    },
    {
      name: 'out',
      hook: 'type filter hook output priority -290',
      rules: [
        `oifname ${outside} ip daddr ${subnet} drop`,
        // The VXLAN devices stay bound to the underlay address, because recreating them would interrupt traffic.
        `oifname ${link} ${vxlan} ip saddr set ${address}`,
        `oifname ${link} icmp type redirect drop`,
      ],
    },
    ...redirectChains(address, listener),
  ];
  const table = tableText(shape(MESH_TABLE, [], chains));
  if (!listener?.host.includes(':')) return table;
  return table + tableText(shape(MESH_TABLE, [], [{ name: 'in', hook, rules: closePort }], 'ip6'));
}

/** Forwards the mesh address to a listener that is bound to another single address. */
function redirectChains(address: string, listener: PeerListener | undefined) {
  if (listener === undefined || !isIpv4(listener.host) || listener.host === '0.0.0.0') return [];
  return ['prerouting', 'output'].map((hook) => ({
    name: `nat-${hook}`,
    hook: `type nat hook ${hook} priority -110`,
    rules: [`ip daddr ${address} tcp dport ${listener.port} dnat to ${listener.host}`],
  }));
}
