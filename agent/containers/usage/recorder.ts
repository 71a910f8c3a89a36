import { alignedMs, type Clock, sleep, type Timer } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { ServiceMemory } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { PRE_START_STEP_LABEL, SERVICE_ID_LABEL } from '../../../shared/labels/names.ts';
import type { Log } from '../../../shared/log.ts';
import { SETTLING_MS } from '../../../shared/model/service/settling.ts';
import type { ContainerConfig, Runtime, RuntimeEvent } from '../runtime/types.ts';
import { type Counters, cacheInPeak, INITIAL_COUNTERS, sampleBetween } from './counters.ts';
import {
  type HistoryQuery,
  type NodeHistory,
  type StoredHistory,
  type Usage,
  UsageHistory,
} from './history.ts';
import { addSample, ageProfile, emptyProfile, type UsageProfile } from './profile.ts';
import { addSize, type CurrentSize, emptySize, serviceMemory } from './size.ts';

const INTERVAL_MS = 60_000;
const SAVE_INTERVAL_MS = 30 * 60_000;
/** A younger container is left for the next round, because its average would consist only of its startup. */
const MIN_WINDOW_MS = 10_000;
/** In a task's first minute, its size is read after this time, or after a quarter of its age if that is longer. */
const STARTUP_INTERVAL_MS = 2_000;
/** A container that is younger than this has hardly allocated any memory. */
const MIN_SIZE_WINDOW_MS = 1_000;
/** While a task or a measurement is younger than this, the percentiles would lag behind the current size. */
const YOUNG_MS = 60 * 60_000;
/** After a longer time without a heartbeat, the usage of the host in between is unknown. */
const MAX_HOST_WINDOW_MS = 5 * 60_000;
/** Number of containers to read before yielding to the event loop. */
const READ_AT_ONCE = 16;
/** Beyond this number, the profile that was updated least recently is dropped. */
const MAX_SERVICES = 2_000;

export type UsageProfiles = Readonly<Record<string, UsageProfile>>;

/** The current usage of one task. A value that the host cannot measure yet is absent. */
export type TaskUsage = Readonly<{ serviceId: string; cores?: number; memoryBytes?: number }>;

/** `load` returns undefined if the file does not exist. */
export type StateFile<T> = Readonly<{
  load(): Promise<T | undefined>;
  save(state: T): Promise<void>;
}>;

export type RecorderDeps = Readonly<{
  runtime: Pick<Runtime, 'events' | 'list'>;
  /** Returns a container's counters, or undefined if its cgroup is gone. */
  read(containerId: string): Counters | undefined;
  /** Returns a container's memory without page cache, or undefined if that is unknown. */
  readSize(containerId: string): number | undefined;
  file: StateFile<UsageProfiles>;
  historyFile: StateFile<StoredHistory>;
  clock: Clock;
  log: Log;
}>;

type Tracked = {
  readonly serviceId: string;
  readonly config: ContainerConfig;
  counters: Counters;
  /** The monotonic time of `counters`. */
  readAtMs: number;
  /** The latest reading that `current` has computed a CPU usage from. */
  latest?: Readonly<{ counters: Counters; readAtMs: number; cores: number }>;
  /** The monotonic time of the start, or -Infinity if it was not observed. */
  readonly startedAtMs: number;
  /** The latest reading of the kernel's peak, and the part of that peak that was page cache. */
  peak?: Readonly<{ counters: Counters; cacheBytes: number }>;
  /** The latest size. Undefined if the container does not count toward the size of its service. */
  size: { bytes: number; readAtMs: number } | undefined;
};

/**
 * Records the CPU and memory usage of this host's tasks by service. It reads each container once a minute, after an OOM
 * kill and at its exit. It reads the size of a new container more often. A host without tasks has no timer.
 */
export class UsageRecorder {
  readonly #deps: RecorderDeps;
  readonly #containers = new Map<string, Tracked>();
  /** Least recently updated first. */
  #profiles = new Map<string, UsageProfile>();
  #history = new UsageHistory();
  /** The monotonic time of the last usage of the host. */
  #hostAtMs = Number.NEGATIVE_INFINITY;
  #saving: Promise<void> | undefined;
  #timer: Timer | undefined;
  #startupTimer: Timer | undefined;
  readonly #sizeListeners = new Set<() => void>();
  #round: Promise<void> | undefined;
  /** The monotonic time of the oldest sample that has not been saved. */
  #unsavedSinceMs: number | undefined;
  #isStopped = false;

  constructor(deps: RecorderDeps) {
    this.#deps = deps;
  }

  /** Records until the signal aborts, and then saves the profiles. */
  async run(signal: AbortSignal): Promise<void> {
    const { runtime, file, historyFile, log } = this.#deps;
    const startAgain = (error: unknown) => {
      log.warn('cannot read the usage history of services', { error: messageOf(error) });
      return undefined;
    };
    this.#profiles = new Map(Object.entries((await file.load().catch(startAgain)) ?? {}));
    this.#history = new UsageHistory(await historyFile.load().catch(startAgain));
    try {
      const events = runtime.events(signal);
      await this.#adopt();
      for await (const event of events) {
        if (event.kind === 'resync') await this.#adopt();
        else this.#handle(event);
      }
    } finally {
      this.#isStopped = true;
      this.#timer?.cancel();
      this.#startupTimer?.cancel();
      await this.#round;
      await this.#saving;
      for (const tracked of this.#containers.values()) this.#readIfDue(tracked);
      await this.#save();
    }
  }

  /** Returns a task's highest memory use without the page cache that it had then, or undefined if that is unknown. */
  peakOf(containerId: string): number | undefined {
    const tracked = this.#containers.get(containerId);
    const counters = tracked && this.#deps.read(containerId);
    if (tracked === undefined || !counters?.peakBytes) return undefined;
    return Math.max(tracked.size?.bytes ?? 0, counters.peakBytes - cacheAtPeak(tracked, counters));
  }

  /** Returns the profiles of those services that have run on this host. */
  profiles(serviceIds: readonly string[]): UsageProfiles {
    // Read new containers now, so that a service has evidence before its first round.
    for (const tracked of this.#containers.values()) {
      const isNew = tracked.counters === INITIAL_COUNTERS;
      if (isNew && serviceIds.includes(tracked.serviceId)) this.#readIfDue(tracked);
    }
    return this.#aged(serviceIds);
  }

  /**
   * Reads the usage of the running tasks of services, without recording it. The CPU usage is the average since the
   * previous call, or since the last round if that call was more than a minute ago.
   */
  current(serviceIds: readonly string[]): TaskUsage[] {
    return [...this.#containers.values()].flatMap((tracked) => {
      const { serviceId, config } = tracked;
      const counters = serviceIds.includes(serviceId) ? this.#deps.read(config.id) : undefined;
      if (counters === undefined) return [];
      const cores = this.#currentCores(tracked, counters);
      const memoryBytes = counters.workingSetBytes;
      return {
        serviceId,
        ...(cores !== undefined && { cores }),
        ...(memoryBytes !== undefined && { memoryBytes }),
      };
    });
  }

  history(query: HistoryQuery): NodeHistory {
    return this.#history.read(query, this.#isRunning(query.serviceId ?? ''));
  }

  /** Records the usage of the whole host since the previous call. The heartbeats call it, so that it needs no timer. */
  recordHost(usage: Usage): void {
    const { clock } = this.#deps;
    const nowMs = clock.monotonicMs();
    const elapsedMs = nowMs - this.#hostAtMs;
    if (elapsedMs < MIN_WINDOW_MS || this.#isStopped) return;
    this.#hostAtMs = nowMs;
    if (elapsedMs > MAX_HOST_WINDOW_MS) return;
    this.#history.addHost(usage, elapsedMs, clock.now());
    this.#unsavedSinceMs ??= nowMs;
    this.#saveIfDue();
  }

  /** Returns the sizes of the services that run on this host. */
  sizes(): ServiceMemory[] {
    const nowMs = this.#deps.clock.monotonicMs();
    const current = new Map<string, CurrentSize>();
    for (const { serviceId, size, startedAtMs } of this.#containers.values()) {
      if (size === undefined) continue;
      const observedMs = this.#profiles.get(serviceId)?.size?.observedMs ?? 0;
      const bytes = Math.min(observedMs, nowMs - startedAtMs) < YOUNG_MS ? size.bytes : 0;
      const settledBytes = size.readAtMs - startedAtMs >= SETTLING_MS ? bytes : 0;
      const others = current.get(serviceId);
      current.set(serviceId, {
        bytes: Math.max(bytes, others?.bytes ?? 0),
        settledBytes: Math.max(settledBytes, others?.settledBytes ?? 0),
      });
    }
    return [...current].flatMap(
      ([id, size]) => serviceMemory(id, this.#profiles.get(id)?.size ?? emptySize(), size) ?? [],
    );
  }

  /** Calls `listener` after each measurement of sizes, until the returned function is called. */
  onSizes(listener: () => void): () => void {
    this.#sizeListeners.add(listener);
    return () => this.#sizeListeners.delete(listener);
  }

  #currentCores(tracked: Tracked, counters: Counters): number | undefined {
    const readAtMs = this.#deps.clock.monotonicMs();
    const { latest, config } = tracked;
    const isRecent = latest !== undefined && readAtMs - latest.readAtMs <= INTERVAL_MS;
    const before = isRecent ? latest : tracked;
    const { cores } = sampleBetween(
      before.counters,
      counters,
      readAtMs - before.readAtMs,
      config.resources,
    );
    // Requests of several clients can follow each other too closely for a new average.
    if (cores === undefined) return isRecent ? latest.cores : undefined;
    tracked.latest = { counters, readAtMs, cores };
    return cores;
  }

  #aged(serviceIds: readonly string[]): UsageProfiles {
    const found: Record<string, UsageProfile> = {};
    for (const id of serviceIds) {
      const profile = this.#profiles.get(id);
      if (profile === undefined) continue;
      ageProfile(profile, this.#deps.clock.now());
      if (profile.days.length > 0) found[id] = profile;
      else if (!this.#isRunning(id)) this.#profiles.delete(id);
    }
    return found;
  }

  #isRunning(serviceId: string): boolean {
    return this.#containers.values().some((tracked) => tracked.serviceId === serviceId);
  }

  /** Tracks the running containers whose start was not observed. Their earlier usage is not recorded. */
  async #adopt(): Promise<void> {
    const all = await this.#deps.runtime.list();
    const ids = new Set(all.map(({ config }) => config.id));
    for (const id of this.#containers.keys()) if (!ids.has(id)) this.#containers.delete(id);
    for (const { config, state } of all) {
      if (!['running', 'paused'].includes(state.status) || this.#containers.has(config.id))
        continue;
      const counters = serviceOf(config) === undefined ? undefined : this.#deps.read(config.id);
      if (counters !== undefined) this.#track(config, counters);
    }
    this.#notify();
  }

  #handle(event: Exclude<RuntimeEvent, { kind: 'resync' }>): void {
    if (event.kind === 'start') this.#track(event.config, INITIAL_COUNTERS);
    const tracked = this.#containers.get(event.id);
    if (tracked === undefined || event.kind === 'start') return;
    const counters = this.#deps.read(event.id);
    if (event.kind !== 'exit') {
      if (counters !== undefined) this.#record(tracked, counters);
      return;
    }
    this.#containers.delete(event.id);
    // The usage of a task that failed during its startup says nothing about a working task.
    const isFailedStart = event.exitCode !== 0 && tracked.counters === INITIAL_COUNTERS;
    if (!event.oomKilled && (counters === undefined || isFailedStart)) return;
    const last = counters ?? { ...tracked.counters, cpuNs: undefined };
    // The memory of an exited container has been freed, so only its peak is meaningful.
    const oomKills = Math.max(last.oomKills, Number(event.oomKilled));
    this.#record(tracked, { ...last, workingSetBytes: undefined, oomKills });
  }

  #track(config: ContainerConfig, counters: Counters): void {
    const serviceId = serviceOf(config);
    if (serviceId === undefined) return;
    const readAtMs = this.#deps.clock.monotonicMs();
    const isNew = counters === INITIAL_COUNTERS;
    const startedAtMs = isNew ? readAtMs : Number.NEGATIVE_INFINITY;
    const isStep = config.labels[PRE_START_STEP_LABEL] !== undefined;
    const bytes = isNew ? 0 : (this.#deps.readSize(config.id) ?? 0);
    const size = isStep ? undefined : { bytes, readAtMs };
    if (isNew && !isStep) this.#resetSizeIfReplaced(serviceId, config);
    const { specVersion = -1, createdAtMs } = config;
    const nowMs = this.#deps.clock.now();
    this.#history.addStart(
      serviceId,
      { version: specVersion, atMs: isNew ? nowMs : createdAtMs },
      nowMs,
    );
    this.#containers.set(config.id, { serviceId, config, counters, readAtMs, startedAtMs, size });
    this.#schedule();
    if (isNew) this.#scheduleStartups();
  }

  /** A version that ran out of memory may have leaked, so its size says nothing about its successor. */
  #resetSizeIfReplaced(serviceId: string, { specVersion = 0 }: ContainerConfig): void {
    const profile = this.#profiles.get(serviceId);
    const killedVersion = profile?.size?.killedVersion;
    if (profile === undefined || killedVersion === undefined || killedVersion === specVersion)
      return;
    profile.size = emptySize(true);
    for (const tracked of this.#containers.values()) {
      const isReplaced =
        tracked.serviceId === serviceId && tracked.config.specVersion !== specVersion;
      if (isReplaced) tracked.size = undefined;
    }
  }

  #scheduleStartups(): void {
    if (this.#startupTimer !== undefined || this.#isStopped) return;
    const { clock } = this.#deps;
    this.#startupTimer = clock.after(alignedMs(clock, STARTUP_INTERVAL_MS), () => {
      this.#startupTimer = undefined;
      const nowMs = clock.monotonicMs();
      let hasRead = false;
      for (const tracked of this.#containers.values()) {
        const ageMs = nowMs - tracked.startedAtMs;
        if (ageMs > SETTLING_MS + STARTUP_INTERVAL_MS) continue;
        if (this.#readSize(tracked, ageMs < SETTLING_MS ? ageMs / 4 : 0)) {
          hasRead = true;
          const counters = this.#deps.read(tracked.config.id);
          if (counters !== undefined) cacheAtPeak(tracked, counters);
        }
        if (ageMs < SETTLING_MS) this.#scheduleStartups();
      }
      if (hasRead) this.#notify();
    });
  }

  /** Records the size of a container, unless the last reading is more recent than `minAgeMs`. Reports whether it did. */
  #readSize({ serviceId, config, size, startedAtMs }: Tracked, minAgeMs: number): boolean {
    const nowMs = this.#deps.clock.monotonicMs();
    if (size === undefined || nowMs - size.readAtMs < Math.max(MIN_SIZE_WINDOW_MS, minAgeMs))
      return false;
    const bytes = this.#deps.readSize(config.id);
    if (bytes === undefined) return false;
    const profile = this.#updated(serviceId);
    profile.size ??= emptySize();
    addSize(profile.size, bytes, nowMs - size.readAtMs, nowMs - startedAtMs >= SETTLING_MS);
    size.bytes = bytes;
    size.readAtMs = nowMs;
    return true;
  }

  #notify(): void {
    for (const listener of this.#sizeListeners) listener();
  }

  #schedule(): void {
    if (this.#timer !== undefined || this.#isStopped) return;
    this.#timer = this.#deps.clock.after(INTERVAL_MS, () => {
      this.#round = this.#readAll().finally(() => {
        this.#timer = undefined;
        if (this.#containers.size > 0) this.#schedule();
      });
    });
  }

  async #readAll(): Promise<void> {
    const { clock } = this.#deps;
    let count = 0;
    for (const tracked of this.#containers.values()) {
      if (this.#isStopped) return;
      this.#readIfDue(tracked);
      this.#readSize(tracked, 0);
      if (++count % READ_AT_ONCE === 0) await sleep(clock, 0);
    }
    this.#notify();
    this.#saveIfDue();
  }

  #saveIfDue(): void {
    const unsavedMs =
      this.#deps.clock.monotonicMs() - (this.#unsavedSinceMs ?? Number.POSITIVE_INFINITY);
    if (unsavedMs < SAVE_INTERVAL_MS) return;
    this.#saving ??= this.#save().finally(() => {
      this.#saving = undefined;
    });
  }

  #readIfDue(tracked: Tracked): void {
    if (this.#deps.clock.monotonicMs() - tracked.readAtMs < MIN_WINDOW_MS) return;
    const counters = this.#deps.read(tracked.config.id);
    if (counters === undefined) this.#containers.delete(tracked.config.id);
    else this.#record(tracked, counters);
  }

  #record(tracked: Tracked, counters: Counters): void {
    const { clock } = this.#deps;
    const { serviceId, config } = tracked;
    const readAtMs = clock.monotonicMs();
    const durationMs = readAtMs - tracked.readAtMs;
    const profile = this.#updated(serviceId);
    const sample = sampleBetween(
      tracked.counters,
      counters,
      durationMs,
      config.resources,
      cacheAtPeak(tracked, counters),
    );
    addSample(profile, sample, clock.now());
    // The memory of an exited container has been freed.
    const memoryBytes =
      counters.workingSetBytes ?? tracked.counters.workingSetBytes ?? tracked.size?.bytes ?? 0;
    this.#history.addTask(
      serviceId,
      { cores: sample.cores ?? 0, memoryBytes },
      durationMs,
      clock.now(),
    );
    if (sample.oomKills > 0) this.#history.addOomKill(serviceId, clock.now());
    tracked.counters = counters;
    tracked.readAtMs = readAtMs;
    if (sample.oomKills > 0 && tracked.size !== undefined)
      profile.size = { ...(profile.size ?? emptySize()), killedVersion: config.specVersion ?? 0 };
  }

  /** Returns the profile of a service, and marks it as updated. */
  #updated(serviceId: string): UsageProfile {
    const { clock } = this.#deps;
    const profile = this.#profiles.get(serviceId) ?? emptyProfile(clock.now());
    this.#unsavedSinceMs ??= clock.monotonicMs();
    this.#profiles.delete(serviceId);
    this.#profiles.set(serviceId, profile);
    const [oldest = ''] = this.#profiles.keys();
    if (this.#profiles.size > MAX_SERVICES) this.#profiles.delete(oldest);
    return profile;
  }

  async #save(): Promise<void> {
    if (this.#unsavedSinceMs === undefined) return;
    this.#unsavedSinceMs = undefined;
    const { file, historyFile, clock, log } = this.#deps;
    const warn = (error: unknown) =>
      log.warn('cannot save the usage history of services', { error: messageOf(error) });
    await file.save(this.#aged([...this.#profiles.keys()])).catch(warn);
    await historyFile.save(this.#history.stored(clock.now())).catch(warn);
  }
}

/** Returns the service of a task's container. A standalone container has none, whatever its labels are. */
function serviceOf({ standalone, labels }: ContainerConfig): string | undefined {
  return standalone === undefined ? labels[SERVICE_ID_LABEL] : undefined;
}

/**
 * Returns the part of a container's peak that was page cache, and remembers it for a new peak. The kernel reclaims the
 * cache before it kills a process, so a reading after a kill no longer shows it.
 */
function cacheAtPeak(tracked: Tracked, counters: Counters): number {
  const { peak } = tracked;
  const isKnown = peak !== undefined && peak.counters.peakBytes === counters.peakBytes;
  const before = peak?.counters ?? tracked.counters;
  tracked.peak = {
    counters,
    cacheBytes: isKnown ? peak.cacheBytes : cacheInPeak(before, counters),
  };
  return Math.max(tracked.peak.cacheBytes, counters.inactiveFileBytes);
}
