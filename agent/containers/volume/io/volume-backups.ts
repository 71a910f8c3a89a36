import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { isShoalError, messageOf } from '../../../../shared/errors.ts';
import { newHexId } from '../../../../shared/ids.ts';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Random } from '../../../../shared/random.ts';
import type { Container } from '../../runtime/types.ts';
import type { BackupReceiver } from '../backup-receiver.ts';
import { failIfStalled } from '../stalled.ts';
import type { LocalPassDeps } from './local-pass.ts';
import type { PausedUsers } from './paused-users.ts';
import { TemporaryCopy } from './temporary-copy.ts';
import type { VolumeArchives } from './volume-archives.ts';
import { isRunning, mountsLocalVolume } from './volume-copies.ts';

export type VolumeBackupsDeps = LocalPassDeps &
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
  warn(warning: string, source: BackupSource): void;
  signal: AbortSignal;
}>;

/** Separates the archives of several volumes. Compare it by identity. */
export const NEXT_ARCHIVE: Uint8Array = new Uint8Array();

/** A volume, which is read from `copy` if it has one. */
type Part = Readonly<{ source: BackupSource; copy?: TemporaryCopy }>;
type Copied = Required<Part> & Readonly<{ name: string }>;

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

  /**
   * Yields a tar archive of each volume, with `NEXT_ARCHIVE` between them. With a pause, all archives have the same point
   * in time, which is fixed before the first chunk.
   */
  async *read(sources: readonly BackupSource[], asked: BackupRequest): AsyncGenerator<Uint8Array> {
    const { pausedUsers, containers } = this.#deps;
    const { maxPauseMs, receiver, warn } = asked;
    const request = { ...asked, signal: AbortSignal.any([asked.signal, receiver.gone]) };
    const usable = AbortSignal.any([request.signal, ...sources.flatMap((one) => one.signal ?? [])]);
    const confirm = async () => {
      for (const source of sources) await source.confirm?.();
      usable.throwIfAborted();
    };
    const parts = sources.map((source) => ({ source }));
    if (maxPauseMs === 0) yield* this.#pack(parts, usable, warn, confirm);
    else {
      const isUser = isUserOf(sources);
      if ((await containers()).some((one) => isUser(one) && isRunning(one))) {
        const problem = yield* this.#readFromCopies(sources, request, usable);
        if (problem === undefined) return;
        for (const source of sources)
          warn(`the containers were paused for the whole transfer, because ${problem}`, source);
      }
      yield* pausedUsers.whilePaused(isUser, maxPauseMs, usable, (within, hasPaused, isIntact) => {
        const tar = this.#pack(parts, within, warn, () => isIntact().then(confirm));
        return hasPaused ? receiver.watch(tar, 'pausedMs') : tar;
      });
    }
    await confirm();
  }

  /** Removes the temporary copies that an exit of the daemon or a failed removal left behind. */
  async sweep(): Promise<void> {
    const { directory, tool } = this.#deps;
    for (const name of await readdir(directory).catch(ifNotFound<string[]>([]))) {
      if (name.startsWith(COPY_PREFIX) && !this.#active.has(name))
        await tool.read(['sync-discard', directory, name], new AbortController().signal);
    }
  }

  /** Yields the archives of temporary copies. If there can be no copies, it yields nothing and returns the reason. */
  async *#readFromCopies(
    sources: readonly BackupSource[],
    request: BackupRequest,
    usable: AbortSignal,
  ): AsyncGenerator<Uint8Array, string | undefined> {
    const { directory, random, log } = this.#deps;
    const { receiver, warn, signal } = request;
    const onRemovalError = (error: unknown) =>
      log.warn('cannot remove the temporary copy of a volume', { error: messageOf(error) });
    await this.sweep().catch(onRemovalError);
    if (!(await this.#fit(sources, usable)))
      return "the node's disk has no space for a temporary copy";
    const copies = sources.map((source): Copied => {
      const name = `${COPY_PREFIX}${newHexId(random).slice(0, 16)}`;
      return {
        source,
        name,
        copy: new TemporaryCopy(this.#deps, source.path, join(directory, name)),
      };
    });
    const remove = () => Promise.all(copies.map(({ copy }) => copy.remove().catch(onRemovalError)));
    for (const { name } of copies) this.#active.add(name);
    try {
      const problem = await this.#fill(copies, request, usable);
      if (problem !== undefined) return `the temporary copy failed: ${problem}`;
      // A receiver that is gone does not resume this generator.
      signal.addEventListener('abort', remove);
      yield* receiver.watch(this.#pack(copies, signal, warn), 'copiedMs');
      return undefined;
    } finally {
      signal.removeEventListener('abort', remove);
      await remove();
      for (const { name } of copies) this.#active.delete(name);
    }
  }

  async #fit(sources: readonly BackupSource[], signal: AbortSignal): Promise<boolean> {
    const { tool, clock, space } = this.#deps;
    let usedBytes = 0;
    for (const { path } of sources) {
      let usage = '';
      const { output } = tool.start(['usage', path], signal);
      for await (const chunk of failIfStalled(clock, output, signal)) usage += Buffer.from(chunk);
      usedBytes += Number(usage);
    }
    const { freeBytes, keptBytes } = space();
    return usedBytes < (freeBytes - keptBytes) * MAX_SPACE_RATIO;
  }

  /** Runs both passes. Returns the error message of a failure that reading the volumes directly can avoid. */
  async #fill(
    copies: readonly Copied[],
    { maxPauseMs, warn }: BackupRequest,
    usable: AbortSignal,
  ): Promise<string | undefined> {
    const sources = copies.map(({ source }) => source);
    const warnings: Parameters<BackupRequest['warn']>[] = [];
    try {
      for (const { source, copy } of copies)
        await copy.create(usable, (warning) => warnings.push([warning, source]));
      await this.#deps.pausedUsers.runPaused(
        isUserOf(sources),
        maxPauseMs,
        usable,
        async (within) => {
          for (const { copy } of copies) await copy.finish(within);
        },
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
    for (const source of sources) await source.confirm?.();
    for (const warning of warnings) warn(...warning);
    return undefined;
  }

  /** The receiver stores an archive when the next one begins, so `confirm` runs before each separator. */
  async *#pack(
    parts: readonly Part[],
    signal: AbortSignal,
    warn: BackupRequest['warn'],
    confirm?: () => Promise<void>,
  ): AsyncGenerator<Uint8Array> {
    const { clock, archives } = this.#deps;
    for (const [index, { source, copy }] of parts.entries()) {
      if (index > 0) {
        await confirm?.();
        yield NEXT_ARCHIVE;
      }
      const tar = archives.pack((copy ?? source).path, signal, (warning) => warn(warning, source));
      yield* failIfStalled(clock, tar, signal);
    }
  }
}

function isUserOf(sources: readonly BackupSource[]): (container: Container) => boolean {
  return (container) => sources.some((source) => source.isUser(container));
}
