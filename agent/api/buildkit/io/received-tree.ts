import {
  chmodSync,
  closeSync,
  existsSync,
  fchmodSync,
  futimesSync,
  lutimesSync,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { ShoalError } from '../../../../shared/errors.ts';
import { kindOf, permissionsOf } from '../file-modes.ts';
import { comparePaths, ListingCheck } from '../listing.ts';
import { PacketType, readPacket, type Stat } from '../packets.ts';
import { IndexReader, IndexWriter } from './file-index.ts';

/** Maximum number of outstanding file requests. The client reads several files in parallel. */
const MAX_IN_FLIGHT = 128;
/**
 * Maximum number of pending files held in memory. Others are re-read from the index, so memory does not grow with the
 * file count.
 */
const MAX_REMEMBERED = 4_096;

const INDEX = 'index';
const FILES = 'files';

export const filesIn = (directory: string) => join(directory, FILES);
export const hasIndex = (directory: string) => existsSync(join(directory, INDEX));

type RequestedFile = Readonly<{ id: number; stat: Stat }>;

/**
 * Synchronizes a directory with a client's file listing, requesting only new or changed files. All I/O is synchronous,
 * which takes a quarter of the CPU time, so this runs in a worker thread. A directory without an index is incomplete.
 */
export class ReceivedTree {
  readonly #root: string;
  readonly #index: string;
  /** If true, files already in the directory must not change, because the build is already using them. */
  readonly #onlyAdds: boolean;
  readonly #request: (id: number) => void;
  readonly #check = new ListingCheck();
  readonly #old: IndexReader | undefined;
  readonly #new: IndexWriter;
  /** Path of the file or directory that was last removed, together with its contents. */
  #removed: string | undefined;
  #count = 0;
  readonly #requestedFiles: RequestedFile[] = [];
  /** Position in the on-disk file index of the first pending file that did not fit in `#requestedFiles`. */
  #overflowStart: { position: number; id: number } | undefined;
  #rest: IndexReader | undefined;
  readonly #inFlight = new Map<number, { stat: Stat; file: number | undefined }>();
  #isListed = false;
  isDone = false;
  /** Files and bytes received in this transfer. */
  files = 0;
  bytes = 0;
  /** Total size of all files in the directory. */
  allBytes = 0;
  /** Whether any entry was added, changed or removed. */
  hasChanged = false;

  constructor(
    directory: string,
    options: Readonly<{ onlyAdds: boolean; request: (id: number) => void }>,
  ) {
    this.#root = filesIn(directory);
    this.#index = join(directory, INDEX);
    this.#onlyAdds = options.onlyAdds;
    this.#request = options.request;
    mkdirSync(this.#root, { recursive: true, mode: 0o755 });
    if (existsSync(this.#index)) {
      this.#old = new IndexReader(this.#index);
      // `#old` can still read the index file after it is deleted. If the daemon crashes, the missing index marks the
      // directory as incomplete.
      rmSync(this.#index);
    }
    this.#new = new IndexWriter(`${this.#index}.new`);
  }

  /** Processes one packet from the client. Throws ShoalError for a protocol violation. */
  take(message: Uint8Array): void {
    const { type, stat, id, data } = readPacket(message);
    if (type === PacketType.STAT) {
      if (stat === undefined) this.#endList();
      else this.#entry(stat);
    } else if (type === PacketType.DATA) this.#data(id, data);
    else if (type === PacketType.ERROR) {
      throw new ShoalError(
        'unavailable',
        `the client failed to send its files: ${Buffer.from(data)}`,
      );
    }
    this.#requestFiles();
  }

  /** Closes all open files, whether or not the transfer succeeded. */
  close(): void {
    for (const { file } of this.#inFlight.values()) if (file !== undefined) closeSync(file);
    this.#inFlight.clear();
    this.#old?.close();
    this.#rest?.close();
    this.#new.close();
  }

  #entry(stat: Stat): void {
    const id = this.#count++;
    this.#check.add(stat);
    const kind = kindOf(stat.mode);
    if (kind === 'file') this.allBytes += stat.size;
    const before = this.#before(stat.path);
    if (kind === 'special') {
      // Images do not include pipes and sockets. Add a placeholder to the file index, because file ids are positions in
      // the client's listing.
      if (before !== undefined) this.#onDeleted(before);
      this.#new.add({ ...stat, path: '' }, false);
      return;
    }
    if (before !== undefined && (this.#onlyAdds || isSame(before, stat))) {
      if (kindOf(before.mode) !== kind) throw changedDuringBuildError(stat.path);
      this.#new.add(before, false);
      return;
    }
    this.hasChanged = true;
    const path = join(this.#root, stat.path);
    const isStillDirectory =
      before !== undefined && kind === 'folder' && kindOf(before.mode) === kind;
    if (before !== undefined && !isStillDirectory) this.#remove(before);
    if (kind === 'file') this.#want({ id, stat });
    else if (kind === 'symlink') {
      symlinkSync(stat.linkname, path);
      const seconds = stat.modTimeNs / 1e9;
      lutimesSync(path, seconds, seconds);
    } else {
      if (!isStillDirectory) mkdirSync(path, 0o755);
      chmodSync(path, permissionsOf(stat.mode));
    }
    this.#new.add(stat, kind === 'file');
  }

  /**
   * Returns the entry that the previous transfer had at this path. Also removes the previous transfer's entries that
   * sort before the path, because the client no longer lists them.
   */
  #before(path: string): Stat | undefined {
    for (;;) {
      const stat = this.#old?.peek()?.stat;
      if (stat === undefined) return undefined;
      const order = stat.path === '' ? -1 : comparePaths(stat.path, path);
      if (order > 0) return undefined;
      this.#old?.take();
      if (stat.path === '' || this.#isRemoved(stat.path)) continue;
      if (order === 0) return stat;
      this.#onDeleted(stat);
    }
  }

  #onDeleted(stat: Stat): void {
    if (this.#onlyAdds) throw changedDuringBuildError(stat.path);
    this.hasChanged = true;
    this.#remove(stat);
  }

  #remove({ path }: Stat): void {
    rmSync(join(this.#root, path), { recursive: true, force: true });
    this.#removed = path;
  }

  #isRemoved(path: string): boolean {
    return this.#removed !== undefined && path.startsWith(`${this.#removed}/`);
  }

  #endList(): void {
    for (let entry = this.#old?.take(); entry !== undefined; entry = this.#old?.take()) {
      const { stat } = entry;
      if (stat.path !== '' && !this.#isRemoved(stat.path)) this.#onDeleted(stat);
    }
    this.#new.flush();
    this.#isListed = true;
  }

  #want(wanted: RequestedFile): void {
    if (this.#overflowStart === undefined && this.#requestedFiles.length < MAX_REMEMBERED) {
      this.#requestedFiles.push(wanted);
    } else this.#overflowStart ??= { position: this.#new.position, id: wanted.id };
  }

  /**
   * Returns the next file to request. Pending files that did not fit in memory are read back from the index, so they
   * wait until the client's listing is complete.
   */
  #nextRequested(): RequestedFile | undefined {
    if (this.#requestedFiles.length > 0 || this.#overflowStart === undefined || !this.#isListed) {
      return this.#requestedFiles.shift();
    }
    const { position, id } = this.#overflowStart;
    this.#rest ??= new IndexReader(this.#new.path, position, id);
    let entry = this.#rest.take();
    while (entry !== undefined && !entry.isWanted) entry = this.#rest.take();
    return entry;
  }

  #requestFiles(): void {
    while (this.#inFlight.size < MAX_IN_FLIGHT) {
      const wanted = this.#nextRequested();
      if (wanted === undefined) break;
      this.#inFlight.set(wanted.id, { stat: wanted.stat, file: undefined });
      this.#request(wanted.id);
    }
    if (this.#isListed && this.#inFlight.size === 0 && !this.isDone) this.#finish();
  }

  /** Writes a chunk of a file. An empty chunk marks the end of the file. */
  #data(id: number, data: Uint8Array): void {
    const receiving = this.#inFlight.get(id);
    if (receiving === undefined) {
      throw new ShoalError('invalid-argument', 'the client sent a file that was not requested');
    }
    const { stat } = receiving;
    const permissions = permissionsOf(stat.mode);
    // Exclusive creation never follows a symlink or overwrites an existing file.
    receiving.file ??= openSync(join(this.#root, stat.path), 'wx', permissions);
    const { file } = receiving;
    if (data.length > 0) {
      this.bytes += data.length;
      for (let at = 0; at < data.length; ) at += writeSync(file, data, at);
      return;
    }
    // The umask may have cleared bits outside 0755 at creation.
    if ((permissions & ~0o755) !== 0) fchmodSync(file, permissions);
    const seconds = stat.modTimeNs / 1e9;
    futimesSync(file, seconds, seconds);
    closeSync(file);
    this.#inFlight.delete(id);
    this.files += 1;
  }

  #finish(): void {
    // Restore the modification times of directories, which changed when entries were added.
    if (this.hasChanged) {
      const entries = new IndexReader(this.#new.path);
      for (let entry = entries.take(); entry !== undefined; entry = entries.take()) {
        const { path, mode, modTimeNs } = entry.stat;
        if (path === '' || kindOf(mode) !== 'folder') continue;
        utimesSync(join(this.#root, path), modTimeNs / 1e9, modTimeNs / 1e9);
      }
      entries.close();
    }
    renameSync(this.#new.path, this.#index);
    this.isDone = true;
  }
}

/** Reports whether a file is unchanged. Ignores ownership, because all received files belong to root. */
function isSame(a: Stat, b: Stat): boolean {
  return (
    a.mode === b.mode &&
    a.modTimeNs === b.modTimeNs &&
    a.linkname === b.linkname &&
    (a.size === b.size || kindOf(a.mode) === 'folder')
  );
}

function changedDuringBuildError(path: string): ShoalError {
  return new ShoalError(
    'failed-precondition',
    `"${path}" in the build context was changed during the build: try again`,
  );
}
