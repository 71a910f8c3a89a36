/** If more than this fraction of at least MASS_MIN_NODES nodes goes down together, it counts as a mass outage. */
const MASS_RATIO = 0.55; // the same threshold as in Kubernetes
const MASS_MIN_NODES = 4;
/** Nodes that go down within this period count as going down together. */
const TOGETHER_MS = 60_000;
/** Interval between node evictions during a mass outage. It matches Kubernetes' 0.1 nodes per second. */
const ONE_NODE_PER_MS = 10_000;

type DownNode = { sinceMs: number; mayReplaceAtMs: number };

/**
 * Decides when the tasks of down nodes can be replaced. They are replaced immediately, unless most of the cluster went
 * down together. The network or this manager is then the more likely cause, and restarting everything could overload
 * the remaining nodes. The state is kept in memory, and a new leader rebuilds it from the nodes' update times.
 */
export class EvictionLimiter {
  readonly #down = new Map<string, DownNode>();
  #lastSlotMs = Number.NEGATIVE_INFINITY;

  /** Records nodes that went down at `sinceMs`. `total` is the number of nodes in the cluster. */
  wentDown(nodeIds: readonly string[], sinceMs: number, total: number): void {
    const fresh = nodeIds.filter((id) => !this.#down.has(id)).sort();
    for (const id of fresh) this.#down.set(id, { sinceMs, mayReplaceAtMs: sinceMs });
    if (!this.#isMass(sinceMs, total)) return;
    for (const id of fresh) {
      this.#lastSlotMs = Math.max(sinceMs, this.#lastSlotMs + ONE_NODE_PER_MS);
      this.#down.set(id, { sinceMs, mayReplaceAtMs: this.#lastSlotMs });
    }
  }

  /**
   * Records that a node recovered or was removed. If that ends a mass outage, it returns the nodes that can now be
   * evicted immediately.
   */
  recovered(nodeId: string, nowMs: number, total: number): string[] {
    if (!this.#down.delete(nodeId) || this.#isMass(nowMs, total)) return [];
    const freed: string[] = [];
    for (const [id, node] of this.#down) {
      if (node.mayReplaceAtMs <= nowMs) continue;
      node.mayReplaceAtMs = nowMs;
      freed.push(id);
    }
    this.#lastSlotMs = Number.NEGATIVE_INFINITY;
    return freed;
  }

  /** Moves all recorded times with a step of the clock. */
  shift(byMs: number): void {
    this.#lastSlotMs += byMs;
    for (const node of this.#down.values()) {
      node.sinceMs += byMs;
      node.mayReplaceAtMs += byMs;
    }
  }

  downSinceMs(nodeId: string): number | undefined {
    return this.#down.get(nodeId)?.sinceMs;
  }

  /** Returns when a node's tasks can be replaced. A time in the past means immediately. */
  mayReplaceAtMs(nodeId: string): number {
    return this.#down.get(nodeId)?.mayReplaceAtMs ?? Number.NEGATIVE_INFINITY;
  }

  #isMass(nowMs: number, total: number): boolean {
    if (total < MASS_MIN_NODES) return false;
    let together = 0;
    for (const { sinceMs } of this.#down.values()) {
      if (sinceMs >= nowMs - TOGETHER_MS) together += 1;
    }
    return together > MASS_RATIO * total;
  }
}
