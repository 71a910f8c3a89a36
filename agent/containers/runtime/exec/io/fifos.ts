import { randomUUID } from 'node:crypto';
import { closeSync, constants, mkdirSync, openSync, rmSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import { runChecked } from '../../../../../shared/io/run-program.ts';

/** Number of FIFOs per mkfifo invocation. Node has no mkfifo API, and spawning a process costs a millisecond. */
const BATCH = 24;
const OPEN_TRIES = 1000;
const OPEN_DELAY_MS = 10;

/** A pool of FIFOs for process streams. They are created in batches and reused when that is safe. */
export class Fifos {
  readonly #directory: string;
  readonly #spare: string[] = [];
  #creating: Promise<void> | undefined;

  /** Empties `directory`. FIFOs that a previous shoald process left there have no reader or writer in this process. */
  constructor(directory: string) {
    this.#directory = directory;
    rmSync(directory, { recursive: true, force: true });
    mkdirSync(directory, { recursive: true, mode: 0o700 });
  }

  async acquire(): Promise<string> {
    for (;;) {
      const path = this.#spare.pop();
      if (path !== undefined) return path;
      this.#creating ??= this.#createBatch().finally(() => {
        this.#creating = undefined;
      });
      await this.#creating;
    }
  }

  /**
   * Returns a FIFO to the pool or deletes it. `drained` means that it reached EOF, so it is empty, closed and reusable.
   */
  async release(path: string, drained: boolean): Promise<void> {
    if (drained && this.#spare.length < BATCH) this.#spare.push(path);
    else await rm(path, { force: true });
  }

  async #createBatch(): Promise<void> {
    const paths = Array.from({ length: BATCH }, () => join(this.#directory, randomUUID()));
    try {
      await runChecked('mkfifo', ['-m', '600', ...paths]);
    } catch (error) {
      throw new ShoalError('internal', `cannot create named pipes: ${messageOf(error)}`, {
        cause: error,
      });
    }
    this.#spare.push(...paths);
  }
}

/**
 * Opens the read end of a FIFO. Call this before the writer opens its end, because that blocks until there is a reader.
 * The non-blocking socket avoids the thread pool, where four blocked reads would stall all file access.
 */
export function openReader(path: string): Socket {
  const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  return new Socket({ fd, readable: true, writable: false });
}

/** Opens the write end of a FIFO. Waits up to ten seconds for the reader to open its end. */
export async function openWriter(path: string): Promise<Socket> {
  for (let tries = 0; ; tries += 1) {
    try {
      const fd = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK);
      return new Socket({ fd, readable: false, writable: true });
    } catch (error) {
      const refused = (error as NodeJS.ErrnoException).code === 'ENXIO';
      if (!refused || tries >= OPEN_TRIES) throw error;
    }
    await delay(OPEN_DELAY_MS);
  }
}

/** Unblocks a reader that is waiting for a writer, by opening and closing the write end. */
export function unblockReader(path: string): void {
  try {
    closeSync(openSync(path, constants.O_WRONLY | constants.O_NONBLOCK));
  } catch {
    // ENXIO means that there is no reader to unblock.
  }
}
