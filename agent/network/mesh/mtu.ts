import type { Clock } from '../../../shared/clock.ts';

/** The result of one probe. `lost` means that only the small packet that followed the probe was answered. */
export type ProbeResult = 'answered' | 'lost' | 'silent';

/** Sends a packet of the given size through the tunnel to a peer, which is identified by its mesh number. */
export type SizeProbe = (number: number, sizeBytes: number) => Promise<ProbeResult>;

/** WireGuard pads a packet to a multiple of this size, so sizes in between need no probe. */
const STEP_BYTES = 16;
/** Every IPv4 host accepts packets of this size (RFC 791). */
const MIN_MTU = 576;
/** Number of lost probes after which a size counts as too large. */
const LOSSES_TO_FAIL = 4;
/** Number of attempts without any answer after which a measurement is abandoned. */
const SILENCES_TO_ABANDON = 2;
const REMEASURE_MS = 10_000;
/** Maximum number of measurements per round, so that the cost of a round does not grow with the cluster. */
const PATHS_PER_ROUND = 8;

/**
 * Returns the largest packet up to `maxMtu` that arrives, or undefined if the peer does not answer at all. A path
 * that carries `maxMtu` costs one probe, and one that still has `previous` costs a few.
 */
export async function searchMtu(
  probe: (sizeBytes: number) => Promise<ProbeResult>,
  maxMtu: number,
  previous?: number,
): Promise<number | undefined> {
  let [good, bad] = [Math.min(MIN_MTU, maxMtu), maxMtu + 1];
  const guesses = [maxMtu, ...(previous === undefined ? [] : [previous, previous + STEP_BYTES])];
  for (;;) {
    const middle = STEP_BYTES * Math.ceil((good + bad) / 2 / STEP_BYTES - 0.5);
    const size = [...guesses, middle].find((each) => each > good && each < bad);
    if (size === undefined) break;
    const result = await arrives(probe, size);
    if (result === undefined) return undefined;
    if (result) good = size;
    else bad = size;
  }
  return good;
}

async function arrives(
  probe: (sizeBytes: number) => Promise<ProbeResult>,
  sizeBytes: number,
): Promise<boolean | undefined> {
  const counts = { lost: 0, silent: 0 };
  while (counts.lost < LOSSES_TO_FAIL) {
    const result = await probe(sizeBytes);
    if (result === 'answered') return true;
    counts[result] += 1;
    if (counts.silent === SILENCES_TO_ABANDON) return undefined;
  }
  return false;
}

type Deps = Readonly<{
  probe: SizeProbe;
  /** Reports whether the direct path to a peer works. */
  isUp: (number: number) => boolean;
  /** Called when the MTU of a path has changed. */
  onChange: () => void;
  clock: Clock;
}>;

type Path = { key: string; mtu?: number; dueAtMs: number; running?: Promise<void> | undefined };

/** Measures the MTU of each direct path when the path comes up, and then periodically. */
export class MtuMonitor {
  readonly #deps: Deps;
  readonly #signal: AbortSignal;
  readonly #paths = new Map<number, Path>();
  #maxMtu = 0;

  constructor(deps: Deps, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
  }

  /** Sets the public key of each peer, and the MTU of the device. A change of either discards the measurement. */
  setPeers(keys: ReadonlyMap<number, string>, maxMtu: number): void {
    for (const [number, { key }] of this.#paths) {
      if (keys.get(number) !== key || maxMtu !== this.#maxMtu) this.#paths.delete(number);
    }
    this.#maxMtu = maxMtu;
    for (const [number, key] of keys) {
      if (!this.#paths.has(number)) this.#paths.set(number, { key, dueAtMs: -Infinity });
    }
  }

  /** Returns the last measured MTU. It is kept while the peer does not answer. */
  mtuOf(number: number): number | undefined {
    return this.#paths.get(number)?.mtu;
  }

  /** Measures the paths with the oldest results immediately. */
  async refresh(): Promise<void> {
    await this.#measureDue(Infinity);
  }

  /** Starts the measurements that are due. */
  nextRound(): void {
    void this.#measureDue(this.#deps.clock.monotonicMs());
  }

  async #measureDue(untilMs: number): Promise<void> {
    const due = [...this.#paths]
      .filter(([number, { dueAtMs }]) => dueAtMs <= untilMs && this.#deps.isUp(number))
      .sort(([, a], [, b]) => Number(a.dueAtMs > b.dueAtMs) - Number(a.dueAtMs < b.dueAtMs))
      .slice(0, PATHS_PER_ROUND);
    await Promise.all(
      due.map(([number, path]) => {
        path.running ??= this.#measure(number, path);
        return path.running;
      }),
    );
  }

  async #measure(number: number, path: Path): Promise<void> {
    const { probe, clock } = this.#deps;
    const mtu = await searchMtu(
      async (sizeBytes) => (this.#signal.aborted ? 'silent' : probe(number, sizeBytes)),
      this.#maxMtu,
      path.mtu,
    );
    path.running = undefined;
    path.dueAtMs = clock.monotonicMs() + REMEASURE_MS;
    if (mtu === undefined || mtu === path.mtu) return;
    path.mtu = mtu;
    this.#deps.onChange();
  }
}
