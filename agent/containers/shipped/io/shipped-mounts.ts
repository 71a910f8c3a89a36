import { Limiter } from '../../../../shared/async/limiter.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { KeptFile } from '../../../../shared/gen/shoal/v1/objects.ts';
import { requireTreeResponding } from '../../../../shared/io/user-paths.ts';
import { PRE_START_STEP_LABEL, SERVICE_NAME_LABEL } from '../../../../shared/labels/names.ts';
import type { Log } from '../../../../shared/log.ts';
import { databaseOf } from '../../../../shared/model/service/database-of.ts';
import { REPLICATED_DRIVER } from '../../../../shared/model/volume/cluster-mounts.ts';
import { dataPathsIn } from '../../../../shared/model/volume/database-paths.ts';
import { CONTENT_PATH } from '../../../../shared/shipped/archive.ts';
import { unpack } from '../../../../shared/shipped/io/package.ts';
import type { ContainerConfig, ContainerMount, Runtime } from '../../runtime/types.ts';
import type { Writer } from '../record.ts';
import type { ShippedFiles, ShippedSecret, Unpacked } from '../types.ts';
import { MemoryCopies } from './memory-copies.ts';
import { seedVolume } from './seeded-volume.ts';

/** Limits the size of a task's status. */
const MAX_KEPT_FILES_PER_MOUNT = 20;

export type ShippedMountsDeps = Readonly<{
  /** A directory in the run directory, for the exclusive use of this object. */
  directory: string;
  runtime: Pick<Runtime, 'list' | 'userOf'>;
  readBlob: (digest: string, taskId: string, signal: AbortSignal) => Promise<Uint8Array>;
  log: Log;
}>;

/** Unpacks the secrets that hold files of a Compose project, into memory or into a volume. */
export class ShippedMounts implements ShippedFiles {
  readonly #deps: ShippedMountsDeps;
  readonly #memory: MemoryCopies;
  /** Serializes all work, which also limits the memory for archives to that of one. */
  readonly #lock = new Limiter(1);
  /** The memory copies of the containers that are being created, by container ID. */
  readonly #held = new Map<string, readonly string[]>();

  constructor(deps: ShippedMountsDeps) {
    this.#deps = deps;
    this.#memory = new MemoryCopies(deps.directory);
  }

  async prepare(
    taskId: string,
    config: ContainerConfig,
    secrets: readonly ShippedSecret[],
    signal: AbortSignal,
  ): Promise<Unpacked> {
    const added: ContainerMount[] = [];
    const keptFiles: KeptFile[] = [];
    for (const { id, name, source: bindSource, target, value, blobDigest } of secrets) {
      const read = () => unpack(value, () => this.#deps.readBlob(blobDigest, taskId, signal));
      const volume = seededRootOf(config.mounts.find((mount) => mount.target === target));
      if (volume !== undefined) await requireTreeResponding(volume.root, { signal });
      const writer = volume?.isWritable ? await this.#writerOf(config) : undefined;
      await this.#lock.run(async () => {
        if (volume !== undefined) {
          const { root, subpath } = volume;
          const databases = dataPathsIn(databaseOfContainer(config), target, subpath);
          const kept = await seedVolume(root, { version: name, subpath, databases, writer, read });
          const fields = { volume: volume.name, task: taskId, conflicts: kept.length };
          if (kept.length > 0)
            this.#deps.log.warn('kept written files instead of their shipped version', fields);
          for (const path of kept.slice(0, MAX_KEPT_FILES_PER_MOUNT))
            keptFiles.push({ target, path: bindSource + path.slice(CONTENT_PATH.length) });
          return;
        }
        const source = await this.#memory.ensure(id, read);
        this.#held.set(config.id, [...(this.#held.get(config.id) ?? []), source]);
        added.push({ ...READ_ONLY_BIND, source, target });
      }, signal);
    }
    return { mounts: added, kept: keptFiles };
  }

  async #writerOf(config: ContainerConfig): Promise<Writer | undefined> {
    if (config.user === '') return undefined;
    const { uid, gid } = await this.#deps.runtime.userOf(config);
    const { [SERVICE_NAME_LABEL]: service = '', [PRE_START_STEP_LABEL]: step } = config.labels;
    return { service: step === undefined ? service : '', uid, gid };
  }

  async release(containerId: string): Promise<void> {
    this.#held.delete(containerId);
    if (this.#memory.isEmpty) return;
    try {
      await this.#lock.run(async () => {
        // Read the held copies first, because a container releases them once it is listed.
        const held = [...this.#held.values()].flat();
        const mounted = (await this.#deps.runtime.list()).flatMap(({ config }) =>
          config.mounts.flatMap((mount) => (mount.type === 'bind' ? mount.source : [])),
        );
        await this.#memory.removeOthers(new Set([...held, ...mounted]));
      });
    } catch (error) {
      this.#deps.log.warn('failed to remove unused shipped files', { error: messageOf(error) });
    }
  }
}

const READ_ONLY_BIND = {
  type: 'bind',
  readOnly: true,
  propagation: 'rprivate',
  recursive: true,
  relabel: 'shared',
} as const;

function databaseOfContainer({ image, entrypoint, cmd, mounts }: ContainerConfig) {
  const volumes = mounts.flatMap((mount) => (mount.type === 'volume' ? mount : []));
  return databaseOf({ image, command: entrypoint, args: cmd, mounts: volumes });
}

/** Returns the volume of a mount that can have shipped files, with the volume's data directory. */
export function seededRootOf(mount: ContainerMount | undefined) {
  if (mount?.type !== 'volume' || !['local', REPLICATED_DRIVER].includes(mount.driver ?? ''))
    return undefined;
  const { name, source, subpath = '' } = mount;
  const parts = subpath.split('/');
  if (parts[0] !== CONTENT_PATH || parts.includes('..')) return undefined;
  return { name, subpath, isWritable: !mount.readOnly, root: source.slice(0, -subpath.length - 1) };
}
