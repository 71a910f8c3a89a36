import type { HttpRoute } from '../../../../shared/gen/shoal/v1/ingress.ts';
import type { ProxiedService } from '../types.ts';
import { allowListEntries, allowListId } from './allow-rules.ts';
import type { BackendPool, BackendRequest } from './backend-pool.ts';
import type { Digest } from './effect.ts';
import { usersOf } from './login-rules.ts';
import { hasUnlimitedBackend, unlimitedOwner } from './route-entries.ts';
import type { DesiredTables, Entry } from './tables.ts';

/** The parts of a worker that only a reload extends. */
export type Capacity = Readonly<{ backends: number; hasRealm(realm: string): boolean }>;

/** Maximum number of a service's address ranges that one step adds to the tables. A longer list is a step of its own. */
const RANGES_PER_STEP = 256;
/** Number of host names of new services after which a step admits no further new service. */
const HOSTS_PER_STEP = 500;

/**
 * Postpones a service's new routes until the worker has the users, backends and allow lists that they need. Until then,
 * the previous routes lead to the service's current tasks, so slow work never delays a change of tasks.
 */
export class Staging {
  readonly #tables: DesiredTables;
  readonly #pool: BackendPool;
  readonly #digest: Digest;
  /** The routes that are in effect, by service ID. */
  readonly #admitted = new Map<string, readonly HttpRoute[]>();
  /** In the order in which the services get their next step. */
  readonly #waiting = new Map<string, ProxiedService>();
  /** The allow lists in the tables, by service ID, and the number of services that use each list. */
  readonly #listsOf = new Map<string, Set<string>>();
  readonly #listUsers = new Map<string, number>();
  /** Lists that no service uses. Each step removes one from the tables. */
  readonly #unusedLists = new Set<string>();
  #newHosts = 0;

  constructor(tables: DesiredTables, pool: BackendPool, digest: Digest) {
    this.#tables = tables;
    this.#pool = pool;
    this.#digest = digest;
  }

  /** Returns the IDs of the services that are in effect or wait. */
  ids(): Set<string> {
    return new Set([...this.#admitted.keys(), ...this.#waiting.keys()]);
  }

  /** Renews the budget for new services. Call it before the services of an update are admitted. */
  beginStep(): void {
    this.#newHosts = 0;
  }

  /** Returns the form of the service that can take effect now. Without a capacity, nothing is postponed. */
  admit(
    id: string,
    service: ProxiedService | undefined,
    capacity?: Capacity,
  ): ProxiedService | undefined {
    this.#waiting.delete(id);
    const routes = service?.routes.routes ?? [];
    const hasLists = this.#addLists(
      id,
      routes,
      capacity ? RANGES_PER_STEP : Number.POSITIVE_INFINITY,
    );
    if (service && capacity && !(hasLists && this.#fits(id, service, capacity))) {
      this.#waiting.set(id, service);
      this.#retainLists(id, [...routes, ...(this.#admitted.get(id) ?? [])]);
      return this.#interim(id, service, capacity);
    }
    if (!this.#admitted.has(id)) for (const { hosts } of routes) this.#newHosts += hosts.length;
    if (service === undefined) this.#admitted.delete(id);
    else this.#admitted.set(id, routes);
    this.#retainLists(id, routes);
    if (capacity === undefined) while (this.#removeUnusedList());
    return service;
  }

  /**
   * Adds some allow lists of the next waiting service that lacks any, and passes the services before it that can take
   * effect to `onReady`. Reports whether anything has changed.
   */
  step(capacity: Capacity, onReady: (id: string, service: ProxiedService) => void): boolean {
    let hasChanged = this.#removeUnusedList();
    this.beginStep();
    for (const [id, service] of [...this.#waiting]) {
      if (!this.#addLists(id, service.routes.routes, 0)) {
        this.#addLists(id, service.routes.routes, RANGES_PER_STEP);
        this.#waiting.delete(id);
        this.#waiting.set(id, service);
        return true;
      }
      if (!this.#fits(id, service, capacity)) continue;
      onReady(id, service);
      hasChanged = true;
    }
    return hasChanged;
  }

  /** Returns the users and the number of backends that a worker needs for the waiting services. */
  demand(): Readonly<{ users: Entry[]; backends: number }> {
    const waiting = [...this.#waiting];
    return {
      users: waiting.flatMap(([, service]) => this.#usersOf(service)),
      backends: this.#pool.sizeFor(waiting.flatMap(([id, service]) => backendsOf(id, service))),
    };
  }

  #usersOf({ routes }: ProxiedService): Entry[] {
    return routes.routes.flatMap((route) => usersOf(route, this.#digest));
  }

  #fits(id: string, service: ProxiedService, capacity: Capacity): boolean {
    return (
      (this.#admitted.has(id) || this.#newHosts < HOSTS_PER_STEP) &&
      this.#pool.sizeFor(backendsOf(id, service)) <= capacity.backends &&
      this.#usersOf(service).every(([, realm]) => capacity.hasRealm(realm))
    );
  }

  #interim(id: string, service: ProxiedService, capacity: Capacity): ProxiedService | undefined {
    const routes = this.#admitted.get(id)?.map((route) => {
      // The port and the protocol belong to the tasks.
      const { port, protocol } =
        service.routes.routes.find(({ name }) => name === route.name) ?? route;
      return { ...route, port, protocol };
    });
    if (routes === undefined) return undefined;
    const interim = { ...service, routes: { ...service.routes, routes } };
    if (this.#pool.sizeFor(backendsOf(id, interim)) <= capacity.backends) return interim;
    // Without backends of their own, canary tasks receive requests only if no other task is ready.
    const canaryIds = new Set(service.routes.canary?.taskIds);
    const others = new Map([...service.backends].filter(([taskId]) => !canaryIds.has(taskId)));
    return others.size === 0 ? interim : { ...interim, backends: others };
  }

  /** Adds lists to the tables until they have `budget` ranges. Reports whether the tables have all lists of the routes. */
  #addLists(id: string, routes: readonly HttpRoute[], budget: number): boolean {
    let added = 0;
    for (const { allow } of routes) {
      if (allow.length === 0) continue;
      const list = allowListId(allow, this.#digest);
      const lists = this.#listsOf.get(id) ?? new Set<string>();
      if (lists.has(list)) continue;
      const users = this.#listUsers.get(list) ?? 0;
      if (users === 0 && !this.#unusedLists.delete(list)) {
        if (added >= budget) return false;
        this.#tables.replace(`list ${list}`, allowListEntries(list, allow));
        added += allow.length;
      }
      this.#listUsers.set(list, users + 1);
      this.#listsOf.set(id, lists.add(list));
    }
    return true;
  }

  #removeUnusedList(): boolean {
    const [list] = this.#unusedLists;
    if (list === undefined) return false;
    this.#tables.replace(`list ${list}`, []);
    return this.#unusedLists.delete(list);
  }

  #retainLists(id: string, routes: readonly HttpRoute[]): void {
    const lists = this.#listsOf.get(id);
    if (lists === undefined) return;
    const kept = new Set(routes.map(({ allow }) => allowListId(allow, this.#digest)));
    for (const list of lists) {
      if (kept.has(list)) continue;
      lists.delete(list);
      const users = (this.#listUsers.get(list) ?? 1) - 1;
      if (users > 0) this.#listUsers.set(list, users);
      else {
        this.#listUsers.delete(list);
        this.#unusedLists.add(list);
      }
    }
    if (lists.size === 0) this.#listsOf.delete(id);
  }
}

/** Returns the backends that the service's routes can acquire. */
function backendsOf(id: string, service: ProxiedService): BackendRequest[] {
  const { routes, canary, queuesByDefault } = service.routes;
  return routes.flatMap((route) => {
    const owners = (canary ? ['', '/canary'] : ['']).map(
      (suffix) => `${id}/${route.name}${suffix}`,
    );
    if (hasUnlimitedBackend(route, queuesByDefault)) owners.push(...owners.map(unlimitedOwner));
    return owners.map((owner) => ({ owner, compresses: route.compress }));
  });
}
