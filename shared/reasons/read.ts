// Returns the reason of a stored object or of its JSON: the code if there is a valid one, or else `other` with the text.
import { type Code, other, type Reason, type ReasonOf } from './codes.ts';
import { decodeReason, type ReasonJson, reasonFromJson, type StoredReason } from './encoding.ts';
import { reasonText } from './text.ts';

type Stored = StoredReason | undefined;
type StatusJson = Readonly<{ Err?: string; Message?: string; Reason?: ReasonJson }>;

/** Returns the reason of a task's status, or undefined if the status only names its state. */
export function taskReason(
  status: Readonly<{ err: string; message: string; reason?: Stored }> | undefined,
): Reason | undefined {
  if (status === undefined) return undefined;
  const { err, message, reason } = status;
  return decodeReason(reason, err || message) ?? otherIfSet(err);
}

/** Returns the error of a task for use in another reason. Its text is exactly `err`, whichever version has worded that. */
export function quotedError(status: Parameters<typeof taskReason>[0]): Reason {
  const [reason, err] = [taskReason(status), status?.err ?? ''];
  return reason !== undefined && reasonText(reason) === err ? reason : other(err);
}

/** Returns why the managers have stopped a task, if the cause is not its service's spec. */
export function stopReasonOf(
  task: Readonly<{ stopReason?: string | undefined; stopCode?: Stored }>,
): Reason | undefined {
  const { stopReason: text, stopCode } = task;
  return text === undefined ? undefined : (decodeReason(stopCode, text) ?? other(text));
}

export function updateReason(
  status: Readonly<{ message: string; reason?: Stored }> | undefined,
): Reason | undefined {
  if (status === undefined) return undefined;
  return decodeReason(status.reason, status.message) ?? other(status.message);
}

/** Returns why the move of a local volume does not advance, if it does not. */
export function moveReason(
  move: Readonly<{ problem: string; reason?: Stored }> | undefined,
): Reason | undefined {
  if (!move?.problem) return undefined;
  return decodeReason(move.reason, move.problem) ?? other(move.problem);
}

/** Returns the reason of a task's `Status` in the Engine API. Like `Err`, it can be the task's stop reason. */
export function taskJsonReason({ Err = '', Reason }: StatusJson): Reason | undefined {
  return reasonFromJson(Reason) ?? otherIfSet(Err);
}

/** Returns the reason of a service's `UpdateStatus` in the Engine API. */
export function updateJsonReason(status: StatusJson | undefined): Reason | undefined {
  return status && (reasonFromJson(status.Reason) ?? other(status.Message ?? ''));
}

/** Returns the reason of a volume location's `Move` in the Engine API. */
export function moveJsonReason(
  move: Readonly<{ Problem: string; Reason?: ReasonJson }> | undefined,
): Reason | undefined {
  return move?.Problem ? (reasonFromJson(move.Reason) ?? other(move.Problem)) : undefined;
}

/** Returns the reason of a client's error for a refused request. `Reason` is that field of the response. */
export function requestReason(error: unknown): Reason | undefined {
  if (!(error instanceof Error)) return undefined;
  const { Reason: json } = error as { Reason?: ReasonJson };
  return reasonFromJson(json) ?? other(error.message);
}

/** Returns the first reason with one of the codes, among a reason and the reasons in its fields. */
export function findReason<C extends Code>(
  reason: Reason | undefined,
  ...codes: readonly C[]
): Extract<Reason, ReasonOf<C>> | undefined {
  if (reason === undefined) return undefined;
  if (codes.some((code) => code === reason.code)) return reason as Extract<Reason, ReasonOf<C>>;
  for (const value of Object.values(reason).flat()) {
    const found = typeof value === 'object' && findReason((value ?? undefined) as Reason, ...codes);
    if (found) return found;
  }
  return undefined;
}

/** Reports whether the availability rule is the cause, so that `--allow-downtime` would override it. */
export function isAvailabilityRefusal(reason: Reason | undefined): boolean {
  return (
    findReason(reason, 'too-few-ready', 'member-failed', 'node-in-doubt', 'availability-rule') !==
    undefined
  );
}

/** Reports whether the scheduler has found no node for a task. */
export function isUnplaced(reason: Reason | undefined): boolean {
  return reason?.code === 'no-suitable-node' || reason?.code === 'home-unsuitable';
}

function otherIfSet(error: string): Reason | undefined {
  return error === '' ? undefined : other(error);
}
