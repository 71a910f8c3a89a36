import { ShoalError } from '../../shared/errors.ts';

/** Returns the error for a request that is invalid regardless of the cluster's state. */
export function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}

/**
 * Returns the error for a request that the cluster's current state forbids. The message should say what to do first.
 */
export function precondition(message: string): ShoalError {
  return new ShoalError('failed-precondition', message);
}

/** Returns the error for a Swarm feature that this version does not support. `feature` names the field. */
export function unimplemented(feature: string): ShoalError {
  return new ShoalError('unimplemented', feature);
}

export function notFound(kind: string, reference: string): ShoalError {
  return new ShoalError('not-found', `${kind} ${reference} not found`);
}

export function outOfSequence(): ShoalError {
  return new ShoalError('out-of-sequence', 'update out of sequence');
}
