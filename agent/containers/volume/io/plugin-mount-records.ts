import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { readStateFile } from '../../../../shared/io/state-file.ts';
import { isBoolean, isString, objectWith, optional } from '../../../../shared/json/shape.ts';

/** A `Mount` call that no `Unmount` call has ended yet. */
export type PluginMountRecord = Readonly<{
  driver: string;
  /** The ID of the `Mount` call. */
  id: string;
  /** Identifies the process of a managed plugin that received the call. */
  instance?: string | undefined;
  /** The path that the plugin returned. Absent until the plugin has responded. */
  path?: string;
  /** The result of `mountKindAt` for the path when the plugin returned it. */
  kind?: string;
  /** True once `Unmount` was sent, so that the path is no longer valid. */
  isEnding?: boolean;
}>;

const RECORD = objectWith({
  driver: isString,
  id: isString,
  instance: optional(isString),
  path: optional(isString),
  kind: optional(isString),
  isEnding: optional(isBoolean),
});

/**
 * Stores one file for each volume that a plugin has mounted for this host. The directory is on a tmpfs, so the records
 * survive a restart of shoald and, like the mounts, do not survive a reboot.
 */
export class PluginMountRecords {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  async names(): Promise<readonly string[]> {
    return await readdir(this.#directory).catch(ifNotFound([]));
  }

  /** Throws DamagedFileError. */
  get(name: string): Promise<PluginMountRecord | undefined> {
    const remedy = 'unmount the volume in its plugin, and delete this file';
    return readStateFile<PluginMountRecord>(join(this.#directory, name), RECORD, remedy);
  }

  async set(name: string, record: PluginMountRecord): Promise<void> {
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    await replaceFile(join(this.#directory, name), JSON.stringify(record));
  }

  delete(name: string): Promise<void> {
    return rm(join(this.#directory, name), { force: true });
  }
}
