import { type Clock, sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { Replication } from '../../../../shared/gen/shoal/v1/replication.ts';
import type { Log } from '../../../../shared/log.ts';
import { GROWTH_THRESHOLD } from '../../../../shared/model/volume/auto-replication.ts';
import type { DeviceMeter, Propose } from './ports.ts';

export type MonitorDeps = Readonly<{
  nodeId: string;
  volumeId: string;
  meter: DeviceMeter;
  /** Returns the latest record while the volume is mounted on this node. */
  mounted(): Replication | undefined;
  propose: Propose;
  clock: Clock;
  log: Log;
}>;

const INTERVAL_MS = 5_000;
/** Longer than a freeze after the loss of the peer, and than the pauses under memory pressure. */
const STALL_MS = 60_000;
/** The use is rounded to this many steps, because each change is written to the Raft log. */
const USAGE_STEPS = 20;

/** Reports to the managers when a mounted volume needs more space, and when its device no longer completes requests. */
export class UsageMonitor {
  readonly #deps: MonitorDeps;
  #completed = -1;
  #progressAtMs = 0;
  #usedShare = 0;
  /** The number of writes and the size at the last measurement. Without a change of either, the use is the same. */
  #measuredAt = '';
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
      [this.#completed, this.#usedShare, this.#measuredAt] = [-1, 0, ''];
      return;
    }
    const { inFlight, reads, writes } = meter.requests(record.minor);
    if (inFlight === 0 || reads + writes !== this.#completed) this.#progressAtMs = nowMs;
    this.#completed = reads + writes;
    this.#measure(`${writes} ${record.capacityBytes}`, record.capacityBytes);
    const isStalled = nowMs - this.#progressAtMs >= STALL_MS;
    const isCurrent = this.#measuredAt.endsWith(` ${record.capacityBytes}`);
    const share = Math.ceil(this.#usedShare * USAGE_STEPS) / USAGE_STEPS;
    const needsSpace = isCurrent && this.#usedShare >= GROWTH_THRESHOLD;
    const usedBytes = needsSpace ? Math.ceil(share * record.capacityBytes) : 0;
    const { usage } = record;
    if (usedBytes === (usage?.usedBytes ?? 0) && isStalled === (usage?.isStalled ?? false)) return;
    const report = { nodeId, usedBytes, isStalled };
    await propose(
      { volumeId, epoch: record.epoch, kind: 'usage', error: '', usage: report },
      signal,
    );
  }

  /** Runs in the background, because it can block for as long as the device does. */
  #measure(key: string, capacityBytes: number): void {
    if (this.#isMeasuring || key === this.#measuredAt || capacityBytes === 0) return;
    this.#isMeasuring = true;
    void this.#deps.meter
      .usedShare()
      .then((share) => {
        [this.#usedShare, this.#measuredAt] = [share, key];
      })
      .catch((error: unknown) => {
        this.#deps.log.debug('cannot measure a volume', { error: messageOf(error) });
      })
      .finally(() => {
        this.#isMeasuring = false;
      });
  }
}
