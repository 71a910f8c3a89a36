import { type ErrorCode, messageOf, ShoalError } from '../errors.ts';
import { other, type Reason } from './codes.ts';
import { reasonText } from './text.ts';

/** An error whose message is rendered from a reason. */
export class ReasonError extends ShoalError {
  readonly reason: Reason;
  constructor(code: ErrorCode, reason: Reason, options?: ErrorOptions) {
    super(code, reasonText(reason), options);
    this.reason = reason;
  }
}

/** Returns the reason of any thrown value. */
export function errorReason(error: unknown): Reason {
  return error instanceof ReasonError ? error.reason : other(messageOf(error));
}
