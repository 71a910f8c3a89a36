import { ShoalError } from '../../shared/errors.ts';

/** Returns the error for a request that is invalid in any state. */
export function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}

/** Returns the error for a request that the current state forbids. The message should say what to do first. */
export function precondition(message: string): ShoalError {
  return new ShoalError('failed-precondition', message);
}

/** Returns the error for a Swarm feature that this version does not support. `what` names the field. */
export function unimplemented(what: string): ShoalError {
  return new ShoalError('unimplemented', what);
}

export function notFound(kind: string, reference: string): ShoalError {
  return new ShoalError('not-found', `${kind} ${reference} not found`);
}

export function outOfSequence(): ShoalError {
  return new ShoalError('out-of-sequence', 'update out of sequence');
}
