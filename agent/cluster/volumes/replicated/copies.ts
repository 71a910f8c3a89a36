import { within } from '../../../../shared/async/within.ts';
import type { Clock } from '../../../../shared/clock.ts';
import type { AssignedVolume } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { ClaimState } from '../../../../shared/gen/shoal/v1/storage.ts';
import type { Log } from '../../../../shared/log.ts';
import type { VolumeBackend } from '../backend.ts';
import { Copy } from './copy.ts';
import { isVolumeId } from './names.ts';
import type { CopyDevice, DeviceMeter, Propose } from './ports.ts';
import { StateReporter } from './state-reporter.ts';
import { UsageMonitor } from './usage-monitor.ts';

export type CopiesDeps = Readonly<{
  nodeId: string;
  /** The volumes that an earlier shoald process has set up since the last reboot. */
  leftovers: readonly string[];
  device(volumeId: string): CopyDevice;
  meter(volumeId: string): DeviceMeter;
  /** Returns the space that the backing store can still give to copies. */
  storeFreeBytes(): number;
  propose: Propose;
  /** Called for each assignment of a volume of which this node has a copy. */
  onAssigned(): void;
  onChange(): void;
  /** Called when the last copy has ended. */
  onIdle(): void;
  clock: Clock;
  log: Log;
}>;

const RELEASE_TIMEOUT_MS = 30_000;

/** The backend for replicated volumes. Each copy has its own loop, so that a blocked volume delays no other. */
export class Copies implements VolumeBackend {
  readonly #deps: CopiesDeps;
  readonly #copies = new Map<string, Readonly<{ copy: Copy; done: Promise<void> }>>();
  #leftovers: readonly string[];

  constructor(deps: CopiesDeps) {
    this.#deps = deps;
    this.#leftovers = deps.leftovers;
  }

  assign(volumes: readonly AssignedVolume[]): void {
    const assigned = new Set<string>();
    for (const { volume, claim } of volumes) {
      if (volume?.replication === undefined || !isVolumeId(volume.id)) continue;
      assigned.add(volume.id);
      this.#copyOf(volume.id).assign(volume.replication, claim?.state === ClaimState.PUBLISHED);
      if (volume.replication.copies.includes(this.#deps.nodeId)) this.#deps.onAssigned();
    }
    for (const id of [...this.#leftovers, ...this.#copies.keys()]) {
      if (!assigned.has(id)) this.#copyOf(id).unassign();
    }
    this.#leftovers = [];
  }

  mountpoint(volumeId: string) {
    return this.#copies.get(volumeId)?.copy.mountpoint ?? { waiting: '' };
  }

  /** Observes a copy again after an event of the kernel. */
  wake(volumeId: string): void {
    this.#copies.get(volumeId)?.copy.wake();
  }

  /** Returns the exit code of the fence-peer handler, or undefined if the handler has to ask again. */
  async fence(volumeId: string, signal: AbortSignal): Promise<number | undefined> {
    return this.#copies.get(volumeId)?.copy.fence(signal);
  }

  async releaseAll(): Promise<void> {
    const { clock, log } = this.#deps;
    const entries = [...this.#copies.values()];
    for (const { copy } of entries) copy.unassign(true);
    if (!(await within(clock, RELEASE_TIMEOUT_MS, Promise.all(entries.map(({ done }) => done))))) {
      log.warn('failed to shut down replicated volumes', {
        volumes: [...this.#copies.keys()].join(),
      });
    }
  }

  async close(): Promise<void> {
    for (const { copy } of this.#copies.values()) copy.close();
    this.#deps.onIdle();
  }

  #copyOf(volumeId: string): Copy {
    const existing = this.#copies.get(volumeId);
    if (existing !== undefined) return existing.copy;
    const { device, meter, log, onIdle } = this.#deps;
    const deps = { ...this.#deps, volumeId, log: log.with({ volume: volumeId }) };
    const copy = new Copy({ ...deps, device: device(volumeId) });
    const ended = new AbortController();
    const mounted = () => copy.mountedRecord;
    const diskFreeBytes = () => this.#deps.storeFreeBytes() / this.#copies.size;
    void new UsageMonitor({ ...deps, meter: meter(volumeId), mounted, diskFreeBytes }).run(
      ended.signal,
    );
    void new StateReporter({ ...deps, copy }).run(ended.signal);
    // The loop starts after the caller has assigned the record.
    const done = Promise.resolve().then(() =>
      copy.run(() => {
        ended.abort();
        this.#copies.delete(volumeId);
        if (this.#copies.size === 0) onIdle();
      }),
    );
    this.#copies.set(volumeId, { copy, done });
    return copy;
  }
}
