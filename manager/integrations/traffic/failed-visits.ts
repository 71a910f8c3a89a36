import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type { RouteSample } from '../../../shared/gen/shoal/v1/ingress.ts';
import type { Service, Visit } from '../../../shared/gen/shoal/v1/objects.ts';
import { PROBE_INTERVAL_MS } from '../../../shared/model/http/probe.ts';
import type { ReadView } from '../../store/types.ts';
import { type Target, targetsOf } from './targets.ts';

export type FailedVisitsDeps = Readonly<{
  store: ReadView;
  clock: Clock;
  /** Sends a probe, whose result must reach `update`. */
  probe(service: Service, target: Target): Promise<unknown>;
  onChange(serviceId: string): void;
}>;

/** `visit` is undefined while a new leader has not repeated the visit. */
type Entry = Readonly<{ target: Target; visit: Visit | undefined; probedAtMs: number }>;

/** Keeps the addresses whose visit has failed during one term of a leader, and probes them until they work. */
export class FailedVisits {
  readonly #deps: FailedVisitsDeps;
  readonly #signal: AbortSignal;
  /** By service ID and target key. A service stays in the map until its loop has ended. */
  readonly #entries = new Map<string, Map<string, Entry>>();

  constructor(deps: FailedVisitsDeps, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
    // The stored problem does not record which addresses have failed.
    for (const { kind, subjectId } of deps.store.all('alert')) {
      const service = kind === 'route-visit-failed' && deps.store.get('service', subjectId);
      for (const target of service ? targetsOf(service) : [])
        this.add(subjectId, target, undefined);
    }
  }

  /** Returns a failed visit, `unknown` if an earlier leader's failure has not been checked yet, or undefined. */
  of(service: Service): Visit | 'unknown' | undefined {
    const entries = this.#entries.get(service.id);
    if (entries === undefined) return undefined;
    const current = targetsOf(service).flatMap(({ key }) => entries.get(key) ?? []);
    return current.find(({ visit }) => visit)?.visit ?? (current[0] && 'unknown');
  }

  add(serviceId: string, target: Target, visit: Visit | undefined): void {
    const known = this.#entries.get(serviceId);
    const entries = known ?? new Map<string, Entry>();
    entries.set(target.key, { target, visit, probedAtMs: this.#deps.clock.monotonicMs() });
    this.#entries.set(serviceId, entries);
    this.#deps.onChange(serviceId);
    if (known === undefined) void this.#repeat(serviceId, entries);
  }

  /** Applies the result of any probe. A port without an HTTP response proves nothing. */
  update(target: Target, visit: Visit): void {
    const { serviceId, error, status } = visit;
    if (!this.#entries.get(serviceId)?.has(target.key)) return;
    if (error !== undefined) this.add(serviceId, target, visit);
    else if (status !== 0) this.#remove(serviceId, target);
  }

  /** Ends the failure of a route that has served a visitor. */
  addSample({ serviceId, route, requests, errors, inconclusive = 0 }: RouteSample): void {
    if (requests <= errors + inconclusive) return;
    for (const { target } of this.#entries.get(serviceId)?.values() ?? [])
      if (target.route?.name === route) this.#remove(serviceId, target);
  }

  #remove(serviceId: string, { key }: Target): void {
    this.#entries.get(serviceId)?.delete(key);
    this.#deps.onChange(serviceId);
  }

  async #repeat(serviceId: string, entries: Map<string, Entry>): Promise<void> {
    const { store, clock, probe } = this.#deps;
    while (entries.size > 0) {
      const pausedAtMs = clock.monotonicMs();
      await sleepOrAbort(clock, PROBE_INTERVAL_MS, this.#signal);
      const service = store.get('service', serviceId);
      if (this.#signal.aborted || service === undefined) break;
      const targets = new Map(targetsOf(service).map((target) => [target.key, target]));
      const probes = [...entries].map(([key, { probedAtMs }]) => {
        const target = targets.get(key);
        if (target === undefined) entries.delete(key);
        // A route that is down already receives probes.
        return target && probedAtMs <= pausedAtMs
          ? probe(service, { ...target, isHttp: true })
          : undefined;
      });
      await Promise.all(probes);
    }
    this.#entries.delete(serviceId);
  }
}
