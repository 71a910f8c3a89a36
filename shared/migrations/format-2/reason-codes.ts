// Adds the code of a reason to the texts that were stored without one.
import type { StoredReason } from '../../gen/shoal/v1/objects.ts';
import type { Reason } from '../../reasons/codes.ts';
import { shortHash } from '../../text/short-hash.ts';
import type { Conversion } from '../types.ts';
import {
  parseRefusal,
  parseStopReason,
  parseTaskStatus,
  parseUpdateMessage,
} from './reason-texts.ts';

export const TASK_STATUS_CODE: Conversion<'task'> = {
  table: 'task',
  convert(task) {
    const { status } = task;
    if (status === undefined) return task;
    const { err, message } = status;
    const reason = missingCode(status.reason, err || message, () => parseTaskStatus(err, message));
    return reason ? { ...task, status: { ...status, reason } } : task;
  },
};

export const STOP_CODE: Conversion<'task'> = {
  table: 'task',
  convert(task) {
    const stopCode = missingCode(task.stopCode, task.stopReason ?? '', parseStopReason);
    return stopCode ? { ...task, stopCode } : task;
  },
};

export const UPDATE_STATUS_CODE: Conversion<'service'> = {
  table: 'service',
  convert(service) {
    const { updateStatus: status } = service;
    const reason = status && missingCode(status.reason, status.message, parseUpdateMessage);
    return reason ? { ...service, updateStatus: { ...status, reason } } : service;
  },
};

export const MOVE_PROBLEM_CODE: Conversion<'location'> = {
  table: 'location',
  convert(location) {
    const { move } = location;
    const reason = move && missingCode(move.reason, move.problem, parseRefusal);
    return reason ? { ...location, move: { ...move, reason } } : location;
  },
};

/**
 * Returns the code that a text needs, unless it already has one. A code with the hash of another text does not count.
 * The code `other` is never needed, because a text without a code is read as `other`.
 */
function missingCode(
  stored: StoredReason | undefined,
  text: string,
  parse: (text: string) => Reason | undefined,
): StoredReason | undefined {
  if (text === '' || (stored !== undefined && stored.textHash === shortHash(text)))
    return undefined;
  const reason = parse(text);
  if (reason === undefined || reason.code === 'other') return undefined;
  const { code, ...fields } = reason;
  return { code, fields: JSON.stringify(fields), textHash: shortHash(text) };
}
