import type { TaskLogEntryJson } from '../../docker/api/task-logs.ts';

type Line = Pick<TaskLogEntryJson, 'TaskID' | 'Time' | 'Offset'>;
type Position = Omit<Line, 'TaskID'>;

const MAX_TASKS = 50_000;

/** Tracks the last line of each task, so that a stream of task logs that starts again earlier repeats nothing. */
export class SeenLines {
  readonly #last = new Map<string, Position>();
  /** The lines up to which the current stream can repeat an earlier one. */
  #replay = new Map<string, Position>();

  /** Prepares for a new stream. */
  rewind(): void {
    this.#replay = new Map(this.#last);
  }

  /** Records the next line of the stream, and reports whether no earlier stream had it. */
  isNew({ TaskID, Time, Offset }: Line): boolean {
    const seen = this.#replay.get(TaskID);
    if (seen !== undefined) {
      // Offsets have no order, because the log can be rotated between two lines with the same time.
      if (Time > seen.Time || (Time === seen.Time && Offset === seen.Offset))
        this.#replay.delete(TaskID);
      if (Time <= seen.Time) return false;
    }
    this.#last.set(TaskID, { Time, Offset });
    if (this.#last.size > MAX_TASKS) this.#last.delete(this.#last.keys().next().value ?? '');
    return true;
  }
}
