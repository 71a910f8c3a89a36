import type { Clock, Timer } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { AssignmentChange, Assignments } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Log } from '../../../shared/log.ts';
import type { AssignmentSet } from './assignment-set.ts';

/** Persists the latest assignments, without secrets, across restarts. */
export interface AssignmentFile {
  /** Returns a complete message. If a key occurs several times, the last change applies. */
  load(): Promise<Assignments | undefined>;
  save(assignments: Assignments): Promise<void>;
  /** Adds an incremental message to the saved assignments. Returns false if the caller must call `save` instead. */
  append(changes: Assignments): Promise<boolean>;
  /** Deletes the file durably, which also works on a full disk. */
  remove?(): Promise<void>;
}

type SaverDeps = Readonly<{ file: AssignmentFile; clock: Clock; log: Log }>;

const SAVE_AFTER_MS = 500;

/** Writes the changes of an `AssignmentSet` to disk in batches, one write at a time. */
export class AssignmentSaver {
  readonly #set: AssignmentSet;
  readonly #deps: SaverDeps;
  /** The keys that have changed since the last write began, or `all` if the whole set must be written. */
  #unsaved: Set<string> | 'all' | undefined;
  #timer: Timer | undefined;
  #writing: Promise<void> | undefined;
  #isStopped = false;
  /** Set while a caller of `flush` waits for the next write. */
  #flushed: PromiseWithResolvers<void> | undefined;

  constructor(set: AssignmentSet, deps: SaverDeps) {
    this.#set = set;
    this.#deps = deps;
  }

  /** Schedules a write for a message that has been applied to the set. */
  saveSoon({ complete, changes }: Pick<Assignments, 'complete' | 'changes'>): void {
    // An append would leave a removed task in the file, and its environment can contain passwords.
    const mustRewrite = complete || changes.some(isTaskRemoval);
    this.#unsaved = mustRewrite ? 'all' : (this.#unsaved ?? new Set());
    if (this.#unsaved !== 'all') for (const { key } of changes) this.#unsaved.add(key);
    this.#schedule();
  }

  /**
   * Writes the scheduled changes without the delay. Once the promise resolves, the disk has no earlier assignments, because
   * the file is deleted if it cannot be written. Never rejects.
   */
  flush(): Promise<void> {
    if (this.#isStopped) return Promise.resolve();
    this.#unsaved ??= new Set();
    this.#flushed ??= Promise.withResolvers();
    const { promise } = this.#flushed;
    this.#schedule();
    return promise;
  }

  /** Writes the scheduled changes, and starts no further write. */
  async close(): Promise<void> {
    if (this.#unsaved !== undefined && !this.#isStopped) {
      this.#timer?.cancel();
      while (this.#writing !== undefined) await this.#writing;
      if (this.#unsaved !== undefined) this.#startWrite();
    }
    await this.stop();
  }

  /** Waits for the write in progress, and starts no further one. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#writing;
    this.#flushed?.resolve();
  }

  #schedule(): void {
    if (this.#isStopped || this.#writing !== undefined || this.#unsaved === undefined) return;
    if (this.#flushed !== undefined) this.#startWrite();
    else this.#timer ??= this.#deps.clock.after(SAVE_AFTER_MS, () => this.#startWrite());
  }

  #startWrite(): void {
    const flushed = this.#flushed;
    this.#flushed = undefined;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#writing = this.#write(flushed !== undefined).finally(() => {
      this.#writing = undefined;
      flushed?.resolve();
      this.#schedule();
    });
  }

  async #write(isRequired: boolean): Promise<void> {
    const { file, log } = this.#deps;
    const keys = this.#unsaved;
    this.#unsaved = undefined;
    try {
      const isAppended = keys instanceof Set && (await file.append(this.#set.changesForDisk(keys)));
      if (!isAppended) await file.save(this.#set.forDisk());
    } catch (error) {
      log.error('cannot save the task assignments of this node to disk', {
        error: messageOf(error),
      });
      if (!isRequired) return;
      await file.remove?.().catch((cause: unknown) => {
        log.error('cannot delete outdated task assignments, which a reboot could start', {
          error: messageOf(cause),
        });
      });
    }
  }
}

function isTaskRemoval({ key, item }: AssignmentChange): boolean {
  return item === undefined && key.startsWith('task/');
}
