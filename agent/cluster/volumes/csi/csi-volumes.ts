import { within } from '../../../../shared/async/within.ts';
import { sleep, sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { AssignedVolume } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { VolumeSpace } from '../../../containers/volume/cluster-mounts.ts';
import type { VolumeBackend } from '../backend.ts';
import { NodeVolume } from './node-volume.ts';
import type { CsiVolumeDeps, MountRecord } from './types.ts';

const RENEWAL_RETRY_MS = 500;
/** A quarter of the shortest lease. It is also the timeout for each manager. */
const RENEWAL_INTERVAL_MS = 2_500;
const RELEASE_TIMEOUT_MS = 60_000;
const EXIT_POLL_MS = 100;
const EXIT_TIMEOUT_MS = 10_000;

/** The backend for CSI volumes. Each volume has its own loop, so a failing volume delays no other. */
export class CsiVolumes implements VolumeBackend {
  readonly #deps: CsiVolumeDeps;
  readonly #volumes = new Map<string, NodeVolume>();
  readonly #stop = new AbortController();
  /** The records of the previous shoald. They are acted on only after a manager has sent the claims. */
  readonly #adopted: Map<string, MountRecord>;
  #isRenewing = false;

  constructor(deps: CsiVolumeDeps, records: ReadonlyMap<string, MountRecord>) {
    this.#deps = deps;
    this.#adopted = new Map(records);
  }

  assign(volumes: readonly AssignedVolume[]): void {
    const assigned = new Map(volumes.map((item) => [item.volume?.id ?? '', item]));
    const ids = [...assigned.keys(), ...this.#volumes.keys(), ...this.#adopted.keys()];
    for (const id of new Set(ids)) {
      const known = this.#volumes.get(id);
      const volume = known ?? new NodeVolume(id, this.#adopted.get(id), this.#deps);
      volume.assign(assigned.get(id));
      if (known !== undefined) continue;
      this.#volumes.set(id, volume);
      void volume.run(this.#stop.signal, () => this.#volumes.delete(id));
    }
    this.#adopted.clear();
    if (!this.#isRenewing) void this.#renew();
  }

  /** Retries the volumes without waiting for their back-off, because a driver has become ready. */
  retry(): void {
    for (const volume of this.#volumes.values()) volume.wake();
  }

  async verify(volumeId: string, containerId: string): Promise<void> {
    await this.#volumes.get(volumeId)?.verify(containerId);
  }

  mountpoint(volumeId: string): ReturnType<VolumeBackend['mountpoint']> {
    return this.#volumes.get(volumeId)?.mountpoint() ?? { waiting: '' };
  }

  hold(volumeId: string, containerId: string): void {
    this.#volumes.get(volumeId)?.hold(containerId);
  }

  async release(containerId: string): Promise<void> {
    await Promise.all([...this.#volumes.values()].map((volume) => volume.release(containerId)));
  }

  async usage(volumeId: string): Promise<VolumeSpace | undefined> {
    const { mounter, log } = this.#deps;
    const volume = this.#volumes.get(volumeId);
    if (volume?.record === undefined || !('path' in volume.mountpoint())) return undefined;
    const { record } = volume;
    if ((await mounter.deviceOf(record)) === undefined) return undefined;
    return mounter.usage(record).catch((error) => {
      log.debug('failed to get the usage of a CSI volume', {
        volume: volumeId,
        error: messageOf(error),
      });
      return undefined;
    });
  }

  async releaseAll(): Promise<void> {
    const { mounter, watchdog, save, clock, log } = this.#deps;
    this.#stop.abort();
    const release = async ([id, { record }]: [string, NodeVolume]) => {
      if (record === undefined) return;
      try {
        await this.#killUsers(record);
        await mounter.unmountWithoutDriver(record);
        await watchdog.disarm(id);
        await save(id, undefined);
      } catch (error) {
        log.error('failed to unmount a CSI volume', { volume: id, error: messageOf(error) });
      }
    };
    // An unmount blocks for as long as the storage is unreachable, and cannot always be killed.
    if (!(await within(clock, RELEASE_TIMEOUT_MS, Promise.all([...this.#volumes].map(release)))))
      log.error('timed out while unmounting CSI volumes');
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await this.#deps.watchdog.close();
  }

  /** Kills a volume's containers and waits for them. Unmounting on the host would not stop their writes. */
  async #killUsers({ target }: MountRecord): Promise<void> {
    const deps = this.#deps;
    // A container can exit before the signal arrives, so only the list below decides.
    await Promise.allSettled((await deps.containersUsing(target)).map((id) => deps.kill(id)));
    for (let ms = 0; (await deps.containersUsing(target)).length > 0; ms += EXIT_POLL_MS) {
      if (ms >= EXIT_TIMEOUT_MS) throw new Error('a container that uses the volume did not exit');
      await sleep(deps.clock, EXIT_POLL_MS);
    }
  }

  /** Renews the leases for as long as a claim has one. Renewals never wait for a driver. */
  async #renew(): Promise<void> {
    const { watchdog, clock, log } = this.#deps;
    const { signal } = this.#stop;
    this.#isRenewing = true;
    while (!signal.aborted) {
      if (![...this.#volumes.values()].some(({ claim }) => claim?.leaseMs)) break;
      let delayMs = RENEWAL_INTERVAL_MS;
      try {
        // The lease starts before the request, so that a delayed response cannot extend it.
        const startMs = watchdog.uptimeMs();
        const { leases } = await this.#deps.renewLeases(delayMs);
        for (const { volumeId, generation, leaseMs } of leases) {
          if (this.#volumes.get(volumeId)?.record?.generation === generation)
            watchdog.renew(volumeId, startMs + leaseMs);
        }
      } catch (error) {
        log.debug('failed to renew the leases of volumes', { error: messageOf(error) });
        delayMs = RENEWAL_RETRY_MS;
      }
      await sleepOrAbort(clock, delayMs, signal);
    }
    this.#isRenewing = false;
  }
}
