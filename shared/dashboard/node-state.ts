import type { NodeJson } from '../docker/api/swarm.ts';

/**
 * Returns a node's state for the dashboard and for `shoal status`. The availability `drain` is only the desired state, so
 * a node is `drained` only if its drain is known to have finished.
 */
export function nodeState({ Spec, Status }: NodeJson, isDraining: boolean): string {
  if (Status.State !== 'ready') return Status.State;
  if (Spec.Availability === 'pause') return 'paused';
  if (Spec.Availability !== 'drain') return 'ready';
  return isDraining ? 'draining' : 'drained';
}
