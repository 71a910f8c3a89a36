import type { Listing, ResticRepository } from '../../../../shared/backups/io/restic-repository.ts';
import { encodeVolumeTar } from '../../../../shared/backups/io/volume-tar.ts';
import type { StoredFile } from '../../../../shared/backups/names.ts';
import type { ResticLocation } from '../../../../shared/backups/restic-location.ts';
import {
  isResticError,
  ResticError,
  type Snapshot,
} from '../../../../shared/backups/restic-output.ts';
import { keepingSpace, spareOf } from '../../../../shared/disk/keeping-space.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { runCheckedOnPath } from '../../../../shared/io/run-on-path.ts';
import { lookUpPath } from '../../../../shared/io/user-paths.ts';
import { alreadyStored, type BackupStore, TargetFullError } from '../backup-store.ts';
import { type MeasureDisk, measureDisk } from './measure-disk.ts';

/** The ids are arguments of one command. The next run removes the remaining snapshots. */
const MAX_REMOVALS = 5_000;
/** restic reads this much input ahead of the pack files that it has written. */
const BUFFERED_BYTES = 96 * 1024 ** 2;

/**
 * Stores each file as a snapshot of a restic repository. An instance serves one run. Each restic command derives the key
 * and loads the index, so the instance lists the snapshots once, and removes the expired ones together in `finish`.
 */
export class ResticStore implements BackupStore {
  readonly encodeVolume = encodeVolumeTar;
  readonly #repository: ResticRepository;
  readonly #location: ResticLocation;
  readonly #measure: MeasureDisk;
  /** Resolves with false if the repository does not exist. */
  #exists: Promise<boolean> | undefined;
  #isPrepared = false;
  #listing: Listing | undefined;
  /** The ids of the snapshots that `finish` removes. */
  readonly #removed = new Set<string>();

  constructor(repository: ResticRepository, location: ResticLocation, measure = measureDisk) {
    this.#measure = measure;
    this.#repository = repository;
    this.#location = location;
  }

  async put(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<number> {
    if (!this.#isPrepared) await this.#prepare(signal);
    const listing = await this.#list(signal);
    if (listing.snapshots.some((one) => one.name === name)) throw alreadyStored(name);
    const snapshot = await this.#store(name, parts, signal);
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
      await this.#repository.prune(signal, await this.#spareBytes(signal));
    } catch (error) {
      // The next prune also frees this data.
      if (!isResticError(error, 'locked')) throw error;
    }
    return 'removed';
  }

  async #store(name: string, parts: AsyncIterable<Uint8Array>, signal: AbortSignal) {
    const { backend, repository } = this.#location;
    const guard = {
      measure: () => this.#measure(repository, signal),
      bufferedBytes: BUFFERED_BYTES,
      refusal: (why: string) => new TargetFullError(`directory ${repository}: ${why}`),
    };
    try {
      const input = backend === 'local' ? keepingSpace(parts, guard) : parts;
      return await this.#repository.store(name, input, signal);
    } catch (error) {
      if (!(error instanceof TargetFullError || isResticError(error, 'full'))) throw error;
      if (backend !== 'local') throw new TargetFullError(messageOf(error), { cause: error });
      const left = await this.#discardUnused(signal).then(
        () => '',
        (failure: unknown) => ` (its partial data remains: ${messageOf(failure)})`,
      );
      throw new TargetFullError(`${messageOf(error)}${left}`, { cause: error });
    }
  }

  /** Removes the pack files of a failed backup from a local repository. */
  async #discardUnused(signal: AbortSignal): Promise<void> {
    // A repository that keeps stale locks would also keep the exclusive one, which stops all later backups.
    if (!(await this.#removeStaleLocks(signal)))
      throw new Error('the repository refuses deletions');
    // An interrupted restic leaves the pack file that it was writing, and a prune ignores that file. The prune's exclusive
    // lock proves that no process still writes the files that were listed before it.
    const { repository } = this.#location;
    const run = (program: string, args: string[]) =>
      runCheckedOnPath(repository, program, args, { signal });
    const pattern = ['-ignore_readdir_race', '-type', 'f', '-name', '*-tmp-*', '-print0'];
    const listed = await run('find', [`${repository}/data/`, ...pattern]);
    await this.#repository.prune(signal, 0);
    if (listed !== '') await run('rm', ['-f', '--', ...listed.split('\0').slice(0, -1)]);
  }

  /** Returns how many bytes restic is allowed to add to the repository. */
  async #spareBytes(signal: AbortSignal): Promise<number> {
    const { backend, repository } = this.#location;
    if (backend !== 'local') return Number.POSITIVE_INFINITY;
    return Math.max(0, spareOf(await this.#measure(repository, signal)));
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
