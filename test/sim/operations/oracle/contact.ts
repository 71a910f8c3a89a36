import type { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { World } from '../world/world.ts';

/** A node counts as silent this long after a heartbeat was due. */
const LATE_MS = 1_000;
/** A node that was this much later can have restarted. */
const RESTART_MS = 1_000;
/** For this long after a node's return or an election, only a new status shows that a task still runs. */
const SETTLE_MS = 10_000;
/** A loop can write a decision a little later than it has made it. */
const MARGIN_MS = 100;

type Contact = { heardAtMs: number; returnedAtMs: number; returnedAtIndex: number };

/** The heartbeats that the present leader has received. They limit which of the stored statuses it can rely on. */
export class Contacts {
  readonly #world: World;
  readonly #byNode = new Map<string, Contact>();
  #term: World['term'];

  constructor(world: World) {
    this.#world = world;
    // The leader has received the first heartbeats before the oracle is attached.
    for (const { id, isConnected } of world.hosts) if (isConnected) this.heard(id);
  }

  heard(nodeId: string): void {
    const { nowMs, heartbeatMs, store, term } = this.#world;
    if (term !== this.#term) this.#byNode.clear();
    this.#term = term;
    const known = this.#byNode.get(nodeId);
    if (known && nowMs - known.heardAtMs <= heartbeatMs + LATE_MS + RESTART_MS)
      known.heardAtMs = nowMs;
    else
      this.#byNode.set(nodeId, {
        heardAtMs: nowMs,
        returnedAtMs: nowMs,
        returnedAtIndex: store.index,
      });
  }

  isSilent(nodeId: string): boolean {
    const { nowMs, heartbeatMs } = this.#world;
    const heardAtMs = this.#byNode.get(nodeId)?.heardAtMs ?? Number.NEGATIVE_INFINITY;
    return nowMs - heardAtMs > heartbeatMs + LATE_MS + MARGIN_MS;
  }

  /** Reports whether a task's status can date from before a restart of its host. */
  isStale({ nodeId, meta }: Task): boolean {
    const known = this.#byNode.get(nodeId);
    return (
      known !== undefined &&
      this.#world.nowMs - known.returnedAtMs < SETTLE_MS - MARGIN_MS &&
      (meta?.version ?? 0) <= known.returnedAtIndex
    );
  }
}
