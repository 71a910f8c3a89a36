import type { Log } from '../../../../shared/log.ts';
import { normalizeRange } from '../../../../shared/model/http/option-parsers.ts';
import { LOCAL_TASKS, type ProxiedService, type ProxyUpdate, type RoutedTask } from '../types.ts';
import { ACCESS_LOG_KEY } from './access-log.ts';
import type { BackendPool } from './backend-pool.ts';
import { DEFAULT_CERTIFICATE } from './certificate-list.ts';
import type { Digest } from './effect.ts';
import { hostEntries, planRoute, type RoutePlan } from './route-entries.ts';
import { DEFAULT_ROUTE } from './routing-rules.ts';
import { type Capacity, Staging } from './staging.ts';
import { DesiredTables, type Entry } from './tables.ts';
import { isChallenge, isHost, isUsableLogin, isUsableRoute } from './validate.ts';

/** The route that a backend serves. */
export type BackendUse = Readonly<{
  serviceId: string;
  route: string;
  canary: boolean;
  isHolding: boolean;
}>;

/** Converts updates to tables. The cost of an update depends on the services and host names that it changes. */
export class DesiredState {
  readonly tables = new DesiredTables();
  readonly pool: BackendPool;
  readonly staging: Staging;
  readonly #digest: Digest;
  readonly #log: Log;
  readonly #plans = new Map<string, readonly RoutePlan[]>();
  readonly #plansByHost = new Map<string, Set<RoutePlan>>();
  /** The number of routes that use each list of users. */
  readonly #routesByRealm = new Map<string, number>();
  /** Owners whose backends are released after the update. Until it is in effect, requests still reach them. */
  readonly #unused: string[] = [];

  constructor(pool: BackendPool, digest: Digest, log: Log) {
    this.pool = pool;
    this.staging = new Staging(this.tables, pool, digest);
    this.#digest = digest;
    this.#log = log;
  }

  /** Applies everything except the certificates. With the worker's capacity, routes that need slow work are postponed. */
  update(update: ProxyUpdate, capacity?: Capacity): void {
    const { complete, services, challenges } = update;
    this.staging.beginStep();
    this.tables.replace('settings', settingsEntries(update));
    if (complete) {
      for (const id of this.staging.ids())
        if (!services.has(id)) this.#admit(id, undefined, capacity);
      for (const token of [...this.tables.of('challenges').keys()]) this.#setChallenge(token);
    }
    for (const [id, service] of services) this.#admit(id, service, capacity);
    for (const [token, answer] of challenges) this.#setChallenge(token, answer);
    this.#releaseBackends();
    if (complete) this.pool.retain(new Set(this.tables.of('owners').values()));
  }

  /** Does one short step for the postponed routes. Reports whether the tables have changed. */
  advance(capacity: Capacity): boolean {
    const hasChanged = this.staging.step(capacity, (id, service) =>
      this.#admit(id, service, capacity),
    );
    this.#releaseBackends();
    return hasChanged;
  }

  useOf(backend: string): BackendUse | undefined {
    const { serviceId, group, plan } = this.#ownerOf(backend);
    return (
      plan && {
        serviceId,
        route: plan.route.name,
        canary: group === 'canary' || plan.isAllCanary,
        isHolding: plan.isHolding,
      }
    );
  }

  taskOf(backend: string, server: string): RoutedTask | undefined {
    const key = `${backend}/${server}`;
    const taskId = this.#ownerOf(backend).plan?.tasks.get(key);
    const [, address, port] =
      /^([\d.]+):(\d+)/.exec(this.tables.of('servers').get(key) ?? '') ?? [];
    return taskId && address ? { taskId, address, port: Number(port) } : undefined;
  }

  plansOf(serviceId: string): readonly RoutePlan[] {
    return this.#plans.get(serviceId) ?? [];
  }

  #ownerOf(backend: string) {
    const [serviceId = '', route, group] = this.tables.of('owners').get(backend)?.split('/') ?? [];
    const plan = this.#plans.get(serviceId)?.find((each) => each.route.name === route);
    return { serviceId, group, plan };
  }

  #releaseBackends(): void {
    for (const owner of this.#unused.splice(0)) this.pool.release(owner);
    this.pool.releaseReplaced();
  }

  #admit(id: string, service?: ProxiedService, capacity?: Capacity): void {
    // If only the invalid route were omitted, a shorter prefix of the service would serve its paths without its guards.
    const isUsable = service?.routes.routes.every((route) => isUsableRoute(id, route)) ?? true;
    if (!isUsable)
      this.#log.warn('ignoring the routes of a service because one is invalid', { service: id });
    this.#setService(id, this.staging.admit(id, isUsable ? service : undefined, capacity));
  }

  #setChallenge(token: string, answer?: string): void {
    const isValid = answer !== undefined && isChallenge(token, answer);
    this.tables.replace(`challenge ${token}`, isValid ? [['challenges', token, answer]] : []);
  }

  #setService(id: string, service?: ProxiedService): void {
    const before = this.#plans.get(id) ?? [];
    const plans = service === undefined ? [] : this.#plan(id, service);
    if (plans.length === 0) this.#plans.delete(id);
    else this.#plans.set(id, plans);
    const kept = new Set(plans.flatMap(({ owners }) => owners));
    for (const owner of before.flatMap(({ owners }) => owners)) {
      if (!kept.has(owner)) this.#unused.push(owner);
    }
    this.tables.replace(
      `service ${id}`,
      plans.flatMap(({ entries }) => entries),
    );
    for (const { users } of plans) if (users) this.#countUsers(users, 1);
    for (const { users } of before) if (users) this.#countUsers(users, -1);

    for (const plan of before) {
      for (const host of plan.route.hosts) this.#plansByHost.get(host)?.delete(plan);
    }
    for (const plan of plans) {
      for (const host of plan.route.hosts) {
        this.#plansByHost.set(
          host,
          (this.#plansByHost.get(host) ?? new Set<RoutePlan>()).add(plan),
        );
      }
    }
    for (const host of new Set([...before, ...plans].flatMap(({ route }) => route.hosts))) {
      const current = [...(this.#plansByHost.get(host) ?? [])];
      if (current.length === 0) this.#plansByHost.delete(host);
      this.tables.replace(`host ${host}`, hostEntries(host, current));
    }
  }

  #countUsers(users: Entry, change: 1 | -1): void {
    const [, realm] = users;
    const count = (this.#routesByRealm.get(realm) ?? 0) + change;
    if (count === 0) this.#routesByRealm.delete(realm);
    else this.#routesByRealm.set(realm, count);
    this.tables.replace(`realm ${realm}`, count === 0 ? [] : [users]);
  }

  #plan(id: string, service: ProxiedService): RoutePlan[] {
    const { routes } = service.routes;
    const logins = routes.flatMap(({ basicAuth }) => Object.entries(basicAuth?.hashes ?? {}));
    if (!logins.every(([user, hash]) => isUsableLogin(user, hash))) {
      this.#log.warn('ignoring users whose password hashes are unsupported or too expensive', {
        service: id,
      });
    }
    return routes.map((route) => {
      const acquire = (owner: string) => this.pool.acquire(owner, route.compress);
      return planRoute(id, service, route, acquire, this.#digest);
    });
  }
}

function settingsEntries({ settings, localRange }: ProxyUpdate): Entry[] {
  const peers = settings.proxyProtocol ? 'protocol-peers' : 'header-peers';
  const entries = settings.trustedProxies
    .flatMap((range) => normalizeRange(range) ?? [])
    .map((range): Entry => [peers, range, '1']);
  if (localRange) entries.push(['local-range', localRange, LOCAL_TASKS]);
  if (settings.accessLog) entries.push(['settings', ACCESS_LOG_KEY, '1']);
  if (settings.httpsPort !== 0 && settings.httpsPort !== 443) {
    entries.push(['settings', 'https-port', `:${settings.httpsPort}`]);
  }
  for (const [key, host] of [
    [DEFAULT_ROUTE, settings.defaultRoute],
    [DEFAULT_CERTIFICATE, settings.defaultCertificate],
  ] as const) {
    if (isHost(host)) entries.push(['settings', key, host]);
  }
  return entries;
}
