// Builds the statuses of the Engine API from their texts, with the codes that a daemon sends beside them.
import {
  parseTaskStatus,
  parseUpdateMessage,
} from '../../shared/migrations/format-2/reason-texts.ts';
import { reasonField } from '../../shared/reasons/encoding.ts';

/** Returns the fields `Err` and `Reason` of a task's status. */
export function errorJson(Err: string) {
  return { Err, ...reasonField(parseTaskStatus(Err, '')) };
}

export function updateStatusJson(State: string, Message: string) {
  return { State, Message, ...reasonField(parseUpdateMessage(Message)) };
}
