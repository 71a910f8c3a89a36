import type { LogFile } from '../runtime/streams/io/log-file.ts';

/** Describes the log of one task. It has everything that a search and a scope check need without the task object. */
export type TaskLog = Readonly<{
  containerId: string;
  taskId: string;
  /** Docker's name for the task, such as `web.3.ID`. */
  taskName: string;
  /** The middle part of `taskName`: a slot number, the node ID for a global service, `pre-start-1` for a step, or `run`. */
  slot: string;
  serviceId: string;
  serviceName: string;
  /** The labels that the service had when the task was created. */
  serviceLabels: Readonly<Record<string, string>>;
  /** Empty if the service is not part of a stack. */
  stack: string;
  tty: boolean;
  /** No line is older than this time. */
  fromMs: number;
  /** No line is newer than this time. Undefined while the container exists. */
  untilMs: number | undefined;
  isRunning: boolean;
}>;

/** The logs of this node's tasks, whether their containers are running, have exited or have been removed. */
export interface TaskLogs {
  list(): Promise<TaskLog[]>;
  /**
   * Opens a log's files, or only those that are newer than `after`, and returns them oldest first. The caller closes
   * them. A deleted log has no files.
   */
  open(containerId: string, after?: LogFile): Promise<LogFile[]>;
}
