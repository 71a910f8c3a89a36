// Converts routes to table entries. rules.ts reads the values that are encoded here.

import type { HttpRoute } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { bitsOf, formatIp, parseCidr, parseIp } from '../../../../shared/model/network/cidr.ts';
import type { ProxiedService } from '../types.ts';
import type { Entry } from './tables.ts';
import { isPort, isUsableLogin } from './validate.ts';

/** Returns a collision-resistant hash in hexadecimal. The result must be the same on all nodes. */
export type Digest = (text: string) => string;

/** The fields of a value in the `routes` map, which are separated by vertical bars. */
export const FIELDS = [
  'backend',
  'flags',
  'timeoutMs',
  'allowList',
  'realm',
  'maxBodyBytes',
  'canaryBackend',
  'canaryShare',
  'path',
  'direct-http',
  'direct-https',
] as const;

/** The letters of the field `flags`. */
export const FLAGS = {
  redirect: 'r',
  allowList: 'a',
  login: 'l',
  maxBody: 'm',
  hold: 'h',
  sticky: 's',
  canary: 'c',
  grpc: 'g',
} as const;

/** In place of a backend, this value means that the request needs the general rules. */
const NOT_DIRECT = '-';
/** In the maps `direct-http` and `direct-https`, this value means that the backend depends on the path. */
export const BY_PATH = '/';

export const SHARE_SCALE = 10_000;
/** The response timeout of routes that take the direct path. */
export const DEFAULT_TIMEOUT_MS = 60_000;
/**
 * Maximum number of spellings in a `guards` entry, which must fit into one of HAProxy's 16 KiB buffers together with the
 * request's path. Requests for further spellings are rejected as ambiguous.
 */
const MAX_SPELLINGS = 16;

const DIRECT_MAPS = ['direct-http', 'direct-https'] as const;
type DirectMap = (typeof DIRECT_MAPS)[number];

export type RoutePlan = Readonly<{
  route: HttpRoute;
  /** The value in the `routes` map. */
  value: string;
  /** The backend for each scheme whose requests need no further rule. */
  direct: Readonly<Record<DirectMap, string>>;
  isHolding: boolean;
  /** Whether the main backend consists of canary tasks, because no other task is ready. */
  isAllCanary: boolean;
  /** The names under which the route acquired backends. */
  owners: readonly string[];
  entries: readonly Entry[];
  /** The entry in the table `users`. Routes with the same users share it, because HAProxy is slow to load hashes. */
  users: Entry | undefined;
}>;

export function planRoute(
  serviceId: string,
  { routes: { canary, hold, previousTargets }, backends }: ProxiedService,
  route: HttpRoute,
  acquire: (owner: string) => string,
  digest: Digest,
): RoutePlan {
  const canaryIds = new Set(canary?.taskIds);
  const previous = new Map(
    previousTargets
      .filter((each) => each.route === route.name)
      .flatMap((each) => each.taskIds.map((taskId) => [taskId, each] as const)),
  );
  const servers = [...backends].flatMap(([taskId, address]) => {
    const target = targetOf(address, previous.get(taskId) ?? route);
    if (target === undefined) return [];
    return { name: digest(`${taskId} ${target}`), target, isCanary: canaryIds.has(taskId) };
  });
  const canaries = servers.filter(({ isCanary }) => isCanary).length;
  const isSplit = canaries > 0 && canaries < servers.length;
  const isHolding = hold && servers.length === 0;

  const owner = `${serviceId}/${route.name}`;
  const owners = isSplit ? [owner, `${owner}/canary`] : [owner];
  const entries = owners.map((each): Entry => ['owners', acquire(each), each]);
  const backend = acquire(owner);
  const canaryBackend = isSplit ? acquire(`${owner}/canary`) : '';
  for (const { name, target, isCanary } of servers) {
    const key = `${isSplit && isCanary ? canaryBackend : backend}/${name}`;
    entries.push(['servers', key, target]);
    if (isSplit && isCanary && route.sticky) entries.push(['canaries', key, '1']);
  }

  const allowList = route.allow.length === 0 ? '' : digest(`${owner} ${route.allow}`);
  for (const prefix of route.allow.flatMap(addressPrefixesOf)) {
    entries.push(['allowed', `${allowList}/${prefix}`, '1']);
  }
  const logins = Object.entries(route.basicAuth?.hashes ?? {})
    .filter(([user, hash]) => isUsableLogin(user, hash))
    .map(([user, hash]) => `${hexOf(user)}:${hash}`)
    .sort();
  const realm = route.basicAuth ? digest(`users ${logins}`) : '';

  const flags = [
    route.allow.length > 0 && FLAGS.allowList,
    route.basicAuth && FLAGS.login,
    route.maxBodyBytes > 0 && FLAGS.maxBody,
    route.maxBodyBytes > 0 && route.protocol === 'h2c' && FLAGS.grpc,
    isHolding && FLAGS.hold,
    route.sticky && FLAGS.sticky,
    isSplit && FLAGS.canary,
  ].filter(Boolean);
  const isPlain = flags.length === 0 && route.timeoutMs === DEFAULT_TIMEOUT_MS;
  const direct = {
    'direct-http': isPlain && !route.redirect ? backend : NOT_DIRECT,
    'direct-https': isPlain ? backend : NOT_DIRECT,
  };
  const fields: Record<(typeof FIELDS)[number], string | number> = {
    backend,
    flags: `-${route.redirect ? FLAGS.redirect : ''}${flags.join('')}`,
    timeoutMs: route.timeoutMs,
    allowList,
    realm,
    maxBodyBytes: route.maxBodyBytes,
    path: route.path,
    ...direct,
    canaryBackend,
    canaryShare: isSplit
      ? Math.round(Math.min(Math.max(canary?.share || 0, 0), 1) * SHARE_SCALE)
      : 0,
  };
  return {
    route,
    value: FIELDS.map((name) => fields[name]).join('|'),
    direct,
    isHolding,
    isAllCanary: canaries > 0 && !isSplit,
    owners,
    entries,
    users: logins.length > 0 ? ['users', realm, logins.join(' ')] : undefined,
  };
}

/** Returns the entries that select among the routes of one host name. */
export function hostEntries(host: string, plans: readonly RoutePlan[]): Entry[] {
  const byPath = new Map(plans.map((plan) => [plan.route.path.replace(/\/?$/, '/'), plan]));
  if (byPath.size === 0) return [];
  const entries: Entry[] = [['hosts', host, host]];
  for (const [path, { value }] of byPath) entries.push(['routes', host + path, value]);

  const only = byPath.size === 1 ? byPath.get('/') : undefined;
  if (only === undefined) {
    const guards = new Map([['/', ['/']]]);
    for (const [path, { route }] of byPath) {
      if (path === '/' || (route.allow.length === 0 && !route.basicAuth)) continue;
      guards.set(path.toLowerCase(), [...(guards.get(path.toLowerCase()) ?? []), path]);
    }
    for (const [path, spellings] of guards) {
      entries.push(['guards', host + path, spellings.sort().slice(0, MAX_SPELLINGS).join(',')]);
    }
    // Even a lowercase path can be another spelling of a guarded prefix with capitals. Only the general rules check that.
    if ([...guards.values()].flat().some((path) => /[A-Z]/.test(path))) return entries;
  }
  for (const map of DIRECT_MAPS) {
    const backend = only?.direct[map] ?? BY_PATH;
    if (backend !== NOT_DIRECT) entries.push([map, host, backend]);
  }
  return entries;
}

function targetOf(
  address: string,
  { port, protocol }: Pick<HttpRoute, 'port' | 'protocol'>,
): string | undefined {
  const ip = parseIp(address);
  if (ip === undefined || !isPort(port)) return undefined;
  const host = ip.family === 4 ? formatIp(ip) : `[${formatIp(ip)}]`;
  return `${host}:${port}${protocol === 'h2c' ? ' proto h2' : ''}`;
}

/**
 * Returns the prefixes that the addresses of a range have in the form DIGITS/HEX. As strings, the ranges of all routes
 * fit into one map.
 */
function addressPrefixesOf(range: string): string[] {
  const cidr = parseCidr(range);
  if (cidr === undefined) return [];
  const width = bitsOf(cidr.family) / 4;
  const digits = Math.ceil(cidr.prefix / 4);
  const step = 1n << BigInt(4 * (width - digits));
  return Array.from({ length: 2 ** (4 * digits - cidr.prefix) }, (_, index) => {
    const hex = (cidr.base + BigInt(index) * step).toString(16).padStart(width, '0');
    return `${width}/${hex.slice(0, digits).toUpperCase()}`;
  });
}

function hexOf(text: string): string {
  const bytes = [...new TextEncoder().encode(text)];
  return bytes.map((byte) => byte.toString(16).padStart(2, '0').toUpperCase()).join('');
}
