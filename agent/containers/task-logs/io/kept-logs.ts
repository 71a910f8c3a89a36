import { readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { Limiter } from '../../../../shared/async/limiter.ts';
import { type Clock, sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { clearDurably, createDirectory, syncDirectory } from '../../../../shared/io/disk-sync.ts';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import type { Log } from '../../../../shared/log.ts';
import { logFileNumber } from '../../runtime/streams/logs.ts';
import type { Container } from '../../runtime/types.ts';
import { decodeKeptLog, type KeptLog, taskLogOf } from '../record.ts';
import { evictionOrder, type Limits, logsToDelete } from '../retention.ts';

export type KeptLogsDeps = Readonly<{
  /** Must be on the same file system as the containers' logs. */
  directory: string;
  limits: () => Limits;
  clock: Clock;
  log: Log;
}>;

type FileFacts = Readonly<{ path: string; sizeBytes: number; modifiedMs: number }>;

const RECORD_FILE = 'task.json';
const EXPIRY_INTERVAL_MS = 3_600_000;
/** The usual block size. A file or directory uses at least one block. */
const BLOCK_BYTES = 4096;
/** The modification time of a file comes from a coarser clock than the timestamps of its lines. */
const MODIFIED_PRECISION_MS = 1_000;

/** Stores the logs of tasks whose containers have been removed, in one directory per container. */
export class KeptLogs {
  readonly #deps: KeptLogsDeps;
  /** Serializes the loading and the deletion of logs. */
  readonly #queue = new Limiter(1);
  readonly #logs = new Map<string, KeptLog>();
  #isLoaded = false;

  constructor(deps: KeptLogsDeps) {
    this.#deps = deps;
  }

  /** Deletes expired logs until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#applyLimits();
      await sleepOrAbort(this.#deps.clock, EXPIRY_INTERVAL_MS, signal);
    }
  }

  async list(): Promise<KeptLog[]> {
    if (!this.#isLoaded) await this.#queue.run(() => this.#load());
    return [...this.#logs.values()];
  }

  directoryOf(containerId: string): string {
    return join(this.#deps.directory, containerId);
  }

  /**
   * Moves the log directory of a container that is being removed into the store, if the container is a task's. Never
   * rejects, because a full disk must not prevent the removal.
   */
  async keep(container: Container, source: string): Promise<void> {
    try {
      if (await this.#move(container, source)) await this.#applyLimits();
    } catch (error) {
      const facts = { container: container.config.name, error: messageOf(error) };
      this.#deps.log.warn('cannot keep the log of a removed task', facts);
    }
  }

  /** Deletes logs until `missingBytes` returns 0. It returns infinity while inodes are missing. */
  free(missingBytes: () => number): Promise<void> {
    return this.#queue.run(async () => {
      if (missingBytes() === 0) return;
      await this.#load();
      const resource = Number.isFinite(missingBytes()) ? 'sizeBytes' : 'inodes';
      for (const log of evictionOrder([...this.#logs.values()], resource)) {
        if (missingBytes() === 0) return;
        await this.#delete(log.containerId);
      }
    });
  }

  clear(): Promise<void> {
    return this.#queue.run(async () => {
      this.#logs.clear();
      await clearDurably(this.#deps.directory);
    });
  }

  async #move(container: Container, source: string): Promise<boolean> {
    const { directory, limits } = this.#deps;
    const described = taskLogOf(container);
    if (described === undefined) return false;
    const files = await logFiles(source);
    if (sizeOf(files) === 0) return false;
    // Shorten a very large log, which would otherwise be evicted as a whole.
    while (files.length > 1 && sizeOf(files) > limits().sizeBytes / 2) {
      const oldest = files.pop();
      if (oldest !== undefined) await rm(oldest.path);
    }
    const writtenMs = Math.max(...files.map(({ modifiedMs }) => modifiedMs));
    const kept: KeptLog = {
      ...described,
      untilMs: Math.max(container.state.finishedAtMs, Math.ceil(writtenMs) + MODIFIED_PRECISION_MS),
      sizeBytes: sizeOf(files) + BLOCK_BYTES + inBlocks(JSON.stringify(described).length),
      inodes: files.length + 2,
    };
    // The record is durable before the rename, so a log in the store has its record after a power loss.
    await replaceFile(join(source, RECORD_FILE), JSON.stringify(kept));
    await createDirectory(directory, 0o700);
    await rename(source, this.directoryOf(kept.containerId));
    this.#logs.set(kept.containerId, kept);
    await syncDirectory(directory);
    return true;
  }

  async #applyLimits(): Promise<void> {
    const { limits, clock, log } = this.#deps;
    try {
      await this.#queue.run(async () => {
        await this.#load();
        if (this.#logs.size === 0) return;
        for (const each of logsToDelete([...this.#logs.values()], limits(), clock.now()))
          await this.#delete(each.containerId);
      });
    } catch (error) {
      log.warn('cannot delete old logs of tasks', { error: messageOf(error) });
    }
  }

  async #load(): Promise<void> {
    if (this.#isLoaded) return;
    // The tasks of a crash loop have equal labels, which are held in memory only once.
    const labelSets = new Map<string, KeptLog['serviceLabels']>();
    for (const id of await readdir(this.#deps.directory).catch(ifNotFound([]))) {
      try {
        const path = join(this.directoryOf(id), RECORD_FILE);
        const kept = decodeKeptLog(await readFile(path, 'utf8').catch(ifNotFound('')));
        // A directory without a record is left over from an interrupted deletion.
        if (kept?.containerId !== id) {
          await this.#delete(id);
          continue;
        }
        const key = JSON.stringify(kept.serviceLabels);
        const serviceLabels = labelSets.get(key) ?? kept.serviceLabels;
        labelSets.set(key, serviceLabels);
        this.#logs.set(id, { ...kept, serviceLabels });
      } catch (error) {
        const facts = { container: id, error: messageOf(error) };
        this.#deps.log.warn('cannot load the log of a removed task', facts);
      }
    }
    this.#isLoaded = true;
  }

  async #delete(containerId: string): Promise<void> {
    await rm(this.directoryOf(containerId), { recursive: true, force: true });
    this.#logs.delete(containerId);
  }
}

/** Returns the log files in a directory, newest first. */
async function logFiles(directory: string): Promise<FileFacts[]> {
  const names = (await readdir(directory).catch(ifNotFound([])))
    .filter((name) => logFileNumber(name) !== undefined)
    .sort((a, b) => (logFileNumber(a) ?? 0) - (logFileNumber(b) ?? 0));
  return Promise.all(
    names.map(async (name) => {
      const path = join(directory, name);
      const { size, mtimeMs } = await stat(path);
      return { path, sizeBytes: inBlocks(size), modifiedMs: mtimeMs };
    }),
  );
}

function sizeOf(files: readonly FileFacts[]): number {
  return files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

function inBlocks(bytes: number): number {
  return Math.ceil(bytes / BLOCK_BYTES) * BLOCK_BYTES;
}
