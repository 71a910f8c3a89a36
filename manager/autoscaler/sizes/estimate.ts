import { MIB } from '../../../shared/docker/units.ts';
import type { ServiceMemory, TaskSize } from '../../../shared/gen/shoal/v1/autoscale.ts';

const MINUTE_MS = 60_000;
const DAY_MS = 1_440 * MINUTE_MS;
/** A size is stored again only if it has changed by both of these. */
const CHANGE = { factor: 1.2, bytes: 4 * MIB } as const;
/**
 * The same for the current use of an autoscaled task. The autoscaler fills nodes with such tasks, so their size must not lag by
 * more than the 5% that every node sets aside.
 */
const GROWTH = { factor: 1.04, bytes: MIB } as const;
/** A size grows at once, and shrinks at most once in this time. A service is young for its first day. */
const SHRINK_INTERVAL_MS = { young: MINUTE_MS, old: 60 * MINUTE_MS } as const;

const LEVELS = ['typicalBytes', 'peakBytes', 'settledBytes'] as const;
type Level = (typeof LEVELS)[number];

export type Evidence = Readonly<{
  /** The latest report of each node that runs the service. */
  reports: readonly Omit<ServiceMemory, 'serviceId'>[];
  /** The current use of the largest task, which only an autoscaled service reports. Otherwise it is 0. */
  currentBytes: number;
  /** The same for the tasks that have finished their start. */
  settledBytes?: number;
  /** False while some nodes may not have reported to this leader yet. */
  isComplete: boolean;
}>;

/** Returns the size to store, or undefined if the stored one is still good enough. */
export function nextSize(
  stored: TaskSize | undefined,
  { reports, currentBytes, settledBytes = 0, isComplete }: Evidence,
  nowMs: number,
): TaskSize | undefined {
  const highest = (field: Level | 'observedMs') =>
    reports.reduce((max, report) => Math.max(max, report[field] ?? 0), 0);
  const peakBytes = Math.ceil(Math.max(highest('peakBytes'), currentBytes));
  if (peakBytes === 0) return undefined;
  const typicalBytes = Math.min(peakBytes, highest('typicalBytes') || peakBytes);
  const seen = {
    typicalBytes,
    peakBytes,
    settledBytes: Math.ceil(Math.max(highest('settledBytes'), settledBytes)) || undefined,
    observedMs: highest('observedMs'),
    atMs: nowMs,
  };
  if (stored === undefined) return seen;
  const intervalMs = SHRINK_INTERVAL_MS[stored.observedMs < DAY_MS ? 'young' : 'old'];
  // A task that has just moved has not seen the peaks that its former node has.
  const knowsAsMuch =
    seen.observedMs >= Math.min(DAY_MS, stored.observedMs) ||
    reports.some(({ isReset }) => isReset);
  const canShrink = isComplete && knowsAsMuch && Math.abs(nowMs - stored.atMs) >= intervalMs;
  const next = canShrink
    ? seen
    : {
        typicalBytes: Math.max(stored.typicalBytes, seen.typicalBytes),
        peakBytes: Math.max(stored.peakBytes, seen.peakBytes),
        settledBytes: Math.max(stored.settledBytes ?? 0, seen.settledBytes ?? 0) || undefined,
        observedMs: Math.max(stored.observedMs, seen.observedMs),
        atMs: nowMs,
      };
  const hasMatured = stored.observedMs < DAY_MS && next.observedMs >= DAY_MS;
  const hasChanged = LEVELS.some((level) => differs(stored[level] ?? 0, next[level] ?? 0));
  const hasGrown =
    outgrows(currentBytes, stored.peakBytes) || outgrows(settledBytes, stored.settledBytes ?? 0);
  return hasChanged || hasMatured || hasGrown ? next : undefined;
}

/** Reports whether a report on its own causes a larger size to be stored. */
export function raises(stored: TaskSize | undefined, report: Evidence['reports'][number]): boolean {
  return LEVELS.some((level) => exceeds(report[level] ?? 0, stored?.[level] ?? 0));
}

/** Reports whether the current use of a task causes a larger size to be stored. */
export function outgrows(currentBytes: number, storedBytes: number): boolean {
  return exceeds(currentBytes, storedBytes, GROWTH);
}

/** Reports whether `bytes` is so much more than a stored value, or 0 for none, that it is worth a write. */
function exceeds(
  bytes: number,
  storedBytes: number,
  by: typeof CHANGE | typeof GROWTH = CHANGE,
): boolean {
  if (storedBytes === 0) return bytes > 0;
  return bytes > by.factor * storedBytes && bytes - storedBytes > by.bytes;
}

function differs(a: number, b: number): boolean {
  return exceeds(a, b) || exceeds(b, a);
}
