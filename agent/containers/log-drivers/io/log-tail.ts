import { Limiter } from '../../../../shared/async/limiter.ts';
import { type LogFile, readBlock } from '../../runtime/streams/io/log-file.ts';
import { openFiles } from '../../runtime/streams/io/log-files.ts';
import { parseLogLines } from '../../runtime/streams/logs.ts';
import type { LogLine } from '../../runtime/types.ts';

/**
 * A position in a container's log. The file is identified by inode, so the position survives the renames of log
 * rotation.
 */
export type LogPosition = Readonly<{
  inode: number;
  offset: number;
  /** Timestamp of the last line read. Used to resume if the file no longer exists. */
  at: string;
}>;

const BEGINNING: LogPosition = { inode: 0, offset: 0, at: '' };
const NEWLINE = 10;

/** Reads a container's rotated log files from a given position and tracks its progress. */
export class LogTail {
  readonly #directory: string;
  readonly #queue = new Limiter(1);
  #position: LogPosition;
  #files: LogFile[] = [];
  /** Lines before this time are skipped, because they were already read from a file that no longer exists. */
  #seenUntil = '';

  constructor(directory: string, position: LogPosition = BEGINNING) {
    this.#directory = directory;
    this.#position = position;
  }

  get position(): LogPosition {
    return this.#position;
  }

  get hasNewerFile(): boolean {
    return this.#files.length > 1;
  }

  /** Returns the next lines and the position after them, or undefined at the end of the log. */
  next(): Promise<{ lines: readonly LogLine[]; place: LogPosition } | undefined> {
    return this.#queue.run(() => this.#next());
  }

  /** Opens all unread files so that they remain readable after they are deleted. */
  open(): Promise<void> {
    return this.#queue.run(async () => {
      await this.#open();
      // Decompress rotated files now. That needs a temporary file in the log directory, which is about to be deleted.
      for (const file of this.#files) await file.text();
    });
  }

  /** Skips the oldest lines until at most `maxBytes` remain unread. Returns the number of bytes skipped. */
  async skipTo(maxBytes: number): Promise<number> {
    let skipped = 0;
    for (;;) {
      const behind = await this.#queue.run(() => this.#unreadBytes());
      if (behind <= maxBytes) return skipped;
      const before = this.#position;
      if ((await this.next()) === undefined) return skipped;
      const isSame = this.#position.inode === before.inode;
      skipped += this.#position.offset - (isSame ? before.offset : 0);
    }
  }

  async #next(): Promise<{ lines: readonly LogLine[]; place: LogPosition } | undefined> {
    for (;;) {
      await this.#open();
      const [file, newer] = this.#files;
      if (file === undefined) return undefined;
      const { offset } = this.#position;
      const block = await readBlock(await file.text(), offset);
      const end = block.lastIndexOf(NEWLINE) + 1;
      if (end > 0) {
        const lines = parseLogLines(block.subarray(0, end)).filter(
          ({ at }) => at >= this.#seenUntil,
        );
        const at = lines.at(-1)?.at ?? this.#position.at;
        this.#position = { inode: file.inode, offset: offset + end, at };
        return { lines, place: this.#position };
      }
      if (newer === undefined) return undefined;
      this.#files.shift();
      await file.close();
      this.#position = { inode: newer.inode, offset: 0, at: this.#position.at };
    }
  }

  async #open(): Promise<void> {
    const last = this.#files.at(-1);
    const found = await openFiles(this.#directory, last);
    if (last !== undefined) {
      this.#files.push(...found);
      return;
    }
    const { inode, offset, at } = this.#position;
    // Find the log file to resume in. Compressing a rotated file frees its inode for reuse, so compare the timestamp of
    // the first line as well as the inode.
    const begins = await Promise.all(found.map((file) => file.firstAt()));
    const index = found.findLastIndex(
      (file, n) => file.inode === inode && begins[n] && begins[n] <= at,
    );
    const { size } = (await (await found[index]?.text())?.stat()) ?? { size: 0 };
    if (index >= 0 && size >= offset) {
      await Promise.all(found.splice(0, index).map((file) => file.close()));
    } else {
      this.#seenUntil = at;
      this.#position = { inode: found[0]?.inode ?? 0, offset: 0, at };
    }
    this.#files = found;
  }

  /** Returns the number of unread bytes. */
  async #unreadBytes(): Promise<number> {
    await this.#open();
    const sizes = await Promise.all(
      this.#files.map(async (file) => (await (await file.text()).stat()).size),
    );
    return sizes.reduce((sum, size) => sum + size, 0) - this.#position.offset;
  }

  async close(): Promise<void> {
    await Promise.all(this.#files.splice(0).map((file) => file.close()));
  }
}
