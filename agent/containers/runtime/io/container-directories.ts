import {
  chmodSync,
  chownSync,
  mkdirSync,
  readdirSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { finishAll } from '../../../../shared/async/finish-all.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { syncDirectory } from '../../../../shared/io/disk-sync.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { namesIn, processIds, readTextOrEmpty } from '../../../host/process/io/processes.ts';
import { MOUNT_ID_FILE } from '../mounts/io/docker-data-root.ts';
import { decodeStatus, type StatusRecord, statusInBoot, survivesReboot } from '../record.ts';
import type { ContainerPaths } from '../spec/spec.ts';
import type { ContainerConfig, ContainerFile } from '../types.ts';
import { bootId } from './boot-id.ts';

const TMPFS_MAGIC = 0x01021994;
const SMALL_LOG_BYTES = 16 << 20;

/**
 * Manages per-container files on the host. `<state>/containers/<id>/` holds the network files, configs, logs and
 * `life.json`. `<run>/secrets/<id>/` holds secrets and must be in memory.
 *
 * Small files are written synchronously. They only go to the page cache, so using the thread pool would cost more than
 * the write.
 */
export class ContainerDirectories {
  /** Identifies the current boot of the host. */
  readonly bootId: string;
  readonly #stateDir: string;
  readonly #runDir: string;

  constructor(stateDir: string, runDir: string) {
    this.#stateDir = join(stateDir, 'containers');
    this.#runDir = join(runDir, 'secrets');
    mkdirSync(this.#stateDir, { recursive: true, mode: 0o711 });
    // Only root can enter this directory. The modes of the secret files are meant for users inside the containers, and
    // any user on the host can learn the container IDs that form the paths.
    mkdirSync(this.#runDir, { recursive: true, mode: 0o700 });
    chmodSync(this.#runDir, 0o700);
    this.bootId = bootId(runDir);
  }

  /** Directories whose contents are mounted into containers. */
  get roots(): readonly string[] {
    return [this.#stateDir, this.#runDir];
  }

  /** Returns a container's on-disk directory. */
  directory(id: string): string {
    return join(this.#stateDir, id);
  }

  logs(id: string): string {
    return join(this.#stateDir, id, 'logs');
  }

  paths(config: ContainerConfig): ContainerPaths {
    const directory = join(this.#stateDir, config.id);
    const secrets = join(this.#runDir, config.id);
    return {
      hostname: join(directory, 'hostname'),
      hosts: join(directory, 'hosts'),
      resolvConf: join(directory, 'resolv.conf'),
      files: config.files.map(({ kind }, index) =>
        join(kind === 'secret' ? secrets : directory, `${kind}-${index}`),
      ),
    };
  }

  /**
   * Creates a container's files. Throws `failed-precondition` if it has secrets and the run directory is not on a
   * tmpfs.
   */
  create(config: ContainerConfig, data: readonly Uint8Array[]): void {
    mkdirSync(this.logs(config.id), { recursive: true, mode: 0o710 });
    this.writeNames(config);
    writeFileSync(join(this.directory(config.id), MOUNT_ID_FILE), config.id);
    this.writeFiles(config, data, 'secret');
    this.writeFiles(config, data, 'config');
  }

  /** Writes a container's secrets or its configs. `data` is in the order of `config.files`. */
  writeFiles(
    config: ContainerConfig,
    data: readonly Uint8Array[],
    kind: ContainerFile['kind'],
  ): void {
    if (!config.files.some((file) => file.kind === kind)) return;
    if (kind === 'secret') this.#createSecretDirectory(config.id);
    const paths = this.paths(config);
    config.files.forEach((file, index) => {
      if (file.kind !== kind) return;
      const path = paths.files[index] ?? '';
      // Keep the secret or config file readable only by root until its owner is set.
      writeFileSync(path, data[index] ?? new Uint8Array(), { mode: 0o600 });
      chownSync(path, file.uid, file.gid);
      chmodSync(path, file.mode);
    });
  }

  /**
   * Writes hostname, hosts and resolv.conf in place, so that a running container sees the change through its bind
   * mounts.
   */
  writeNames(config: ContainerConfig): void {
    const { hostname, hosts, resolvConf } = this.paths(config);
    writeFileSync(hostname, hostnameText(config));
    writeFileSync(hosts, config.hosts);
    writeFileSync(resolvConf, config.resolvConf);
  }

  /** Rewrites resolv.conf in place, unless the container has modified it. */
  replaceResolvConf(config: ContainerConfig, text: string): void {
    const path = this.paths(config).resolvConf;
    // The container can make resolv.conf arbitrarily large, so check the size before reading the file.
    const size = statSync(path, { throwIfNoEntry: false })?.size;
    if (
      size !== Buffer.byteLength(config.resolvConf) ||
      readTextOrEmpty(path) !== config.resolvConf
    )
      return;
    writeFileSync(path, text);
  }

  /** Syncs a container's directory and configs to disk. The container can be running. */
  async sync(config: ContainerConfig): Promise<void> {
    const configs = this.paths(config).files.filter((_, at) => config.files[at]?.kind === 'config');
    await Promise.all([
      ...configs.map(async (path) => {
        await using file = await open(path, 'r');
        await file.sync();
      }),
      syncDirectory(this.directory(config.id)),
      syncDirectory(this.#stateDir),
    ]);
  }

  /** Recreates generated files that a power loss has emptied or removed. These files are never synced. */
  restore(config: ContainerConfig): void {
    const { hostname, hosts, resolvConf } = this.paths(config);
    const mountId = join(this.directory(config.id), MOUNT_ID_FILE);
    const isLost = (path: string) => !statSync(path, { throwIfNoEntry: false })?.size;
    mkdirSync(this.logs(config.id), { recursive: true, mode: 0o710 });
    if (isLost(mountId)) writeFileSync(mountId, config.id);
    if (isLost(hostname)) writeFileSync(hostname, hostnameText(config));
    if (isLost(hosts)) writeFileSync(hosts, config.hosts);
    if (isLost(resolvConf)) writeFileSync(resolvConf, config.resolvConf);
  }

  async remove(id: string): Promise<void> {
    for (const directory of [join(this.#stateDir, id), join(this.#runDir, id)]) {
      // Removing a few small files synchronously is faster than using the thread pool, but a large log would block the
      // event loop.
      if (logBytes(directory) < SMALL_LOG_BYTES)
        rmSync(directory, { recursive: true, force: true });
      else await rm(directory, { recursive: true, force: true });
    }
  }

  /**
   * Removes the directories of containers that are not in `known`, which a crash during creation or removal can leave
   * behind. Keeps the directories of running containers and returns their IDs, because containerd may have lost its
   * records or been replaced.
   */
  async removeOthers(known: ReadonlySet<string>): Promise<readonly string[]> {
    const names = [this.#stateDir, this.#runDir].flatMap((directory) => readdirSync(directory));
    const others = [...new Set(names)].filter((id) => !known.has(id));
    if (others.length === 0) return [];
    const cgroups = processIds().map((pid) => readTextOrEmpty(`/proc/${pid}/cgroup`));
    const running = others.filter((id) => cgroups.some((text) => text.includes(id)));
    for (const id of others) if (!running.includes(id)) await this.remove(id);
    return running;
  }

  readStatus(config: ContainerConfig): StatusRecord {
    const stored = decodeStatus(readTextOrEmpty(this.#statusPath(config.id)));
    return statusInBoot(stored, config, this.bootId);
  }

  /**
   * Saves a container's start and exit status. The file is synced to disk if the container must survive a power loss,
   * or if `mustSync` is set.
   */
  async storeStatus(
    config: ContainerConfig,
    status: StatusRecord,
    mustSync = false,
  ): Promise<void> {
    const path = this.#statusPath(config.id);
    const text = JSON.stringify(status);
    if (survivesReboot(config)) return replaceFile(path, text);
    // The container's directory was never synced, so a power loss may have removed it.
    mkdirSync(this.logs(config.id), { recursive: true, mode: 0o710 });
    if (mustSync) await finishAll([replaceFile(path, text), syncDirectory(this.#stateDir)]);
    // Overwrite the status file in place. Renaming a new file over it would make ext4 write to the disk immediately.
    else writeFileSync(path, text, { mode: 0o600 });
  }

  #statusPath(id: string): string {
    return join(this.directory(id), 'life.json');
  }

  #createSecretDirectory(id: string): void {
    if (statfsSync(this.#runDir).type !== TMPFS_MAGIC) {
      throw new ShoalError(
        'failed-precondition',
        `secrets must be stored in memory, but ${this.#runDir} is not on a tmpfs: choose another --run-dir`,
      );
    }
    mkdirSync(join(this.#runDir, id), { recursive: true, mode: 0o700 });
  }
}

function hostnameText({ hostname, id }: ContainerConfig): string {
  return `${hostname || id.slice(0, 12)}\n`;
}

function logBytes(directory: string): number {
  const logs = join(directory, 'logs');
  return namesIn(logs)
    .map((name) => statSync(join(logs, name), { throwIfNoEntry: false })?.size ?? 0)
    .reduce((sum, size) => sum + size, 0);
}
