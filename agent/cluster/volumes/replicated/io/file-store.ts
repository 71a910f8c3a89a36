import { stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { nearlyFullLevels, type PressureSettings } from '../../../../../shared/disk/pressure.ts';
import { ShoalError } from '../../../../../shared/errors.ts';
import { createDirectory, removeDurably } from '../../../../../shared/io/disk-sync.ts';
import { replaceFile } from '../../../../../shared/io/replace-file.ts';
import { readStateFile } from '../../../../../shared/io/state-file.ts';
import { lookUpPath, requireResponding, spaceAt } from '../../../../../shared/io/user-paths.ts';
import { isNumber } from '../../../../../shared/json/shape.ts';
import { METADATA_BYTES, MIB, resourceName } from '../names.ts';
import type { BackingDevices, BackingStore } from '../ports.ts';
import { tool } from './tool.ts';

/** Free space is rounded down to this unit, because each change is written to the Raft log. */
const FREE_UNIT_BYTES = 256 * MIB;

/** `reservedBytes` is the space below which the disk is nearly full. */
export async function freeInDirectory(directory: string, pressure: PressureSettings) {
  const { freeBytes, sizeBytes: totalBytes } = await spaceAt(directory);
  const disk = { freeBytes, totalBytes, freeInodes: 0, totalInodes: 0 };
  return {
    freeBytes: Math.floor(freeBytes / FREE_UNIT_BYTES) * FREE_UNIT_BYTES,
    reservedBytes: nearlyFullLevels(disk, pressure).bytes,
  };
}

/** Stores a copy in two preallocated files, on loop devices with direct I/O. */
export class FileStore implements BackingStore {
  readonly usesFiles = true;
  readonly #parent: string;
  readonly #directory: string;
  readonly #files: BackingDevices;
  #reallocation: Promise<void> | undefined;
  /** The size of the holes that the last reallocation left. Some file systems, such as ZFS, cannot preallocate. */
  #lastingHoleBytes = 0;

  constructor(parent: string, volumeId: string) {
    this.#parent = parent;
    this.#directory = join(parent, resourceName(volumeId));
    this.#files = {
      data: join(this.#directory, 'data'),
      metadata: join(this.#directory, 'metadata'),
    };
  }

  async size(): Promise<number> {
    await requireResponding(this.#parent);
    await stat(this.#parent);
    const remedy = 'remove its directory to copy the volume again from the other node';
    return (await readStateFile<number>(join(this.#directory, 'size'), isNumber, remedy)) ?? 0;
  }

  async allocate(sizeBytes: number): Promise<void> {
    if ((await this.size()) > 0) throw new ShoalError('already-exists', 'the copy already exists');
    await this.remove();
    await createDirectory(this.#directory, 0o700);
    try {
      await preallocate(this.#files.data, sizeBytes);
      await preallocate(this.#files.metadata, METADATA_BYTES);
    } catch (error) {
      await this.remove(); // A failed allocation can have taken all free space.
      throw error;
    }
  }

  async commit(sizeBytes: number): Promise<void> {
    await replaceFile(join(this.#directory, 'size'), String(sizeBytes));
  }

  async extend(_fromBytes: number, toBytes: number): Promise<void> {
    const { data } = this.#files;
    const { bavail, bsize } = await statfs(data);
    if (toBytes - (await stat(data)).size > bavail * bsize) {
      throw new ShoalError(
        'resource-exhausted',
        `${this.#parent} has too little free space to grow the volume`,
      );
    }
    await preallocate(data, toBytes);
    for (const device of await loopDevices(data)) await tool('losetup', ['--set-capacity', device]);
    await this.commit(toBytes);
  }

  /** A loop device zeroes a range by punching a hole. ext4 requests that for new inode tables, and DRBD in a resync. */
  async reallocate(): Promise<void> {
    if (this.#reallocation !== undefined) return;
    this.#reallocation = this.#fillHoles();
    await this.#reallocation.finally(() => {
      this.#reallocation = undefined;
    });
  }

  async #fillHoles(): Promise<void> {
    const { data } = this.#files;
    const { size, blocks } = await stat(data);
    const holeBytes = size - blocks * 512;
    if (holeBytes <= 0 || holeBytes === this.#lastingHoleBytes) return;
    await tool('fallocate', ['--length', size, data], { untimed: true });
    if ((await stat(data)).blocks === blocks) this.#lastingHoleBytes = holeBytes;
  }

  async open(): Promise<BackingDevices> {
    const attach = async (file: string) =>
      (await loopDevices(file))[0] ??
      (await tool('losetup', ['--find', '--show', '--direct-io=on', file])).trim();
    return { data: await attach(this.#files.data), metadata: await attach(this.#files.metadata) };
  }

  async close(): Promise<void> {
    for (const file of Object.values(this.#files)) {
      for (const device of await loopDevices(file)) await tool('losetup', ['--detach', device]);
    }
  }

  async remove(): Promise<void> {
    await requireResponding(this.#parent);
    await stat(this.#parent);
    if ((await lookUpPath(this.#directory)) === undefined) return;
    await Promise.allSettled([this.#reallocation]); // fallocate would create the file again.
    await removeDurably(join(this.#directory, 'size'));
    await this.close();
    await removeDurably(this.#directory);
  }
}

async function preallocate(file: string, sizeBytes: number): Promise<void> {
  await tool('fallocate', ['--length', sizeBytes, file], { untimed: true });
  await tool('sync', ['-d', file], { untimed: true });
}

async function loopDevices(file: string): Promise<string[]> {
  const output = await tool('losetup', ['--noheadings', '--output', 'NAME', '--associated', file]);
  return output.split(/\s+/).filter(Boolean);
}
