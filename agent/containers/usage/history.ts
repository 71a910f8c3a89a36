import { HISTORY_RANGES, type HistoryRange } from '../../../shared/docker/api/advice.ts';
import { KIB } from '../../../shared/docker/units.ts';
import {
  arrayOf,
  isBoolean,
  isNumber,
  isString,
  objectWith,
  recordOf,
  type Shape,
} from '../../../shared/json/shape.ts';
import { addInterval, averageAt, emptySeries, isSeries, rounded, type Series } from './series.ts';

/** A full history of a service takes about 35 kB of memory. */
const MAX_SERVICES = 250;
/** Maximum number of OOM kills, and of versions, per service. */
const MAX_EVENTS = 50;
/** A service without a sample for this long has stopped, and can be dropped in favor of another. */
const IDLE_MS = 10 * 60_000;
const RANGES = ['day', 'week'] as const;

export type Usage = Readonly<{ cores: number; memoryBytes: number }>;

/** The columns are millicores, KiB and, for the host, the thousandths of the step that were measured. */
type Ranges = Record<HistoryRange, Series>;
type VersionStart = Readonly<{ version: number; atMs: number }>;
type ServiceEvents = { oomKillsAtMs: number[]; versions: VersionStart[] };
type ServiceHistory = Ranges & ServiceEvents & { updatedAtMs: number };

export type StoredHistory = Readonly<{ host: Ranges; services: Record<string, ServiceHistory> }>;

/** The steps of a range that end at `endMs`, which is a multiple of the step. Without a service, it is about the host. */
export type HistoryQuery = Readonly<{ range: HistoryRange; endMs: number; serviceId?: string }>;

/** A node's response to a `HistoryQuery`. Nodes of different versions exchange it as JSON. */
export type NodeHistory = Readonly<{
  /** The average of each step, or null if nothing was recorded in it. */
  cores: readonly (number | null)[];
  memoryBytes: readonly (number | null)[];
  /** `versions` has the first start of each version on this node, also before the range. */
  events: readonly Readonly<ServiceEvents & { serviceId: string }>[];
  /** The time for which the node recorded nothing, although the service may have continued to run. */
  unrecordedMs: number;
  /** True if the service is not recorded, because the node has too many. */
  isSkipped: boolean;
}>;

const RANGE_FIELDS = { day: isSeries, week: isSeries };
const EVENT_FIELDS = {
  oomKillsAtMs: arrayOf(isNumber),
  versions: arrayOf(objectWith({ version: isNumber, atMs: isNumber })),
};
const areAverages = arrayOf((json) => json === null || isNumber(json));

export const isStoredHistory: Shape = objectWith({
  host: objectWith(RANGE_FIELDS),
  services: recordOf(objectWith({ ...RANGE_FIELDS, ...EVENT_FIELDS, updatedAtMs: isNumber })),
});

export const isNodeHistory: Shape = objectWith({
  cores: areAverages,
  memoryBytes: areAverages,
  events: arrayOf(objectWith({ serviceId: isString, ...EVENT_FIELDS })),
  unrecordedMs: isNumber,
  isSkipped: isBoolean,
});

/** The CPU and memory usage of this host and of its services in the last day and week. Times are wall times. */
export class UsageHistory {
  readonly #host: Ranges;
  /** Least recently updated first. */
  readonly #services: Map<string, ServiceHistory>;

  constructor(stored?: StoredHistory) {
    this.#host = stored?.host ?? emptyRanges();
    this.#services = new Map(Object.entries(stored?.services ?? {}));
  }

  /** Adds the usage of the whole host in the `durationMs` before `nowMs`. */
  addHost({ cores, memoryBytes }: Usage, durationMs: number, nowMs: number): void {
    add(this.#host, [cores * 1000, memoryBytes / KIB, 1000], durationMs, nowMs);
  }

  /** Adds the usage of one task. A service's usage is the sum of its tasks'. */
  addTask(serviceId: string, usage: Usage, durationMs: number, nowMs: number): void {
    const history = this.#updated(serviceId, nowMs);
    if (history) add(history, [usage.cores * 1000, usage.memoryBytes / KIB], durationMs, nowMs);
  }

  addOomKill(serviceId: string, nowMs: number): void {
    const kills = this.#updated(serviceId, nowMs)?.oomKillsAtMs;
    if (kills !== undefined && kills.push(nowMs) > MAX_EVENTS) kills.shift();
  }

  /** Records the start of a task, if the task is the first of its version. */
  addStart(serviceId: string, start: VersionStart, nowMs: number): void {
    const versions = this.#updated(serviceId, nowMs)?.versions;
    if (versions === undefined || versions.some(({ version }) => version === start.version)) return;
    if (versions.push(start) > MAX_EVENTS) versions.shift();
  }

  /** `isRunning` reports whether the queried service has a task on this host. */
  read({ range, endMs, serviceId }: HistoryQuery, isRunning: boolean): NodeHistory {
    const { stepMs, steps } = HISTORY_RANGES[range];
    const host = this.#host[range];
    const own = serviceId === undefined ? host : this.#services.get(serviceId)?.[range];
    const cores: (number | null)[] = [];
    const memoryBytes: (number | null)[] = [];
    let [unrecordedMs, wasRunning] = [0, false];
    for (let step = endMs / stepMs - steps; step < endMs / stepMs; step++) {
      const [milliCores = 0, kibibytes = 0, measured = 1000] = own ? averageAt(own, step) : [];
      const isRecorded = milliCores + kibibytes > 0 && measured > 0;
      cores.push(isRecorded ? Math.round((1000 * milliCores) / measured) / 1000 : null);
      memoryBytes.push(isRecorded ? Math.round((1000 * kibibytes) / measured) * KIB : null);
      if (isRecorded || averageAt(host, step)[2]) wasRunning = isRecorded;
      else if (wasRunning) unrecordedMs += stepMs;
    }
    const events = [...this.#services]
      .filter(([id]) => serviceId === undefined || id === serviceId)
      .map(([id, { oomKillsAtMs, versions }]) => ({ serviceId: id, oomKillsAtMs, versions }));
    const isSkipped = isRunning && own === undefined && this.#services.size >= MAX_SERVICES;
    return { cores, memoryBytes, events, unrecordedMs, isSkipped };
  }

  /** Removes the services that have expired, and returns the state to save. */
  stored(nowMs: number): StoredHistory {
    const { stepMs, steps } = HISTORY_RANGES.week;
    const services: StoredHistory['services'] = {};
    for (const [id, history] of this.#services) {
      if (nowMs - history.updatedAtMs > stepMs * steps) this.#services.delete(id);
      else services[id] = { ...history, ...roundedRanges(history) };
    }
    return { host: roundedRanges(this.#host), services };
  }

  /** Returns the history of a service, or undefined if the maximum number of other services is running. */
  #updated(serviceId: string, updatedAtMs: number): ServiceHistory | undefined {
    const known = this.#services.get(serviceId);
    if (known === undefined && this.#services.size >= MAX_SERVICES) {
      const [oldest] = this.#services;
      if (!oldest || Math.abs(updatedAtMs - oldest[1].updatedAtMs) < IDLE_MS) return undefined;
      this.#services.delete(oldest[0]);
    }
    const history = known ?? { ...emptyRanges(), oomKillsAtMs: [], versions: [], updatedAtMs };
    history.updatedAtMs = updatedAtMs;
    this.#services.delete(serviceId);
    this.#services.set(serviceId, history);
    return history;
  }
}

function emptyRanges(): Ranges {
  return { day: emptySeries(), week: emptySeries() };
}

function roundedRanges({ day, week }: Ranges): Ranges {
  return { day: rounded(day), week: rounded(week) };
}

function add(ranges: Ranges, values: readonly number[], durationMs: number, nowMs: number): void {
  for (const range of RANGES)
    addInterval(ranges[range], HISTORY_RANGES[range], values, nowMs - durationMs, nowMs);
}
