import type { LaggingNode } from '../../../shared/gen/shoal/v1/peer.ts';

/**
 * The revision that a node has applied to its kernel, and its last data plane error, which is empty if there is none.
 */
export type NodeProgress = Readonly<{ revision: number; fault: string }>;

/** A wait for a set of nodes to apply a store revision to their kernel's network configuration. */
export type AppliedWait = Readonly<{
  revision: number;
  /** Resolves when every node has applied the revision, is down or removed, or has timed out. Never rejects. */
  done: Promise<void>;
}>;

type Waiting = AppliedWait & {
  /** Nodes that have not applied the revision yet. */
  readonly behind: Set<string>;
  /** The nodes in `behind` that have not timed out. */
  readonly awaited: Set<string>;
  readonly resolve: () => void;
};

/** How long to wait for a node whose data plane reports an error. The node retries within a second and may recover. */
const FAULTY_MS = 1_500;
/**
 * How long to wait for a live node that reports no error. Its network tools time out after 30 s, which produces an
 * error.
 */
const STUCK_MS = 40_000;

/**
 * Tracks, on the leader, the waits for nodes to apply a store revision to their network configuration. A node's timeout
 * depends on its state and starts at the first revision that it missed. A broken node therefore delays a rolling update
 * once, not at every step.
 */
export class AppliedWaits {
  readonly #waits = new Set<Waiting>();
  /** For each lagging node, the first revision that it missed and the time at which the wait began. */
  readonly #lagging = new Map<string, Readonly<{ revision: number; sinceMs: number }>>();

  /** Starts waiting for the given nodes to apply a store revision. Skips nodes that have already reported it. */
  open(
    revision: number,
    nodeIds: Iterable<string>,
    progress: (nodeId: string) => NodeProgress,
    nowMs: number,
  ): AppliedWait {
    const { promise: done, resolve } = Promise.withResolvers<void>();
    const wait: Waiting = { revision, done, behind: new Set(), awaited: new Set(), resolve };
    for (const id of nodeIds) {
      const { revision: reached, fault } = progress(id);
      if (reached >= revision) continue;
      if (!this.#lagging.has(id)) this.#lagging.set(id, { revision, sinceMs: nowMs });
      wait.behind.add(id);
      if (!this.#isAbandoned(id, fault, nowMs)) wait.awaited.add(id);
    }
    if (wait.awaited.size === 0) resolve();
    this.#waits.add(wait);
    return wait;
  }

  /** Records that the node has applied the store revision to its network configuration. */
  reached(nodeId: string, revision: number): void {
    const lag = this.#lagging.get(nodeId);
    if (lag !== undefined && lag.revision <= revision) this.#lagging.delete(nodeId);
    for (const wait of this.#waits) if (wait.revision <= revision) found(wait, nodeId);
  }

  /** Returns the nodes for which a call to `reached` could have an effect. */
  pending(): ReadonlySet<string> {
    const nodeIds = new Set(this.#lagging.keys());
    for (const wait of this.#waits) for (const nodeId of wait.behind) nodeIds.add(nodeId);
    return nodeIds;
  }

  /** Stops waiting for a node that is down or removed. */
  lost(nodeId: string): void {
    this.#lagging.delete(nodeId);
    for (const wait of this.#waits) found(wait, nodeId);
  }

  /** Ends a wait, finished or not, and returns the nodes that have not applied its store revision yet. */
  close(
    wait: AppliedWait,
    progress: (nodeId: string) => NodeProgress,
    nowMs: number,
  ): LaggingNode[] {
    for (const known of this.#waits) {
      if (known !== wait) continue;
      this.#waits.delete(known);
      return [...known.behind].map((nodeId) => {
        const { fault } = progress(nodeId);
        return { nodeId, fault, givenUp: this.#isAbandoned(nodeId, fault, nowMs) };
      });
    }
    return [];
  }

  #isAbandoned(nodeId: string, fault: string, nowMs: number): boolean {
    const sinceMs = this.#lagging.get(nodeId)?.sinceMs ?? nowMs;
    return nowMs - sinceMs >= (fault === '' ? STUCK_MS : FAULTY_MS);
  }
}

function found(wait: Waiting, nodeId: string): void {
  wait.behind.delete(nodeId);
  if (wait.awaited.delete(nodeId) && wait.awaited.size === 0) wait.resolve();
}
