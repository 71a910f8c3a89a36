import { Limiter } from '../../../../shared/limiter.ts';
import { type LogFile, readBlock } from '../../../runtime/io/log-file.ts';
import { openFiles } from '../../../runtime/io/log-files.ts';
import { parseLogLine } from '../../../runtime/logs.ts';
import type { LogLine } from '../../../runtime/types.ts';

/** How far a log was read: everything up to here, in a file that its inode names also when it was renamed. */
export type LogPlace = Readonly<{
  inode: number;
  offset: number;
  /** Time of the last line. It tells where to go on when the file itself is gone. */
  at: string;
}>;

const BEGINNING: LogPlace = { inode: 0, offset: 0, at: '' };
const NEWLINE = 10;

/** Reads a container's rotated log files from a place on, and says how far it has come. */
export class LogTail {
  readonly #folder: string;
  readonly #turns = new Limiter(1);
  #place: LogPlace;
  #files: LogFile[] = [];
  /** Lines before this time were read from a file that is no more. */
  #seenUntil = '';

  constructor(folder: string, place: LogPlace = BEGINNING) {
    this.#folder = folder;
    this.#place = place;
  }

  get place(): LogPlace {
    return this.#place;
  }

  get hasNewerFile(): boolean {
    return this.#files.length > 1;
  }

  /** The next lines, and the place after them; undefined when all there is was read. */
  next(): Promise<{ lines: readonly LogLine[]; place: LogPlace } | undefined> {
    return this.#turns.run(() => this.#next());
  }

  /** Opens all that is there to read: it stays readable when the files are deleted. */
  open(): Promise<void> {
    return this.#turns.run(async () => {
      await this.#open();
      // Compressed files are unpacked into their folder, so that cannot wait.
      for (const file of this.#files) await file.text();
    });
  }

  /** Leaves out the oldest lines until at most so many bytes are still to be read; returns how many it left out. */
  async skipTo(mostBytes: number): Promise<number> {
    let skipped = 0;
    for (;;) {
      const behind = await this.#turns.run(() => this.#behind());
      if (behind <= mostBytes) return skipped;
      const before = this.#place;
      if ((await this.next()) === undefined) return skipped;
      const isSame = this.#place.inode === before.inode;
      skipped += this.#place.offset - (isSame ? before.offset : 0);
    }
  }

  async #next(): Promise<{ lines: readonly LogLine[]; place: LogPlace } | undefined> {
    for (;;) {
      await this.#open();
      const [file, newer] = this.#files;
      if (file === undefined) return undefined;
      const { offset } = this.#place;
      const block = await readBlock(await file.text(), offset);
      const end = block.lastIndexOf(NEWLINE) + 1;
      if (end > 0) {
        const lines = linesIn(block.subarray(0, end)).filter(({ at }) => at >= this.#seenUntil);
        const at = lines.at(-1)?.at ?? this.#place.at;
        this.#place = { inode: file.inode, offset: offset + end, at };
        return { lines, place: this.#place };
      }
      if (newer === undefined) return undefined;
      this.#files.shift();
      await file.close();
      this.#place = { inode: newer.inode, offset: 0, at: this.#place.at };
    }
  }

  async #open(): Promise<void> {
    const last = this.#files.at(-1);
    const found = await openFiles(this.#folder, last);
    if (last !== undefined) {
      this.#files.push(...found);
      return;
    }
    const { inode, offset, at } = this.#place;
    // Compressing a file frees its inode for a later one.
    const begins = await Promise.all(found.map((file) => file.firstAt()));
    const index = found.findLastIndex(
      (file, n) => file.inode === inode && begins[n] && begins[n] <= at,
    );
    const { size } = (await (await found[index]?.text())?.stat()) ?? { size: 0 };
    if (index >= 0 && size >= offset) {
      await Promise.all(found.splice(0, index).map((file) => file.close()));
    } else {
      this.#seenUntil = at;
      this.#place = { inode: found[0]?.inode ?? 0, offset: 0, at };
    }
    this.#files = found;
  }

  /** Bytes that are still to be read. */
  async #behind(): Promise<number> {
    await this.#open();
    const sizes = await Promise.all(
      this.#files.map(async (file) => (await (await file.text()).stat()).size),
    );
    return sizes.reduce((sum, size) => sum + size, 0) - this.#place.offset;
  }

  async close(): Promise<void> {
    await Promise.all(this.#files.splice(0).map((file) => file.close()));
  }
}

function linesIn(block: Uint8Array): LogLine[] {
  const lines: LogLine[] = [];
  for (let from = 0; from < block.length; ) {
    const end = block.indexOf(NEWLINE, from);
    const line = parseLogLine(block.subarray(from, end));
    if (line !== undefined) lines.push(line);
    from = end + 1;
  }
  return lines;
}
