import { opendir } from 'node:fs/promises';
import { aborted } from '../../../../shared/async/abort.ts';
import { type Clock, sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { UnwrittenVolume } from '../../../../shared/gen/shoal/v1/objects.ts';
import { hasFiles, requireTreeResponding } from '../../../../shared/io/user-paths.ts';
import { IMAGE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import type { Log } from '../../../../shared/log.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { isBindVolumeName } from '../../../../shared/model/volume/derived-volumes.ts';
import { CONTENT_PATH } from '../../../../shared/shipped/archive.ts';
import type { Container } from '../../runtime/types.ts';
import { seededState } from '../../shipped/io/written-state.ts';
import { KnownFiles } from '../../shipped/known-files.ts';
import { isOutdated } from '../copy-choice.ts';
import type { Volume } from '../types.ts';
import { isPlainDirectory, type LocalVolumes } from './local-volumes.ts';

type Deps = Readonly<{
  volumes: Pick<LocalVolumes, 'listRecorded'>;
  containers(): Promise<readonly Container[]>;
  clock: Clock;
  log: Log;
}>;

/** `writtenAt` is the version of the shipped files with which the volume was found to hold data. */
type Seen = { files: KnownFiles; writtenAt?: string };

const MIN_PAUSE_MS = 2_000;
const MAX_PAUSE_MS = 60_000;
/** The pause after a check is this multiple of its duration, which limits the cost of large volumes. */
const PAUSE_FACTOR = 20;
const MAX_REPORTED = 512;

/**
 * Finds the volumes that hold no data although tasks can write to them. These are binds that have only their shipped files,
 * and empty volumes of images. A bind whose source was missing or empty is data from the start.
 */
export class UnwrittenVolumes {
  readonly #deps: Deps;
  readonly #seen = new Map<string, Seen>();
  #requested = new AbortController();
  #urgent = new AbortController();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Checks a volume now. A volume that cannot be read counts as written. */
  async isUnwritten(volume: Volume): Promise<boolean> {
    return (await this.#check(volume)) !== undefined;
  }

  /**
   * Requests a check, because a task may have created a volume. With `isUrgent`, the check does not wait for the end of
   * the pause, because a new volume counts as data until it is reported.
   */
  wake(isUrgent = false): void {
    this.#requested.abort();
    if (isUrgent) this.#urgent.abort();
  }

  /** Calls `report` whenever the list changes. While the list is empty, it checks only on request. */
  async follow(report: (volumes: UnwrittenVolume[]) => void, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#deps;
    let reported: UnwrittenVolume[] = [];
    const stop = () => this.wake(true);
    signal.addEventListener('abort', stop, { once: true });
    while (!signal.aborted) {
      this.#requested = new AbortController();
      this.#urgent = new AbortController();
      const startMs = clock.monotonicMs();
      const found = await this.#list().catch((error: unknown) => {
        log.warn('cannot check which volumes are written', { error: messageOf(error) });
        return [];
      });
      if (!sameValue(found, reported)) report(found);
      reported = found;
      const pauseMs = (clock.monotonicMs() - startMs) * PAUSE_FACTOR;
      await sleepOrAbort(
        clock,
        Math.min(MAX_PAUSE_MS, Math.max(MIN_PAUSE_MS, pauseMs)),
        this.#urgent.signal,
      );
      if (found.length === 0) await aborted(this.#requested.signal);
    }
  }

  async #list(): Promise<UnwrittenVolume[]> {
    const volumes = await this.#deps.volumes.listRecorded();
    const keys = new Set(volumes.map(keyOf));
    for (const key of this.#seen.keys()) if (!keys.has(key)) this.#seen.delete(key);
    const found: UnwrittenVolume[] = [];
    for (const volume of volumes) {
      const unwritten = isOutdated(volume) ? undefined : await this.#check(volume);
      if (unwritten !== undefined) found.push(unwritten);
    }
    return found.sort((a, b) => (a.name < b.name ? -1 : 1)).slice(0, MAX_REPORTED);
  }

  async #check(volume: Volume): Promise<UnwrittenVolume | undefined> {
    const { name, copyId = '', setAsideFrom = name, labels, mountpoint } = volume;
    const isOfImage = labels[IMAGE_VOLUME_LABEL] !== undefined;
    const isCandidate = isOfImage || isBindVolumeName(setAsideFrom);
    if (!isCandidate || volume.damage || !isPlainDirectory(volume)) return undefined;
    try {
      await requireTreeResponding(mountpoint);
      const state = await (isOfImage ? this.#ofImage(volume) : this.#ofBind(volume));
      return state && { name, copyId, ...state };
    } catch (error) {
      this.#deps.log.debug('cannot check a volume', { volume: name, error: messageOf(error) });
      return undefined;
    }
  }

  async #ofImage(volume: Volume): Promise<Pick<UnwrittenVolume, 'isDirectory'> | undefined> {
    const seen = this.#seenOf(volume);
    if (await hasFiles(volume.mountpoint)) seen.writtenAt = '';
    return seen.writtenAt === undefined ? { isDirectory: true } : undefined;
  }

  async #ofBind(volume: Volume): Promise<Pick<UnwrittenVolume, 'isDirectory'> | undefined> {
    const seen = this.#seenOf(volume);
    const state = await seededState(volume.mountpoint, seen.files);
    if (state === undefined) return undefined;
    // A source inside another source is part of the same volume, and can be the one that was missing.
    const writable = (await this.#deps.containers())
      .flatMap(({ config }) => config.mounts)
      .flatMap((mount) =>
        mount.type === 'volume' && mount.name === volume.name && !mount.readOnly
          ? (mount.subpath ?? CONTENT_PATH)
          : [],
      );
    // The result stays, so that a task that creates and removes files does not change the report each time.
    if (state.isWritten || ![CONTENT_PATH, ...writable].every(state.hasContent))
      seen.writtenAt = state.version;
    return seen.writtenAt === state.version ? undefined : { isDirectory: state.isDirectory };
  }

  #seenOf(volume: Volume): Seen {
    const seen = this.#seen.get(keyOf(volume)) ?? { files: new KnownFiles(this.#deps.clock) };
    this.#seen.set(keyOf(volume), seen);
    return seen;
  }
}

function keyOf({ name, copyId, createdAtMs }: Volume): string {
  return `${name} ${copyId} ${createdAtMs}`;
}

export async function isEmptyDirectory(path: string): Promise<boolean> {
  const directory = await opendir(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
  });
  try {
    return !(await directory?.read());
  } finally {
    await directory?.close();
  }
}
