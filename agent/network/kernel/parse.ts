import { asArray, asObject, type JsonFields } from '../../../shared/json/fields.ts';
import { type Families, IPV4, IPV6 } from '../model/family.ts';
import { GATEWAY_LINK, HOST_LINK_PREFIX, VXLAN_LINK } from '../model/names.ts';
import { LARGE_RANGE } from './slots.ts';
import type { LinkState, NamespaceState, TableState } from './state.ts';
import { isSlotMap } from './tables.ts';

/** JSON output of `ip`, `bridge` and `nft` for one namespace. An empty string is parsed as an empty list. */
export type Dump = Readonly<{
  /** ip -d -j link show */
  links: string;
  /** ip -j addr show */
  addresses: string;
  /** ip -4 -j route show table all */
  routes: string;
  /** ip -j neigh show nud permanent */
  neighbours: string;
  /** ip -4 -j rule show */
  rules: string;
  /** bridge -j fdb show */
  forwarding: string;
  /** nft -j list table ip NAME; empty when there is none */
  table: string;
  /** The IPv6 routes, routing rules and nftables table, if they were requested. */
  ipv6?: Readonly<{ routes: string; rules: string; table: string; ruleCount: number }>;
}>;

/** Parses a network's namespace. Shoal owns everything in it except what the kernel creates. */
export function parseNetwork(dump: Dump, rules: number): NamespaceState {
  return parse(dump, rules, (device) => device !== 'lo');
}

/** Parses Shoal's part of the host's namespace, which is its links and the state attached to them. */
export function parseHost(
  dump: Dump,
  rules: number,
  families: Families = [IPV4, IPV6],
): NamespaceState {
  const state = parse(dump, rules, (device) => device.startsWith(HOST_LINK_PREFIX));
  const inner = families.flatMap(({ hostInner, bits }) =>
    dump.addresses.includes(`"${hostInner}"`) ? [`lo ${hostInner}/${bits}`] : [],
  );
  return {
    ...state,
    addresses: new Set(inner),
    rules: new Set(),
    forwarding: new Map(),
  };
}

/**
 * `rules` is the expected number of rules in Shoal's nftables table. If the count differs, the table's fingerprint is
 * treated as unknown, so the table is replaced.
 */
function parse(dump: Dump, rules: number, ours: (device: string) => boolean): NamespaceState {
  const { ipv6 } = dump;
  const table6 = ipv6 && parseTable(ipv6.table, ipv6.ruleCount);
  return {
    links: parseLinks(dump.links, ours),
    addresses: parseAddresses(dump.addresses, ours),
    routes: new Map([...parseRoutes(dump.routes, ours), ...parseRoutes6(ipv6?.routes, ours)]),
    neighbours: new Map(
      list(dump.neighbours)
        .filter(({ dev }) => ours(text(dev)))
        .map(({ dev, dst, lladdr }) => [`${text(dev)} ${text(dst)}`, text(lladdr)]),
    ),
    forwarding: new Map(
      list(dump.forwarding)
        .filter(({ ifname, dst }) => ifname === VXLAN_LINK && dst !== undefined)
        .map(({ mac, dst }) => [text(mac), text(dst)]),
    ),
    rules: new Set([
      ...parseRules(dump.rules),
      ...[...parseRules(ipv6?.rules ?? '')].map((rule) => `${IPV6.rulePrefix}${rule}`),
    ]),
    table: parseTable(dump.table, rules),
    ...(table6 && { table6 }),
  };
}

function parseLinks(json: string, ours: (device: string) => boolean): Map<string, LinkState> {
  const links = new Map<string, LinkState>();
  for (const { ifname, flags, mtu, address, linkinfo } of list(json)) {
    const name = text(ifname);
    if (!ours(name)) continue;
    const info = asObject(linkinfo);
    const vxlan = asObject(info.info_data);
    const up = asArray(flags).includes('UP');
    const facts = { up, mtu: Number(mtu), mac: text(address) };
    if (info.info_kind === 'vxlan') {
      const local = text(vxlan.local);
      links.set(name, {
        kind: 'vxlan',
        ...facts,
        vxlan: { vni: Number(vxlan.id), port: Number(vxlan.port), local },
      });
    } else {
      links.set(name, { kind: 'veth', ...facts });
    }
  }
  return links;
}

function parseAddresses(json: string, ours: (device: string) => boolean): Set<string> {
  const addresses = new Set<string>();
  for (const { ifname, addr_info } of list(json)) {
    const name = text(ifname);
    if (!ours(name)) continue;
    for (const entry of asArray(addr_info)) {
      const { local, prefixlen, scope } = asObject(entry);
      // The kernel assigns IPv6 link-local addresses. Shoal never does.
      if (scope === 'link' && text(local).includes(':')) continue;
      addresses.add(`${name} ${text(local)}/${Number(prefixlen)}`);
    }
  }
  return addresses;
}

function parseRoutes(json: string, ours: (device: string) => boolean): Map<string, string> {
  const routes = new Map<string, string>();
  for (const route of list(json)) {
    const table = route.table === undefined ? 'main' : text(route.table);
    if (table === 'local' || route.protocol === 'kernel') continue;
    const key = `${table} ${text(route.dst)}`;
    const device = text(route.dev);
    if (route.type === 'unreachable') {
      // Shoal has no unreachable routes in the host's namespace.
      if (ours(GATEWAY_LINK)) routes.set(key, 'unreachable');
    } else if (ours(device)) {
      const onlink = asArray(route.flags).includes('onlink') ? ' onlink' : '';
      routes.set(
        key,
        route.gateway === undefined
          ? `dev ${device} scope ${text(route.scope)}`
          : `via ${text(route.gateway)} dev ${device}${onlink}`,
      );
    }
  }
  return routes;
}

/** Parses IPv6 routes. They have no scope, and `ip` prints their default route as "default", as for IPv4. */
function parseRoutes6(json = '', ours: (device: string) => boolean): Map<string, string> {
  return new Map(
    [...parseRoutes(json, ours)].map(([key, value]) => [
      key.replace(/ default$/, ` ${IPV6.anywhere}`),
      value.replace(/ scope .*$/, ' scope link'),
    ]),
  );
}

function parseRules(json: string): Set<string> {
  const rules = new Set<string>();
  for (const { priority, fwmark, fwmask, table, goto: target } of list(json)) {
    // Skip the three default rules of every namespace.
    if ([0, 32766, 32767].includes(Number(priority))) continue;
    const mask = fwmask === undefined ? '' : `/${text(fwmask)}`;
    const mark = fwmark === undefined ? '' : ` fwmark ${text(fwmark)}${mask}`;
    const end = target === undefined ? `lookup ${text(table)}` : `goto ${Number(target)}`;
    rules.add(`pref ${Number(priority)}${mark} ${end}`);
  }
  return rules;
}

/**
 * Parses `nft -j list table`. If the number of rules is not `rulesExpected`, the table's fingerprint is treated as
 * unknown, so the table is replaced.
 */
export function parseTable(json: string, rulesExpected: number): TableState | undefined {
  if (json.trim() === '') return undefined;
  const items = asArray(asObject(JSON.parse(json)).nftables).map(asObject);
  const sets = new Map<string, Map<string, string>>();
  const slots = new Map<string, string[]>();
  let rules = 0;
  for (const item of items) {
    if (item.rule !== undefined) rules += 1;
    const set = asObject(item.set ?? item.map);
    if (set.name === undefined) continue;
    const name = text(set.name);
    const entries = asArray(set.elem).map((entry): [string, string] =>
      Array.isArray(entry)
        ? [elementText(entry[0]), elementText(entry[1])]
        : [elementText(entry), ''],
    );
    if (!isSlotMap(name)) {
      sets.set(name, new Map(entries));
      continue;
    }
    for (const [key, value] of entries) {
      const at = key.lastIndexOf(' . ');
      const slotsKey = `${name} ${key.slice(0, at)}`;
      const values = slots.get(slotsKey) ?? [];
      const slot = Number(key.slice(at + 3));
      // Only another program can have added such an element. Replace the table instead of allocating a huge array.
      if (slot >= LARGE_RANGE)
        return { fingerprint: Number.NaN, sets: new Map(), slots: new Map() };
      while (values.length < slot) values.push('');
      values[slot] = value;
      slots.set(slotsKey, values);
    }
  }
  const gen = sets.get('gen');
  sets.delete('gen');
  const fingerprint = rules === rulesExpected ? Number(gen?.get('0') ?? Number.NaN) : Number.NaN;
  return { fingerprint, sets, slots };
}

/** Returns packet counts by element, from the output of `nft -j list set`. */
export function parseCounters(json: string): Map<string, number> {
  const counters = new Map<string, number>();
  for (const item of asArray(asObject(JSON.parse(json)).nftables)) {
    for (const element of asArray(asObject(asObject(item).set).elem)) {
      const { counter } = asObject(asObject(element).elem);
      if (counter !== undefined)
        counters.set(elementText(element), Number(asObject(counter).packets));
    }
  }
  return counters;
}

/** Formats a set element in the syntax of `add element`. */
function elementText(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value);
  const { concat, prefix, goto, elem } = asObject(value);
  if (elem !== undefined) return elementText(asObject(elem).val);
  if (concat !== undefined) return asArray(concat).map(elementText).join(' . ');
  if (prefix !== undefined) {
    const { addr, len } = asObject(prefix);
    return `${text(addr)}/${Number(len)}`;
  }
  if (goto !== undefined) return `goto ${text(asObject(goto).target)}`;
  // Shoal never writes any other form of set element. The JSON text matches no desired element, so the element is
  // removed or the nftables table is replaced.
  return JSON.stringify(value);
}

function list(json: string): JsonFields[] {
  return json.trim() === '' ? [] : asArray(JSON.parse(json)).map(asObject);
}

function text(value: unknown): string {
  return value === undefined || value === null ? '' : String(value);
}
