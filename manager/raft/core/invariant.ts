import { ShoalError } from '../../../shared/errors.ts';

/**
 * Returns the error for a violated Raft invariant, caused by lost data or by a caller that broke the order of `Ready`.
 * Continuing could lose acknowledged writes, so this error must not be caught and the node must stop.
 */
export function invariantViolation(message: string): ShoalError {
  return new ShoalError('internal', `raft: ${message}; this node must stop`);
}

/** The log lacks entries that this member has acknowledged, for example because its disk was restored from a snapshot. */
export class LostEntriesError extends ShoalError {
  constructor(evidence: string) {
    super('internal', invariantViolation(`${evidence}: acknowledged entries are lost`).message);
  }
}
