import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { KeyedLock } from '../../../../shared/async/keyed-lock.ts';
import { type Clock, sleep, sleepOrAbort } from '../../../../shared/clock.ts';
import { ClockSteps } from '../../../../shared/clock-steps.ts';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { LocalVolumeUse } from '../../../../shared/gen/shoal/v1/objects.ts';
import { createDirectory, removeDurably } from '../../../../shared/io/disk-sync.ts';
import { TASK_ID_LABEL } from '../../../../shared/labels/names.ts';
import type { Log } from '../../../../shared/log.ts';
import { isAnonymousVolumeName } from '../../../../shared/model/volume/derived-volumes.ts';
import { setAsideName, unmergedName } from '../../../../shared/model/volume/volume-name.ts';
import type { SwapResult, VolumeFacts } from '../../../../shared/volumes/copy-protocol.ts';
import type { FileTool } from '../../../host/file-tool/io/file-tool.ts';
import { awaitsNextRun } from '../../runtime/run-record.ts';
import type { Container } from '../../runtime/types.ts';
import {
  CONVERTED,
  chooseCopy,
  type FoundCopies,
  isOutdated,
  outdatedText,
} from '../copy-choice.ts';
import type { SlotVolume, Volume, Volumes } from '../types.ts';
import {
  hasOnlyMovedData,
  isPlainDirectory,
  type LocalVolumes,
  writeMetadata,
} from './local-volumes.ts';
import { type CopyKey, StagedCopies } from './staged-copies.ts';
import { isEmptyDirectory } from './unwritten-volumes.ts';

/** The free space of the volumes' disk, and the amounts that a copy must leave free. */
export type CopySpace = Readonly<{ freeBytes: number; keptBytes: number; keptInodes: number }>;

export type VolumeCopiesDeps = Readonly<{
  /** The directory that contains this host's local volumes. */
  directory: string;
  volumes: LocalVolumes;
  tool: FileTool;
  containers(): Promise<readonly Container[]>;
  space(): CopySpace;
  /** Reports whether a volume holds no data that a task has written. If omitted, all volumes hold data. */
  isUnwritten?(volume: Volume): Promise<boolean>;
  /** Reports whether a container that is being created is about to mount a volume. */
  isClaimed?(name: string): boolean;
  clock: Clock;
  log: Log;
}>;

/** Fills the staging directory at `path`. After a final pass, it returns the labels of the volume. */
export type Transfer = (path: string, signal: AbortSignal) => Promise<Volume['labels'] | undefined>;

/** A file that changed less than this long before a pass is read again in the next. It is the kernel's I/O timeout. */
export const SETTLE_MS = 30_000;
/** A container whose creation takes longer than this is usually still waiting for its image. */
const CLAIM_WAIT_MS = 10_000;
const CLAIM_POLL_MS = 50;
const ABANDONED_AFTER_MS = 24 * 3_600_000;
const SWEEP_INTERVAL_MS = 3_600_000;

/** Tracks which copy of a volume's data this host has, and switches between copies without losing any. */
export class VolumeCopies {
  readonly #deps: VolumeCopiesDeps;
  readonly #staged: StagedCopies;
  readonly #steps: ClockSteps;
  /** Serializes renames and changes of marks, by volume name. No lock is held while files are copied. */
  readonly #locks = new KeyedLock();
  /** The newest pass or removal of each staging directory. */
  readonly #writers = new Map<
    string,
    Readonly<{ stop: AbortController; ended: Promise<unknown> }>
  >();

  constructor(deps: VolumeCopiesDeps) {
    this.#deps = deps;
    this.#steps = new ClockSteps(deps.clock);
    this.#staged = new StagedCopies(deps.directory, deps.tool);
  }

  /** Makes the copy that a task expects the volume with its name, and returns the volume. */
  use(
    use: Omit<LocalVolumeUse, 'leftOn'>,
    wanted: Parameters<Volumes['ensure']>[1],
  ): Promise<Volume> {
    const { volumes } = this.#deps;
    const { name, copyId } = use;
    return this.#locks.run(name, async () => {
      const found = await this.#find(use);
      const choice = chooseCopy(use, found);
      if (choice.kind === 'refuse') throw new ShoalError('failed-precondition', choice.why);
      if (choice.kind === 'staged') await this.#placeStaged(use);
      else if (choice.kind !== 'present') await this.#setAside(name);
      if (choice.kind === 'set-aside') await volumes.bringBack(choice.volume);
      const volume = await volumes.ensure(name, wanted);
      const isMarked = volume.copyId === copyId && !isOutdated(volume);
      if (isMarked || !isPlainDirectory(volume)) return volume;
      return volumes.mark(volume, { copyId, movedTo: undefined, setAsideFrom: undefined });
    });
  }

  /**
   * Returns why an existing container must not be started again with a volume, or undefined if it can be. `use` is the task's
   * record of the volume, if it has one. Unlike `use()`, this changes nothing, because the task's assignment can be stale.
   */
  restartProblem(name: string, use?: Pick<LocalVolumeUse, 'copyId'>): Promise<string | undefined> {
    return this.#locks.run(name, async () => {
      const present = await this.#deps.volumes.recorded(name);
      if (present === undefined) return `volume ${name} was removed or set aside`;
      const { movedTo, copyId = use?.copyId } = present;
      if (movedTo !== undefined && (use !== undefined || (await hasOnlyMovedData(present))))
        return outdatedText(name, movedTo);
      if (use === undefined || copyId === use.copyId) return undefined;
      return `volume ${name} was replaced by another copy`;
    });
  }

  /** Sets the source of a move aside for a task that has no record of it, unless it has been written since. */
  setAsideIfOutdated(name: string): Promise<void> {
    return this.#locks.run(name, async () => {
      const present = await this.#deps.volumes.recorded(name);
      if (present !== undefined && (await hasOnlyMovedData(present))) await this.#setAside(name);
    });
  }

  /**
   * Gives a task's anonymous volume the name of its slot. If a volume with that name is in use or has recorded data, this
   * one stays anonymous while `isInUse`. Returns undefined if it stays anonymous. Of two written volumes, the one without the
   * slot's name becomes `NAME-unmerged-TIME`. It is not marked as outdated, because no other volume has its files.
   */
  async keepForSlot(
    volume: Volume,
    wanted: SlotVolume,
    isInUse: boolean,
  ): Promise<Volume | undefined> {
    const { volumes, isUnwritten, isClaimed, clock } = this.#deps;
    const { name } = wanted;
    // The creation of a container fails if its volume is replaced while it gets the image's files.
    const untilMs = clock.monotonicMs() + CLAIM_WAIT_MS;
    while (isClaimed?.(name) && clock.monotonicMs() < untilMs) await sleep(clock, CLAIM_POLL_MS);
    return this.#locks.run(name, async () => {
      const present = await volumes.recorded(name);
      const users = await this.usersOf(name);
      // The next task can be in preparation, and its volume is not known to be unwritten while it gets the image's files.
      const isNew = ({ createdAtMs, origin, wasMoved }: Volume) =>
        createdAtMs >= volume.createdAtMs &&
        !origin &&
        !wasMoved &&
        users.every(({ state }) => state.status === 'created');
      const isIdle = !users.some(isRunning);
      const hasData =
        present !== undefined &&
        !(isOutdated(present) || isNew(present) || (isIdle && (await isUnwritten?.(present))));
      const givesWay = !hasData || (isInUse && present.copyId === undefined);
      const otherName = () => this.#asideName(name, unmergedName);
      if (present === undefined || (isIdle && givesWay)) {
        // A task that is prepared with an unwritten copy gets this volume instead.
        const copyId = present && !isOutdated(present) ? present.copyId : undefined;
        if (present && copyId) await volumes.mark(present, { copyId: undefined });
        const newName = hasData ? otherName() : undefined;
        await this.#setAside(name, newName);
        const renamed = newName && (await volumes.recorded(newName));
        if (renamed) await volumes.mark(renamed, { setAsideFrom: undefined });
        return volumes.giveName(volume, { ...wanted, copyId });
      }
      return isInUse ? undefined : volumes.giveName(volume, { ...wanted, name: otherName() });
    });
  }

  /** Puts a finished staged copy in place. Does nothing if there is none. */
  activate(key: CopyKey): Promise<void> {
    return this.#locks.run(key.name, async () => {
      if ((await this.#staged.stateOf(key)) === 'finished') await this.#placeStaged(key);
    });
  }

  /** Makes another volume the copy with this id, so that `swap` finds it. */
  adopt(key: CopyKey, from: string): Promise<void> {
    const { volumes } = this.#deps;
    return this.#locks.run(key.name, async () => {
      if ((await this.#withId(key)) !== undefined) return;
      const volume = await volumes.recorded(from);
      if (volume === undefined || !isPlainDirectory(volume))
        throw new ShoalError('not-found', `the node has no local volume ${from}`);
      const users = (await this.usersOf(from)).filter(isRunning).map(({ config }) => config.name);
      if (users.length > 0)
        throw new ShoalError(
          'failed-precondition',
          `volume ${from} is in use by ${users.join(', ')}: stop these containers first`,
        );
      await volumes.mark(volume, {
        copyId: key.copyId,
        setAsideFrom: key.name,
        movedTo: undefined,
      });
    });
  }

  /** Puts a staged or adopted copy in place, and renames the present volume to `newName` unless it is empty. */
  swap(key: CopyKey, newName: string): Promise<SwapResult> {
    const { volumes } = this.#deps;
    return this.#locks.run(key.name, async () => {
      const { present, staged, setAside } = await this.#find(key);
      if (present?.copyId !== key.copyId) {
        if (staged !== 'finished' && setAside === undefined) return 'missing';
        await this.#setAside(key.name, newName);
        if (setAside === undefined) await this.#placeStaged(key);
        else await volumes.bringBack(setAside);
      }
      return (await volumes.recorded(newName)) === undefined ? 'was-empty' : 'replaced';
    });
  }

  /** Renames a volume whose name a replicated volume takes, unless it is empty. No task gets it by its copy id again. */
  setAsideConverted(name: string, newName: string): Promise<SwapResult> {
    const { volumes } = this.#deps;
    return this.#locks.run(name, async () => {
      const present = await volumes.recorded(name);
      if (present !== undefined) await volumes.mark(present, { movedTo: CONVERTED });
      await this.#setAside(name, newName);
      return (await volumes.recorded(newName)) === undefined ? 'was-empty' : 'replaced';
    });
  }

  /** Marks the copy with this id, or a volume without an id, as outdated. An empty id matches only the latter. */
  retire({ name, copyId }: CopyKey, movedTo: string): Promise<void> {
    const { volumes } = this.#deps;
    return this.#locks.run(name, async () => {
      const present = await volumes.recorded(name);
      const volume =
        (await this.#withId({ name, copyId })) ??
        (present?.copyId === undefined ? present : undefined);
      if (volume !== undefined && isPlainDirectory(volume))
        await volumes.mark(volume, { copyId: copyId || undefined, movedTo });
    });
  }

  /**
   * Runs one pass into a staged copy. It cancels an earlier pass for the same copy, and waits until that has ended. A copy
   * that `isNew` receives the files of the image that first mounts it.
   */
  stage(key: CopyKey, transfer: Transfer, signal: AbortSignal, isNew = false): Promise<void> {
    const staged = this.#staged;
    return this.#asOnlyWriter(key, async (superseded) => {
      const active = AbortSignal.any([signal, superseded]);
      await this.#locks.run(key.name, async () => {
        active.throwIfAborted();
        if ((await this.#withId(key)) !== undefined)
          throw new ShoalError(
            'already-exists',
            `this copy of volume ${key.name} is already in use`,
          );
        await createDirectory(this.#deps.directory);
        await staged.begin(key);
      });
      const labels = await transfer(staged.pathOf(key), active).catch(async (error: unknown) => {
        // A copy that does not fit would otherwise keep the disk at its limit.
        if (isShoalError(error, 'resource-exhausted')) await staged.remove(key);
        throw error;
      });
      if (labels === undefined) return;
      active.throwIfAborted();
      const createdAtMs = this.#deps.clock.now();
      const volume = { driver: 'local', labels, options: {}, createdAtMs, anonymous: false };
      await writeMetadata(staged.homeOf(key), { ...volume, ...key, wasMoved: !isNew });
    });
  }

  /** Removes a staged copy, finished or not. */
  discard(key: CopyKey): Promise<void> {
    return this.#asOnlyWriter(key, async () => {
      await this.#locks.run(key.name, () => this.#staged.unfinish(key));
      await this.#staged.remove(key);
    });
  }

  /** Removes an anonymous volume of a stack, or the volume of an image, if it is empty and no container mounts it. */
  collect(name: string): Promise<void> {
    return this.#removeIf(name, async (volume) => {
      return (await this.usersOf(name)).length === 0 && (await isEmptyAnonymous(volume));
    });
  }

  /**
   * Deletes a volume with its data. A volume that was created at another time is a different one, and stays. Throws if a
   * container uses the volume or can be started with it.
   */
  delete(name: string, createdAtMs: number): Promise<void> {
    const { volumes, isClaimed, log } = this.#deps;
    return this.#locks.run(name, async () => {
      const volume = await volumes.recorded(name);
      if (volume === undefined || !isPlainDirectory(volume)) return;
      if (Math.floor(volume.createdAtMs) !== createdAtMs) return;
      const users = (await this.usersOf(name)).filter((one) => !isFinishedTask(one));
      if (users.some(({ config }) => config.standalone !== undefined))
        throw new ShoalError(
          'failed-precondition',
          `a standalone container uses it: on that node, find the container with "docker ps -a --filter volume=${name}", and remove it`,
        );
      if (users.length > 0 || isClaimed?.(name))
        throw new ShoalError('failed-precondition', 'a task that uses it has not stopped yet');
      await volumes.remove(name, { force: true, users: [] });
      log.info('deleted a volume of a removed stack', { volume: name });
    });
  }

  /** Removes abandoned staged copies periodically, until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#deps;
    while (!signal.aborted) {
      await this.sweep().catch((error: unknown) => {
        log.warn('cannot remove abandoned copies of volumes', { error: messageOf(error) });
      });
      await sleepOrAbort(clock, SWEEP_INTERVAL_MS, signal);
    }
  }

  /**
   * Removes the outdated copies that hold no data, and the unfinished copies that no pass has touched for a day. A finished
   * one can be the only current data.
   */
  async sweep(): Promise<void> {
    const { volumes, isUnwritten } = this.#deps;
    const isObsolete = async (volume: Volume) =>
      isOutdated(volume) && ((await isUnwritten?.(volume)) || (await isEmptyAnonymous(volume)));
    for (const { name } of (await volumes.listRecorded()).filter(isOutdated))
      await this.#removeIf(name, isObsolete);
    const staged = this.#staged;
    for (const key of await staged.list()) {
      if (this.#writers.has(staged.pathOf(key))) continue;
      await this.#asOnlyWriter(key, async () => {
        const changedAtMs = this.#steps.adjust((await staged.changedAtMs(key)) ?? 0);
        const ageMs = this.#deps.clock.now() - changedAtMs;
        if (ageMs > ABANDONED_AFTER_MS && (await staged.stateOf(key)) !== 'finished')
          await staged.remove(key);
      });
    }
  }

  async facts(name: string, signal: AbortSignal): Promise<VolumeFacts> {
    const { volumes, tool, space } = this.#deps;
    const volume = await volumes.recorded(name);
    const isPlain = volume === undefined || isPlainDirectory(volume);
    const path = isPlain ? volume?.mountpoint : undefined;
    const isEmpty = path === undefined || (await isEmptyDirectory(path));
    const usedBytes = isEmpty ? 0 : Number(await tool.read(['usage', path], signal));
    const { freeBytes, keptBytes } = space();
    return {
      isPresent: volume !== undefined,
      isPlain,
      copyId: volume?.copyId ?? '',
      movedTo: volume?.movedTo ?? '',
      isEmpty: isPlain && isEmpty,
      ...(volume && (await this.#deps.isUnwritten?.(volume)) && { isUnwritten: true }),
      usedBytes,
      freeBytes: Math.max(0, freeBytes - keptBytes),
      runningContainers: (await this.usersOf(name)).filter(isRunning).map(({ config }) => ({
        name: config.name,
        taskId: config.standalone === undefined ? (config.labels[TASK_ID_LABEL] ?? '') : '',
      })),
    };
  }

  space(): CopySpace {
    return this.#deps.space();
  }

  /** Returns the containers that mount a volume, whatever their state. */
  async usersOf(name: string): Promise<Container[]> {
    return (await this.#deps.containers()).filter((one) => mountsLocalVolume(one, name));
  }

  /** Removes a volume that meets a condition, unless a container uses it or can be started with it. */
  #removeIf(name: string, condition: (volume: Volume) => Promise<boolean>): Promise<void> {
    const { volumes, isClaimed, log } = this.#deps;
    return this.#locks.run(name, async () => {
      const volume = await volumes.recorded(name);
      if (volume === undefined || !isPlainDirectory(volume) || isClaimed?.(name)) return;
      if (!(await this.usersOf(name)).every(isFinishedTask) || !(await condition(volume))) return;
      await volumes.remove(name, { force: true, users: [] });
      log.info('removed an unused volume that holds no data', { volume: name });
    });
  }

  async #find(key: CopyKey): Promise<FoundCopies> {
    const staged = await this.#staged.stateOf(key);
    const present = await this.#deps.volumes.recorded(key.name);
    const setAside = present?.copyId === key.copyId ? undefined : await this.#withId(key);
    return { present, setAside, staged };
  }

  /** Returns the volume that is this copy, in place or set aside. */
  async #withId({ name, copyId }: CopyKey): Promise<Volume | undefined> {
    return (await this.#deps.volumes.listRecorded()).find(
      (volume) => volume.copyId === copyId && (volume.setAsideFrom ?? volume.name) === name,
    );
  }

  async #placeStaged(key: CopyKey): Promise<void> {
    await this.#setAside(key.name);
    await this.#deps.volumes.moveIn(this.#staged.homeOf(key), key.name);
    await removeDurably(this.#staged.pathOf(key));
  }

  /** Frees a volume's name. Stopped containers refer to the name, so they get the volume that has it next. */
  async #setAside(name: string, wanted?: string): Promise<void> {
    const { volumes, directory, log } = this.#deps;
    if (!existsSync(join(directory, name))) return;
    // A directory that has lost its metadata can still contain data, so it becomes a volume again.
    const volume = await volumes.ensure(name);
    const refuse = (why: string) =>
      new ShoalError('failed-precondition', `cannot replace volume ${name} on this node: ${why}`);
    if (!isPlainDirectory(volume))
      throw refuse('it is backed by a device or a plugin: remove it first');
    const running = (await this.usersOf(name)).filter(isRunning).map(({ config }) => config.name);
    if (running.length > 0)
      throw refuse(`it is in use by ${running.join(', ')}: stop these containers first`);
    if (await isEmptyDirectory(volume.mountpoint))
      return volumes.remove(name, { force: true, users: [] });
    const isFree = wanted !== undefined && !existsSync(join(directory, wanted));
    const newName = isFree ? wanted : this.#asideName(name);
    // The renaming changes the metadata, whose time shows whether the source of a move was written afterwards.
    const isWritten = volume.movedTo !== undefined && !(await hasOnlyMovedData(volume));
    const marks = isWritten ? { movedTo: undefined, copyId: undefined } : {};
    await volumes.setAside({ ...volume, ...marks }, newName);
    log.info('renamed an outdated volume', { volume: name, newName });
  }

  #asideName(name: string, nameOf = setAsideName): string {
    const { directory, clock } = this.#deps;
    const nowMs = clock.now();
    let attempt = 1;
    while (existsSync(join(directory, nameOf(name, nowMs, attempt)))) attempt++;
    return nameOf(name, nowMs, attempt);
  }

  async #asOnlyWriter(
    key: CopyKey,
    work: (superseded: AbortSignal) => Promise<void>,
  ): Promise<void> {
    const path = this.#staged.pathOf(key);
    const earlier = this.#writers.get(path);
    earlier?.stop.abort(new ShoalError('cancelled', 'a newer request replaced this copy'));
    const stop = new AbortController();
    const ended = Promise.allSettled([earlier?.ended]).then(() => work(stop.signal));
    this.#writers.set(path, { stop, ended });
    try {
      await ended;
    } finally {
      if (this.#writers.get(path)?.stop === stop) this.#writers.delete(path);
    }
  }
}

async function isEmptyAnonymous({ name, setAsideFrom = name, mountpoint }: Volume) {
  return isAnonymousVolumeName(setAsideFrom) && (await isEmptyDirectory(mountpoint));
}

function isFinishedTask({ config, state }: Container): boolean {
  if (awaitsNextRun({ config, state })) return false;
  return config.standalone === undefined && ['exited', 'dead'].includes(state.status);
}

export function isRunning({ state }: Container): boolean {
  return state.status === 'running' || state.status === 'paused';
}

export function mountsLocalVolume({ config }: Container, name: string): boolean {
  return config.mounts.some(
    (mount) => mount.type === 'volume' && mount.name === name && !mount.clusterVolume,
  );
}
