// Converts routes to the table entries that the rules read.

import type { HttpRoute } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { GUARD_OPTIONS, ROUTE_OPTION_NAMES } from '../../../../shared/model/http/route-options.ts';
import { formatIp, parseIp } from '../../../../shared/model/network/cidr.ts';
import type { ProxiedService } from '../types.ts';
import { BY_PATH } from './client-rules.ts';
import type { Digest, EncodeContext, RuleEffect } from './effect.ts';
import { EFFECTS } from './effects.ts';
import { authTargetEntries } from './forward-auth-rules.ts';
import { internalEntries } from './internal-rules.ts';
import { NO_LIMIT } from './queue-rules.ts';
import { FIELDS, type Field, type Flag, flagList } from './rule-syntax.ts';
import type { Entry } from './tables.ts';
import { SHARE_SCALE } from './task-rules.ts';
import { isPort } from './validate.ts';

/** In place of a backend, this value means that the request needs the general rules. */
const NOT_DIRECT = '-';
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
  isGuarded: boolean;
  isHolding: boolean;
  /** Whether the main backend consists of canary tasks, because no other task is ready. */
  isAllCanary: boolean;
  /** The names under which the route acquired backends. */
  owners: readonly string[];
  /** Task IDs by the key in the table `servers`. */
  tasks: ReadonlyMap<string, string>;
  entries: readonly Entry[];
  /** The entry in the table `users`. Routes with the same users share it, because HAProxy is slow to load hashes. */
  users: Entry | undefined;
}>;

export function planRoute(
  serviceId: string,
  service: ProxiedService,
  route: HttpRoute,
  acquire: (owner: string) => string,
  digest: Digest,
): RoutePlan {
  const { serviceName, routes, canary, hold, previousTargets, queuesByDefault } = service.routes;
  const canaryIds = new Set(canary?.taskIds);
  const previous = new Map(
    previousTargets
      .filter((each) => each.route === route.name)
      .flatMap((each) => each.taskIds.map((taskId) => [taskId, each] as const)),
  );
  const hasNoTasks = route.redirectTo || service.routes.withheld?.names.includes(route.name);
  const tasks = hasNoTasks ? [] : [...service.backends];
  const servers = tasks.flatMap(([taskId, address]) => {
    const target = targetOf(address, previous.get(taskId) ?? route);
    if (target === undefined) return [];
    return { taskId, name: digest(`${taskId} ${target}`), target, isCanary: canaryIds.has(taskId) };
  });
  const canaries = servers.filter(({ isCanary }) => isCanary).length;
  const isSplit = canaries > 0 && canaries < servers.length;
  const isHolding = hold && servers.length === 0 && !hasNoTasks;

  const owner = `${serviceId}/${route.name}`;
  const groups = isSplit ? [owner, `${owner}/canary`] : [owner];
  const hasUnlimited = hasUnlimitedBackend(route, queuesByDefault);
  const owners = hasUnlimited ? [...groups, ...groups.map(unlimitedOwner)] : groups;
  const entries = owners.map((each): Entry => ['owners', acquire(each), each]);
  const backend = acquire(owner);
  const canaryBackend = isSplit ? acquire(`${owner}/canary`) : '';
  const limit = baseLimitOf(route, queuesByDefault);
  for (const each of groups) {
    if (limit !== undefined) entries.push(['queues', acquire(each), `${limit}`]);
    if (!hasUnlimited) continue;
    const [limited, unlimited] = [acquire(each), acquire(unlimitedOwner(each))];
    // WebSockets count as connections, so a new task would receive every request. A sticky route needs them to balance its clients.
    if (route.protocol !== 'h2c' && !route.sticky) entries.push(['websockets', limited, unlimited]);
    for (const address of service.ownAddresses ?? [])
      entries.push(['own-tasks', `${limited}/${address}`, unlimited]);
  }
  const taskIds = new Map<string, string>();
  for (const { taskId, name, target, isCanary } of servers) {
    const group = isSplit && isCanary ? `${owner}/canary` : owner;
    // The main backend's server releases the held requests, so it is added last.
    for (const each of hasUnlimited ? [unlimitedOwner(group), group] : [group]) {
      const key = `${acquire(each)}/${name}`;
      entries.push(['servers', key, target]);
      taskIds.set(key, taskId);
      if (isSplit && isCanary && route.sticky) entries.push(['canaries', key, '1']);
    }
  }

  const options = encodeOptions(route, { owner, routes, digest });
  const states: Flag[] = [];
  if (isHolding) states.push('hold');
  if (isSplit) states.push('canary');
  if (service.routes.closing?.routes.some(({ name }) => name === route.name))
    states.push('closing');
  const direct = {
    'direct-http': states.length + options.effects.length === 0 ? backend : NOT_DIRECT,
    'direct-https':
      states.length === 0 && options.effects.every(({ isHttpOnly }) => isHttpOnly)
        ? backend
        : NOT_DIRECT,
  };
  const fields: Fields = {
    ...options.fields,
    ...direct,
    backend,
    flags: flagList([...options.flags, ...states]),
    'canary-backend': canaryBackend,
    'canary-share': isSplit
      ? Math.round(Math.min(Math.max(canary?.share || 0, 0), 1) * SHARE_SCALE)
      : 0,
  };
  const value = encodeFields(fields);
  entries.push(...internalEntries(service.routes, route, value));
  // An internal route cannot be a target, because the request would bypass the service's networks and policies.
  if (routes.find(({ port, internal }) => port === route.port && !internal) === route) {
    // The route's options do not apply to authentication requests.
    const target = {
      backend,
      flags: flagList(states),
      'canary-backend': canaryBackend,
      'canary-share': fields['canary-share'],
    };
    entries.push(...authTargetEntries(serviceName, route.port, encodeFields(target)));
  }
  return {
    route,
    value,
    direct,
    isGuarded: GUARD_OPTIONS.some((option) => options.flags.includes(option)),
    isHolding,
    isAllCanary: canaries > 0 && !isSplit,
    owners,
    tasks: taskIds,
    entries: [...entries, ...options.entries.filter(([table]) => table !== 'users')],
    users: options.entries.find(([table]) => table === 'users'),
  };
}

/** Returns the limit per task that applies without a policy, or undefined if the route has no queue. */
function baseLimitOf({ queue, redirectTo }: HttpRoute, isDefault = false): number | undefined {
  if (redirectTo || queue === 'false' || (queue === '' && !isDefault)) return undefined;
  return Number(queue) || NO_LIMIT;
}

/** Reports whether the route has a second backend, for the requests that an automatic limit does not apply to. */
export function hasUnlimitedBackend(route: HttpRoute, queuesByDefault?: boolean): boolean {
  return baseLimitOf(route, queuesByDefault) === NO_LIMIT;
}

export const unlimitedOwner = (owner: string) => `${owner}/unlimited`;

type Fields = { [F in Field]?: string | number | undefined };

const encodeFields = (fields: Fields) => FIELDS.map((name) => fields[name] ?? '').join('|');

/** Returns the fields of all options, and the flags, effects and entries of the options with rules that the route uses. */
function encodeOptions(route: HttpRoute, context: EncodeContext) {
  const fields: Fields = {};
  const flags: Flag[] = [];
  const effects: RuleEffect[] = [];
  const entries: Entry[] = [];
  for (const option of ROUTE_OPTION_NAMES) {
    const effect = EFFECTS[option];
    if (effect.kind === 'selection') {
      fields[option] = effect.value?.(route);
      continue;
    }
    const encoded = effect.encode(route, context);
    if (encoded === undefined) continue;
    fields[option] = encoded.value;
    flags.push(option);
    effects.push(effect);
    entries.push(...(encoded.entries ?? []));
  }
  return { fields, flags, effects, entries };
}

/** Returns the entries that select among the routes of one host name. */
export function hostEntries(host: string, plans: readonly RoutePlan[]): Entry[] {
  const byPath = new Map(plans.map((plan) => [plan.route.path.replace(/\/?$/, '/'), plan]));
  if (byPath.size === 0) return [];
  const entries: Entry[] = [['hosts', host, host]];
  if (plans.some(({ route }) => route.protocol === 'h2c')) entries.push(['http2', host, '1']);
  for (const [path, { value }] of byPath) entries.push(['routes', host + path, value]);

  const only = byPath.size === 1 ? byPath.get('/') : undefined;
  if (only === undefined) {
    const guards = new Map([['/', ['/']]]);
    for (const [path, { isGuarded }] of byPath) {
      if (path === '/' || !isGuarded) continue;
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
