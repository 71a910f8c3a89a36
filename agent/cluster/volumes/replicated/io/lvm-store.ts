import { ShoalError } from '../../../../../shared/errors.ts';
import { METADATA_BYTES, MIB, resourceName } from '../names.ts';
import type { BackingDevices, BackingStore } from '../ports.ts';
import { tool } from './tool.ts';

/** LVM would block on a frozen DRBD device while it scans for physical volumes. */
const CONFIG = ['--config', 'devices{filter=["r|^/dev/drbd|"]}'];
const REPORT = ['--noheadings', '--nosuffix', '--units', 'b', '--separator', ' '];
/** Marks the logical volumes that Shoal created. No others are changed. */
const OWNER_TAG = 'shoal-replicated';
const SIZE_TAG = 'shoal-size=';
const EXTEND_STEP_BYTES = 1024 * MIB;

type LogicalVolume = Readonly<{ name: string; sizeBytes: number; tags: readonly string[] }>;

function lvm(command: string, ...args: string[]): Promise<string> {
  return tool(command, [...CONFIG, ...args], { untimed: command !== 'lvs' && command !== 'vgs' });
}

export async function freeInGroup(group: string): Promise<number> {
  return Number(await lvm('vgs', ...REPORT, '-o', 'vg_free', group));
}

/** Stores a copy in two logical volumes. A tag records the size that has been zeroed, so the state stays with the data. */
export class LvmStore implements BackingStore {
  readonly usesFiles = false;
  readonly #group: string;
  readonly #names: BackingDevices;

  constructor(group: string, volumeId: string) {
    this.#group = group;
    this.#names = { data: resourceName(volumeId), metadata: `${resourceName(volumeId)}-md` };
  }

  async size(): Promise<number> {
    return this.#committedBytes(await this.#list());
  }

  async allocate(sizeBytes: number): Promise<void> {
    const existing = await this.#list();
    if (this.#committedBytes(existing) > 0)
      throw new ShoalError('already-exists', 'the copy already exists');
    await this.#remove(existing);
    const { data, metadata } = this.#names;
    for (const [name, bytes] of [
      [data, sizeBytes],
      [metadata, METADATA_BYTES],
    ] as const) {
      await lvm(
        'lvcreate',
        '--yes',
        '--addtag',
        OWNER_TAG,
        '-L',
        `${bytes}b`,
        '-n',
        name,
        this.#group,
      );
    }
    // The first sync is skipped, so both copies must have the same content. Zeroing also hides the extents' old data.
    await this.#zero(data, 0, sizeBytes);
    await this.#zero(metadata, 0, MIB);
  }

  async commit(sizeBytes: number, replacedBytes = 0): Promise<void> {
    const replaced = replacedBytes > 0 ? ['--deltag', SIZE_TAG + replacedBytes] : [];
    await lvm(
      'lvchange',
      '--addtag',
      SIZE_TAG + sizeBytes,
      ...replaced,
      this.#path(this.#names.data),
    );
  }

  async extend(fromBytes: number, toBytes: number): Promise<void> {
    const { data } = this.#names;
    const volumes = await this.#list();
    if (fromBytes === 0 || this.#committedBytes(volumes) !== fromBytes) {
      throw new ShoalError(
        'failed-precondition',
        `the size of ${this.#path(data)} has changed unexpectedly`,
      );
    }
    if (volumes.some(({ name, sizeBytes }) => name === data && sizeBytes < toBytes)) {
      await lvm('lvextend', '-L', `${toBytes}b`, this.#path(data));
    }
    const endBytes = Math.min(toBytes, fromBytes + EXTEND_STEP_BYTES);
    await this.#zero(data, fromBytes, endBytes - fromBytes);
    await this.commit(endBytes, fromBytes);
  }

  async reallocate(): Promise<void> {
    // A logical volume keeps its extents.
  }

  async open(): Promise<BackingDevices> {
    const [data, metadata] = [this.#path(this.#names.data), this.#path(this.#names.metadata)];
    await tool('lvchange', [...CONFIG, '--activate', 'y', data, metadata]);
    return { data, metadata };
  }

  async close(): Promise<void> {
    // The logical volumes stay active, as they are after a boot.
  }

  async remove(): Promise<void> {
    await this.#remove(await this.#list());
  }

  async #remove(volumes: readonly LogicalVolume[]): Promise<void> {
    if (volumes.length > 0)
      await lvm('lvremove', '--yes', ...volumes.map(({ name }) => this.#path(name)));
  }

  /** Returns the copy's logical volumes. */
  async #list(): Promise<LogicalVolume[]> {
    const output = await lvm('lvs', ...REPORT, '-o', 'lv_name,lv_size,lv_tags', this.#group);
    return output.split('\n').flatMap((line) => {
      const [name = '', size, tagList = ''] = line.trim().split(' ');
      if (!Object.values(this.#names).includes(name)) return [];
      const tags = tagList.split(',');
      if (tags.includes(OWNER_TAG)) return { name, sizeBytes: Number(size), tags };
      throw new ShoalError(
        'failed-precondition',
        `${this.#path(name)} exists, but Shoal did not create it`,
      );
    });
  }

  #committedBytes(volumes: readonly LogicalVolume[]): number {
    const tags = volumes.find(({ name }) => name === this.#names.data)?.tags ?? [];
    const sizes = tags.filter((tag) => tag.startsWith(SIZE_TAG));
    return Math.max(0, ...sizes.map((tag) => Number(tag.slice(SIZE_TAG.length))));
  }

  async #zero(name: string, offset: number, length: number): Promise<void> {
    // The lock waits for a command that outlived the previous shoald, and that could otherwise zero the range later.
    const script =
      'exec 3<"$0" && flock 3 && blkdiscard --zeroout --force -o "$1" -l "$2" "$0" && sync -d "$0"';
    await tool('sh', ['-c', script, this.#path(name), offset, length], { untimed: true });
  }

  #path(name: string): string {
    return `/dev/${this.#group}/${name}`;
  }
}
