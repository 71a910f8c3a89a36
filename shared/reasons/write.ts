// Returns the fields that store a reason: its code, and its text for Docker's clients and for versions that lack the code.
import type { Reason } from './codes.ts';
import { decodeReason, encodeReason, type StoredReason } from './encoding.ts';
import { reasonText } from './text.ts';

function stored(reason: Reason) {
  const text = reasonText(reason);
  return [text, encodeReason(reason, text)] as const;
}

/** Returns the fields of a `TaskStatus` with an error. */
export function errorFields(cause: Reason) {
  const [err, reason] = stored(cause);
  return { err, reason };
}

/** Returns the fields of an `UpdateStatus`, or of a `TaskStatus` without an error. */
export function messageFields(cause: Reason) {
  const [message, reason] = stored(cause);
  return { message, reason };
}

/** Returns a task's status with an error that has been extended or shortened, and still has the same reason. */
export function withErrorText<
  Status extends Readonly<{ err: string; reason?: StoredReason | undefined }>,
>(status: Status, err: string): Status {
  if (err === status.err) return status;
  const reason = decodeReason(status.reason, status.err);
  return { ...status, err, reason: reason && encodeReason(reason, err) };
}

/** Returns the fields of a `Task` that the managers stop. */
export function stopFields(cause: Reason) {
  const [stopReason, stopCode] = stored(cause);
  return { stopReason, stopCode };
}

/** Returns the fields of a `LocationMove`, which has no problem if `cause` is undefined. */
export function problemFields(cause: Reason | undefined) {
  const [problem, reason] = cause === undefined ? ['', undefined] : stored(cause);
  return { problem, reason };
}
