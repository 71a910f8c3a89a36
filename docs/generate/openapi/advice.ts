import {
  MAX_MEASURED_SERVICES,
  MAX_RECOMMENDED_SERVICES,
} from '../../../shared/docker/api/advice.ts';
import { SEVERITIES, SUBJECT_TYPES } from '../../../shared/problems/kinds.ts';
import { REASON } from './docker-additions.ts';
import { returns, type Section } from './operation.ts';
import { array, boolean, integer, number, object, oneOf, ref, string, time } from './schema.ts';
import { READS } from './services.ts';

const AMOUNTS = object({ 'NanoCPUs?': integer(), 'MemoryBytes?': integer() });

export const ADVICE: Section = {
  name: 'Diagnostics',
  description:
    'Problems of the cluster, and failures and resource recommendations of services. See docs/reference/problems.md and docs/guides/resources.md.',
  schemas: {
    Problems: object({
      Now: time("The manager's time."),
      Current: boolean(
        'False if the manager cannot reach a leader, and returns what it last knew.',
      ),
      'KnownAt?': time('The last contact with a leader, if the list is not current.'),
      Problems: array(ref('Problem'), 'The most severe problems come first.'),
    }),
    Problem: object({
      ID: string('The same for as long as the problem lasts.'),
      Kind: string(),
      Severity: oneOf([...SEVERITIES]),
      Object: object({
        Type: oneOf([...SUBJECT_TYPES]),
        ID: string(),
        Name: string(),
        'Stack?': string(),
      }),
      Since: time(),
      Cause: string(),
      Remedy: string(),
      'Unobserved?': boolean('The object cannot be observed, and `Cause` is its last known state.'),
      'Preview?': boolean('The object belongs to a stack that expires.'),
    }),
    Failures: object({
      ServiceID: string(),
      ServiceName: string(),
      Now: time("The manager's time."),
      Failures: integer('Number of recent failures in the task history.'),
      Truncated: boolean('True if the task history limit has removed further recent failures.'),
      Slots: array(ref('FailedSlot'), 'At most five replicas, with unrecovered ones first.'),
      MoreSlots: integer('Number of affected replicas that were omitted.'),
      'Log?': object(
        {
          TaskID: string(),
          Lines: array(string(), 'At most 500 bytes of each line, without control characters.'),
          'Note?': string('Why lines are missing.'),
        },
        'The end of the log of the first task in `Slots`. Absent if the task was rejected.',
      ),
    }),
    FailedSlot: object({
      TaskID: string('The task that failed most recently.'),
      Name: string('The name that `docker service ps` shows.'),
      Hostname: string(),
      At: time(),
      Cause: oneOf(['exit', 'out-of-memory', 'unhealthy', 'rejected', 'error']),
      'ExitCode?': integer(),
      'Signal?': string('The signal that an exit code above 128 stands for.'),
      'MemoryLimitBytes?': integer(),
      Error: string(),
      'Reason?': REASON,
      Failures: integer('Number of recent failures of this replica.'),
      Outcome: oneOf(
        [
          'waiting',
          'starting',
          'running',
          'completed',
          'stopped',
          'abandoned',
          'paused',
          'superseded',
        ],
        'The state of the replacement. `abandoned` means that the restart policy allows none, and `stopped` that none is needed. A failed `pre_start` step is `paused` while it holds up the update, and `superseded` afterwards.',
      ),
      'BackoffMs?': integer('The restart delay, while the outcome is `waiting`.'),
      'NextAttempt?': time('The end of the restart delay.'),
    }),
    Recommendation: object({
      ServiceID: string(),
      ServiceName: string(),
      ComposeService: string("The service's name without the prefix of its stack."),
      Confidence: oneOf(['none', 'low', 'medium', 'high'], '`none` means too little data.'),
      Current: ref('TaskResources'),
      Recommended: ref('TaskResources', 'A setting is absent if there is too little data for it.'),
      Evidence: object({
        'From?': time(),
        'To?': time(),
        Samples: integer(),
        'CPU?': ref('Percentiles', 'Cores per task, averaged over a minute.'),
        'Memory?': ref('Percentiles', 'Working set per task in bytes.'),
        'Throttled?': number('Fraction of scheduling periods that the current limit throttled.'),
        OOMKills: integer(),
        'OOMKillBytes?': integer('The highest memory usage at which a process was killed.'),
      }),
      Nodes: object({
        Reporting: integer('Number of nodes that returned usage of the service.'),
        Skipped: integer('Number of nodes with tasks of the service that were not queried.'),
        Missing: array(
          object({ NodeID: string(), Hostname: string(), Reason: string() }),
          'Nodes with tasks of the service that are unreachable or too old.',
        ),
      }),
      Notes: array(string()),
    }),
    TaskResources: object({ Reservations: AMOUNTS, Limits: AMOUNTS }),
    Percentiles: object({ P50: number(), P90: number(), P99: number(), Peak: number() }),
  },
  operations: {
    'GET /problems': {
      id: 'ProblemList',
      summary: "List the cluster's problems",
      description: 'Also responds without a quorum.',
      ...READS,
      responses: returns('The problems.', ref('Problems')),
    },
    'GET /services/{id}/failures': {
      id: 'ServiceFailures',
      summary: "Get the recent failures of a service's tasks",
      description:
        'Reports failures of the last hour, and older ones from which a replica has not recovered.',
      ...READS,
      query: {
        'tail?': integer(
          'Number of log lines, from 0 to 100. The default is 10, and the message of an error whose trace is longer.',
        ),
      },
      responses: returns('The failures.', ref('Failures')),
    },
    'GET /cluster/service-usage': {
      id: 'ClusterServiceUsage',
      summary: 'Measure the current CPU and memory usage of services',
      description:
        "A service that does not exist, or is outside of the caller's scope, is omitted.",
      role: 'viewer',
      query: { service: string(`An ID. Repeat it for up to ${MAX_MEASURED_SERVICES} services.`) },
      responses: returns(
        'One result for each service. A figure that is unknown is absent.',
        array(
          object({
            ServiceID: string(),
            Tasks: integer('The number of tasks that the figures include.'),
            'CPU?': number(
              'The sum in cores, averaged since the previous request or over about a minute at most.',
            ),
            'MemoryBytes?': integer("The sum of the tasks' working sets."),
            'MaxMemoryBytes?': integer('The largest working set of a task.'),
            Warnings: array(string(), 'Why tasks are missing from the figures.'),
          }),
        ),
      ),
    },
    'GET /recommendations': {
      id: 'ServiceRecommend',
      summary: 'Recommend CPU and memory reservations and limits',
      ...READS,
      query: {
        service: string(`Name or ID. Repeat it for up to ${MAX_RECOMMENDED_SERVICES} services.`),
      },
      responses: returns('One result for each service.', array(ref('Recommendation'))),
    },
  },
};
