import { oneOffRequest } from '../../../agent/api/engine/routes/one-off-tasks.ts';
import { DONE, NO_CONTENT, returns, type Section } from './operation.ts';
import {
  array,
  boolean,
  fromCodec,
  integer,
  object,
  oneOf,
  openObject,
  ref,
  string,
} from './schema.ts';

export const READS = { role: 'viewer', isScoped: true } as const;
export const CHANGES = { role: 'operator', isScoped: true } as const;

export const VERSION = integer("The object's current `Version.Index`.");
export const REGISTRY_AUTH = {
  'X-Registry-Auth?': string("Registry credentials, encoded as in Docker's API."),
};

const PLAN = returns('The tasks that would change.', ref('Plan'));

export const SERVICES: Section = {
  name: 'Services',
  description:
    'Placement, dry runs and control of updates. See docs/guides/placement.md and docs/guides/updates.md.',
  schemas: {
    Explanation: object({
      ServiceID: string(),
      ServiceName: string(),
      Nodes: array(
        object({
          NodeID: string(),
          Hostname: string(),
          'Refusal?': string('Why another task does not fit. Absent if the task fits.'),
          TasksOfService: integer("Number of this service's tasks on the node."),
          Tasks: integer('Number of all tasks on the node.'),
          Next: boolean('Whether the node would receive the next task.'),
          'Account?': ref('NodeAccount'),
        }),
        'The nodes, sorted by hostname.',
      ),
      Tasks: array(
        object({
          ID: string(),
          Name: string('The name that `docker service ps` shows.'),
          State: string(),
          'NodeID?': string('Absent if the task has no node.'),
          'Hostname?': string(),
          Reason: string('Why the task is on its node, or why it is pending.'),
        }),
        'At most 200 tasks, with pending ones first.',
      ),
      MoreTasks: integer('Number of tasks that were omitted.'),
      'ExpectedSize?': string(
        'The memory that one task is expected to use, and where that figure comes from.',
      ),
      'Canary?': string("The state or result of the latest update's canary."),
      'KilledTasks?': string('The tasks that were killed during recent scale-downs.'),
      'OneCopy?': string('Set if one copy of the data keeps several replicas on one node.'),
      'FailedUpdate?': string('The version that new tasks get after a failed update.'),
      'Rebalancing?': string('What automatic rebalancing would move, or why it would not.'),
    }),
    Plan: object({
      ServiceName: string(),
      Tasks: array(ref('PlannedTask'), 'At most 1000 changed tasks, sorted by slot.'),
      Displaced: array(ref('PlannedTask'), 'Tasks of other services that would be preempted.'),
      MoreTasks: integer('Number of changed tasks that were omitted.'),
      Kept: integer('Number of unchanged tasks.'),
      'Note?': string('Why the update would not finish.'),
    }),
    PlannedTask: object({
      Name: string(),
      'From?': string('The current hostname. Absent for an added task.'),
      'To?': string('The new hostname. Absent for a removed or pending task.'),
      'Reason?': string('Why the task would stay pending or would be preempted.'),
    }),
  },
  operations: {
    'GET /services/{id}/explain': {
      id: 'ServiceExplain',
      summary: "Explain the placement of a service's tasks",
      ...READS,
      responses: returns('The result for each node and task.', ref('Explanation')),
    },
    'POST /services/check': {
      id: 'ServiceCheckChanges',
      summary: 'Validate the changes of a deployment',
      description:
        'Validates and authorizes up to 5000 changes in order, each on top of the earlier ones, and changes nothing. Unlike the real change, it also rejects a new published port on which a program of a host listens.',
      ...READS,
      body: {
        schema: object({
          Changes: array(
            object({
              Action: oneOf([
                'create-network',
                'create-secret',
                'create-config',
                'create-volume',
                'create-service',
                'update-service',
                'remove-service',
              ]),
              'Name?': string('The service to update or remove.'),
              'Body?': openObject({}, 'The body of the real request.'),
            }),
          ),
        }),
      },
      responses: returns(
        'The result of the check.',
        object({
          Errors: array(
            object({ Index: integer('The position of the change.'), Message: string() }),
            'The changes that would be rejected.',
          ),
          Features: array(string(), 'The version-gated features that the cluster can use.'),
        }),
      ),
    },
    'POST /services/plan': {
      id: 'ServicePlanCreate',
      summary: 'Preview the creation of a service',
      description: 'Takes the same request as `POST /services/create`, and changes nothing.',
      ...CHANGES,
      headers: REGISTRY_AUTH,
      body: { schema: ref('ServiceSpec') },
      responses: PLAN,
    },
    'POST /services/{id}/plan': {
      id: 'ServicePlanUpdate',
      summary: 'Preview an update of a service',
      description: 'Takes the same request as `POST /services/{id}/update`, and changes nothing.',
      ...CHANGES,
      query: {
        version: VERSION,
        'rollback?': oneOf(['none', 'previous'], '`previous` previews a rollback.'),
        'registryAuthFrom?': string("Has the same meaning as in Docker's service update."),
      },
      headers: REGISTRY_AUTH,
      body: { schema: ref('ServiceSpec') },
      responses: PLAN,
    },
    'POST /services/{id}/rollout': {
      id: 'ServiceRollout',
      summary: 'Pause, resume or promote the update in progress',
      ...CHANGES,
      query: {
        version: VERSION,
        action: oneOf(
          ['pause', 'resume', 'promote', 'allow-downtime'],
          '`promote` accepts a canary and updates the remaining tasks. `allow-downtime` lets the update stop tasks even if the service then has too few ready replicas, and resumes it if it is paused.',
        ),
      },
      responses: DONE,
    },
    'POST /services/{id}/run': {
      id: 'OneOffTaskCreate',
      summary: "Create a one-off task with the service's image, variables, networks and volumes",
      description:
        'When the state of the task is `ready`, attach to its container and start the task. The request is idempotent. See docs/reference/projects.md.',
      ...CHANGES,
      query: {
        'allowSharedVolumes?': boolean(
          "Lets the task start a second server on the service's data.",
        ),
        'replicaCommand?': boolean(
          "Declares that the command is the default command of the service's image.",
        ),
      },
      body: {
        schema: fromCodec(oneOffRequest, {
          ID: 'The ID of the new task, which is 25 random lowercase letters or digits.',
          Command: "Replaces the entrypoint, and discards the service's arguments.",
          Args: "The arguments of the entrypoint. The default is the service's.",
          Env: "Adds to the service's variables, or overrides them.",
          Dir: "The default is the service's working directory.",
          User: "The default is the service's user.",
          TTY: 'Whether the command has a terminal.',
          OpenStdin:
            "Whether the command reads a client's input. Without a terminal, the end of that input closes its stdin.",
        }),
      },
      responses: NO_CONTENT,
    },
    'POST /tasks/{id}/start': {
      id: 'OneOffTaskStart',
      summary: 'Start a one-off task',
      responses: returns(
        'The task is allowed to start, unless there is an obstacle.',
        object({
          Obstacle: string('Why the task cannot start yet. Repeat the request until it is empty.'),
        }),
      ),
    },
    'POST /tasks/{id}/renew': {
      id: 'OneOffTaskRenew',
      summary: 'Keep a one-off task for another minute',
      responses: NO_CONTENT,
    },
    'DELETE /tasks/{id}': {
      id: 'OneOffTaskDelete',
      summary: 'Stop and remove a one-off task',
      responses: NO_CONTENT,
    },
    'POST /services/{id}/rebalance': {
      id: 'ServiceRebalance',
      summary: "Move tasks to nodes that run fewer of the service's tasks, or are less loaded",
      ...CHANGES,
      query: { version: VERSION, budget: integer('Maximum number of moves, from 1 to 1000.') },
      responses: returns(
        'The moves have been requested.',
        object({ Tasks: array(string(), 'IDs of the tasks that move.') }),
      ),
    },
    'POST /services/{id}/volume-move': {
      id: 'ServiceVolumeMove',
      summary: 'Run one step of moving a volume to another node',
      description:
        'The client copies the files between `hold` and `place`, as `shoal volume move` does. Every step requires the hosts permission, and that the volume is in the scope.',
      ...CHANGES,
      query: {
        step: oneOf(
          ['hold', 'renew', 'place', 'release'],
          '`hold` stops the tasks that use the volume and keeps their replacements pending for 60 s. `renew` extends the hold. `place` schedules the replacements on the new node. `release` cancels the move.',
        ),
        volume: string('Name of the volume.'),
        from: string('ID of the node that has the volume.'),
        to: string('ID of the new node.'),
        'allowDowntime?': boolean(
          'Whether the tasks stop even if the service then has too few ready replicas.',
        ),
      },
      responses: DONE,
    },
  },
};
