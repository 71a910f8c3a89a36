import type { Replication } from '../../../../shared/gen/shoal/v1/replication.ts';
import { REPLICATED_DRIVER } from '../../../../shared/model/volume/cluster-mounts.ts';
import { isLinkBlocked } from '../../../../shared/model/volume/copy-state.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
  type Unit,
} from '../../../model/loop/loop.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import type { ChangeBatch } from '../../../store/types.ts';
import { reconcile } from './reconcile.ts';

/** How long a copy can be unavailable before it is replaced. A reboot is much cheaper than a full resynchronization. */
export const REPLACE_AFTER_MS = 10 * 60_000;

const TABLES_READ = ['volume', 'claim', 'node', 'service', 'cluster'];

/** Runs the leader's loop for replicated volumes until `signal` aborts. */
export function runReplication(deps: LeaderDeps, signal: AbortSignal): Promise<void> {
  return runLeaderLoop(deps, new ReplicationLoop(deps), signal);
}

class ReplicationLoop implements LoopBody {
  readonly name = 'replication';
  readonly #deps: LeaderDeps;
  /** When this leader first saw each copy unavailable, by `VOLUME/NODE`. A new leader starts the delay again. */
  #unavailableSinceMs = new Map<string, number>();

  constructor(deps: LeaderDeps) {
    this.#deps = deps;
  }

  start(): void {
    // Each round reads every replicated volume, so there is no state to build.
  }

  onCommit({ changes }: ChangeBatch): boolean {
    if (this.#deps.store.countByKey('volume', 'driver', REPLICATED_DRIVER) === 0) return false;
    return changes.some(({ table }) => TABLES_READ.includes(table));
  }

  decide(): Round {
    const { store: view, clock, random } = this.#deps;
    const nowMs = clock.monotonicMs();
    const since = new Map<string, number>();
    const units: Unit[] = [];
    let wakeInMs: number | undefined;
    for (const volume of view.byKey('volume', 'driver', REPLICATED_DRIVER)) {
      const record = volume.replication;
      if (record === undefined) continue;
      const overdue: string[] = [];
      const unlinked: string[] = [];
      const unavailable = this.#unavailable(record);
      for (const nodeId of new Set([...unavailable, ...this.#unlinked(record)])) {
        const key = `${volume.id}/${nodeId}`;
        const sinceMs = this.#unavailableSinceMs.get(key) ?? nowMs;
        since.set(key, sinceMs);
        const leftMs = sinceMs + REPLACE_AFTER_MS - nowMs;
        if (leftMs <= 0) (unavailable.includes(nodeId) ? overdue : unlinked).push(nodeId);
        else wakeInMs = Math.min(wakeInMs ?? leftMs, leftMs);
      }
      const unit = reconcile({ view, random, overdue, unlinked }, volume, record);
      if (unit.length > 0) units.push(unit);
    }
    this.#unavailableSinceMs = since;
    return { units, wakeInMs };
  }

  failed(): void {
    // The next round computes everything again.
  }

  #unlinked(record: Replication): string[] {
    if (!isLinkBlocked(record, (id) => this.#deps.store.get('node', id))) return [];
    return record.copies.filter((id) => !record.current.includes(id));
  }

  /** A copy that is only resynchronizing is available, however long that takes. */
  #unavailable({ copies, current, failed, errors }: Replication): string[] {
    const isStuck = (id: string) => failed.includes(id) || (id in errors && !current.includes(id));
    return copies.filter((id) => isStuck(id) || isDown(this.#deps.store.get('node', id)));
  }
}
