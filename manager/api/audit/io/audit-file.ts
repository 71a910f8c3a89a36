import { appendFileSync } from 'node:fs';
import { appendFile, type FileHandle, open, readFile, rename, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Limiter } from '../../../../shared/async/limiter.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { createDirectory, syncDirectory } from '../../../../shared/io/disk-sync.ts';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import type { Log } from '../../../../shared/log.ts';
import type { AuditFile } from '../audit-log.ts';
import type { Category } from '../entries.ts';

const MIB = 1024 * 1024;
/** Size at which a file is rotated. 8 MiB hold about 40,000 entries. */
const MAX_BYTES: Readonly<Record<Category, number>> = {
  changes: 8 * MIB,
  rejected: 2 * MIB,
  'sign-ins': 2 * MIB,
  'failed-sign-ins': 2 * MIB,
};

/** Maximum time for which a written line stays unsynced. */
const SYNC_DELAY_MS = 100;

/** Stores each category in `CATEGORY.log` and one rotated file, readable only by root. */
export function auditFile(directory: string, log: Log, maxBytes?: number): AuditFile {
  const pathOf = (category: Category) => join(directory, `${category}.log`);
  const appenders = new Map<Category, Appender>();
  return {
    append(category, lines) {
      const appender =
        appenders.get(category) ??
        new Appender(pathOf(category), maxBytes ?? MAX_BYTES[category], log);
      appenders.set(category, appender);
      return appender.append(Buffer.from(`${lines.join('\n')}\n`));
    },
    async read(category) {
      const path = pathOf(category);
      const texts = [await readIfPresent(`${path}.1`), await readIfPresent(path)];
      return texts.flatMap((text) => text.split('\n')).filter((line) => line !== '');
    },
    async flush() {
      for (const appender of appenders.values()) await appender.flush();
    },
  };
}

type OpenFile = { handle: FileHandle; sizeBytes: number; isSynced: boolean; timer: NodeJS.Timeout };

/**
 * Appends to one file and rotates it. Every line is written immediately, so it survives a crash of the process. The
 * first write is also synced immediately. The file then stays open for `SYNC_DELAY_MS`, and the writes of that period
 * share one sync, because a sync per change would compete with the Raft log for the disk.
 */
class Appender {
  readonly #path: string;
  readonly #maxBytes: number;
  readonly #log: Log;
  readonly #queue = new Limiter(1);
  #file: OpenFile | undefined;

  constructor(path: string, maxBytes: number, log: Log) {
    this.#path = path;
    this.#maxBytes = maxBytes;
    this.#log = log;
  }

  append(bytes: Buffer): Promise<void> {
    return this.#queue.run(async () => {
      if ((this.#file?.sizeBytes ?? 0) >= this.#maxBytes) await this.#close();
      const isFirst = this.#file === undefined;
      this.#file ??= await this.#open();
      const file = this.#file;
      file.isSynced = false;
      try {
        // A short write to the page cache costs much less than waking a thread of the pool.
        appendFileSync(file.handle.fd, bytes);
      } catch (error) {
        await this.#close(); // A part of the line may have been written, which `#open` detects.
        throw error;
      }
      file.sizeBytes += bytes.length;
      if (!isFirst) return;
      await file.handle.sync();
      file.isSynced = true;
    });
  }

  flush(): Promise<void> {
    return this.#queue.run(() => this.#close());
  }

  async #open(): Promise<OpenFile> {
    const path = this.#path;
    const size = await sizeOf(path);
    if (size === undefined) await createDirectory(dirname(path), 0o700);
    const isFull = (size ?? 0) >= this.#maxBytes;
    if (isFull) await rename(path, `${path}.1`);
    if (size === undefined || isFull) {
      await appendFile(path, '', { mode: 0o600 });
      await syncDirectory(dirname(path));
    }
    const handle = await open(path, 'a+', 0o600);
    const sizeBytes = isFull ? 0 : (size ?? 0);
    try {
      await endLastLine(handle, sizeBytes);
    } catch (error) {
      await handle.close();
      throw error;
    }
    const timer = setTimeout(() => void this.flush(), SYNC_DELAY_MS);
    return { handle, sizeBytes, isSynced: true, timer };
  }

  /** Syncs and closes the file. A failure is only logged, because the writes have already completed. */
  async #close(): Promise<void> {
    const file = this.#file;
    if (file === undefined) return;
    this.#file = undefined;
    clearTimeout(file.timer);
    try {
      await using handle = file.handle;
      if (!file.isSynced) await handle.sync();
    } catch (error) {
      this.#log.error('failed to sync the audit log', {
        path: this.#path,
        error: messageOf(error),
      });
    }
  }
}

/** Terminates a line that a full disk or a power loss has truncated, so that it does not corrupt the next entry. */
async function endLastLine(handle: FileHandle, sizeBytes: number): Promise<void> {
  if (sizeBytes === 0) return;
  const { buffer } = await handle.read(Buffer.alloc(1), 0, 1, sizeBytes - 1);
  if (buffer.toString() !== '\n') await handle.appendFile('\n');
}

async function sizeOf(path: string): Promise<number | undefined> {
  return (await stat(path).catch(ifNotFound(undefined)))?.size;
}

async function readIfPresent(path: string): Promise<string> {
  return await readFile(path, 'utf8').catch(ifNotFound(''));
}
