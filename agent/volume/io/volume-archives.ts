import { lstat, mkdir, readdir, rename, rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import { syncDirectory } from '../../../shared/io/disk-sync.ts';
import { syncTree } from '../../../shared/io/tree-sync.ts';
import type { FileTool } from '../../file-tool/io/file-tool.ts';
import { untilZero } from '../../file-tool/until-zero.ts';
import { checkVolumeName } from '../names.ts';
import type { Volume } from '../types.ts';
import { wholeArchive } from '../whole-archive.ts';
import { isFolder, type LocalVolumes } from './local-volumes.ts';

export type VolumeArchivesDeps = Readonly<{
  /** Where `volumes` has them. */
  directory: string;
  volumes: LocalVolumes;
  tool: FileTool;
}>;

/** What decides whether a volume can leave this host, or come here. */
export type VolumeState = Readonly<{
  /** Undefined when this host has none of the name. */
  volume: Volume | undefined;
  /** Its files are in its own folder, not on a device or with a plugin. */
  isFolder: boolean;
  isEmpty: boolean;
  /** On the disk: holes of files take no room. */
  usedBytes: number;
  /** On the disk of this host's volumes. */
  freeBytes: number;
}>;

/** The only thing at the top of an archive: so the volume's own folder has its owner and mode in it. */
const TOP = 'data';
const UNFINISHED = '.restore-';

/**
 * Volumes as tar streams. The file tool makes a folder its root before it reads or writes: no link leads out of the volume,
 * and no name in an archive does.
 */
export class VolumeArchives {
  readonly #deps: VolumeArchivesDeps;
  readonly #restoring = new Set<string>();

  constructor(deps: VolumeArchivesDeps) {
    this.#deps = deps;
  }

  async state(name: string): Promise<VolumeState> {
    const { volumes, directory } = this.#deps;
    await mkdir(directory, { recursive: true });
    const { bsize, bavail } = await statfs(directory);
    const volume = await volumes.get(name).catch(ifMissing);
    const state = {
      volume,
      isFolder: true,
      isEmpty: true,
      usedBytes: 0,
      freeBytes: bsize * bavail,
    };
    if (volume === undefined) return state;
    if (!isFolder(volume)) return { ...state, isFolder: false };
    const isEmpty = (await readdir(volume.mountpoint)).length === 0;
    return { ...state, isEmpty, usedBytes: await volumes.diskBytes(volume) };
  }

  /** Throws `not-found` and `unimplemented` at once; other errors come with the stream. */
  async pack(name: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    const { volumes, directory, tool } = this.#deps;
    mustBeFolder(await volumes.get(name));
    const { output } = tool.start(['pack', join(directory, name), '/_data', TOP], signal);
    return (await untilZero(output)).rest;
  }

  /**
   * Makes the volume, or fills an empty one. Its files appear together, once all of them are there; else nothing has
   * changed. `users`: the containers that hold it now. `labels`: of a volume that is made.
   */
  async restore(
    name: string,
    tar: AsyncIterable<Uint8Array>,
    users: () => Promise<readonly string[]>,
    signal: AbortSignal,
    labels: Volume['labels'] = {},
  ): Promise<void> {
    checkVolumeName(name);
    const { volumes, directory, tool } = this.#deps;
    if (this.#restoring.has(name)) throw refused(name, 'another restore of it is under way');
    this.#restoring.add(name);
    const folder = join(directory, `${UNFINISHED}${name}`);
    try {
      const before = await this.#free(name, users);
      await rm(folder, { recursive: true, force: true });
      await mkdir(folder, { recursive: true, mode: 0o700 });
      await tool.feed(['unpack', folder, '/', '-', '-'], wholeArchive(tar), signal);
      const [top, ...others] = await readdir(folder);
      if (top !== TOP || others.length > 0 || !(await lstat(join(folder, TOP))).isDirectory()) {
        throw new ShoalError(
          'invalid-argument',
          `this is not a volume's archive: all of its files must be below "${TOP}/"`,
        );
      }
      await syncTree(folder);
      await this.#free(name, users);
      const { mountpoint } = before ?? (await volumes.ensure(name, { labels }));
      try {
        // Takes the place of an empty folder, and of no other.
        await rename(join(folder, TOP), mountpoint);
      } catch (error) {
        if (before === undefined) await volumes.remove(name, { force: true, users: await users() });
        throw refused(name, messageOf(error));
      }
      await syncDirectory(join(directory, name));
    } finally {
      await rm(folder, { recursive: true, force: true });
      this.#restoring.delete(name);
    }
  }

  /** At start: what a restore has left that ended with the daemon. */
  async sweep(): Promise<void> {
    const { directory } = this.#deps;
    const names = await readdir(directory).catch(() => []); // no volume was ever made
    for (const name of names) {
      if (!name.startsWith(UNFINISHED) || this.#restoring.has(name.slice(UNFINISHED.length)))
        continue;
      await rm(join(directory, name), { recursive: true, force: true });
    }
  }

  /** The volume, if it is there. Throws unless its files may be replaced. */
  async #free(name: string, users: () => Promise<readonly string[]>): Promise<Volume | undefined> {
    const volume = await this.#deps.volumes.get(name).catch(ifMissing);
    const holding = await users();
    if (holding.length > 0) {
      throw refused(name, `it is in use by ${holding.join(', ')}: remove these containers first`);
    }
    if (volume === undefined) return undefined;
    mustBeFolder(volume);
    if ((await readdir(volume.mountpoint)).length > 0) {
      throw refused(name, 'it has files: remove it first, or restore under another name');
    }
    return volume;
  }
}

/** For catch: there is no such volume. */
function ifMissing(error: unknown): undefined {
  if (!isShoalError(error, 'not-found')) throw error;
}

function mustBeFolder(volume: Volume): void {
  if (isFolder(volume)) return;
  throw new ShoalError(
    'unimplemented',
    `the files of volume ${volume.name} are on a device or with a plugin: back them up there`,
  );
}

function refused(name: string, why: string): ShoalError {
  return new ShoalError('failed-precondition', `volume ${name} cannot be restored: ${why}`);
}
