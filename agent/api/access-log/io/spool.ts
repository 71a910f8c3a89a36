import { stat } from 'node:fs/promises';
import { LogFile, readBlock } from '../../../containers/runtime/streams/io/log-file.ts';

export type SpoolPosition = Readonly<{ inode: number; offset: number }>;

const READ_BYTES = 256 << 10;
/** The proxy's lines are shorter. */
const MAX_LINE_BYTES = 8 << 10;

/** Follows the file in which the proxy's launcher buffers the access log, across its rotations. */
export class Spool {
  readonly #path: string;
  #file: LogFile | undefined;
  #position: SpoolPosition;
  /** The beginning of a line, which can continue in the next file. */
  #rest = '';

  /** `proxyLog` is the path of the launcher's log. */
  constructor(proxyLog: string, position: SpoolPosition = { inode: 0, offset: 0 }) {
    this.#path = `${proxyLog}.requests`;
    this.#position = position;
  }

  /** The position of the first line that has not been returned. */
  get position(): SpoolPosition {
    const { inode, offset } = this.#position;
    return { inode, offset: Math.max(offset - this.#rest.length, 0) };
  }

  /** Returns the next lines, or undefined at the end. */
  async next(): Promise<string[] | undefined> {
    const path = this.#path;
    const file = this.#file ?? (await this.#open(path));
    if (file === undefined) return undefined;
    // The check precedes the read, so that the read includes all that was written before a rotation.
    const isCurrent = await file.isAt(path);
    const { inode, offset } = this.#position;
    const block = await readBlock(await file.text(), offset, READ_BYTES);
    if (block.length === 0) return isCurrent || !(await this.#advance(path)) ? undefined : [];
    this.#position = { inode, offset: offset + block.length };
    const text = Buffer.from(block.buffer, block.byteOffset, block.length).toString('latin1');
    const lines = (this.#rest + text).split('\n');
    this.#rest = (lines.pop() ?? '').slice(-MAX_LINE_BYTES);
    return lines;
  }

  async close(): Promise<void> {
    await this.#file?.close();
    this.#file = undefined;
  }

  /** Opens the file of the saved position, or else the oldest one. */
  async #open(path: string): Promise<LogFile | undefined> {
    const current = await stat(path).catch(() => undefined);
    const isInCurrent = current?.ino === this.#position.inode;
    const file =
      (isInCurrent ? undefined : await LogFile.open(`${path}.1`)) ?? (await LogFile.open(path));
    if (file !== undefined && file.inode !== this.#position.inode) {
      this.#position = { inode: file.inode, offset: 0 };
    }
    this.#file = file;
    return file;
  }

  /** Continues with the next file. Returns false if it does not exist yet. */
  async #advance(path: string): Promise<boolean> {
    const isPrevious = await this.#file?.isAt(`${path}.1`);
    const next =
      (isPrevious ? undefined : await LogFile.open(`${path}.1`)) ?? (await LogFile.open(path));
    if (next === undefined) return false;
    await this.close();
    this.#file = next;
    this.#position = { inode: next.inode, offset: 0 };
    return true;
  }
}
