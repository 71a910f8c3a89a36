import { parseTable } from '../kernel/parse.ts';
import { ruleCount } from '../kernel/tables.ts';
import { type BridgeState, type HostState, type LinkState, parseAlias } from './links.ts';
import { ETHERNET_MTU } from './mtu.ts';
import { BRIDGE_SHAPE } from './table.ts';

/** JSON output of `ip` and `nft` for the host's namespace. */
export type HostDump = Readonly<{
  /** ip -d -j link show */
  links: string;
  /** ip -j addr show */
  addresses: string;
  /** ip -j route show table all */
  routes: string;
  /** ip -6 -j route show table all */
  routes6: string;
  /** nft -j list table; empty when there is none */
  table: string;
  dnsServers?: readonly string[];
}>;

type Link = { ifname: string; flags?: string[]; master?: string; ifalias?: string } & {
  mtu?: number;
  linkinfo?: { info_kind?: string };
};
type Address = { ifname: string; addr_info?: { local: string; prefixlen: number }[] };
type Route = { dst?: string; dev?: string; type?: string; table?: string } & {
  metrics?: { mtu?: number }[];
  nexthops?: { dev?: string }[];
};

/** Returns Shoal's container links from the output of `ip -d -j link show`. */
export function parseLinks(json: string): LinkState[] {
  return list<Link>(json).flatMap(({ ifname, flags, master, ifalias }) => {
    const facts = parseAlias(ifalias ?? '');
    if (facts?.kind !== 'endpoint') return [];
    const { kind: _, ...rest } = facts;
    return [{ ...rest, name: ifname, bridge: master ?? '', up: flags?.includes('UP') ?? false }];
  });
}

export function parseHostState(dump: HostDump): HostState {
  const addresses = new Map(
    list<Address>(dump.addresses).map(({ ifname, addr_info = [] }) => [
      ifname,
      addr_info.map(({ local, prefixlen }) => `${local}/${prefixlen}`),
    ]),
  );
  const links = list<Link>(dump.links);
  const routes4 = list<Route>(dump.routes);
  const routes = [...routes4, ...list<Route>(dump.routes6)];
  const subnetsBy = (wanted: (device: string) => boolean) =>
    routes.flatMap(({ dst, dev = '', type }) => {
      if (dst === undefined || dst === 'default' || !wanted(dev)) return [];
      // Loopback and multicast routes cannot conflict with a network's subnet.
      if (type === 'multicast' || dst.startsWith('127.')) return [];
      if (dst.includes('/')) return [dst];
      return [`${dst}/${dst.includes(':') ? 128 : 32}`];
    });
  const bridges = new Map<string, BridgeState>();
  const own = new Set<string>();
  const vlans = new Map<string, string>();
  for (const { ifname, flags, ifalias, linkinfo, mtu = ETHERNET_MTU } of links) {
    const facts = parseAlias(ifalias ?? '');
    const up = flags?.includes('UP') ?? false;
    const networkId = facts?.networkId ?? '';
    if (linkinfo?.info_kind === 'vlan' && networkId !== '') vlans.set(ifname, networkId);
    if (linkinfo?.info_kind !== 'bridge') continue;
    if (networkId !== '') own.add(ifname);
    const subnets = subnetsBy((device) => device === ifname);
    bridges.set(ifname, { networkId, up, mtu, addresses: addresses.get(ifname) ?? [], subnets });
  }
  // A host can name the gateway of Docker's default bridge as its DNS server, and the bridge must then get that address.
  const dnsServers = (dump.dnsServers ?? [])
    .filter((address) => address !== '172.17.0.1')
    .map((address) => `${address}/${address.includes(':') ? 128 : 32}`);
  return {
    bridges,
    links: parseLinks(dump.links),
    vlans,
    devices: new Set(links.map(({ ifname }) => ifname)),
    subnets: [...subnetsBy((device) => !own.has(device)), ...dnsServers],
    mtu: defaultRouteMtu(routes4, links),
    table: parseTable(dump.table, ruleCount(BRIDGE_SHAPE)),
  };
}

function defaultRouteMtu(routes: readonly Route[], links: readonly Link[]): number {
  const mtus = routes
    .filter(
      ({ dst, type, table }) => dst === 'default' && type === undefined && table === undefined,
    )
    .flatMap(({ dev, nexthops = [{ dev }], metrics = [] }) => [
      ...metrics.map(({ mtu }) => mtu),
      ...nexthops.map((hop) => links.find(({ ifname }) => ifname === hop.dev)?.mtu),
    ]);
  return Math.min(...mtus.map((mtu) => mtu || Infinity));
}

function list<T>(json: string): T[] {
  // `ip` prints nothing instead of an empty array.
  return json.trim() === '' ? [] : (JSON.parse(json) as T[]);
}
