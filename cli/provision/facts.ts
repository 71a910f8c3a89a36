import { apiRequest, parseApiResponse } from '../../shared/maintenance/api-request.ts';
import { quote } from '../../shared/maintenance/shell.ts';
import type { Address } from '../../shared/net/address.ts';
import { MEMBERSHIP_LOCK, SOCKET } from './scripts.ts';

export type Listener = Readonly<{ port: number; protocol: string; program: string }>;

/** The part of `GET /info` that describes a host's membership. */
export type Membership = Readonly<{
  NodeID: string;
  NodeAddr: string;
  LocalNodeState: string;
  ControlAvailable: boolean;
  Nodes?: number;
}>;

/** The state of a server before any change. A text is empty if the server did not report it. */
export type Facts = Readonly<{
  hostname: string;
  /** The variables of /etc/os-release. */
  os: Readonly<Record<string, string>>;
  architecture: string;
  kernelRelease: string;
  isRoot: boolean;
  hasSystemd: boolean;
  hasIproute: boolean;
  /** True outside the initial network namespace. */
  isContainer: boolean;
  /** Positive if the server's clock is ahead of the client's. */
  clockOffsetMs: number;
  isClockSynchronized: boolean | undefined;
  freeBytes: number;
  /** The total memory, or 0 if it is unknown. */
  memoryBytes: number;
  listeners: readonly Listener[];
  /** The output of `ufw status verbose`. */
  ufw: string;
  /** The output of `firewall-cmd --list-all` for each active zone. */
  firewalld: string;
  hasInputDropPolicy: boolean;
  hasDocker: boolean;
  hasWireguardTools: boolean;
  /** `partial` is a package whose installation was interrupted. */
  shoal: 'absent' | 'partial' | 'installed';
  /** The installed version of Shoal, if it is known. */
  version: string | undefined;
  hasClusterState: boolean;
  /** Undefined if shoald does not respond. */
  membership: Membership | undefined;
  /** The SSH connection as the server sees it. */
  ssh: Readonly<{ client: string; server: string; port: number }>;
  addresses: readonly string[];
  /** The IPv4 addresses that are on neither a tunnel nor a bridge for containers. */
  ethernetAddresses: readonly string[];
  /** The destinations of the IPv4 routes, without the default route. */
  routes: readonly string[];
  /** The source address of the route to the cluster's managers, or of the default route. */
  routeSource: string;
  /** True if that route has no gateway. */
  isRouteOnLink: boolean;
  reachableManagers: readonly string[];
}>;

/** Only used to look up the default route. No packet is sent to it. */
const DOCUMENTATION_ADDRESS = '192.0.2.1';

/** Returns the read-only script whose output `parseFacts` reads. */
export function factsScript(managers: readonly Address[]): string {
  const probes = managers.map(
    ({ host, port }) =>
      `timeout 10 bash -c ${quote(`: </dev/tcp/${host}/${port}`)} && echo ${quote(host)} &`,
  );
  return String.raw`set +e
exec 2>/dev/null
fact() { printf '\n@@ %s\n' "$1"; }
fact time; date +%s.%N
[ ! -r ${MEMBERSHIP_LOCK} ] || flock -w 600 ${MEMBERSHIP_LOCK} true
fact hostname; uname -n
fact os; cat /etc/os-release
fact architecture; dpkg --print-architecture || uname -m
fact release; uname -r
fact memory; awk '$1 == "MemTotal:" {print $2}' /proc/meminfo
fact uid; id -u
fact systemd; ls -d /run/systemd/system
fact kernel; ls /proc/sys/net/core/netdev_max_backlog
fact iproute; command -v ss
fact synchronized; timeout 10 timedatectl show --property=NTPSynchronized --value
fact free; { df -Pk /var/lib/shoal || df -Pk /var/lib; } | awk 'END {print $4}'
fact listeners; ss -Hlntup
fact ufw; ufw status verbose
fact firewalld
for zone in $(firewall-cmd --get-active-zones | awk '/^[^ ]/ {print $1}'); do firewall-cmd --zone="$zone" --list-all; done
fact drop; { nft list chains; iptables -S INPUT; } | grep -E 'hook input .*policy drop|^-P INPUT DROP|^-A INPUT -j (DROP|REJECT)'
fact docker; command -v dockerd
fact wireguard; command -v wg
fact package; dpkg-query -W -f '$''{db:Status-Status}' shoal
fact shoal; command -v shoal
fact version; shoal --version || dpkg-query -W -f '$''{Version}' shoal
fact state; ls /var/lib/shoal/node.json
fact info; ${apiRequest({ socket: SOCKET, path: '/info', timeoutSeconds: 30 })}
fact ssh; echo "$SSH_CONNECTION"
fact addresses; ip -o address show scope global | awk '{print $4}'
fact ethernet
ip -o -4 address show scope global | while read -r _ device _ address _; do
  case $device in shoal* | sw-* | docker* | br-*) continue ;; esac
  ip -o link show dev "$device" | grep -q link/ether && echo "$address"
done
fact routes; ip -4 route show | awk '$1 ~ /^[0-9]/ {print $1}'
fact source; ip route get ${quote(managers[0]?.host ?? DOCUMENTATION_ADDRESS)}
fact managers
${probes.join('\n')}
wait
exit 0`;
}

/** `startMs` and `endMs` are the client's times before and after the script. */
export function parseFacts(output: string, startMs: number, endMs: number): Facts {
  const sections = new Map(
    output.split(/^@@ /m).map((section) => {
      const [name = '', ...body] = section.split('\n');
      return [name, body.join('\n').trim()];
    }),
  );
  const text = (name: string) => sections.get(name) ?? '';
  const lines = (name: string) => text(name).split('\n').filter(Boolean);
  // The script prints all digits of the fraction, because some versions of uutils ignore the width in %3N.
  const timeMs = Math.floor(Number.parseFloat(text('time')) * 1000) || startMs;
  const [client = '', , server = '', port] = text('ssh').split(' ');
  const isPartial = !['', 'installed', 'not-installed', 'config-files'].includes(text('package'));
  return {
    hostname: text('hostname'),
    os: Object.fromEntries(
      [...text('os').matchAll(/^(\w+)=["']?(.*?)["']?$/gm)].map(([, name, value]) => [name, value]),
    ),
    architecture: text('architecture'),
    kernelRelease: text('release'),
    isRoot: text('uid') === '0',
    hasSystemd: text('systemd') !== '',
    hasIproute: text('iproute') !== '',
    isContainer: text('kernel') === '',
    clockOffsetMs: timeMs - Math.min(Math.max(timeMs, startMs), endMs),
    isClockSynchronized: text('synchronized') === '' ? undefined : text('synchronized') === 'yes',
    freeBytes: (Number(text('free')) || 0) * 1024,
    memoryBytes: (Number(text('memory')) || 0) * 1024,
    listeners: lines('listeners').map((line) => {
      const [protocol = '', , , , local = ''] = line.split(/\s+/);
      const program = /users:\(\("([^"]*)"/.exec(line)?.[1] ?? '';
      return { protocol, port: Number(local.split(':').at(-1)), program };
    }),
    ufw: text('ufw'),
    firewalld: text('firewalld'),
    hasInputDropPolicy: text('drop') !== '',
    hasDocker: text('docker') !== '',
    hasWireguardTools: text('wireguard') !== '',
    shoal: isPartial ? 'partial' : text('shoal') === '' ? 'absent' : 'installed',
    version: /\d+\.\d+\.\d+/.exec(text('version'))?.[0],
    hasClusterState: text('state') !== '',
    membership: membershipIn(parseApiResponse(text('info'))?.body ?? ''),
    ssh: { client, server, port: Number(port) },
    addresses: lines('addresses').map((line) => line.replace(/\/.*/, '')),
    ethernetAddresses: lines('ethernet').map((line) => line.replace(/\/.*/, '')),
    routes: lines('routes'),
    routeSource: / src (\S+)/.exec(text('source'))?.[1] ?? '',
    isRouteOnLink: / src /.test(text('source')) && !/ via /.test(text('source')),
    reachableManagers: lines('managers'),
  };
}

function membershipIn(info: string): Membership | undefined {
  try {
    return (JSON.parse(info) as { Swarm?: Membership }).Swarm;
  } catch {
    // The response is empty or incomplete, so shoald counts as not responding.
    return undefined;
  }
}

/** Reports whether the server belongs to any cluster, even if it is locked or cannot reach its managers. */
export function isMember({ membership, hasClusterState }: Facts): boolean {
  return membership === undefined ? hasClusterState : membership.LocalNodeState !== 'inactive';
}
