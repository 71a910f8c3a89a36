import { type Clock, sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { CsiDriver } from '../../../../shared/gen/shoal/v1/storage.ts';
import type { Log } from '../../../../shared/log.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import type { DriverEndpoint, ReadyDriver } from './types.ts';

const STARTING_PROBE_MS = 500;
const READY_PROBE_MS = 10_000;

type Deps = Readonly<{
  /** Probes a driver, and rejects if it is not ready. The driver is asked for its description unless `known` is given. */
  probe(endpoint: DriverEndpoint, known: ReadyDriver | undefined): Promise<ReadyDriver>;
  onChange(): void;
  clock: Clock;
  log: Log;
}>;

type Entry = { endpoint: DriverEndpoint; stop: AbortController; ready?: ReadyDriver | undefined };

/** The table of the CSI drivers on this host. A driver is listed while it answers its probes. */
export class CsiDrivers {
  readonly #deps: Deps;
  readonly #sources = new Map<string, Map<string, Entry>>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Replaces the endpoints that come from one source, such as services or plugins. */
  setSource(source: string, endpoints: readonly DriverEndpoint[]): void {
    const entries = this.#sources.get(source) ?? new Map<string, Entry>();
    this.#sources.set(source, entries);
    for (const [key, entry] of entries) {
      if (endpoints.some((endpoint) => sameValue(endpoint, entry.endpoint))) continue;
      entry.stop.abort();
      entries.delete(key);
      if (entry.ready !== undefined) this.#deps.onChange();
    }
    for (const endpoint of endpoints) {
      if (entries.has(endpoint.key)) continue;
      const entry = { endpoint, stop: new AbortController() };
      entries.set(endpoint.key, entry);
      void this.#monitor(entry);
    }
  }

  /** Returns the most recently added process that provides a service of the driver. An update can run two at a time. */
  find(name: string, service: 'controller' | 'node'): ReadyDriver | undefined {
    return this.#ready().findLast(({ endpoint }) => endpoint.name === name && endpoint[service]);
  }

  /** Returns the drivers for the node's description, with one entry for each name. */
  describe(): CsiDriver[] {
    const names = new Set(this.#ready().map(({ endpoint }) => endpoint.name));
    return [...names].sort().map((name) => {
      const controller = this.find(name, 'controller')?.description;
      return {
        name,
        node: this.find(name, 'node')?.description.node,
        controller: controller !== undefined,
        capabilities: controller?.capabilities ?? [],
        fencesByDetach: controller?.fencesByDetach ?? false,
      };
    });
  }

  close(): void {
    for (const entry of this.#entries()) entry.stop.abort();
    this.#sources.clear();
  }

  #entries(): Entry[] {
    return [...this.#sources.values()].flatMap((entries) => [...entries.values()]);
  }

  #ready(): ReadyDriver[] {
    return this.#entries().flatMap(({ ready }) => ready ?? []);
  }

  async #monitor(entry: Entry): Promise<void> {
    const { clock, log } = this.#deps;
    const { signal } = entry.stop;
    const driver = entry.endpoint.name;
    let lastError = '';
    while (!signal.aborted) {
      const ready = await this.#deps.probe(entry.endpoint, entry.ready).catch((failure) => {
        const error = messageOf(failure);
        if (error !== lastError) log.info('a CSI driver is not ready', { driver, error });
        lastError = error;
        return undefined;
      });
      if (signal.aborted) return;
      if (ready !== entry.ready) {
        entry.ready = ready;
        if (ready !== undefined) log.info('a CSI driver is ready', { driver });
        this.#deps.onChange();
      }
      const delayMs = ready === undefined ? STARTING_PROBE_MS : READY_PROBE_MS;
      await sleepOrAbort(clock, delayMs, signal);
    }
  }
}
