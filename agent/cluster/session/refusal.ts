import { isShoalError, NodeRemovedError } from '../../../shared/errors.ts';
import type { SessionHandler } from './types.ts';

/** Tells the handler if an error means that a manager refuses this node. Any call that precedes a session has to do that. */
export function reportRefusal(handler: SessionHandler, error: unknown): void {
  if (error instanceof NodeRemovedError) handler.onRemoved?.();
  else if (isShoalError(error, 'unauthenticated')) handler.refused?.();
  else if (isShoalError(error, 'already-exists')) handler.superseded?.();
}
