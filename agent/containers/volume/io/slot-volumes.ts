import { KeyedLock } from '../../../../shared/async/keyed-lock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Container, Runtime } from '../../runtime/types.ts';
import type { SlotVolume, Volume } from '../types.ts';
import { isPlainDirectory, type LocalVolumes } from './local-volumes.ts';
import { isRunning, mountsLocalVolume, type VolumeCopies } from './volume-copies.ts';

type Deps = Readonly<{
  volumes: Pick<LocalVolumes, 'recorded' | 'listRecorded'>;
  copies: Pick<VolumeCopies, 'keepForSlot'>;
  runtime: Pick<Runtime, 'get' | 'list' | 'configure'>;
  isUnwritten(volume: Volume): Promise<boolean>;
  /** Adds a volume that has become that of a slot to the node's report. */
  report(volume: Volume): Promise<unknown>;
  log: Log;
}>;

/**
 * Gives the anonymous volumes that a task has written to the names of its slot. The container keeps running, because its
 * mounts follow the renamed directories.
 */
export class SlotVolumes {
  readonly #deps: Deps;
  readonly #locks = new KeyedLock();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Keeps those of a container's volumes that `select` returns and that hold data. It can be repeated, and never rejects. */
  keep(containerId: string, select: (container: Container) => SlotVolume[]): Promise<void> {
    const { runtime, log } = this.#deps;
    const warn = (error: unknown) =>
      log.warn('cannot keep an anonymous volume of a task', {
        container: containerId,
        error: messageOf(error),
      });
    const keepAll = async () => {
      const container = await runtime.get(containerId);
      if (container === undefined || container.state.status === 'created') return;
      for (const wanted of select(container)) await this.#keep(container, wanted).catch(warn);
    };
    return this.#locks.run(containerId, keepAll).catch(warn);
  }

  async #keep(container: Container, wanted: SlotVolume): Promise<void> {
    const { volumes, report, log } = this.#deps;
    const { formerName } = wanted.origin;
    const volume = await volumes.recorded(formerName);
    // Without the volume, an earlier attempt was interrupted after the renaming.
    const kept = volume
      ? await this.#rename(container, volume, wanted)
      : (await volumes.listRecorded()).find(({ origin }) => origin?.formerName === formerName);
    if (kept === undefined) return;
    log.info('kept an anonymous volume that holds data', { volume: kept.name, formerName });
    // The report matters most at a shutdown, when containerd can be gone.
    await this.#updateContainers(formerName, kept).finally(() => report(kept));
  }

  async #updateContainers(formerName: string, { name, mountpoint }: Volume): Promise<void> {
    const { runtime } = this.#deps;
    const users = (await runtime.list()).filter((one) => mountsLocalVolume(one, formerName));
    for (const { config } of users) {
      const mounts = config.mounts.map((mount) => {
        if (mount.type !== 'volume' || mount.name !== formerName) return mount;
        const source = mount.subpath ? `${mountpoint}/${mount.subpath}` : mountpoint;
        return { ...mount, name, source };
      });
      await runtime.configure(config.id, { mounts });
    }
  }

  async #rename(
    container: Container,
    volume: Volume,
    wanted: SlotVolume,
  ): Promise<Volume | undefined> {
    const { copies, isUnwritten } = this.#deps;
    if (!volume.anonymous || !isPlainDirectory(volume)) return undefined;
    if (await isUnwritten(volume)) return undefined;
    return copies.keepForSlot(volume, wanted, isRunning(container));
  }
}
