import { doubledMs } from '../../../../shared/async/backoff.ts';
import { Limiter } from '../../../../shared/async/limiter.ts';
import type { Clock, Timer } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { requireTreeResponding } from '../../../../shared/io/user-paths.ts';
import type { Log } from '../../../../shared/log.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { isWithin } from '../../../../shared/model/volume/bind-paths.ts';
import { isBindVolumeName } from '../../../../shared/model/volume/derived-volumes.ts';
import { hasChanged, type Search } from '../../shipped/io/tree-changes.ts';
import { KnownFiles } from '../../shipped/known-files.ts';
import { BYTECODE } from '../../shipped/merge.ts';
import { isDisposable, isScratchMount, type TaskMount } from '../task-mounts.ts';
import type { Volume } from '../types.ts';
import { type Baseline, baselineOfBind, baselineOfImage } from './baseline.ts';
import type { DirectoryWatches, TreeWatch } from './directory-watches.ts';
import type { WriteRecord } from './write-records.ts';

/** A volume whose state is `unknown` counts as data, but is not reported as written. */
export type WriteState = 'unwritten' | 'written' | 'unknown';

type Deps = Readonly<{
  /** Called when `state` or `record` can have changed. */
  onChange(): void;
  clock: Clock;
  log: Log;
}>;

/** The delay between an event and the check of its file. A file that exists only this long, as for `sed -i`, is no data. */
export const EVENT_DELAY_MS = 200;
/** With more changed paths than this, the whole volume is searched. */
const MAX_CHANGED_PATHS = 1_000;
/** inotify does not report writes to mapped files, so searches repeat. The pause is a multiple of the last search's duration. */
const SEARCH_PAUSE = { factor: 200, minMs: 30_000, maxMs: 600_000 };
const RETRY = { firstMs: 500, lastMs: SEARCH_PAUSE.maxMs };
const MAX_MOUNTS = 32;

/** Determines whether tasks have written to one volume. While it is watched, it checks each file that changes. */
export class VolumeCheck {
  volume: Volume;
  /** When the container of an unnamed volume has started. */
  startedAtMs: number | undefined;
  readonly #deps: Deps;
  readonly #files: KnownFiles;
  readonly #searches = new Limiter(1);
  readonly #changedPaths = new Set<string>();
  #record: WriteRecord;
  #state: WriteState;
  #baseline: Baseline | undefined;
  #watch: TreeWatch | undefined;
  #lacksWatches = false;
  #queuedSearch: Promise<boolean> | undefined;
  #searchTimer: Timer | undefined;
  #eventTimer: Timer | undefined;
  #failures = 0;

  constructor(volume: Volume, record: WriteRecord | undefined, deps: Deps) {
    this.volume = volume;
    this.#deps = deps;
    this.#files = new KnownFiles(deps.clock);
    this.#record = record ?? { mounts: [] };
    this.#state = record?.writtenAt === undefined ? 'unknown' : 'written';
  }

  /** The state is `unwritten` only if a write would be noticed. */
  get state(): WriteState {
    return this.#state === 'unwritten' && this.#lacksWatches ? 'unknown' : this.#state;
  }

  /** True if the volume is watched and unwritten, and no change waits for its check. */
  get isQuiet(): boolean {
    const isBusy = this.#eventTimer || this.#queuedSearch || this.#searches.busy;
    return this.#watch !== undefined && this.state === 'unwritten' && !isBusy;
  }

  get record(): WriteRecord {
    return this.#record;
  }

  /** False if the volume replaces the bind of a single file. */
  get isDirectory(): boolean {
    return this.#baseline?.isDirectory(this.#baseline.top) ?? true;
  }

  /** Records how tasks mount the volume. A new mount can turn ignored files into data, so it starts a search. */
  addMounts(mounts: readonly TaskMount[]): void {
    const all = [...this.#record.mounts];
    for (const mount of mounts) if (!all.some((one) => sameValue(one, mount))) all.push(mount);
    if (all.length === this.#record.mounts.length) return;
    // The present mounts are all kept, or each call would find new ones.
    const earlier = all.filter((one) => !mounts.some((mount) => sameValue(one, mount)));
    const dropped = new Set(earlier.slice(0, -MAX_MOUNTS));
    this.#record = { ...this.#record, mounts: all.filter((one) => !dropped.has(one)) };
    this.#deps.onChange();
    if (this.#watch) void this.search();
  }

  /** Keeps the state current until `unwatch` is called. */
  watch(watches: DirectoryWatches): void {
    if (this.#watch) return;
    this.#watch = watches.tree((path) => this.#onEvent(path));
    void this.search();
  }

  unwatch(): void {
    this.#watch?.clear();
    this.#watch = undefined;
    this.#searchTimer?.cancel();
    this.#eventTimer?.cancel();
    this.#eventTimer = undefined;
  }

  /** Stops claiming that the volume is unwritten, until a search ends. */
  distrust(): void {
    if (this.#state === 'unwritten') this.#setState('unknown');
  }

  /** Searches the whole volume, and reports whether it is unwritten. The search starts after this call, and never rejects. */
  search(): Promise<boolean> {
    this.#queuedSearch ??= Promise.resolve().then(() =>
      this.#searches.run(() => {
        this.#queuedSearch = undefined;
        return this.#searchAndSchedule();
      }),
    );
    return this.#queuedSearch;
  }

  async #searchAndSchedule(): Promise<boolean> {
    const { clock, log } = this.#deps;
    const startMs = clock.monotonicMs();
    const found = await this.#search().catch((error: unknown): WriteState => {
      log.debug('cannot check a volume', { volume: this.volume.name, error: messageOf(error) });
      return 'unknown';
    });
    // The mark stays while the shipped files are replaced, and it can have been set during the search.
    const { writtenAt } = this.#record;
    const isMarked =
      writtenAt !== undefined && (found !== 'unwritten' || writtenAt === this.#baseline?.version);
    if (!isMarked && writtenAt !== undefined) this.#record = { mounts: this.#record.mounts };
    const state = isMarked ? 'written' : found;
    this.#setState(state);
    this.#failures = found === 'unknown' ? this.#failures + 1 : 0;
    this.#searchTimer?.cancel();
    if (this.#watch && state !== 'written') {
      const { factor, minMs, maxMs } = SEARCH_PAUSE;
      const idleMs = Math.min(maxMs, Math.max(minMs, (clock.monotonicMs() - startMs) * factor));
      const pauseMs = found === 'unknown' ? doubledMs(this.#failures, RETRY) : idleMs;
      this.#searchTimer = clock.after(pauseMs, () => void this.search());
    }
    return state === 'unwritten';
  }

  async #search(): Promise<WriteState> {
    const { volume } = this;
    await requireTreeResponding(volume.mountpoint);
    let baseline = this.#baseline;
    if (!(await baseline?.isCurrent()))
      baseline = await (isBindVolumeName(volume.setAsideFrom ?? volume.name)
        ? baselineOfBind(volume, this.#files)
        : baselineOfImage(volume, () => this.startedAtMs));
    this.#baseline = baseline;
    if (baseline === undefined) return 'unknown';
    if (this.#record.writtenAt === baseline.version) return 'written';
    // A volume with an origin has got its name because it was written.
    if (volume.origin || this.#startsAsData(baseline)) return this.#markWritten(baseline);
    const search = this.#searchOf(baseline);
    if (await hasChanged(search)) return this.#markWritten(baseline);
    this.#lacksWatches = search.lacksWatches;
    return search.isUncertain ? 'unknown' : 'unwritten';
  }

  #startsAsData({ top, isDirectory, startsAsData }: Baseline): boolean {
    // A source inside another source is part of the same volume, and can be the one that was missing.
    return (
      startsAsData(top) ||
      this.#record.mounts.some(
        (mount) =>
          (mount.database === 'directory' && isDirectory(mount.subpath)) ||
          (!isScratchMount(mount) && startsAsData(mount.subpath || top)),
      )
    );
  }

  #searchOf({ original, top }: Baseline): Search & { isUncertain: boolean; lacksWatches: boolean } {
    const { mounts } = this.#record;
    const search = {
      root: this.volume.mountpoint,
      original,
      isUncertain: false,
      lacksWatches: false,
      isIgnored(path: string, isDirectory: boolean): boolean {
        if (top !== '' && !isWithin(top, path)) return true;
        const isIgnored = isDisposable(mounts, top, path, isDirectory);
        // Until a task has mounted the volume here, a directory such as `tmp` can be the source of another bind.
        search.isUncertain ||= isIgnored && mounts.length === 0 && !BYTECODE.test(path);
        return isIgnored;
      },
      onDirectory: (path: string, opened: string) => {
        try {
          if (!search.lacksWatches) this.#watch?.add(path, opened);
        } catch (error) {
          search.lacksWatches = true;
          this.#dropWatches(error);
        }
      },
      onMissing: (path: string) => this.#watch?.remove(path),
    };
    return search;
  }

  #dropWatches(error: unknown): void {
    if (!this.#lacksWatches)
      this.#deps.log.warn(
        'cannot watch a volume for writes, so it counts as data: increase the sysctl fs.inotify.max_user_watches',
        { volume: this.volume.name, error: messageOf(error) },
      );
    this.#lacksWatches = true;
    this.#watch?.clear();
    this.#deps.onChange();
  }

  /** Marks the volume, unless the difference can come from newer shipped files or from the files of an image. */
  async #markWritten(baseline: Baseline): Promise<WriteState> {
    if (!(await baseline.isCurrent())) return 'unknown';
    this.#record = { ...this.#record, writtenAt: baseline.version };
    this.#setState('written');
    return 'written';
  }

  #setState(state: WriteState): void {
    this.#state = state;
    if (state === 'written') this.#watch?.clear();
    this.#deps.onChange();
  }

  #onEvent(path: string): void {
    this.#changedPaths.add(this.#changedPaths.size < MAX_CHANGED_PATHS ? path : '');
    this.#eventTimer ??= this.#deps.clock.after(EVENT_DELAY_MS, () => void this.#checkEvents());
  }

  /** Checks the changed paths. It does not wait for a search of the whole volume, which can take seconds. */
  async #checkEvents(): Promise<void> {
    const [timer, paths] = [this.#eventTimer, [...this.#changedPaths]];
    this.#changedPaths.clear();
    if (!(await this.#checkPaths(paths).catch(() => false))) void this.search();
    if (this.#eventTimer !== timer) return;
    this.#eventTimer = undefined;
    const [next] = this.#changedPaths;
    if (next !== undefined) this.#onEvent(next);
  }

  /** Returns false if the whole volume must be searched. */
  async #checkPaths(paths: readonly string[]): Promise<boolean> {
    const baseline = this.#baseline;
    await requireTreeResponding(this.volume.mountpoint);
    if (!baseline || paths.includes('') || !(await baseline.isCurrent())) return false;
    const search = this.#searchOf(baseline);
    for (const path of paths)
      if (await hasChanged(search, path)) return (await this.#markWritten(baseline)) === 'written';
    return !search.isUncertain;
  }
}
