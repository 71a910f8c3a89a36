import type { Listing, ResticRepository } from '../../../../shared/backups/io/restic-repository.ts';
import { encodeVolumeTar } from '../../../../shared/backups/io/volume-tar.ts';
import type { StoredFile } from '../../../../shared/backups/names.ts';
import type { ResticLocation } from '../../../../shared/backups/restic-location.ts';
import {
  isResticError,
  ResticError,
  type Snapshot,
} from '../../../../shared/backups/restic-output.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { lookUpPath } from '../../../../shared/io/user-paths.ts';
import { alreadyStored, type BackupStore, TargetFullError } from '../backup-store.ts';

/** The ids are arguments of one command. The next run removes the remaining snapshots. */
const MAX_REMOVALS = 5_000;

/**
 * Stores each file as a snapshot of a restic repository. An instance serves one run. Each restic command derives the key
 * and loads the index, so the instance lists the snapshots once, and removes the expired ones together in `finish`.
 */
export class ResticStore implements BackupStore {
  readonly encodeVolume = encodeVolumeTar;
  readonly #repository: ResticRepository;
  readonly #location: ResticLocation;
  /** Resolves with false if the repository does not exist. */
  #exists: Promise<boolean> | undefined;
  #isPrepared = false;
  #listing: Listing | undefined;
  /** The ids of the snapshots that `finish` removes. */
  readonly #removed = new Set<string>();

  constructor(repository: ResticRepository, location: ResticLocation) {
    this.#repository = repository;
    this.#location = location;
  }

  async put(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<number> {
    if (!this.#isPrepared) await this.#prepare(signal);
    const listing = await this.#list(signal);
    if (listing.snapshots.some((one) => one.name === name)) throw alreadyStored(name);
    const snapshot = await this.#repository.store(name, parts, signal).catch((error: unknown) => {
      throw isResticError(error, 'full')
        ? new TargetFullError(error.message, { cause: error })
        : error;
    });
    this.#listing &&= { ...this.#listing, snapshots: [...this.#listing.snapshots, snapshot] };
    return snapshot.bytes;
  }

  putStream(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<number> {
    return this.put(name, parts, signal);
  }

  async list(start: string, signal: AbortSignal): Promise<StoredFile[]> {
    const { snapshots, problem } = await this.#list(signal);
    // Retention would remove the layers that only an unreadable snapshot refers to.
    if (problem !== undefined)
      throw new ShoalError('unavailable', `${problem}: run "restic check"`);
    return snapshots
      .filter(({ id, name }) => name.startsWith(start) && !this.#removed.has(id))
      .map(({ name, bytes }) => ({ name, bytes }));
  }

  async read(name: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    const snapshot = (await this.#list(signal)).snapshots.find((one) => one.name === name);
    if (snapshot === undefined) throw new ShoalError('not-found', `the repository has no ${name}`);
    return this.#read(snapshot, signal);
  }

  async remove(name: string, signal: AbortSignal): Promise<'removed' | 'locked'> {
    if (this.#removed.size >= MAX_REMOVALS) return 'locked';
    for (const one of (await this.#list(signal)).snapshots)
      if (one.name === name) this.#removed.add(one.id);
    return 'removed';
  }

  async finish(signal: AbortSignal): Promise<'removed' | 'locked'> {
    const ids = [...this.#removed];
    if (ids.length === 0) return 'removed';
    // A repository that keeps stale locks would also keep the exclusive one, which stops all later backups.
    if (!(await this.#removeStaleLocks(signal))) return 'locked';
    const [forgotten] = await Promise.allSettled([this.#repository.forget(ids, signal)]);
    this.#listing = undefined;
    const { snapshots, problem } = await this.#list(signal);
    if (problem !== undefined)
      throw new ShoalError('unavailable', `${problem}: run "restic check"`);
    // The repository can be read, so it has refused the removal, or another process holds a lock.
    // restic 0.14 reports the short ID of a snapshot that it has just stored.
    if (snapshots.some(({ id }) => ids.some((one) => id.startsWith(one)))) return 'locked';
    this.#removed.clear();
    if (forgotten.status === 'rejected') throw forgotten.reason;
    try {
      await this.#repository.prune(signal);
    } catch (error) {
      // The next prune also frees this data.
      if (!isResticError(error, 'locked')) throw error;
    }
    return 'removed';
  }

  /**
   * Returns false if restic cannot remove them, as in a repository that refuses deletions. A lock is never removed by
   * force, because its holder can still be writing.
   */
  async #removeStaleLocks(signal: AbortSignal): Promise<boolean> {
    try {
      await this.#repository.removeStaleLocks(signal);
      return true;
    } catch (error) {
      if (!(error instanceof ResticError)) throw error;
      return false;
    }
  }

  async *#read(snapshot: Snapshot, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    try {
      yield* this.#repository.read(snapshot, signal);
    } catch (error) {
      this.#listing = undefined; // Another run can have removed the snapshot.
      throw error;
    }
  }

  async #prepare(signal: AbortSignal): Promise<void> {
    if (await this.#check(signal)) await this.#removeStaleLocks(signal);
    else {
      await this.#repository.create(signal);
      this.#exists = Promise.resolve(true);
    }
    this.#isPrepared = true;
  }

  async #list(signal: AbortSignal): Promise<Listing> {
    if (!(await this.#check(signal))) return { snapshots: [], problem: undefined };
    this.#listing ??= await this.#repository.list(signal);
    return this.#listing;
  }

  #check(signal: AbortSignal): Promise<boolean> {
    const check = async () => {
      const { backend, repository } = this.#location;
      // A missing directory suggests an unmounted file system, and restic would create it on the host's own disk.
      if (backend === 'local' && !(await lookUpPath(repository, { signal }))?.isDirectory) {
        throw new ShoalError(
          'unavailable',
          `directory ${repository}: does not exist: create or mount it on each manager`,
        );
      }
      try {
        await this.#repository.check(signal);
        return true;
      } catch (error) {
        if (!isResticError(error, 'missing')) throw error;
        return false;
      }
    };
    this.#exists ??= check();
    return this.#exists;
  }
}
