import type { TaskLogEntryJson } from '../../../shared/docker/api/task-logs.ts';
import { SeenLines } from '../../../shared/model/logging/seen-lines.ts';
import type { LogKind } from '../log-search/cluster-reader.ts';
import type { TaskLogQuery } from './query.ts';

/** States that the node has sent all lines up to this time. */
type Progress = Readonly<{ Time: string; Progress: true }>;
/** Explains why the node's result lacks lines. */
export type Gap = Readonly<{ Time: ''; Gap: string }>;

export type TaskLogRecord = TaskLogEntryJson | Progress | Gap;

export function entryBytes({ Text }: TaskLogEntryJson): number {
  return Text.length + 250;
}

/**
 * Returns the rules for merging task logs for one client. The lines of a node are not written in the order of their
 * times, so a follower resumes a little earlier than its last line, and the lines that it already has are skipped. `shown`
 * returns an entry as the client is allowed to see it.
 */
export function taskLogKind(
  shown: (entry: TaskLogEntryJson) => TaskLogEntryJson | undefined = (entry) => entry,
): LogKind<TaskLogQuery, TaskLogRecord, TaskLogEntryJson> {
  const seenByNode = new Map<string, SeenLines>();
  return {
    subject: 'the logs',
    verb: 'are',
    decoder({ id, name }) {
      const seen = seenByNode.get(id) ?? new SeenLines();
      seenByNode.set(id, seen);
      seen.rewind();
      return (record) => {
        if ('Progress' in record) return { readUntil: record.Time };
        if ('Gap' in record)
          return { warning: { Warning: `node ${name}: ${record.Gap}`, Incomplete: true } };
        const entry = seen.isNew(record) ? shown({ ...record, Node: name }) : undefined;
        return entry ? { entry } : {};
      };
    },
    scopeFilter({ access }) {
      const hidden = new Set(access?.hidden);
      return ({ ServiceID }) => !hidden.has(ServiceID);
    },
    bytesOf: entryBytes,
  };
}
