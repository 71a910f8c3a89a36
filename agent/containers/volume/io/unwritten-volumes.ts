import { opendir } from 'node:fs/promises';
import { aborted } from '../../../../shared/async/abort.ts';
import { within } from '../../../../shared/async/within.ts';
import { type Clock, sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { WrittenVolume } from '../../../../shared/gen/shoal/v1/objects.ts';
import { IMAGE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import type { Log } from '../../../../shared/log.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { isBindVolumeName, isKeptVolume } from '../../../../shared/model/volume/derived-volumes.ts';
import { isUnmergedName } from '../../../../shared/model/volume/volume-name.ts';
import { firstStartMs } from '../../runtime/run-record.ts';
import type { Container } from '../../runtime/types.ts';
import { writesOfContainer } from '../container-writes.ts';
import { isOutdated } from '../copy-choice.ts';
import { taskMountsOf } from '../task-mounts.ts';
import type { Volume, WriteReport, WriteTracker } from '../types.ts';
import { DirectoryWatches, kernelWatchLimits, type WatchLimits } from './directory-watches.ts';
import { isPlainDirectory, type LocalVolumes } from './local-volumes.ts';
import { VolumeCheck } from './volume-check.ts';
import { readWriteRecords, saveWriteRecords, type WriteRecord } from './write-records.ts';

type Deps = Readonly<{
  /** The file with the `WriteRecord` of each volume. */
  file: string;
  volumes: Pick<LocalVolumes, 'listRecorded' | 'recorded'>;
  containers(): Promise<readonly Container[]>;
  /** Defaults to the limits of the kernel. */
  watchLimits?: WatchLimits | undefined;
  clock: Clock;
  log: Log;
}>;

/** The pause after the volumes were listed is a multiple of that duration, which limits the cost on a host with many volumes. */
const LIST_PAUSE = { factor: 5, minMs: 100, maxMs: 2_000 };
const LIST_RETRY_MS = 10_000;
/** A volume whose last search takes longer than this is no longer reported as unwritten. */
export const SETTLE_MS = 3_000;
const MAX_REPORTED = 512;

/**
 * Finds out which of the volumes that can be unwritten hold data. These are the volumes of binds, of images, and anonymous
 * ones. Such a volume is unwritten while it has only the files of its bind or image, and files that are not data.
 */
export class UnwrittenVolumes implements WriteTracker {
  readonly #deps: Deps;
  readonly #checks = new Map<string, VolumeCheck>();
  readonly #writtenListeners = new Set<(volume: Volume) => void>();
  #records: Promise<Map<string, WriteRecord>> | undefined;
  #saving: Promise<void> = Promise.resolve();
  #following: Readonly<{ watches: DirectoryWatches; onReport(): void }> | undefined;
  #report: WriteReport = { unwritten: [], written: [] };
  #requested = new AbortController();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  get report(): WriteReport {
    return this.#report;
  }

  /**
   * Checks a volume now. A volume that cannot be read counts as written. With `trustsWatch`, a watched volume that has had no
   * event is not searched, so a recent write to a mapped file can be missed.
   */
  async isUnwritten(volume: Volume, { trustsWatch = false } = {}): Promise<boolean> {
    if (!canBeUnwritten(volume)) return false;
    const [check] = await this.#track([volume]);
    if (trustsWatch && check?.isQuiet) return true;
    return (await check?.search()) ?? false;
  }

  /** Calls `listener` whenever a volume is found to be written, also one without a name. Returns a function that unsubscribes. */
  onWritten(listener: (volume: Volume) => void): () => void {
    this.#writtenListeners.add(listener);
    return () => this.#writtenListeners.delete(listener);
  }

  /** Requests a new list of the volumes, because one was created, removed or marked. */
  wake(): void {
    this.#requested.abort();
  }

  /** Lists the volumes without searching them. Afterwards, the report has those that were found to be written earlier. */
  async load(): Promise<boolean> {
    try {
      const records = await this.#loadRecords();
      // A volume that is created meanwhile can be missing from the list.
      const [knownChecks, knownRecords] = [[...this.#checks], [...records.keys()]];
      const volumes = await this.#deps.volumes.listRecorded();
      const checks = new Set(await this.#track(volumes));
      for (const [key, check] of knownChecks) {
        if (checks.has(check)) continue;
        check.unwatch();
        this.#checks.delete(key);
      }
      const present = new Set(volumes.map(recordKey));
      const stale = knownRecords.filter((key) => !present.has(key));
      for (const key of stale) records.delete(key);
      if (stale.length > 0) this.#save(records);
      this.#updateReport();
      return true;
    } catch (error) {
      this.#deps.log.warn('cannot check which volumes are written', { error: messageOf(error) });
      return false;
    }
  }

  async follow(onReport: () => void, signal: AbortSignal): Promise<void> {
    const { clock, watchLimits = await kernelWatchLimits() } = this.#deps;
    const watches = new DirectoryWatches(watchLimits, () => {
      for (const check of this.#checks.values())
        if (check.state === 'unwritten') void check.search();
    });
    this.#following = { watches, onReport };
    signal.addEventListener('abort', () => this.wake(), { once: true });
    while (!signal.aborted) {
      this.#requested = new AbortController();
      const startMs = clock.monotonicMs();
      const isLoaded = await this.load();
      const { factor, minMs, maxMs } = LIST_PAUSE;
      const pauseMs = Math.min(maxMs, Math.max(minMs, (clock.monotonicMs() - startMs) * factor));
      await sleepOrAbort(clock, isLoaded ? pauseMs : LIST_RETRY_MS, signal);
      if (isLoaded) await aborted(this.#requested.signal);
    }
    this.#following = undefined;
    for (const check of this.#checks.values()) check.unwatch();
    await this.#saving;
  }

  async prepared(container: Container): Promise<void> {
    for (const check of await this.#checksOf([container]))
      if (check.state !== 'unwritten') void check.search();
  }

  async settle(containers: readonly Container[]): Promise<void> {
    const { clock } = this.#deps;
    const names = new Set(containers.flatMap(writtenNames));
    if (names.size === 0) return;
    const searched = new Set<VolumeCheck>();
    const search = async (check: VolumeCheck) => {
      if (check.state !== 'written') await check.search();
      searched.add(check);
    };
    await within(
      clock,
      SETTLE_MS,
      this.#checksOf(containers).then((checks) => Promise.all(checks.map(search))),
    );
    for (const check of this.#checks.values())
      if (names.has(check.volume.name) && !searched.has(check)) check.distrust();
  }

  async #checksOf(containers: readonly Container[]): Promise<VolumeCheck[]> {
    const names = [...new Set(containers.flatMap(writtenNames))];
    const volumes = await Promise.all(
      names.map((name) => this.#deps.volumes.recorded(name).catch(() => undefined)),
    );
    return this.#track(volumes.filter((volume) => volume !== undefined));
  }

  /** Returns the checks of those volumes that can be unwritten, and updates what they know about their users. */
  async #track(volumes: readonly Volume[]): Promise<VolumeCheck[]> {
    const candidates = volumes.filter(canBeUnwritten);
    if (candidates.length === 0) return [];
    const records = await this.#loadRecords();
    const containers = await this.#deps.containers();
    const mounts = taskMountsOf(containers);
    const starts = new Map(
      containers.flatMap((container) =>
        writesOfContainer(container.config).flatMap(({ name, isData }) =>
          isData ? [[name, firstStartMs(container)] as const] : [],
        ),
      ),
    );
    return candidates.flatMap((volume) => {
      const { name, anonymous } = volume;
      if (anonymous && !(mounts.has(name) && starts.has(name))) return [];
      const check = this.#checks.get(checkKey(volume)) ?? this.#addCheck(volume, records);
      check.volume = volume;
      if (anonymous) check.startedAtMs = starts.get(name) || Number.POSITIVE_INFINITY;
      check.addMounts(mounts.get(name) ?? []);
      if (this.#following && !isOutdated(volume)) check.watch(this.#following.watches);
      else check.unwatch();
      return check;
    });
  }

  #addCheck(volume: Volume, records: Map<string, WriteRecord>): VolumeCheck {
    const key = recordKey(volume);
    let wasWritten = false;
    const onChange = () => {
      // An unnamed volume is removed with its container, and each run of a job can have one.
      if (!volume.anonymous && !sameValue(check.record, records.get(key) ?? { mounts: [] }))
        this.#save(records.set(key, check.record));
      this.#updateReport();
      const isNew = !wasWritten && check.state === 'written';
      wasWritten = check.state === 'written';
      if (isNew) for (const listener of this.#writtenListeners) listener(check.volume);
    };
    const check: VolumeCheck = new VolumeCheck(volume, records.get(key), {
      ...this.#deps,
      onChange,
    });
    this.#checks.set(checkKey(volume), check);
    return check;
  }

  #updateReport(): void {
    const checks = [...this.#checks.values()]
      .filter(({ volume }) => !volume.anonymous && !isOutdated(volume))
      .sort((a, b) => (a.volume.name < b.volume.name ? -1 : 1));
    const inState = (wanted: VolumeCheck['state']) =>
      checks.filter(({ state }) => state === wanted).slice(0, MAX_REPORTED);
    const report: WriteReport = {
      unwritten: inState('unwritten').map(({ volume: { name, copyId = '' }, isDirectory }) => ({
        name,
        copyId,
        isDirectory,
      })),
      written: inState('written').map(({ volume }) => writtenEntry(volume)),
    };
    if (sameValue(report, this.#report)) return;
    this.#report = report;
    this.#following?.onReport();
  }

  /** Without the records, only the files of each volume decide. */
  #loadRecords(): Promise<Map<string, WriteRecord>> {
    const { file, log } = this.#deps;
    this.#records ??= readWriteRecords(file).catch((error: unknown) => {
      log.warn('cannot read which volumes were written', { error: messageOf(error) });
      return new Map();
    });
    return this.#records;
  }

  #save(records: ReadonlyMap<string, WriteRecord>): void {
    const { file, log } = this.#deps;
    this.#saving = saveWriteRecords(file, records).catch((error: unknown) => {
      log.warn('cannot record which volumes are written', { error: messageOf(error) });
    });
  }
}

/** An anonymous volume that a deployment has named is data from its first start, because the file asks for it. */
function canBeUnwritten(volume: Volume): boolean {
  const { name, setAsideFrom = name, labels, anonymous, damage } = volume;
  const isDerived =
    isBindVolumeName(setAsideFrom) || isKeptVolume(setAsideFrom, labels) || isUnmergedName(name);
  return (
    (isDerived || anonymous || IMAGE_VOLUME_LABEL in labels) && !damage && isPlainDirectory(volume)
  );
}

function writtenEntry({ name, copyId = '', origin }: Volume): WrittenVolume {
  if (origin === undefined || copyId !== '') return { name, copyId };
  const { taskId, target, isOfImage } = origin;
  return { name, copyId, origin: { taskId, target, isOfImage } };
}

/** Returns the names of the local volumes to which a container can write. */
function writtenNames({ config }: Container): string[] {
  return config.mounts.flatMap((mount) =>
    mount.type === 'volume' && !mount.readOnly && !mount.clusterVolume ? mount.name : [],
  );
}

const checkKey = ({ name, createdAtMs }: Volume) => `${name} ${createdAtMs}`;

/** A volume keeps its record when it is set aside. */
const recordKey = ({ name, setAsideFrom = name, createdAtMs }: Volume) =>
  `${setAsideFrom} ${createdAtMs}`;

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
