/** A notice between the entries of a log that is merged from all nodes. */
export type LogWarningJson = Readonly<{
  Warning: string;
  /** The result lacks entries, for example because a node could not be read. */
  Incomplete?: true;
  /** The request names a service, a stack or a task that does not exist now. */
  NotFound?: true;
}>;

export const MAX_LOG_TAIL = 10_000;
