import { messageOf } from '../../../shared/errors.ts';
import { Limiter } from '../../../shared/limiter.ts';
import type { Log } from '../../../shared/log.ts';
import type { Container, ContainerConfig, RuntimeEvent, VolumeHolder } from '../runtime/types.ts';
import type { MountedFolders } from './types.ts';

export type MountedVolumesDeps = Readonly<{
  folders: MountedFolders;
  /** Returns all containers on this host. */
  containers(): Promise<readonly Container[]>;
  log: Log;
}>;

/**
 * Keeps device and plugin volumes mounted while a container that uses them is running or about to run. Usage is derived
 * from the container list instead of persistent reference counts, so it is still correct after a crash.
 */
export class MountedVolumes implements VolumeHolder {
  readonly #deps: MountedVolumesDeps;
  /** Number of containers being created or started, by volume. */
  readonly #held = new Map<string, number>();
  /** Serializes mounts and unmounts per volume, so that one unresponsive server does not block other volumes. */
  readonly #turns = new Map<string, Limiter>();

  constructor(deps: MountedVolumesDeps) {
    this.#deps = deps;
  }

  async hold(config: ContainerConfig): Promise<() => Promise<void>> {
    const names = volumesOf(config);
    if (names.length === 0) return async () => undefined;
    for (const name of names) this.#held.set(name, (this.#held.get(name) ?? 0) + 1);
    const release = async () => {
      for (const name of names) {
        const left = (this.#held.get(name) ?? 1) - 1;
        if (left > 0) this.#held.set(name, left);
        else this.#held.delete(name);
      }
      await this.settle(names);
    };
    try {
      await Promise.all(
        names.map((name) => this.#turn(name, () => this.#deps.folders.mount(name))),
      );
      return release;
    } catch (error) {
      await release();
      throw error;
    }
  }

  /** Unmounts the named volumes, or all volumes, if they are unused. A failed unmount is retried on the next call. */
  async settle(names?: readonly string[]): Promise<void> {
    const { folders, log } = this.#deps;
    // An error here must not fail the creation or removal of a container.
    const mounted = await folders.mounted().catch((error: unknown) => {
      log.warn('failed to list mounted volumes', { error: messageOf(error) });
      return [];
    });
    for (const name of mounted) {
      if (names === undefined || names.includes(name)) await this.#unmountUnused(name);
    }
  }

  /** Unmounts unused volumes at startup and after each container exit, until the event stream ends. */
  async follow(events: AsyncIterable<RuntimeEvent>): Promise<void> {
    await this.settle();
    for await (const { kind } of events)
      if (kind === 'exit' || kind === 'resync') await this.settle();
  }

  async #unmountUnused(name: string): Promise<void> {
    const { folders, containers, log } = this.#deps;
    try {
      await this.#turn(name, async () => {
        if (this.#held.has(name)) return;
        const users = (await containers()).filter(({ state }) => state.status !== 'exited');
        if (users.some(({ config }) => volumesOf(config).includes(name))) return;
        await folders.unmount(name);
      });
    } catch (error) {
      log.warn('cannot unmount a volume', { volume: name, error: messageOf(error) });
    }
  }

  async #turn(name: string, work: () => Promise<void>): Promise<void> {
    const turns = this.#turns.get(name) ?? new Limiter(1);
    this.#turns.set(name, turns);
    try {
      await turns.run(work);
    } finally {
      if (!turns.busy) this.#turns.delete(name);
    }
  }
}

function volumesOf({ mounts }: ContainerConfig): string[] {
  return mounts.flatMap((mount) => (mount.type === 'volume' ? [mount.name] : []));
}
