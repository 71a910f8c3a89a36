import { invalid, outOfSequence, precondition } from '../../../model/errors.ts';
import { find } from '../../../model/find.ts';
import { MOVE_TIMEOUT_MS } from '../../../model/volumes/move-timeouts.ts';
import { immovableReason } from '../../../scheduling/rebalancer/decide.ts';
import { requestedMoves } from '../../../scheduling/rebalancer/requests.ts';
import { updateAction } from '../../../store/tables.ts';
import type { ControlDeps } from '../deps.ts';

/**
 * Maximum number of tasks that one rebalance request can move. The number is limited because the list of moves is
 * stored in the service object.
 */
const MAX_MOVES = 1_000;

/** Requests that up to `budget` tasks of a service move to nodes that run fewer of its tasks, or are less loaded. */
export async function rebalance(
  { store, writer, clock }: ControlDeps,
  reference: string,
  version: number,
  budget: number,
  signal?: AbortSignal,
): Promise<string> {
  const service = find(store, 'service', reference);
  const name = service.spec?.name ?? '';
  if (service.meta?.version !== version) throw outOfSequence();
  const fixed = immovableReason(store, service);
  if (fixed !== undefined) throw precondition(`service ${name} cannot be rebalanced: ${fixed}`);
  if (!Number.isInteger(budget) || budget < 1 || budget > MAX_MOVES) {
    throw invalid(`budget ${budget} is not valid: use a number of tasks from 1 to ${MAX_MOVES}`);
  }
  if (['updating', 'rollback_started'].includes(service.updateStatus?.state ?? '')) {
    throw precondition(
      `service ${name} is being updated: wait for the update to finish, or pause it`,
    );
  }
  const nowMs = clock.now();
  const chosen = requestedMoves(store, service, budget, nowMs);
  const moves = {
    taskIds: chosen.map(({ task }) => task.id),
    untilMs: nowMs + MOVE_TIMEOUT_MS,
    reasons: Object.fromEntries(chosen.map(({ task, reason }) => [task.id, reason])),
  };
  const next = { ...service, moves: chosen.length === 0 ? undefined : moves };
  await writer.write([updateAction('service', next)], signal);
  return service.id;
}
