import { Limiter } from '../../../shared/async/limiter.ts';
import { sleepOrAbort } from '../../../shared/clock.ts';
import type { HttpRoute, ProxySample } from '../../../shared/gen/shoal/v1/ingress.ts';
import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { backendsOf } from './backends.ts';
import { type ProbeDeps, type ProbeResult, probeRoute } from './probes.ts';
import {
  afterFailures,
  afterProbe,
  HEALTHY,
  hasFailure,
  hasSuccess,
  isWorking,
  type Moment,
  needsProbe,
  type RouteHealth,
} from './route-health.ts';

const PROBE_INTERVAL_MS = 10_000;
const SCAN_INTERVAL_MS = 1_000;
const CONCURRENT_PROBES = 16;
/** After a deployment, the proxy may not have the new tasks yet, so a failed probe is repeated. */
const ATTEMPTS = 3;
const RETRY_MS = 700;

/** Keeps the health of each route during one term of a leader, and probes the routes that fail. */
export class RouteChecker {
  readonly #deps: ProbeDeps;
  readonly #signal: AbortSignal;
  readonly #limiter = new Limiter(CONCURRENT_PROBES);
  /** By service ID and route name. A route without requests and probes has no entry. */
  readonly #health = new Map<string, Map<string, RouteHealth>>();
  /** The services of which a route's last request has not succeeded. */
  readonly #suspects = new Set<string>();
  /** The services that are being probed, or were probed less than an interval ago. */
  readonly #probing = new Set<string>();
  #scannedAtMs = Number.NEGATIVE_INFINITY;
  #turn = 0;

  /** `signal` aborts when the term ends. */
  constructor(deps: ProbeDeps, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
  }

  healthOf(serviceId: string, route: string): RouteHealth | undefined {
    return this.#health.get(serviceId)?.get(route);
  }

  /** Adds a proxy's sample, and starts the probes that are due. Proxies report every second, so no timer is needed. */
  add({ routes }: ProxySample): void {
    const { store } = this.#deps;
    for (const sample of routes) {
      const health = this.healthOf(sample.serviceId, sample.route);
      if (hasSuccess(sample) ? health === HEALTHY : !hasFailure(sample)) continue;
      const service = store.get('service', sample.serviceId);
      const route = routesOfSpec(service?.spec).find(({ name }) => name === sample.route);
      if (service === undefined || route === undefined) continue;
      if (hasSuccess(sample)) this.#set(service, route, HEALTHY);
      // Other rules report a service without tasks.
      else if (backendsOf(store, service, route).length > 0)
        this.#set(service, route, afterFailures(health ?? HEALTHY, sample, this.#now(service)));
    }
    this.#startProbes();
  }

  /** Removes the health of a service's routes that no longer exist. */
  prune(serviceId: string): void {
    const routes = this.#health.get(serviceId);
    if (routes === undefined) return;
    const names = routesOfSpec(this.#deps.store.get('service', serviceId)?.spec).map(
      ({ name }) => name,
    );
    for (const name of routes.keys()) if (!names.includes(name)) routes.delete(name);
    if (routes.size === 0) this.#health.delete(serviceId);
  }

  /** Probes a route at once. Returns the error, if the route has failed. */
  async check(
    service: Service,
    route: HttpRoute,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const within = AbortSignal.any([signal, this.#signal]);
    for (let attempt = 1; ; attempt++) {
      const result = await this.#probe(service, route, within);
      if (!result?.error || result.isTimeout || attempt === ATTEMPTS) return result?.error;
      await sleepOrAbort(this.#deps.clock, RETRY_MS, within);
    }
  }

  #startProbes(): void {
    const { store, clock } = this.#deps;
    if (clock.monotonicMs() - this.#scannedAtMs < SCAN_INTERVAL_MS) return;
    this.#scannedAtMs = clock.monotonicMs();
    // A new leader knows the problems, but not the requests that have caused them.
    const down = new Set(
      [...store.all('alert')].flatMap((one) => (one.kind === 'route-down' ? one.subjectId : [])),
    );
    for (const id of new Set([...this.#suspects, ...down])) {
      const service = store.get('service', id);
      const known = [...(this.#health.get(id)?.values() ?? [])];
      if (known.every((one) => isWorking(one) && !one.unanswered)) this.#suspects.delete(id);
      if (service === undefined || this.#probing.has(id)) continue;
      const due = routesOfSpec(service.spec).filter(({ name }) => {
        const health = this.healthOf(id, name);
        if (health?.isProbeMisleading || !down.has(id))
          return health !== undefined && needsProbe(health, this.#now(service));
        return health === undefined || !isWorking(health);
      });
      if (due.length > 0) void this.#probeAndPause(service, due);
    }
  }

  async #probeAndPause(service: Service, routes: readonly HttpRoute[]): Promise<void> {
    this.#probing.add(service.id);
    await Promise.all(routes.map((route) => this.#probe(service, route, this.#signal)));
    await sleepOrAbort(this.#deps.clock, PROBE_INTERVAL_MS, this.#signal);
    this.#probing.delete(service.id);
  }

  async #probe(
    service: Service,
    route: HttpRoute,
    signal: AbortSignal,
  ): Promise<ProbeResult | undefined> {
    const result = await this.#limiter.run(async () =>
      signal.aborted ? undefined : probeRoute(this.#deps, service, route, this.#turn++, signal),
    );
    if (result === undefined) return undefined;
    const health = this.healthOf(service.id, route.name) ?? HEALTHY;
    this.#set(service, route, afterProbe(health, result, this.#now(service)));
    this.prune(service.id);
    return result;
  }

  #set({ id }: Service, { name }: HttpRoute, health: RouteHealth): void {
    this.#health.set(id, (this.#health.get(id) ?? new Map()).set(name, health));
    if (health !== HEALTHY) this.#suspects.add(id);
  }

  #now({ specVersion }: Service): Moment {
    return { nowMs: this.#deps.clock.monotonicMs(), specVersion };
  }
}
