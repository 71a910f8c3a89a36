import type { Clock } from '../../../shared/clock.ts';
import { MIB } from '../../../shared/docker/units.ts';
import type { MemoryReport, ServiceMemory } from '../../../shared/gen/shoal/v1/autoscale.ts';

/** Sizes are measured once a minute, so an unchanged one is repeated every five minutes. */
const REPEAT_AFTER_MS = 4.5 * 60_000;
/** A size is sent earlier only if it has changed by both of these. The leader's own threshold is higher. */
const CHANGE = { factor: 1.08, bytes: 2 * MIB } as const;

export type SizeReporterDeps = Readonly<{
  /** Returns the sizes of the services that run on this host. */
  sizes(): readonly ServiceMemory[];
  send(report: MemoryReport): void;
  clock: Clock;
}>;

/** Sends the sizes that are new or have changed, and periodically all of them. It has no timer of its own. */
export class SizeReporter {
  readonly #deps: SizeReporterDeps;
  readonly #sent = new Map<string, ServiceMemory>();
  #repeatedAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: SizeReporterDeps) {
    this.#deps = deps;
  }

  /** Call it after each measurement. */
  report(): void {
    const { sizes, send, clock } = this.#deps;
    if (clock.monotonicMs() - this.#repeatedAtMs >= REPEAT_AFTER_MS) {
      this.#repeatedAtMs = clock.monotonicMs();
      this.#sent.clear();
    }
    const services = sizes().filter((size) => hasChanged(this.#sent.get(size.serviceId), size));
    for (const size of services) this.#sent.set(size.serviceId, size);
    if (services.length > 0) send({ services });
  }

  /** Sends all sizes. Call it when a session begins, because reports without a session are dropped. */
  repeat(): void {
    this.#repeatedAtMs = Number.NEGATIVE_INFINITY;
    this.report();
  }
}

function hasChanged(sent: ServiceMemory | undefined, size: ServiceMemory): boolean {
  if (sent === undefined || sent.isReset !== size.isReset) return true;
  return (['peakBytes', 'typicalBytes', 'settledBytes'] as const).some((level) =>
    differs(sent[level] ?? 0, size[level] ?? 0),
  );
}

function differs(a: number, b: number): boolean {
  return Math.max(a, b) > CHANGE.factor * Math.min(a, b) && Math.abs(a - b) > CHANGE.bytes;
}
