import { ShoalError } from '../../../shared/errors.ts';

/**
 * Returns the error for a violated Raft invariant, caused by lost data or by a caller that broke the order of `Ready`.
 * Continuing could lose acknowledged writes, so this error must not be caught and the node must stop.
 */
export function invariantViolation(message: string): ShoalError {
  return new ShoalError('internal', `raft: ${message}; this node must stop`);
}
