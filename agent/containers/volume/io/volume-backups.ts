import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { isShoalError, messageOf } from '../../../../shared/errors.ts';
import { newHexId } from '../../../../shared/ids.ts';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Random } from '../../../../shared/random.ts';
import type { OnWarning } from '../../../host/file-tool/io/file-tool.ts';
import type { Container } from '../../runtime/types.ts';
import type { BackupReceiver } from '../backup-receiver.ts';
import { failIfStalled } from '../stalled.ts';
import type { PausedUsers } from './paused-users.ts';
import { TemporaryCopy, type TemporaryCopyDeps } from './temporary-copy.ts';
import type { VolumeArchives } from './volume-archives.ts';
import { isRunning, mountsLocalVolume } from './volume-copies.ts';

export type VolumeBackupsDeps = TemporaryCopyDeps &
  Readonly<{
    /** The directory that contains this host's local volumes. */
    directory: string;
    archives: Pick<VolumeArchives, 'pack' | 'pathOf'>;
    pausedUsers: Pick<PausedUsers, 'whilePaused' | 'runPaused'>;
    containers(): Promise<readonly Container[]>;
    random: Random;
    log: Log;
  }>;

export type BackupSource = Readonly<{
  path: string;
  isUser(container: Container): boolean;
  /** Aborts when the volume must no longer be read. */
  signal?: AbortSignal;
  /** Throws unless `path` still has the volume's files. It is called after they were read. */
  confirm?(): Promise<unknown>;
}>;

export type BackupRequest = Readonly<{
  /** With 0, the volume is read while its containers run. */
  maxPauseMs: number;
  receiver: BackupReceiver;
  warn: OnWarning;
  signal: AbortSignal;
}>;

const COPY_PREFIX = '.backup-';
/** A temporary copy leaves the rest of the usable space to the containers, which keep writing. */
const MAX_SPACE_RATIO = 0.8;

/** Reads volumes for manual and scheduled backups, and pauses their containers as briefly as the disk allows. */
export class VolumeBackups {
  readonly #deps: VolumeBackupsDeps;
  /** The directory names of the temporary copies that are in use. */
  readonly #active = new Set<string>();

  constructor(deps: VolumeBackupsDeps) {
    this.#deps = deps;
  }

  /** Throws `not-found` or `unimplemented` if the volume cannot be backed up. */
  async localSource(name: string): Promise<BackupSource> {
    const path = await this.#deps.archives.pathOf(name);
    return { path, isUser: (container) => mountsLocalVolume(container, name) };
  }

  /** Yields a volume as a tar archive. With a pause, its point in time is fixed before the first chunk. */
  async *read(source: BackupSource, asked: BackupRequest): AsyncGenerator<Uint8Array> {
    const { pausedUsers, containers } = this.#deps;
    const { maxPauseMs, receiver, warn } = asked;
    const request = { ...asked, signal: AbortSignal.any([asked.signal, receiver.gone]) };
    const usable = AbortSignal.any([request.signal, ...(source.signal ? [source.signal] : [])]);
    if (maxPauseMs === 0) yield* this.#pack(source.path, usable, warn);
    else {
      if ((await containers()).some((one) => source.isUser(one) && isRunning(one))) {
        const problem = yield* this.#readFromCopy(source, request, usable);
        if (problem === undefined) return;
        warn(`the containers were paused for the whole transfer, because ${problem}`);
      }
      yield* pausedUsers.whilePaused(source.isUser, maxPauseMs, usable, (within, hasPaused) => {
        const tar = this.#pack(source.path, within, warn);
        return hasPaused ? receiver.watch(tar, 'pausedMs') : tar;
      });
    }
    await source.confirm?.();
    usable.throwIfAborted();
  }

  /** Removes the temporary copies that an exit of the daemon or a failed removal left behind. */
  async sweep(): Promise<void> {
    const { directory, tool } = this.#deps;
    for (const name of await readdir(directory).catch(ifNotFound<string[]>([]))) {
      if (name.startsWith(COPY_PREFIX) && !this.#active.has(name))
        await tool.read(['sync-discard', directory, name], new AbortController().signal);
    }
  }

  /** Yields the archive of a temporary copy. If there can be no copy, it yields nothing and returns the reason. */
  async *#readFromCopy(
    source: BackupSource,
    request: BackupRequest,
    usable: AbortSignal,
  ): AsyncGenerator<Uint8Array, string | undefined> {
    const { directory, random, log } = this.#deps;
    const { receiver, warn, signal } = request;
    const onRemovalError = (error: unknown) =>
      log.warn('cannot remove the temporary copy of a volume', { error: messageOf(error) });
    await this.sweep().catch(onRemovalError);
    if (!(await this.#fits(source.path, usable)))
      return "the node's disk has no space for a temporary copy";
    const name = `${COPY_PREFIX}${newHexId(random).slice(0, 16)}`;
    const copy = new TemporaryCopy(this.#deps, source.path, join(directory, name));
    const remove = () => copy.remove().catch(onRemovalError);
    this.#active.add(name);
    try {
      const problem = await this.#fill(copy, source, request, usable);
      if (problem !== undefined) return `the temporary copy failed: ${problem}`;
      // A receiver that is gone does not resume this generator.
      signal.addEventListener('abort', remove);
      yield* receiver.watch(this.#pack(copy.path, signal, warn), 'copiedMs');
      return undefined;
    } finally {
      signal.removeEventListener('abort', remove);
      await remove();
      this.#active.delete(name);
    }
  }

  async #fits(path: string, signal: AbortSignal): Promise<boolean> {
    const { tool, clock, space } = this.#deps;
    let usage = '';
    const { output } = tool.start(['usage', path], signal);
    for await (const chunk of failIfStalled(clock, output, signal)) usage += Buffer.from(chunk);
    const { freeBytes, keptBytes } = space();
    return Number(usage) < (freeBytes - keptBytes) * MAX_SPACE_RATIO;
  }

  /** Runs both passes. Returns the error message of a failure that reading the volume directly can avoid. */
  async #fill(
    copy: TemporaryCopy,
    source: BackupSource,
    { maxPauseMs, warn }: BackupRequest,
    usable: AbortSignal,
  ): Promise<string | undefined> {
    const warnings: string[] = [];
    try {
      await copy.create(usable, (warning) => warnings.push(warning));
      await this.#deps.pausedUsers.runPaused(source.isUser, maxPauseMs, usable, (within) =>
        copy.finish(within),
      );
    } catch (error) {
      usable.throwIfAborted();
      const isOfCopy =
        isShoalError(error, 'resource-exhausted') ||
        isShoalError(error, 'internal') ||
        (error as NodeJS.ErrnoException).syscall !== undefined;
      if (isOfCopy) return messageOf(error);
      throw error;
    }
    await source.confirm?.();
    for (const warning of warnings) warn(warning);
    return undefined;
  }

  #pack(path: string, signal: AbortSignal, warn: OnWarning): AsyncGenerator<Uint8Array> {
    return failIfStalled(this.#deps.clock, this.#deps.archives.pack(path, signal, warn), signal);
  }
}
