import type { Clock, Timer } from '../../../shared/clock.ts';
import type { FailedLookup } from '../../../shared/gen/shoal/v1/objects.ts';

/** The tasks of one version of a service count together, because a task can exit after its first failure. */
export type Asker = Pick<FailedLookup, 'serviceId' | 'specVersion'>;

/** A name is reported after this many failures, if they span this time. One lookup can be a burst of queries. */
const MIN_FAILURES = 3;
const MIN_SPAN_MS = 2_000;
/** A report ends after a silence of twice the time that the failures have lasted, within these limits. */
const MIN_SILENCE_MS = 60_000;
const MAX_SILENCE_MS = 600_000;
const SWEEP_MS = 10_000;
const MAX_NAMES_PER_SERVICE = 16;
const MAX_REPORTED_PER_SERVICE = 3;
const MAX_REPORTED = 30;
const SHORT_NAME = /^[a-z0-9_-]{1,63}$/;

type Entry = Readonly<{ lookup: FailedLookup; count: number; firstMs: number; lastMs: number }>;

/** Finds the names without dots that tasks keep asking for in vain. It has no timer while no lookup fails. */
export class FailedLookups {
  readonly #clock: Clock;
  readonly #onChange: () => void;
  /** By service ID, and then by version and name. */
  readonly #entries = new Map<string, Map<string, Entry>>();
  #timer: Timer | undefined;

  /** `onChange` is called when `report` has changed. */
  constructor(clock: Clock, onChange: () => void) {
    this.#clock = clock;
    this.#onChange = onChange;
  }

  get report(): FailedLookup[] {
    return [...this.#entries.values()]
      .flatMap((names) => [...names.values()].filter(isReported).slice(-MAX_REPORTED_PER_SERVICE))
      .slice(-MAX_REPORTED)
      .map(({ lookup }) => lookup);
  }

  add({ serviceId, specVersion }: Asker, query: string, isFound: boolean): void {
    const known = this.#entries.get(serviceId);
    if (isFound && known === undefined) return;
    const name = query.toLowerCase().replace(/\.$/, '');
    // After a failure, a resolver tries its search domains. A success there means that the short name works.
    const key = `${specVersion} ${name.split('.')[0]}`;
    const names = known ?? new Map<string, Entry>();
    const before = names.get(key);
    if (isFound) {
      names.delete(key);
      if (isReported(before)) this.#onChange();
      return;
    }
    if (!SHORT_NAME.test(name) || name === 'localhost') return;
    const nowMs = this.#clock.monotonicMs();
    const { count = 0, firstMs = nowMs } = before ?? {};
    const lookup = { serviceId, specVersion, name };
    const entry = { lookup, count: count + 1, firstMs, lastMs: nowMs };
    this.#entries.set(serviceId, names.set(key, entry));
    this.#timer ??= this.#clock.after(SWEEP_MS, () => this.#sweep());
    if (names.size > MAX_NAMES_PER_SERVICE) {
      // Random names must not displace a name that keeps failing.
      const [[rarest] = ['']] = [...names].sort(([, a], [, b]) => a.count - b.count);
      names.delete(rarest);
    }
    if (isReported(entry) && !isReported(before)) this.#onChange();
  }

  close(): void {
    this.#timer?.cancel();
  }

  #sweep(): void {
    const nowMs = this.#clock.monotonicMs();
    let hasChanged = false;
    for (const [serviceId, names] of this.#entries) {
      for (const [key, entry] of names) {
        if (nowMs - entry.lastMs < silenceMs(entry)) continue;
        names.delete(key);
        hasChanged ||= isReported(entry);
      }
      if (names.size === 0) this.#entries.delete(serviceId);
    }
    this.#timer =
      this.#entries.size > 0 ? this.#clock.after(SWEEP_MS, () => this.#sweep()) : undefined;
    if (hasChanged) this.#onChange();
  }
}

function isReported(entry: Entry | undefined): boolean {
  return (
    entry !== undefined &&
    entry.count >= MIN_FAILURES &&
    entry.lastMs - entry.firstMs >= MIN_SPAN_MS
  );
}

function silenceMs(entry: Entry): number {
  if (!isReported(entry)) return MAX_SILENCE_MS;
  return Math.min(MAX_SILENCE_MS, Math.max(MIN_SILENCE_MS, 2 * (entry.lastMs - entry.firstMs)));
}
