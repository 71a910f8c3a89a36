import { chmod, readdir, rename, rmdir, stat, utimes } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Clock } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { newHexId } from '../../../../shared/ids.ts';
import { createDirectory, removeDurably, syncDirectory } from '../../../../shared/io/disk-sync.ts';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { ifDamaged, readStateFile } from '../../../../shared/io/state-file.ts';
import {
  hasChangedSince,
  PROBE_TIMEOUT_MS,
  requireTreeResponding,
} from '../../../../shared/io/user-paths.ts';
import {
  isBoolean,
  isNumber,
  isString,
  objectWith,
  optional,
  recordOf,
} from '../../../../shared/json/shape.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import {
  checkVolumeOptions,
  effectiveOptions,
} from '../../../../shared/model/volume/volume-options.ts';
import type { Random } from '../../../../shared/random.ts';
import { allocatedBytes, apparentBytes } from '../../../host/disk/io/directory-size.ts';
import { isDeadFuseMount } from '../../../host/disk/io/mount-probe.ts';
import { removeTree } from '../../../host/disk/io/remove-tree.ts';
import { type MountRequest, mountRequest } from '../mount-line.ts';
import { checkVolumeName, LOCAL_DRIVER } from '../names.ts';
import type {
  CopyMarks,
  SlotVolume,
  Volume,
  VolumeChange,
  VolumeMounts,
  Volumes,
} from '../types.ts';
import type { Mounter } from './mounter.ts';
import type { PluginVolume, VolumePlugins } from './volume-plugins.ts';

/** The content of volume.json. */
type Stored = Omit<Volume, 'mountpoint'>;

const STORED = objectWith({
  name: isString,
  driver: isString,
  labels: recordOf(isString),
  options: recordOf(isString),
  createdAtMs: isNumber,
  anonymous: isBoolean,
  copyId: optional(isString),
  movedTo: optional(isString),
  setAsideFrom: optional(isString),
  wasMoved: optional(isBoolean),
  isGlobal: optional(isBoolean),
  origin: optional(
    objectWith({ formerName: isString, taskId: isString, target: isString, isOfImage: isBoolean }),
  ),
});

export const METADATA_FILE = 'volume.json';

export type LocalVolumesDeps = Readonly<{
  mounter: Mounter;
  clock: Clock;
  random: Random;
  /** Handles volumes whose driver is not `local`. */
  plugins?: VolumePlugins | undefined;
  /** Returns the full name of a driver, such as `sshfs:latest` for the managed plugin `sshfs`. */
  driverName?: (name: string) => string;
  /** Called after a volume has been created or removed. */
  onChange?: (change: VolumeChange) => void;
  /** Called after the marks of a volume have changed. */
  onMark?: () => void;
}>;

/**
 * Stores volumes as directories, with the files in `<directory>/<name>/_data` and the metadata in `<name>/volume.json`.
 * The metadata is written last and atomically, so a directory without it is not a volume yet. While containers use a
 * plugin volume, the plugin's current path for it is bind mounted on `_data`.
 */
export class LocalVolumes implements Volumes, VolumeMounts {
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #mounter: Mounter;
  readonly #plugins: VolumePlugins | undefined;
  readonly #onChange: LocalVolumesDeps['onChange'];
  readonly #onMark: LocalVolumesDeps['onMark'];
  readonly #driverName: (name: string) => string;
  #warnings: readonly string[] = [];
  /** Creations in progress. Several tasks can request the same new volume at once, and it must be created only once. */
  readonly #creating = new Map<string, Promise<Volume>>();

  /** Names of the mounted volumes. Loaded on first use. */
  #mounted: Promise<Set<string>> | undefined;

  constructor(directory: string, deps: LocalVolumesDeps) {
    const { mounter, clock, random, plugins, onChange, driverName = (name) => name } = deps;
    this.#driverName = driverName;
    this.#onChange = onChange;
    this.#onMark = deps.onMark;
    this.#directory = directory;
    this.#mounter = mounter;
    this.#plugins = plugins;
    this.#clock = clock;
    this.#random = random;
  }

  async list(): Promise<readonly Volume[]> {
    const own = await this.listRecorded();
    const names = new Set(own.map(({ name }) => name));
    const theirs = await this.#plugins?.list();
    this.#warnings = [...own.flatMap(({ damage }) => damage ?? []), ...(theirs?.warnings ?? [])];
    const others = (theirs?.volumes ?? []).filter(({ name }) => !names.has(name));
    const available = [LOCAL_DRIVER, ...(theirs?.drivers ?? [])];
    const checked = own.map((one) =>
      available.includes(one.driver) || available.includes(this.#driverName(one.driver))
        ? one
        : { ...one, driverProblem: `plugin "${one.driver}" is not available` },
    );
    return [...checked, ...others.map((one) => this.#volume(externalRecord(one)))];
  }

  async drivers(): Promise<readonly string[]> {
    return [LOCAL_DRIVER, ...((await this.#plugins?.drivers()) ?? [])];
  }

  /** Returns the drivers of this host's volumes, without calling any plugin. */
  async driversInUse(): Promise<string[]> {
    return (await this.listRecorded()).map(({ driver }) => driver);
  }

  get warnings(): readonly string[] {
    return this.#warnings;
  }

  /** Returns the volumes that have a directory on this host, without calling any plugin. */
  async listRecorded(): Promise<readonly Volume[]> {
    const names = await readdir(this.#directory).catch(ifNotFound<string[]>([]));
    const volumes = await Promise.all(
      names.map((name) => this.#read(name).catch(this.#asDamaged(name))),
    );
    return volumes.filter((volume) => volume !== undefined);
  }

  /** Returns the volume if it has a directory on this host, without calling any plugin. */
  async recorded(name: string): Promise<Volume | undefined> {
    checkVolumeName(name);
    return this.#read(name);
  }

  /** Changes the given marks durably. The value `undefined` removes a mark. */
  async mark(volume: Volume, marks: CopyMarks): Promise<Volume> {
    const marked = { ...volume, ...marks };
    await writeMetadata(join(this.#directory, volume.name), marked);
    this.#onMark?.();
    return marked;
  }

  async addLabels(name: string, labels: Volume['labels']): Promise<void> {
    const volume = await this.recorded(name);
    if (volume === undefined) throw new ShoalError('not-found', `get ${name}: no such volume`);
    await this.mark({ ...volume, labels: { ...volume.labels, ...labels } }, {});
  }

  /** Renames a volume. Its metadata is valid under both names, so a crash between the steps does no harm. */
  async setAside(volume: Volume, name: string): Promise<void> {
    const home = join(this.#directory, volume.name);
    await writeMetadata(home, { ...volume, name, setAsideFrom: volume.name });
    this.#onChange?.({ action: 'destroy', volume });
    await this.moveIn(home, name);
  }

  /** Gives an anonymous volume a free name. It stays anonymous if a crash interrupts that. */
  async giveName(volume: Volume, named: SlotVolume & CopyMarks): Promise<Volume> {
    const { name, origin, setAsideFrom, copyId } = named;
    const home = join(this.#directory, volume.name);
    const labels = { ...volume.labels, ...named.labels };
    await writeMetadata(home, {
      ...volume,
      name,
      labels,
      origin,
      setAsideFrom,
      copyId,
      anonymous: false,
    });
    this.#onChange?.({ action: 'destroy', volume });
    return this.moveIn(home, name);
  }

  /** Undoes `setAside`. The original name must be free. */
  async bringBack(volume: Volume): Promise<void> {
    const name = volume.setAsideFrom ?? volume.name;
    this.#onChange?.({ action: 'destroy', volume });
    await this.mark(await this.moveIn(join(this.#directory, volume.name), name), {});
  }

  /** Makes `home`, a directory with data and metadata, the volume `name`. Fails if that volume exists. */
  async moveIn(home: string, name: string): Promise<Volume> {
    await rename(home, join(this.#directory, name));
    await Promise.all([this.#directory, dirname(home)].map(syncDirectory));
    const volume = await this.get(name);
    this.#onChange?.({ action: 'create', volume });
    return volume;
  }

  /** Looks up a volume, including a plugin volume that has not been used on this host yet. */
  async #find(name: string): Promise<Volume | undefined> {
    const own = await this.#read(name);
    if (own !== undefined) return own;
    const theirs = await this.#plugins?.find(name);
    return theirs && this.#volume(externalRecord(theirs));
  }

  async get(name: string): Promise<Volume> {
    checkVolumeName(name);
    const volume = await this.#find(name);
    if (volume === undefined) throw new ShoalError('not-found', `get ${name}: no such volume`);
    return volume;
  }

  async ensure(requested: string, wanted: Parameters<Volumes['ensure']>[1] = {}): Promise<Volume> {
    const { driver: given = '', labels = {}, options: all = {} } = wanted;
    const driver = given === '' || given === LOCAL_DRIVER ? given : this.#driverName(given);
    const anonymous = wanted.anonymous ?? requested === '';
    const name = requested === '' ? newHexId(this.#random) : requested;
    checkVolumeName(name);
    const isLocal = driver === '' || driver === LOCAL_DRIVER;
    const options = isLocal ? effectiveOptions(all) : all;
    if (isLocal) checkVolumeOptions(options, `create ${name}: `);
    let creating = this.#creating.get(name);
    if (creating === undefined) {
      const createdAtMs = this.#clock.now();
      creating = this.#create({ name, driver, labels, options, createdAtMs, anonymous });
      this.#creating.set(name, creating);
      const done = () => this.#creating.delete(name);
      creating.then(done, done);
    }
    const volume = await creating;
    if (driver !== '' && driver !== volume.driver && given !== volume.driver) {
      throw new ShoalError(
        'already-exists',
        `create ${name}: driver '${volume.driver}' already has volume '${name}': volume name must be unique`,
      );
    }
    // The options of a plugin volume that was created elsewhere are unknown, so they cannot be compared.
    const isUnknown = volume.driver !== LOCAL_DRIVER && Object.keys(volume.options).length === 0;
    const isAny = isUnknown || Object.keys(options).length === 0;
    if (isAny || sameValue(volume.options, options)) return volume;
    throw new ShoalError(
      'already-exists',
      `create ${name}: driver '${volume.driver}' already has volume '${name}' with different options: volume name must be unique: remove it first, or use another name`,
    );
  }

  async remove(name: string, options: Parameters<Volumes['remove']>[1]): Promise<void> {
    checkVolumeName(name);
    const volume = await this.#find(name).catch(this.#asDamaged(name));
    if (volume === undefined) {
      if (options.force) return;
      throw new ShoalError('not-found', `get ${name}: no such volume`);
    }
    if (options.users.length > 0) {
      throw new ShoalError(
        'failed-precondition',
        `remove ${name}: volume is in use - [${options.users.join(', ')}]`,
      );
    }
    // Unmount a volume whose volume.json is unreadable. The volume may have a device mounted, and that device's files
    // must not be deleted.
    if (volume.damage !== undefined) await this.unmount(name);
    else if (!isPlainDirectory(volume)) {
      try {
        await this.unmount(name);
        if (volume.driver !== LOCAL_DRIVER) await this.#plugins?.remove(volume.driver, name);
      } catch (error) {
        // As in Docker, a forced removal deletes this host's metadata of the volume even if the volume plugin fails.
        if (volume.driver === LOCAL_DRIVER || !options.force) throw error;
        await this.#mounter.unmount(volume.mountpoint);
      }
      // Never delete recursively here. If the device were still mounted, that would delete its files.
      await rmdir(volume.mountpoint).catch(ifNotFound(undefined));
    }
    await requireTreeResponding(join(this.#directory, name), { timeoutMs: PROBE_TIMEOUT_MS });
    // Delete volume.json first, so that an interrupted removal leaves a directory that is no longer a volume.
    await removeDurably(join(this.#directory, name, METADATA_FILE));
    await removeTree(join(this.#directory, name));
    await syncDirectory(this.#directory);
    this.#onChange?.({ action: 'destroy', volume });
  }

  async mounted(): Promise<readonly string[]> {
    return [...(await this.#mountedNames())];
  }

  async mount(name: string): Promise<void> {
    const volume = await this.#read(name);
    if (volume?.movedTo !== undefined) await backdateFutureMark(volume);
    if (volume === undefined || isPlainDirectory(volume)) return;
    const { mountpoint: target } = volume;
    const mounted = await this.#mountedNames();
    // The running containers keep the dead mount that a crashed FUSE plugin has left, but a new one must not get it.
    if (await isDeadFuseMount(target)) await this.#mounter.unmount(target);
    // Check the mount point on every call. If the volume's device was unmounted externally, writes would go to the
    // host's disk.
    if (!(await this.#mounter.isMounted(target))) {
      // Count a plugin volume as mounted beforehand, so that the plugin's mount is undone even if the bind mount fails.
      if (volume.driver !== LOCAL_DRIVER) mounted.add(name);
      await this.#mounter.mount(await this.#requestFor(volume), target);
    }
    mounted.add(name);
  }

  async unmount(name: string): Promise<void> {
    const volume = await this.#read(name).catch(this.#asDamaged(name));
    if (volume?.damage !== undefined) await this.#mounter.unmount(volume.mountpoint);
    else if (volume !== undefined && !isPlainDirectory(volume)) {
      await this.#mounter.unmount(volume.mountpoint);
      if (volume.driver !== LOCAL_DRIVER) await this.#plugins?.unmount(name);
    }
    (await this.#mountedNames()).delete(name);
  }

  async removeAnonymous(names: readonly string[]): Promise<void> {
    for (const name of names) {
      const volume = await this.#read(name).catch(this.#asDamaged(name));
      if (volume?.anonymous) await this.remove(name, { force: true, users: [] });
    }
  }

  async sizeBytes(name: string): Promise<number> {
    const volume = await this.get(name);
    return isPlainDirectory(volume) ? apparentBytes(volume.mountpoint) : 0;
  }

  /**
   * Returns the disk usage of a directory volume. Holes in sparse files are not counted, and hard-linked files count
   * once.
   */
  diskBytes(volume: Volume): Promise<number> {
    return allocatedBytes(volume.mountpoint);
  }

  async #requestFor({ name, driver, options }: Volume): Promise<MountRequest> {
    const request = driver === LOCAL_DRIVER ? mountRequest(options) : undefined;
    if (request !== undefined) return request;
    if (this.#plugins === undefined)
      throw new ShoalError('not-found', `plugin "${driver}" not found`);
    return { type: 'none', device: await this.#plugins.mount(driver, name), options: 'rbind' };
  }

  /** Returns the mounted volumes, including those that an earlier daemon process left mounted. */
  #mountedNames(): Promise<Set<string>> {
    this.#mounted ??= (async () => {
      const mounted = new Set(await this.#plugins?.mounted());
      for (const volume of await this.listRecorded()) {
        if (isPlainDirectory(volume)) continue;
        if (await this.#mounter.isMounted(volume.mountpoint)) mounted.add(volume.name);
      }
      return mounted;
    })().catch((error: unknown) => {
      this.#mounted = undefined;
      throw error;
    });
    return this.#mounted;
  }

  async #create(requested: Stored): Promise<Volume> {
    const { name, options } = requested;
    const existing = await this.#read(name);
    if (existing !== undefined) return this.#confirm(existing, requested);
    const theirs = requested.anonymous ? undefined : await this.#plugins?.find(name);
    const driver = theirs?.driver ?? (requested.driver || LOCAL_DRIVER);
    let isGlobal = theirs?.isGlobal;
    if (theirs === undefined && driver !== LOCAL_DRIVER) {
      if (this.#plugins === undefined)
        throw new ShoalError('not-found', `plugin "${driver}" not found`);
      await this.#plugins.create(driver, name, options);
      isGlobal = await this.#plugins.isGlobal(driver);
    }
    const stored = {
      ...requested,
      driver,
      ...(theirs && { options: {} }),
      ...(isGlobal && { isGlobal }),
    };
    const home = join(this.#directory, stored.name);
    await createDirectory(join(home, '_data'), 0o755);
    await writeMetadata(home, stored);
    const volume = this.#volume(stored);
    this.#onChange?.({ action: 'create', volume });
    return volume;
  }

  /**
   * Returns a recorded volume. If its plugin has lost it, the volume is created again, but only by a request that names the
   * plugin. Otherwise, a container would get an empty volume without notice.
   */
  async #confirm(volume: Volume, requested: Stored): Promise<Volume> {
    const { name, driver } = volume;
    const plugins = this.#plugins;
    if (driver === LOCAL_DRIVER || plugins === undefined) return volume;
    if ((await this.#mountedNames()).has(name)) return volume;
    const reason = await plugins.whyMissing(driver, name);
    if (reason === undefined) return volume;
    if (requested.driver !== driver && requested.driver !== this.#driverName(driver)) {
      throw new ShoalError(
        'failed-precondition',
        `create ${name}: the volume is missing in its plugin (${reason}): run "docker volume create --driver ${driver} ${name}" to create it again, or "docker volume rm --force ${name}"`,
      );
    }
    const { options, labels, createdAtMs } = requested;
    const created = {
      ...volume,
      createdAtMs,
      ...(Object.keys(options).length > 0 && { options }),
      ...(Object.keys(labels).length > 0 && { labels }),
    };
    await plugins.create(driver, name, created.options);
    await writeMetadata(join(this.#directory, name), created);
    this.#onChange?.({ action: 'create', volume: created });
    return created;
  }

  async #read(name: string): Promise<Volume | undefined> {
    const remedy = `to keep the volume's files, delete this file and create the volume again; to discard them, run "docker volume rm ${name}"`;
    const shape = (json: unknown) => STORED(json) && namesOf(json as Stored).includes(name);
    const stored = await readStateFile<Stored>(
      join(this.#directory, name, METADATA_FILE),
      shape,
      remedy,
    );
    // A rename was interrupted, and the volume has its original name.
    if (stored?.setAsideFrom === name)
      return this.#volume({ ...stored, name, setAsideFrom: undefined });
    if (stored?.origin?.formerName === name) {
      const unset = { origin: undefined, setAsideFrom: undefined, copyId: undefined };
      return this.#volume({ ...stored, ...unset, name, anonymous: true });
    }
    return stored && this.#volume(stored);
  }

  /** Returns a `catch` handler that substitutes a placeholder for a volume whose volume.json is corrupt. */
  #asDamaged(name: string): (error: unknown) => Volume {
    const unknown = {
      name,
      driver: LOCAL_DRIVER,
      labels: {},
      options: {},
      createdAtMs: 0,
      anonymous: false,
    };
    return (error) => this.#volume({ ...unknown, damage: ifDamaged(error).message });
  }

  #volume(stored: Stored): Volume {
    return { ...stored, mountpoint: join(this.#directory, stored.name, '_data') };
  }
}

/** Returns the names that the directory of a volume can have, because its metadata is written before it is renamed. */
function namesOf({ name, setAsideFrom, origin }: Stored): (string | undefined)[] {
  return [name, setAsideFrom, origin?.formerName];
}

/** Writes the metadata of the volume in the directory `home`, atomically and durably. */
export function writeMetadata(home: string, stored: Stored): Promise<void> {
  return replaceFile(
    join(home, METADATA_FILE),
    JSON.stringify({ ...stored, mountpoint: undefined }),
  );
}

/**
 * Reports whether a volume is the source of a move, and has only files that the move has copied. A standalone container
 * can have written to it since. The mark of the move is the last change of its metadata.
 */
export async function hasOnlyMovedData(volume: Volume): Promise<boolean> {
  if (volume.movedTo === undefined) return false;
  const { mtimeMs } = await stat(metadataPathOf(volume));
  // `mtimeMs` is rounded, so a file of the same clock tick could otherwise appear newer.
  return !(await hasChangedSince(volume.mountpoint, Math.floor(mtimeMs) + 1));
}

/**
 * Sets the time of a move's mark to the present if the clock was set back since, so that the writes of a container are
 * later than the mark. The kernel sets a file's ctime to the present, by the same clock as for those writes.
 */
async function backdateFutureMark(volume: Volume): Promise<void> {
  const path = metadataPathOf(volume);
  await chmod(path, (await stat(path)).mode);
  const { mtimeMs, ctimeMs } = await stat(path);
  if (mtimeMs > ctimeMs) await utimes(path, ctimeMs / 1000, ctimeMs / 1000);
}

function metadataPathOf({ mountpoint }: Volume): string {
  return join(dirname(mountpoint), METADATA_FILE);
}

/** Reports whether a volume is a plain directory, which needs no mount. */
export function isPlainDirectory({ driver, options }: Pick<Volume, 'driver' | 'options'>): boolean {
  return driver === LOCAL_DRIVER && mountRequest(options) === undefined;
}

/** Returns the volume.json metadata for a plugin volume that was not created through this host. */
function externalRecord(volume: PluginVolume): Stored {
  return { ...volume, labels: {}, options: {}, anonymous: false };
}
