import type { LogWarningJson } from './merged-log.ts';

/** A line in the response of `GET /logs`, which Docker does not have. */
export type TaskLogEntryJson = Readonly<{
  /** The format has a fixed length, so times can be compared as strings. */
  Time: string;
  Node: string;
  Service: string;
  ServiceID: string;
  TaskID: string;
  /** Absent for the tasks of global services and for `pre_start` steps. */
  Slot?: number;
  Stream: 'stdout' | 'stderr';
  /** The line without its line break. It can contain control characters. */
  Text: string;
  /** The line continues in the next entry of this task and stream, if there is one. */
  Partial?: true;
  /** The position in the log file, which distinguishes the lines of a task that have the same time. */
  Offset: number;
}>;

export type TaskLogLineJson = TaskLogEntryJson | LogWarningJson;
