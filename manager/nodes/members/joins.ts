// Removes the nodes of joins that have failed. Such a node has never had a task or a vote, so no data depends on it.

import { ShoalError } from '../../../shared/errors.ts';
import { type Node, NodeState } from '../../../shared/gen/shoal/v1/objects.ts';
import { POOL_HOST_LABEL } from '../../../shared/labels/names.ts';
import { type LeaderDeps, runLeaderLoop } from '../../model/loop/loop.ts';
import { awaitsAdmission } from '../../model/nodes/node-state.ts';
import { removeAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';

/** Time after which a node that was never admitted and has no session is removed. It covers a reboot. */
export const ABANDONED_AFTER_MS = 600_000;

/** Removes a node at its own request. Throws ShoalError `failed-precondition` if the node was already admitted. */
export async function cancelJoin(
  { store, writer }: Readonly<{ store: ReadView } & Pick<LeaderDeps, 'writer'>>,
  nodeId: string,
  signal?: AbortSignal,
): Promise<void> {
  const node = store.get('node', nodeId);
  if (node === undefined) return;
  if (!isUnused(store, node)) {
    const why = `node ${nodeId} has completed its join: only an administrator can remove it`;
    throw new ShoalError('failed-precondition', why);
  }
  await writer.write([removeAction('node', nodeId)], signal);
}

/** Runs the leader loop that removes the nodes whose hosts disappeared during their join. */
export function runAbandonedJoins(deps: LeaderDeps, signal: AbortSignal): Promise<void> {
  const { store, clock } = deps;
  /** The monotonic time from which this leader has seen each such node without a session. */
  const silentSinceMs = new Map<string, number>();
  const track = (id: string): boolean => {
    const node = store.get('node', id);
    if (node === undefined || !isAbandoned(store, node)) return silentSinceMs.delete(id);
    if (!silentSinceMs.has(id)) silentSinceMs.set(id, clock.monotonicMs());
    return true;
  };
  return runLeaderLoop(
    deps,
    {
      name: 'abandoned-joins',
      start() {
        for (const { id } of store.all('node')) track(id);
      },
      onCommit: ({ changes }) =>
        changes.filter(({ table, object }) => table === 'node' && track(object.id)).length > 0,
      decide() {
        const nowMs = clock.monotonicMs();
        const due: string[] = [];
        let wakeInMs: number | undefined;
        for (const [id, sinceMs] of silentSinceMs) {
          const leftMs = sinceMs + ABANDONED_AFTER_MS - nowMs;
          if (leftMs > 0) wakeInMs = Math.min(leftMs, wakeInMs ?? leftMs);
          else due.push(id);
        }
        return { units: due.map((id) => [removeAction('node', id)]), wakeInMs };
      },
      failed: () => undefined,
    },
    signal,
  );
}

function isUnused(view: ReadView, node: Node): boolean {
  return awaitsAdmission(node) && [...view.tasksOfNode(node.id)].length === 0;
}

/** The host pool has a timeout of its own, after which it also deletes the host. */
function isAbandoned(view: ReadView, node: Node): boolean {
  const { status, managerStatus, spec, certificateKeyDigest } = node;
  if (status?.state === NodeState.READY || managerStatus !== undefined) return false;
  const isPooled = spec?.labels[POOL_HOST_LABEL] !== undefined;
  return certificateKeyDigest !== '' && !isPooled && isUnused(view, node);
}
