import { nsToMs } from '../../shared/docker/units.ts';
import type {
  Recommendation,
  ScaleEvent,
  ScaleMemory,
} from '../../shared/gen/shoal/v1/autoscale.ts';
import type { FilledAutoscaleSpec } from '../../shared/model/autoscale/autoscale.ts';

/** After this long without a replica recommendation, a service's recommendation history is treated as incomplete. */
export const GAP_MS = 5_000;

/**
 * Maximum number of recommendations or scaling events in the history. Beyond this number, entries in the same time slot
 * are merged.
 */
const MAX_ENTRIES = 40;

export const EMPTY_MEMORY: ScaleMemory = {
  recommendations: [],
  events: [],
  activeAtMs: 0,
  fastSinceMs: 0,
  handSinceMs: 0,
  handReplicas: 0,
};

/**
 * Restores the stored scaling history on a new leader. Recommendations since the last write are unknown, so this
 * function adds the highest possible recommendation with the current time. That value is the current replica count, or
 * the stored ceiling if the ceiling is lower (see `persisted-memory.ts`). A service that has replicas is treated as
 * having load now.
 */
export function resumeMemory(
  memory: ScaleMemory | undefined,
  replicas: number,
  nowMs: number,
): ScaleMemory {
  const { ceiling, ...known } = memory ?? EMPTY_MEMORY;
  if (replicas === 0) return known;
  const capped = Math.min(replicas, ceiling ?? replicas);
  return {
    ...known,
    recommendations: [...known.recommendations, { atMs: nowMs, replicas: capped }],
    activeAtMs: nowMs,
    // An overload or a shortage continues until this leader has measurements.
    ...(known.overload && { overload: { ...known.overload, atMs: nowMs } }),
    ...(known.shortage && { shortage: { ...known.shortage, atMs: nowMs } }),
  };
}

/**
 * Prepares the scaling history for a decision. Clamps future timestamps, because the clock may have stepped back, and
 * drops entries that are older than every stabilization window. The history has a gap if the service is new, the
 * history was lost or samples were missing. After a gap, the current replica count is added as a recommendation, which
 * prevents scaling down for one window.
 */
export function recall(
  memory: ScaleMemory,
  rules: FilledAutoscaleSpec,
  replicas: number,
  nowMs: number,
): ScaleMemory {
  const keepMs = Math.max(windowMs(rules), GAP_MS);
  const past = <T extends { atMs: number }>(entries: readonly T[], forMs: number): T[] =>
    entries
      .filter(({ atMs }) => nowMs - atMs < forMs)
      .map((entry) => (entry.atMs > nowMs ? { ...entry, atMs: nowMs } : entry));
  const known: ScaleMemory = {
    recommendations: past(memory.recommendations, keepMs),
    events: past(memory.events, longestPeriodMs(rules)),
    activeAtMs: Math.min(memory.activeAtMs, nowMs),
    fastSinceMs: Math.min(memory.fastSinceMs, nowMs),
    handSinceMs: Math.min(memory.handSinceMs, nowMs),
    handReplicas: memory.handReplicas,
  };
  const gap = !known.recommendations.some(({ atMs }) => nowMs - atMs < GAP_MS);
  return gap ? resumeMemory(known, replicas, nowMs) : known;
}

/**
 * Adds a recommendation to the history, and drops older recommendations that can no longer determine the result of a
 * stabilization window.
 */
export function remember(
  recommendations: readonly Recommendation[],
  added: Recommendation,
  rules: FilledAutoscaleSpec,
): Recommendation[] {
  const all = [...recommendations, added];
  // Scaling down uses the window's maximum, so only entries higher than all later ones matter.
  const maxima = staircase(all, (a, b) => a > b, windowMs(rules));
  if (rules.up.stabilizeNs === 0) return maxima;
  const minima = staircase(all, (a, b) => a < b, windowMs(rules));
  const extra = minima.filter(
    (entry) =>
      !maxima.some(({ atMs, replicas }) => atMs === entry.atMs && replicas === entry.replicas),
  );
  return [...maxima, ...extra].sort((a, b) => a.atMs - b.atMs);
}

/** Adds a scaling event. If there are too many, events with the same direction and time slot are merged. */
export function rememberEvent(
  events: readonly ScaleEvent[],
  added: ScaleEvent,
  rules: FilledAutoscaleSpec,
): ScaleEvent[] {
  const all = [...events, added];
  if (all.length <= MAX_ENTRIES) return all;
  const slotMs = slotOf(longestPeriodMs(rules) * 2);
  const bySlot = new Map<string, ScaleEvent>();
  for (const event of all) {
    const slot = `${Math.sign(event.change)} ${Math.floor(event.atMs / slotMs)}`;
    const other = bySlot.get(slot);
    bySlot.set(slot, other === undefined ? event : merged(other, event));
  }
  return [...bySlot.values()].sort((a, b) => a.atMs - b.atMs);
}

function merged(one: ScaleEvent, next: ScaleEvent): ScaleEvent {
  const firstMs = Math.min(one.firstMs ?? one.atMs, next.firstMs ?? next.atMs);
  return { atMs: next.atMs, change: one.change + next.change, firstMs };
}

function staircase(
  all: readonly Recommendation[],
  beyond: (a: number, b: number) => boolean,
  forMs: number,
): Recommendation[] {
  const kept: Recommendation[] = [];
  for (const entry of all) {
    for (let last = kept.at(-1); last && !beyond(last.replicas, entry.replicas); last = kept.at(-1))
      kept.pop();
    kept.push(entry);
  }
  if (kept.length <= MAX_ENTRIES) return kept;
  const slotMs = slotOf(forMs);
  const bySlot: Recommendation[] = [];
  for (const entry of kept) {
    const last = bySlot.at(-1);
    const same =
      last !== undefined && Math.floor(last.atMs / slotMs) === Math.floor(entry.atMs / slotMs);
    // Merge the entries of one time slot. Keep the first replica count, which is the most extreme, and the last
    // timestamp.
    if (same) bySlot[bySlot.length - 1] = { atMs: entry.atMs, replicas: last.replicas };
    else bySlot.push(entry);
  }
  return bySlot;
}

/**
 * Returns the length of the time slots in which history entries are merged. Slots are aligned to the clock, so repeated
 * merging moves an entry by at most one slot.
 */
function slotOf(forMs: number): number {
  return Math.max(1, Math.ceil(forMs / (MAX_ENTRIES - 1)));
}

function windowMs(rules: FilledAutoscaleSpec): number {
  return nsToMs(Math.max(rules.up.stabilizeNs, rules.down.stabilizeNs));
}

function longestPeriodMs(rules: FilledAutoscaleSpec): number {
  let longest = 0;
  for (const { periodNs } of rules.up.policies) longest = Math.max(longest, periodNs);
  for (const { periodNs } of rules.down.policies) longest = Math.max(longest, periodNs);
  return nsToMs(longest);
}
