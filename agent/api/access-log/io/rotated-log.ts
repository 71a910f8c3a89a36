import { appendFile, mkdir, readdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isObject, parseJson } from '../../../../shared/json/fields.ts';
import {
  BLOCK_BYTES,
  LogFile,
  readBlock,
} from '../../../containers/runtime/streams/io/log-file.ts';
import { openFiles } from '../../../containers/runtime/streams/io/log-files.ts';
import { oldestLogFile } from '../../../containers/runtime/streams/logs.ts';
import type { AccessRecord } from '../records.ts';

const TIME_LENGTH = 30;
const STREAM = ' stdout F ';

/** Returns records as lines in the format of a container's log, which the log drivers read. */
export function linesOf(records: readonly AccessRecord[]): string {
  return records.map((record) => `${record.Time}${STREAM}${JSON.stringify(record)}\n`).join('');
}

/** A directory with the files `log`, `log.1` and so on, which contain records in the order of their times. */
export class RotatedLog {
  readonly #directory: string;
  /** The sizes of the files, from the newest to the oldest. */
  readonly #sizes: number[];
  /** Whether the newest file can end in an incomplete line, after a crash or a failed write. */
  #mayBeTorn = true;

  private constructor(directory: string, sizes: number[]) {
    this.#directory = directory;
    this.#sizes = sizes;
  }

  static async open(directory: string): Promise<RotatedLog> {
    const oldest = oldestLogFile(await readdir(directory).catch(() => []));
    const sizes: number[] = [];
    for (let index = 0; index <= oldest; index++) {
      sizes.push((await stat(pathOf(directory, index)).catch(() => undefined))?.size ?? 0);
    }
    return new RotatedLog(directory, sizes);
  }

  get sizeBytes(): number {
    return this.#sizes.reduce((sum, size) => sum + size, 0);
  }

  get files(): number {
    return this.#sizes.length;
  }

  /** Appends lines, to a new file if the current one has reached `fileBytes`. */
  async append(lines: string, fileBytes: number): Promise<void> {
    if (this.#mayBeTorn) await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    if ((this.#sizes[0] ?? 0) >= fileBytes) await this.#rotate();
    const path = pathOf(this.#directory, 0);
    const text = this.#mayBeTorn && this.#sizes[0] ? `\n${lines}` : lines;
    this.#mayBeTorn = true;
    try {
      await appendFile(path, text, { mode: 0o600 });
    } catch (error) {
      this.#sizes[0] = (await stat(path).catch(() => undefined))?.size ?? 0;
      throw error;
    }
    this.#sizes[0] = (this.#sizes[0] ?? 0) + Buffer.byteLength(text);
    this.#mayBeTorn = false;
  }

  /** Returns the time of the first record, or an empty string. */
  async oldestTime(): Promise<string> {
    const file = await LogFile.open(pathOf(this.#directory, Math.max(this.#sizes.length - 1, 0)));
    return (await file?.firstAt().finally(() => file.close())) ?? '';
  }

  async removeOldestFile(): Promise<void> {
    await rm(pathOf(this.#directory, Math.max(this.#sizes.length - 1, 0)), { force: true });
    this.#sizes.pop();
  }

  async remove(): Promise<void> {
    await rm(this.#directory, { recursive: true, force: true });
    this.#sizes.length = 0;
    this.#mayBeTorn = true;
  }

  /** Yields one batch per read, with the records later than `after` and no later than `until`. */
  async *read(after: string, until: string): AsyncGenerator<AccessRecord[]> {
    const files = await openFiles(this.#directory, undefined);
    try {
      for (const [index, file] of files.entries()) {
        const nextAt = await files[index + 1]?.firstAt();
        if (nextAt && /^\d{4}-/.test(nextAt) && nextAt <= after) continue;
        let rest = '';
        for (let offset = 0; ; ) {
          const block = await readBlock(await file.text(), offset);
          if (block.length === 0) break;
          offset += block.length;
          const lines = (rest + decodeLatin1(block)).split('\n');
          rest = (lines.pop() ?? '').slice(-BLOCK_BYTES);
          yield recordsIn(lines, after, until);
        }
      }
    } finally {
      await Promise.all(files.map((file) => file.close()));
    }
  }

  /** Like `read`, from the newest batch to the oldest. `after` is called for each batch, and can return a later time. */
  async *readBackward(after: () => string, until: string): AsyncGenerator<AccessRecord[]> {
    const files = await openFiles(this.#directory, undefined);
    try {
      for (const file of files.toReversed()) {
        const handle = await file.text();
        let rest = '';
        for (let end = (await handle.stat()).size; end > 0; ) {
          const start = Math.max(end - BLOCK_BYTES, 0);
          const lines = (decodeLatin1(await readBlock(handle, start, end - start)) + rest).split(
            '\n',
          );
          rest = start === 0 ? '' : (lines.shift() ?? '').slice(0, BLOCK_BYTES);
          end = start;
          yield recordsIn(lines, after(), until);
          const first = lines.find((line) => line.startsWith(STREAM, TIME_LENGTH));
          if (first !== undefined && first.slice(0, TIME_LENGTH) <= after()) return;
        }
      }
    } finally {
      await Promise.all(files.map((file) => file.close()));
    }
  }

  async #rotate(): Promise<void> {
    for (let index = this.#sizes.length; index > 0; index--) {
      await rename(pathOf(this.#directory, index - 1), pathOf(this.#directory, index)).catch(
        (error: NodeJS.ErrnoException) => {
          // A crash during a rotation leaves a gap in the numbers.
          if (error.code !== 'ENOENT') throw error;
        },
      );
    }
    this.#sizes.unshift(0);
  }
}

function pathOf(directory: string, index: number): string {
  return join(directory, index === 0 ? 'log' : `log.${index}`);
}

function decodeLatin1(block: Uint8Array): string {
  return Buffer.from(block.buffer, block.byteOffset, block.length).toString('latin1');
}

/** Skips damaged lines. */
function recordsIn(lines: readonly string[], after: string, until: string): AccessRecord[] {
  return lines.flatMap((line) => {
    const time = line.slice(0, TIME_LENGTH);
    if (time <= after || time > until) return [];
    const record = parseJson(line.slice(TIME_LENGTH + STREAM.length));
    return isObject(record) && record.Time === time ? [record as AccessRecord] : [];
  });
}
