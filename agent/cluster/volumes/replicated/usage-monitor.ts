import { within } from '../../../../shared/async/within.ts';
import { type Clock, sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { Replication } from '../../../../shared/gen/shoal/v1/replication.ts';
import type { Log } from '../../../../shared/log.ts';
import { GROWTH_THRESHOLD, marginFor } from '../../../../shared/model/volume/auto-replication.ts';
import type { DeviceMeter, Propose } from './ports.ts';

export type MonitorDeps = Readonly<{
  nodeId: string;
  volumeId: string;
  meter: DeviceMeter;
  /** Returns the latest record while the volume is mounted on this node. */
  mounted(): Replication | undefined;
  /** Returns the free space of the backing store, divided among the node's copies. */
  diskFreeBytes(): number;
  propose: Propose;
  clock: Clock;
  log: Log;
}>;

type Measurement = Readonly<{
  usedBytes: number;
  freeBytes: number;
  capacityBytes: number;
  atMs: number;
}>;

const INTERVAL_MS = 1_000;
/** The write rate is the increase of the use within this time. */
const RATE_WINDOW_MS = 10_000;
/** A lower need is reported only after this time, so that a use that varies around a step causes few reports. */
const DECREASE_DELAY_MS = 30_000;
const GIB = 2 ** 30;
/** Longer than a freeze after the loss of the peer, and than the pauses under memory pressure. */
const STALL_MS = 60_000;
/** The use is rounded to this many steps, because each change is written to the Raft log. */
const USAGE_STEPS = 20;

/** Reports to the managers when a mounted volume needs more space, and when its device no longer completes requests. */
export class UsageMonitor {
  readonly #deps: MonitorDeps;
  #completed = -1;
  #progressAtMs = 0;
  /** The measurements of the last `RATE_WINDOW_MS`, oldest first. */
  #measurements: Measurement[] = [];
  #reportedAtMs = Number.NEGATIVE_INFINITY;
  #isMeasuring = false;

  constructor(deps: MonitorDeps) {
    this.#deps = deps;
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#deps;
    while (!signal.aborted) {
      await this.#check(signal).catch((error: unknown) => {
        log.debug('failed to report the use of a volume', { error: messageOf(error) });
      });
      await sleepOrAbort(clock, INTERVAL_MS, signal);
    }
  }

  async #check(signal: AbortSignal): Promise<void> {
    const { nodeId, volumeId, meter, mounted, propose, clock } = this.#deps;
    const record = mounted();
    const nowMs = clock.monotonicMs();
    if (record === undefined) {
      [this.#completed, this.#measurements] = [-1, []];
      return;
    }
    const { inFlight, reads, writes } = meter.requests(record.minor);
    if (inFlight === 0 || reads + writes !== this.#completed) this.#progressAtMs = nowMs;
    this.#completed = reads + writes;
    const isStalled = nowMs - this.#progressAtMs >= STALL_MS;
    // Allocations and buffered writes use space long before the device receives a request, so every check measures.
    if (!this.#isMeasuring) await within(clock, INTERVAL_MS, this.#measure(record.capacityBytes));
    const { usedBytes, wantedBytes } = this.#need(record.capacityBytes);
    const { usage } = record;
    const knownBytes = usage?.wantedBytes ?? 0;
    const changes = [usedBytes - (usage?.usedBytes ?? 0), wantedBytes - knownBytes];
    const canDecrease = nowMs - this.#reportedAtMs >= DECREASE_DELAY_MS;
    const isNews = changes.some((change) => change > 0 || (change < 0 && canDecrease));
    if (!isNews && isStalled === (usage?.isStalled ?? false)) return;
    const report = { nodeId, usedBytes, wantedBytes, isStalled };
    await propose(
      { volumeId, epoch: record.epoch, kind: 'usage', error: '', usage: report },
      signal,
    );
    this.#reportedAtMs = nowMs;
  }

  #need(capacityBytes: number): Readonly<{ usedBytes: number; wantedBytes: number }> {
    const latest = this.#measurements.at(-1);
    if (latest?.capacityBytes !== capacityBytes) return { usedBytes: 0, wantedBytes: 0 };
    const { usedBytes, freeBytes } = latest;
    const share = usedBytes / (usedBytes + freeBytes);
    const needsSpace = share >= GROWTH_THRESHOLD;
    const rounded = Math.ceil((Math.ceil(share * USAGE_STEPS) / USAGE_STEPS) * capacityBytes);
    const addedBytes = usedBytes - Math.min(...this.#measurements.map((each) => each.usedBytes));
    const margin = marginFor(this.#deps.diskFreeBytes(), addedBytes / (RATE_WINDOW_MS / 1_000));
    const wantedBytes = Math.ceil((capacityBytes - freeBytes + margin) / GIB) * GIB;
    return {
      usedBytes: needsSpace ? rounded : 0,
      wantedBytes: freeBytes < margin ? wantedBytes : 0,
    };
  }

  async #measure(capacityBytes: number): Promise<void> {
    const { meter, clock, log } = this.#deps;
    if (capacityBytes === 0) return;
    this.#isMeasuring = true;
    try {
      const space = await meter.space();
      const atMs = clock.monotonicMs();
      const recent = this.#measurements.filter((each) => atMs - each.atMs <= RATE_WINDOW_MS);
      this.#measurements = [...recent, { ...space, capacityBytes, atMs }];
    } catch (error) {
      log.debug('cannot measure a volume', { error: messageOf(error) });
    } finally {
      this.#isMeasuring = false;
    }
  }
}
