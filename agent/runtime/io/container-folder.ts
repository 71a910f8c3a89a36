import {
  chmodSync,
  chownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ShoalError } from '../../../shared/errors.ts';
import { syncDirectory } from '../../../shared/io/disk-sync.ts';
import { replaceFile } from '../../../shared/io/replace-file.ts';
import { syncTree } from '../../../shared/io/tree-sync.ts';
import { decodeLife, type LifeRecord, outlivesReboot } from '../record.ts';
import type { ContainerPaths } from '../spec.ts';
import type { ContainerConfig } from '../types.ts';
import { MOUNT_ID_FILE } from './docker-folder.ts';
import { namesIn, processIds, textOf } from './processes.ts';

const TMPFS_MAGIC = 0x01021994;
const SMALL_LOG_BYTES = 16 << 20;

/**
 * The files beside a container: `<state>/containers/<id>/` (network files, configs, log, life) and
 * `<run>/secrets/<id>/`, which must be in memory. Small files are written synchronously: they only go to the
 * page cache, and each trip through the thread pool would cost more than the write.
 */
export class ContainerFolders {
  readonly #stateDir: string;
  readonly #runDir: string;

  constructor(stateDir: string, runDir: string) {
    this.#stateDir = join(stateDir, 'containers');
    this.#runDir = join(runDir, 'secrets');
    mkdirSync(this.#stateDir, { recursive: true, mode: 0o711 });
    // Closed whatever the modes of the files in it say: these are for the users inside of the containers, and the
    // ids of containers, which are the paths, are no secret on a host.
    mkdirSync(this.#runDir, { recursive: true, mode: 0o700 });
    chmodSync(this.#runDir, 0o700);
  }

  /** What lies in these is mounted into containers. */
  get roots(): readonly string[] {
    return [this.#stateDir, this.#runDir];
  }

  /** On disk. */
  folder(id: string): string {
    return join(this.#stateDir, id);
  }

  logs(id: string): string {
    return join(this.#stateDir, id, 'logs');
  }

  paths(config: ContainerConfig): ContainerPaths {
    const folder = join(this.#stateDir, config.id);
    const secrets = join(this.#runDir, config.id);
    return {
      hostname: join(folder, 'hostname'),
      hosts: join(folder, 'hosts'),
      resolvConf: join(folder, 'resolv.conf'),
      files: config.files.map(({ kind }, index) =>
        join(kind === 'secret' ? secrets : folder, `${kind}-${index}`),
      ),
    };
  }

  /** Throws `failed-precondition` when there are secrets and the run folder is not in memory. */
  make(config: ContainerConfig, data: readonly Uint8Array[]): void {
    const paths = this.paths(config);
    mkdirSync(this.logs(config.id), { recursive: true, mode: 0o710 });
    this.writeNames(config);
    writeFileSync(join(this.folder(config.id), MOUNT_ID_FILE), config.id);
    if (config.files.some((file) => file.kind === 'secret')) this.#makeSecretFolder(config.id);
    config.files.forEach((file, index) => {
      const path = paths.files[index] ?? '';
      // Closed to others until its owner is set.
      writeFileSync(path, data[index] ?? new Uint8Array(), { mode: 0o600 });
      chownSync(path, file.uid, file.gid);
      chmodSync(path, file.mode);
    });
  }

  /** In place: a container that runs has these files mounted, and sees the new text. */
  writeNames(config: ContainerConfig): void {
    const { hostname, hosts, resolvConf } = this.paths(config);
    writeFileSync(hostname, hostnameText(config));
    writeFileSync(hosts, config.hosts);
    writeFileSync(resolvConf, config.resolvConf);
  }

  /** Rewrites resolv.conf in place, unless the container has modified it. */
  replaceResolvConf(config: ContainerConfig, text: string): void {
    const path = this.paths(config).resolvConf;
    // The container decides how large the file is, so its size is checked before it is read.
    const size = statSync(path, { throwIfNoEntry: false })?.size;
    if (size !== Buffer.byteLength(config.resolvConf) || textOf(path) !== config.resolvConf) return;
    writeFileSync(path, text);
  }

  /** Makes the folder of a new container and its configs survive a power loss. */
  async sync({ id, files }: ContainerConfig): Promise<void> {
    const hasConfigs = files.some(({ kind }) => kind !== 'secret');
    const syncOwn = hasConfigs ? syncTree : syncDirectory;
    await Promise.all([syncOwn(this.folder(id)), syncDirectory(this.#stateDir)]);
  }

  /** Writes the files that follow from the configuration again if a power loss has emptied or removed them. They are never synced. */
  restore(config: ContainerConfig): void {
    const { hostname, hosts, resolvConf } = this.paths(config);
    const mountId = join(this.folder(config.id), MOUNT_ID_FILE);
    const isLost = (path: string) => !statSync(path, { throwIfNoEntry: false })?.size;
    mkdirSync(this.logs(config.id), { recursive: true, mode: 0o710 });
    if (isLost(mountId)) writeFileSync(mountId, config.id);
    if (isLost(hostname)) writeFileSync(hostname, hostnameText(config));
    if (isLost(hosts)) writeFileSync(hosts, config.hosts);
    if (isLost(resolvConf)) writeFileSync(resolvConf, config.resolvConf);
  }

  async remove(id: string): Promise<void> {
    for (const folder of [join(this.#stateDir, id), join(this.#runDir, id)]) {
      // Ten small files go sooner than the thread pool is asked; a large log would hold everything up.
      if (logBytes(folder) < SMALL_LOG_BYTES) rmSync(folder, { recursive: true, force: true });
      else await rm(folder, { recursive: true, force: true });
    }
  }

  /**
   * Folders of containers that are no more: of a crash between their making and their record, or its removal. Gives
   * those that stay, for their containers run: containerd may have lost its records, or be another one than before.
   */
  async removeOthers(known: ReadonlySet<string>): Promise<readonly string[]> {
    const names = [this.#stateDir, this.#runDir].flatMap((folder) => readdirSync(folder));
    const others = [...new Set(names)].filter((id) => !known.has(id));
    if (others.length === 0) return [];
    const cgroups = processIds().map((pid) => textOf(`/proc/${pid}/cgroup`));
    const running = others.filter((id) => cgroups.some((text) => text.includes(id)));
    for (const id of others) if (!running.includes(id)) await this.remove(id);
    return running;
  }

  readLife(id: string): LifeRecord {
    try {
      return decodeLife(readFileSync(join(this.#stateDir, id, 'life.json'), 'utf8'));
    } catch {
      return decodeLife(undefined);
    }
  }

  /** Saves the record, durably unless the container is removed after a power loss anyway. */
  async storeLife(config: ContainerConfig, life: LifeRecord): Promise<void> {
    const path = join(this.folder(config.id), 'life.json');
    if (outlivesReboot(config)) await replaceFile(path, JSON.stringify(life));
    // In place, because ext4 starts writing a file to the disk when it is renamed over another.
    else writeFileSync(path, JSON.stringify(life), { mode: 0o600 });
  }

  #makeSecretFolder(id: string): void {
    if (statfsSync(this.#runDir).type !== TMPFS_MAGIC) {
      throw new ShoalError(
        'failed-precondition',
        `secrets are only kept in memory, and ${this.#runDir} is not on a tmpfs: choose another --run-dir`,
      );
    }
    mkdirSync(join(this.#runDir, id), { recursive: true, mode: 0o700 });
  }
}

function hostnameText({ hostname, id }: ContainerConfig): string {
  return `${hostname || id.slice(0, 12)}\n`;
}

function logBytes(folder: string): number {
  const logs = join(folder, 'logs');
  return namesIn(logs)
    .map((name) => statSync(join(logs, name), { throwIfNoEntry: false })?.size ?? 0)
    .reduce((sum, size) => sum + size, 0);
}
