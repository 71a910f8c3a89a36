import { NodeRemovedError, ShoalError } from '../../../shared/errors.ts';
import type { ReadView } from '../../store/types.ts';

/**
 * Returns the error for a calling node that is not in the store. A node erases its state when it learns that it was
 * removed, so a manager reports a removal only if it has the cluster's state. Otherwise, the error is `unavailable`.
 */
export function unknownNode(store: Pick<ReadView, 'cluster'>, nodeId: string): ShoalError {
  return store.cluster() === undefined
    ? new ShoalError(
        'unavailable',
        'this manager has not received the cluster state yet: use another manager',
      )
    : new NodeRemovedError(nodeId);
}
