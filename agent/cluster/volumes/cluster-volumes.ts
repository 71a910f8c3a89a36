import type { Clock } from '../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { AssignedVolume, Assignments } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Log } from '../../../shared/log.ts';
import type { VolumeSpace } from '../../containers/volume/cluster-mounts.ts';
import type { BackendLoader, ClusterMount, VolumeBackend } from './backend.ts';

const MOUNT_TIMEOUT_MS = 60_000;

/** Passes this node's cluster volumes to their backends, and gives tasks the volumes' host paths. */
export class ClusterVolumes {
  readonly #loaders: readonly BackendLoader[];
  readonly #log: Log;
  readonly #opening = new Map<BackendLoader, Promise<void>>();
  readonly #backends = new Map<BackendLoader, VolumeBackend>();
  readonly #waiters = new Set<() => void>();
  /** The assigned volumes by assignment key. They contain secrets, so they are never saved. */
  readonly #items = new Map<string, AssignedVolume>();

  constructor(loaders: readonly BackendLoader[], log: Log) {
    this.#loaders = loaders;
    this.#log = log;
  }

  assignments({ complete, changes }: Assignments): void {
    const changed = changes.filter(({ key }) => key.startsWith('volume/'));
    if (!complete && changed.length === 0) return;
    if (complete) this.#items.clear();
    for (const { key, item } of changed) {
      if (item?.item?.$case === 'volume') this.#items.set(key, item.item.value);
      else this.#items.delete(key);
    }
    for (const loader of this.#loaders) {
      const volumes = this.#volumesOf(loader);
      this.#backends.get(loader)?.assign(volumes);
      if (volumes.length > 0 || (complete && loader.hasLeftovers())) this.#open(loader);
    }
    this.#notify();
  }

  /** Waits until a task can mount the volume. `note` receives the reason for a delay. */
  async mountpoint(
    volumeId: string,
    containerId: string,
    note: (why: string) => void,
    signal: AbortSignal,
  ): Promise<ClusterMount> {
    for (;;) {
      signal.throwIfAborted();
      const { volume } =
        [...this.#items.values()].find((item) => item.volume?.id === volumeId) ?? {};
      const loader = this.#loaders.find(
        ({ handles }) => volume?.spec && handles(volume.spec.driver),
      );
      const backend = loader && this.#backends.get(loader);
      if (backend?.verify) await backend.verify(volumeId, containerId);
      signal.throwIfAborted();
      const state = backend?.mountpoint(volumeId);
      if (state && 'path' in state) {
        backend?.hold?.(volumeId, containerId);
        const { name = '', access } = volume?.spec ?? {};
        return { id: volumeId, name, mountpoint: state.path, block: access?.block ?? false };
      }
      note(state?.waiting ?? '');
      await this.#nextChange(signal);
    }
  }

  /** Returns the directory of a replicated volume that the leader has claimed for this node. Throws `unavailable` after a while. */
  async claimedPath(volumeId: string, clock: Clock, signal: AbortSignal): Promise<string> {
    const expiry = new AbortController();
    let reason = '';
    const timer = clock.after(MOUNT_TIMEOUT_MS, () => expiry.abort());
    const note = (why: string) => {
      reason = why && `: ${why}`;
    };
    try {
      const within = AbortSignal.any([signal, expiry.signal]);
      return (await this.mountpoint(volumeId, '', note, within)).mountpoint;
    } catch (cause) {
      throw new ShoalError('unavailable', `the replicated volume is not mounted${reason}`, {
        cause,
      });
    } finally {
      timer.cancel();
    }
  }

  /** Releases the volumes of a container whose task has terminated. */
  async release(containerId: string): Promise<void> {
    await Promise.all(
      [...this.#backends.values()].map((backend) => backend.release?.(containerId)),
    );
  }

  /** Returns the usage that a volume's storage system reports, or undefined if it reports none. */
  async usage(volumeId: string): Promise<VolumeSpace | undefined> {
    const backends = [...this.#backends.values()];
    return (await Promise.all(backends.map((backend) => backend.usage?.(volumeId)))).find(Boolean);
  }

  async releaseAll(): Promise<void> {
    this.#items.clear();
    for (const loader of this.#loaders) if (loader.hasLeftovers()) this.#open(loader);
    await Promise.all(this.#opening.values());
    await Promise.all([...this.#backends.values()].map((backend) => backend.releaseAll()));
  }

  async close(): Promise<void> {
    await Promise.all(this.#opening.values());
    await Promise.all([...this.#backends.values()].map((backend) => backend.close()));
  }

  #volumesOf(loader: BackendLoader): AssignedVolume[] {
    return [...this.#items.values()].filter(({ volume }) =>
      loader.handles(volume?.spec?.driver ?? ''),
    );
  }

  #open(loader: BackendLoader): void {
    if (this.#opening.has(loader)) return;
    const opened = loader
      .open(() => this.#notify())
      .then((backend) => {
        this.#backends.set(loader, backend);
        backend.assign(this.#volumesOf(loader));
        this.#notify();
      })
      .catch((error) => {
        this.#opening.delete(loader);
        this.#log.error('failed to load a volume backend', { error: messageOf(error) });
      });
    this.#opening.set(loader, opened);
  }

  #notify(): void {
    for (const wake of this.#waiters) wake();
  }

  #nextChange(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        this.#waiters.delete(wake);
        signal.removeEventListener('abort', wake);
        resolve();
      };
      this.#waiters.add(wake);
      signal.addEventListener('abort', wake);
    });
  }
}
