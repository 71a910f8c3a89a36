import type { Node } from '../../shared/gen/shoal/v1/objects.ts';
import { MISSED_HEARTBEATS } from '../model/heartbeat.ts';

/** A node whose heartbeat timeout has expired. */
export type Overdue = Readonly<{
  node: Node;
  deadlineMs: number;
  /** True if another process on the node's host responds, which shows that the host and its containers are running. */
  answers: boolean;
}>;

export type LivenessView = Readonly<{
  /** Number of nodes that are not marked as down. `missingCount` is how many of them are currently silent. */
  upCount: number;
  missingCount: number;
  periodMs: number;
  nowMs: number;
}>;

/** Interval for rechecking an overdue node that has not been marked as down yet. */
const RECHECK_MS = 250;
/** During a mass failure, at most 1/SLICE of the nodes are marked as down per heartbeat period. */
const SLICE = 10;

/**
 * Decides which overdue nodes are marked as down, which reschedules their tasks. A single silent node is marked
 * immediately. In two cases the leader waits for a second timeout:
 *
 * - Another process on the host still responds.
 * - More than half of the nodes are missing at once, so the leader's own link could be at fault. If they do not return,
 *   they are marked a few at a time, so that the remaining nodes do not receive all tasks at once.
 *
 * The last remaining node is never marked as down while its host responds, because its tasks are still running and no
 * other node could take them. On a slow or freshly booted host, its agent can take longer to start than the timeout.
 */
export class FailureDetector {
  #slicedAtMs = Number.NEGATIVE_INFINITY;

  evaluate(
    overdue: readonly Overdue[],
    { upCount, missingCount, periodMs, nowMs }: LivenessView,
  ): { lost: readonly Node[]; nextCheckMs: number } {
    const isMassLoss = missingCount > 1 && missingCount * 2 > upCount;
    const graceMs = MISSED_HEARTBEATS * periodMs;
    let nextCheckMs = Number.POSITIVE_INFINITY;
    const lost: Node[] = [];
    for (const { node, deadlineMs, answers } of overdue) {
      if (answers && upCount === 1) {
        nextCheckMs = Math.min(nextCheckMs, nowMs + periodMs);
        continue;
      }
      const isUncertain = isMassLoss || answers;
      if (!isUncertain || nowMs >= deadlineMs + graceMs) lost.push(node);
      else nextCheckMs = Math.min(nextCheckMs, deadlineMs + graceMs, nowMs + RECHECK_MS);
    }
    if (!isMassLoss || lost.length === 0) return { lost, nextCheckMs };
    const nextSliceMs = this.#slicedAtMs + periodMs;
    if (nowMs < nextSliceMs) return { lost: [], nextCheckMs: Math.min(nextCheckMs, nextSliceMs) };
    this.#slicedAtMs = nowMs;
    const slice = lost.slice(0, Math.ceil(upCount / SLICE));
    if (slice.length < lost.length) nextCheckMs = Math.min(nextCheckMs, nowMs + periodMs);
    return { lost: slice, nextCheckMs };
  }
}
