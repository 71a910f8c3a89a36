import type { Section } from './operation.ts';
import { array, boolean, integer, object, oneOf, ref, string, time } from './schema.ts';
import { READS } from './services.ts';

export const TASK_LOGS: Section = {
  name: 'Logs',
  description: 'The logs of running and ended tasks on all nodes. See docs/reference/logs.md.',
  schemas: {
    TaskLogLine: object(
      {
        'Time?': time("When the task wrote the line, by its node's clock."),
        'Node?': string('The host name of the node.'),
        'Service?': string(),
        'ServiceID?': string(),
        'TaskID?': string(),
        'Slot?': integer('Absent for the tasks of global services and for `pre_start` steps.'),
        'Stream?': oneOf(['stdout', 'stderr']),
        'Text?': string('The line without its line break. It can contain control characters.'),
        'Partial?': boolean('Set if the line continues in the next entry of this task and stream.'),
        'Offset?': integer('Distinguishes the lines of a task that have the same time.'),
        'Warning?': string('Set instead of the fields above.'),
        'Incomplete?': boolean('Set in a warning if the result lacks lines.'),
        'NotFound?': boolean('Set in a warning if a service, stack or task does not exist now.'),
      },
      'A line or a warning.',
    ),
  },
  operations: {
    'GET /logs': {
      id: 'LogSearch',
      summary: 'Search or follow the logs of tasks',
      ...READS,
      query: {
        'stack?': string(
          'The name of a stack. At least one of `stack`, `service` and `task` is required.',
        ),
        'service?': array(string('The name or the full ID of a service.')),
        'task?': array(string('The ID of a task, or a prefix of it.')),
        'node?': array(
          string('The name or the ID of a node to read. By default, all nodes are read.'),
        ),
        'grep?': string("A regular expression in Go's syntax."),
        'exclude?': string('A regular expression for the lines to omit.'),
        'fixed?': boolean('Whether `grep` and `exclude` are plain text.'),
        'ignoreCase?': boolean('Whether `grep` and `exclude` ignore case.'),
        'since?': string('A Unix time, an RFC 3339 time, or a duration before now.'),
        'until?': string('Like `since`. It cannot be combined with `follow`.'),
        'tail?': string('Number of matching lines to return from the end, or `all`.'),
        'follow?': boolean('Whether to keep sending new lines.'),
      },
      responses: {
        200: {
          description:
            "One JSON object per line, oldest first, for the services in the caller's scope. Empty lines are heartbeats.",
          type: 'application/x-ndjson',
          schema: ref('TaskLogLine'),
        },
      },
    },
  },
};
