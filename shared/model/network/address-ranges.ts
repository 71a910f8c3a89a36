// The table of all address ranges that Shoal takes. `docs/reference/networking.md` describes them.

import { ShoalError } from '../../errors.ts';
import { formatCidr, formatIp, parseCidr, subnetsOverlap } from './cidr.ts';
import { destinationsOf, type HostRoutes } from './host-routes.ts';

type RangeDefinition = Readonly<{
  /** The ranges that Shoal chooses from. The first is the default, which a cluster has unless it stores another one. */
  candidates: readonly [string, ...string[]];
  /** The shortest and the longest valid prefix length. */
  prefixes: readonly [number, number];
  /**
   * All nodes must agree on a `cluster` range. Each node can have its own `node` range. Networks get those subnets of a
   * `pool` that the host does not use.
   */
  kind: 'cluster' | 'node' | 'pool';
}>;

/** The alternatives to the link-local ranges. They are reserved for benchmarks (RFC 2544), so sites rarely use them. */
const SPARE = [0, 64, 128, 192].map((octet) => `198.19.${octet}.0`);
const spare = (prefix: number) => SPARE.map((address) => `${address}/${prefix}`);

const TABLE = {
  overlays: { candidates: ['10.0.0.0/8', '198.18.0.0/16'], prefixes: [1, 24], kind: 'pool' },
  /** The default stands for Docker's pools, which `agent/network/bridge` lists. */
  bridges: { candidates: [''], prefixes: [8, 23], kind: 'pool' },
  tasks: {
    candidates: ['172.26.0.0/16', ...[27, 28, 29].map((n) => `172.${n}.0.0/16`), ...spare(18)],
    prefixes: [8, 28],
    kind: 'node',
  },
  internal: { candidates: ['169.254.64.0/18', ...spare(18)], prefixes: [18, 18], kind: 'cluster' },
  mesh: { candidates: ['169.254.192.0/18', ...spare(18)], prefixes: [18, 18], kind: 'cluster' },
  replication: {
    candidates: ['169.254.128.0/19', ...spare(19)],
    prefixes: [19, 19],
    kind: 'cluster',
  },
  ipv6: {
    candidates: ['fd53:686f:6100::/40', 'fd53:686f:6200::/40', 'fdb7:3c19:8e00::/40'],
    prefixes: [40, 40],
    kind: 'cluster',
  },
} as const satisfies Record<string, RangeDefinition>;

export type RangeName = keyof typeof TABLE;
/** Every range in CIDR notation. */
export type AddressRanges = Readonly<Record<RangeName, string>>;
/** The ranges that differ from their defaults, by name. */
export type RangeSettings = Readonly<Record<string, string>>;

const RANGES: Readonly<Record<RangeName, RangeDefinition>> = TABLE;
export const RANGE_NAMES = Object.keys(TABLE) as readonly RangeName[];
export const DEFAULT_RANGES = Object.fromEntries(
  RANGE_NAMES.map((name) => [name, RANGES[name].candidates[0]]),
) as AddressRanges;

/** Addresses that the kernel does not route, and those that cloud providers use for their own services. */
const UNUSABLE = [
  ...['0.0.0.0/8', '127.0.0.0/8', '224.0.0.0/3', '169.254.0.0/18', '169.254.160.0/19'],
  ...['::/8', 'fe80::/10', 'ff00::/8'],
];

export function withDefaultRanges(settings: RangeSettings | undefined): AddressRanges {
  return { ...DEFAULT_RANGES, ...settings };
}

/** Returns the address at an offset from the start of a range. */
export function addressInRange(range: string, offset: number | bigint): string {
  const cidr = parseCidr(range);
  if (cidr === undefined) throw new RangeError(`invalid address range "${range}"`);
  return formatIp({ family: cidr.family, value: cidr.base + BigInt(offset) });
}

/** Validates the ranges that a user has set, and returns them in canonical form. Throws `invalid-argument`. */
export function parseRangeSettings(given: RangeSettings): RangeSettings {
  const entries = Object.entries(given).map(
    ([name, text]) => [name, parseRange(name, text)] as const,
  );
  for (const [index, [name, range]] of entries.entries()) {
    const other = entries.slice(0, index).find(([, each]) => subnetsOverlap(each, range));
    if (other !== undefined) throw invalid(name, range, `it overlaps the range ${other.join('=')}`);
  }
  return Object.fromEntries(entries);
}

function parseRange(name: string, text: string): string {
  if (!Object.hasOwn(TABLE, name))
    throw invalid(name, text, `the name must be one of ${RANGE_NAMES.join(', ')}`);
  const [shortest, longest] = RANGES[name as RangeName].prefixes;
  const family = name === 'ipv6' ? 6 : 4;
  const cidr = parseCidr(text);
  if (cidr?.family !== family || cidr.prefix < shortest || cidr.prefix > longest) {
    const length = shortest === longest ? `/${shortest}` : `/${shortest} to /${longest}`;
    throw invalid(name, text, `expected an IPv${family} subnet with a prefix length of ${length}`);
  }
  const range = formatCidr(cidr);
  if (cidr.address !== cidr.base) throw invalid(name, text, `it should be ${range}`);
  const reserved = UNUSABLE.find((each) => subnetsOverlap(each, range));
  if (reserved !== undefined) throw invalid(name, text, `it overlaps the reserved ${reserved}`);
  return range;
}

/**
 * Returns the ranges of a new cluster, which are the given ones and those whose default collides with the first node.
 * `pools` are the pools for overlay networks, if the request has any. Throws `invalid-argument` if a given range is
 * invalid or collides.
 */
export function chooseClusterRanges(
  given: RangeSettings,
  pools: readonly string[],
  host: HostRoutes,
): RangeSettings {
  const chosen = { ...parseRangeSettings(given) };
  for (const name of RANGE_NAMES) {
    const range = chosen[name];
    if (range === undefined) continue;
    if (name === 'overlays' && pools.length > 0)
      throw invalid(name, range, 'it cannot be combined with a default address pool');
    const [collision] = collisions(name, range, host);
    if (collision !== undefined)
      throw invalid(name, range, `it overlaps the ${collision} of this host`);
  }
  for (const name of RANGE_NAMES) {
    const { kind, candidates } = RANGES[name];
    if (name in chosen || kind === 'node' || (name === 'overlays' && pools.length > 0)) continue;
    // A pool can contain another range, which affects only the containers on a network that gets that subnet.
    const taken = kind === 'pool' ? [] : [...Object.values(chosen), ...pools];
    chosen[name] = firstFree(name, candidates, taken, host);
  }
  return withoutDefaults(chosen);
}

/** Returns the ranges of a node that enters a cluster. It replaces a range of its own that collides with the host. */
export function chooseNodeRanges(cluster: RangeSettings, host: HostRoutes): RangeSettings {
  const chosen = { ...withDefaultRanges(cluster) };
  for (const name of RANGE_NAMES.filter((each) => RANGES[each].kind === 'node')) {
    const taken = RANGE_NAMES.flatMap((other) =>
      RANGES[other].kind === 'cluster' ? chosen[other] : [],
    );
    chosen[name] = firstFree(name, [chosen[name], ...RANGES[name].candidates], taken, host);
  }
  return withoutDefaults(chosen);
}

/**
 * Returns the labels of the routes and DNS servers that collide with a range. A pool collides only if a route covers all
 * of it. A user can set a range inside a wider route, such as the part of 10.0.0.0/8 that a site reserves for containers.
 */
export function collisions(name: RangeName, range: string, host: HostRoutes): string[] {
  const { kind, candidates } = RANGES[name];
  const prefix = parseCidr(range)?.prefix ?? 0;
  const isDeliberate = !candidates.includes(range);
  return destinationsOf(host)
    .filter(({ cidr }) => subnetsOverlap(formatCidr(cidr), range))
    .filter(({ cidr }) => (cidr.prefix < prefix ? !isDeliberate : true))
    .filter(({ cidr }) => kind !== 'pool' || cidr.prefix <= prefix)
    .map(({ label }) => label);
}

/** If all candidates collide with the host, returns one that overlaps no other range. The node reports the collision. */
function firstFree(
  name: RangeName,
  candidates: readonly string[],
  taken: readonly string[],
  host: HostRoutes,
): string {
  const unused = candidates.filter((range) => !taken.some((other) => subnetsOverlap(other, range)));
  const range = unused.find((each) => collisions(name, each, host).length === 0) ?? unused[0];
  if (range !== undefined) return range;
  throw invalid(name, DEFAULT_RANGES[name], 'it overlaps another range, so set it too');
}

export function withoutDefaults(ranges: RangeSettings): RangeSettings {
  const defaults: RangeSettings = DEFAULT_RANGES;
  return Object.fromEntries(
    Object.entries(ranges).filter(([name, range]) => range !== defaults[name]),
  );
}

function invalid(name: string, range: string, reason: string): ShoalError {
  return new ShoalError('invalid-argument', `invalid address range ${name}=${range}: ${reason}`);
}
