import { lstat, mkdir, readdir, rename, statfs } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import { syncDirectory } from '../../../../shared/io/disk-sync.ts';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import type { LayoutChange } from '../../../../shared/model/volume/derived-volumes.ts';
import { ReasonError } from '../../../../shared/reasons/error.ts';
import { CONTENT_PATH } from '../../../../shared/shipped/archive.ts';
import { removeTree } from '../../../host/disk/io/remove-tree.ts';
import { syncTree } from '../../../host/disk/io/tree-sync.ts';
import type { FileTool, OnWarning } from '../../../host/file-tool/io/file-tool.ts';
import { requireCompleteArchive } from '../complete-archive.ts';
import { checkVolumeName } from '../names.ts';
import type { CopyMarks, Volume } from '../types.ts';
import { isPlainDirectory, type LocalVolumes } from './local-volumes.ts';

export type VolumeArchivesDeps = Readonly<{
  /** The directory that contains this host's local volumes. */
  directory: string;
  volumes: LocalVolumes;
  tool: FileTool;
}>;

/** The information needed to decide whether a volume can be moved from or to this host. */
export type VolumeState = Readonly<{
  /** Undefined if this host has no volume with the name. */
  volume: Volume | undefined;
  /** Whether the volume is a plain directory, as opposed to a device or plugin volume. */
  isFolder: boolean;
  isEmpty: boolean;
  /** Disk usage, excluding holes in sparse files. */
  usedBytes: number;
  /** Free space on the file system that holds the volumes. */
  freeBytes: number;
}>;

/** The single top-level directory of an archive. Its entry preserves the owner and mode of the volume's root. */
const TOP = 'data';
const NO_MARKS: Required<CopyMarks> = {
  copyId: undefined,
  movedTo: undefined,
  setAsideFrom: undefined,
  wasMoved: undefined,
};
const UNFINISHED = '.restore-';
const DISCARD_TIMEOUT_MS = 60_000;
const COMMIT_TIMEOUT_MS = 3600_000;

/**
 * Exports and restores volumes as tar streams. The helper binary in `native/file-tool` chroots into the volume
 * before it reads or writes, so neither symlinks nor archive paths can escape the volume.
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
    if (!isPlainDirectory(volume)) return { ...state, isFolder: false };
    // Measure first, because that fails if the file system hangs.
    const usedBytes = await volumes.diskBytes(volume);
    return { ...state, usedBytes, isEmpty: (await readdir(volume.mountpoint)).length === 0 };
  }

  /** Returns the path of a local volume's files. Throws `not-found`, or `unimplemented` for a device or plugin volume. */
  async pathOf(name: string): Promise<string> {
    const volume = await this.#deps.volumes.get(name);
    requirePlainDirectory(volume);
    return volume.mountpoint;
  }

  /** Yields the files at `path` as a tar stream. At its end, `warn` receives what changed meanwhile or was left out. */
  async *pack(path: string, signal: AbortSignal, warn: OnWarning): AsyncGenerator<Uint8Array> {
    const { output, reportWarnings } = this.#deps.tool.start(['backup', path], signal);
    yield* output;
    await reportWarnings(warn);
  }

  /**
   * Restores an archive into a new or empty volume. The files appear atomically, and a failure changes nothing. `users`
   * returns the containers that currently use the volume. `labels` only applies if the volume is created. Returns warnings
   * about metadata that the file system has rejected.
   */
  async restore(
    name: string,
    tar: AsyncIterable<Uint8Array>,
    users: () => Promise<readonly string[]>,
    signal: AbortSignal,
    labels: Volume['labels'] = {},
    layout?: LayoutChange,
  ): Promise<string[]> {
    checkVolumeName(name);
    const { volumes, directory } = this.#deps;
    if (this.#restoring.has(name))
      throw new ReasonError('failed-precondition', { code: 'restore-running', volume: name });
    this.#restoring.add(name);
    const dir = join(directory, `${UNFINISHED}${name}`);
    try {
      const before = await this.#free(name, users);
      const warnings = await this.#unpack(dir, tar, signal, layout);
      await this.#free(name, users);
      const { mountpoint } = before ?? (await volumes.ensure(name, { labels }));
      try {
        // rename() replaces the volume's data directory only if that directory is empty.
        await rename(join(dir, TOP), mountpoint);
      } catch (error) {
        if (before === undefined) await volumes.remove(name, { force: true, users: await users() });
        throw restoreError(name, messageOf(error));
      }
      await syncDirectory(join(directory, name));
      // The restored files are not the copy that the marks describe.
      if (before !== undefined) await volumes.mark(before, NO_MARKS);
      return warnings;
    } finally {
      await removeTree(dir).finally(() => this.#restoring.delete(name));
    }
  }

  /**
   * Restores an archive into a mounted cluster volume, which must be empty. A mount point cannot be replaced, so the
   * top-level entries are moved into place one by one, after the whole archive has been unpacked. Only the file tool
   * accesses the volume, because the volume can be frozen and its containers can insert symlinks.
   */
  async restoreMounted(
    { name, path }: Readonly<{ name: string; path: string }>,
    tar: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<string[]> {
    const { tool } = this.#deps;
    const warnings: string[] = [];
    if (this.#restoring.has(path))
      throw new ReasonError('failed-precondition', { code: 'restore-running', volume: name });
    this.#restoring.add(path);
    try {
      // The commit is a separate step, because the tool would take an exit of shoald for the end of the archive.
      await tool.feed(['restore', path, 'stage'], requireCompleteArchive(tar), signal, (text) =>
        warnings.push(text),
      );
      signal.throwIfAborted();
      // A client that disconnects now must not leave the volume with only some of the files.
      await tool.read(['restore', path, 'commit'], AbortSignal.timeout(COMMIT_TIMEOUT_MS));
      return warnings;
    } catch (error) {
      // The volume can be unmounted already. The next restore then removes the staged files.
      await Promise.allSettled([
        tool.read(['restore', path, 'discard'], AbortSignal.timeout(DISCARD_TIMEOUT_MS)),
      ]);
      // The tool reports this code only for a volume that has files.
      if (!isShoalError(error, 'failed-precondition')) throw error;
      throw new ReasonError(
        error.code,
        { code: 'volume-not-empty', volume: name, isClusterVolume: true },
        { cause: error },
      );
    } finally {
      this.#restoring.delete(path);
    }
  }

  /** Makes the archive the files of the staged copy at `stage`. Returns warnings, like `restore`. */
  async unpackInto(
    stage: string,
    tar: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
    layout?: LayoutChange,
  ): Promise<string[]> {
    const [unpacked, data] = [join(stage, 'unpacked'), join(stage, 'volume/_data')];
    await removeTree(data);
    const warnings = await this.#unpack(unpacked, tar, signal, layout);
    await rename(join(unpacked, TOP), data);
    await Promise.all([unpacked, dirname(data)].map(syncDirectory));
    return warnings;
  }

  async #unpack(
    dir: string,
    tar: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
    layout: LayoutChange | undefined,
  ): Promise<string[]> {
    const warnings: string[] = [];
    await removeTree(dir);
    await mkdir(dir, { recursive: true, mode: 0o700 });
    await this.#deps.tool.feed(['extract', dir], requireCompleteArchive(tar), signal, (text) =>
      warnings.push(text),
    );
    const [top, ...others] = await readdir(dir);
    if (top !== TOP || others.length > 0 || !(await lstat(join(dir, TOP))).isDirectory()) {
      throw new ShoalError(
        'invalid-argument',
        `invalid volume archive: all files must be under "${TOP}/"`,
      );
    }
    if (layout !== undefined) await changeLayout(dir, layout);
    await syncTree(dir);
    return warnings;
  }

  /** Removes the temporary directories of restores that a daemon exit interrupted. Call it at startup. */
  async sweep(): Promise<void> {
    const { directory } = this.#deps;
    const names = await readdir(directory).catch(() => []); // Missing until the first volume is created.
    for (const name of names) {
      if (!name.startsWith(UNFINISHED) || this.#restoring.has(name.slice(UNFINISHED.length)))
        continue;
      await removeTree(join(directory, name));
    }
  }

  /** Returns the volume if it exists. Throws if it is in use, is not empty or is not a plain directory. */
  async #free(name: string, users: () => Promise<readonly string[]>): Promise<Volume | undefined> {
    const volume = await this.#deps.volumes.get(name).catch(ifMissing);
    const holding = await users();
    if (holding.length > 0) {
      throw restoreError(
        name,
        `the volume is in use by ${holding.join(', ')}: remove these containers first`,
      );
    }
    if (volume === undefined) return undefined;
    requirePlainDirectory(volume);
    if ((await readdir(volume.mountpoint)).length > 0) {
      throw new ReasonError('failed-precondition', { code: 'volume-not-empty', volume: name });
    }
    return volume;
  }
}

/** Returns the change of layout that a request asks for. Throws `invalid-argument` for an unknown one. */
export function layoutOf(query: URLSearchParams): LayoutChange | undefined {
  const layout = query.get('layout') ?? undefined;
  if (layout === undefined || layout === 'from-bind' || layout === 'to-bind') return layout;
  throw new ShoalError('invalid-argument', 'layout must be from-bind or to-bind');
}

/** Moves the files of an unpacked archive into or out of the directory in which the volume of a bind has them. */
async function changeLayout(dir: string, layout: LayoutChange): Promise<void> {
  const [top, original] = [join(dir, TOP), join(dir, 'original')];
  await rename(top, original);
  if (layout === 'to-bind') {
    await mkdir(top, { mode: 0o755 });
    return rename(original, join(top, CONTENT_PATH));
  }
  const content = join(original, CONTENT_PATH);
  if (!(await lstat(content).catch(ifNotFound(undefined)))?.isDirectory()) {
    throw new ShoalError(
      'invalid-argument',
      'the backup of this bind has no directory, so it cannot become the content of a volume: restore it into a new volume, without --replace',
    );
  }
  await rename(content, top);
  await removeTree(original);
}

/** A `catch` handler that converts `not-found` to undefined. */
function ifMissing(error: unknown): undefined {
  if (!isShoalError(error, 'not-found')) throw error;
}

function requirePlainDirectory(volume: Volume): void {
  if (isPlainDirectory(volume)) return;
  throw new ShoalError(
    'unimplemented',
    `volume ${volume.name} is backed by a device or a plugin: use the backup tools of that storage`,
  );
}

function restoreError(name: string, why: string): ShoalError {
  return new ShoalError('failed-precondition', `cannot restore volume ${name}: ${why}`);
}
