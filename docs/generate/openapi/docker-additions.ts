import { cronSettings } from '../../../agent/api/engine/json/cron.ts';
import { preStartStep } from '../../../agent/api/engine/json/pre-start.ts';
import { MANUALLY_SET } from './autoscaling.ts';
import { HANG_UP } from './host.ts';
import { DONE, type Operation, type Section } from './operation.ts';
import {
  array,
  boolean,
  fromCodec,
  integer,
  nullable,
  object,
  oneOf,
  openObject,
  ref,
  type Schema,
  string,
  stringMap,
  time,
} from './schema.ts';
import { CHANGES, VERSION } from './services.ts';

const AS_IN_DOCKER = { description: "As in Docker's API.", schema: openObject({}) };
const ALLOCATION_ERROR = string('Why addresses or ports could not be allocated.');

function clusterSwitch(what: string): Schema {
  return object(
    { Enabled: boolean() },
    `${what} Returned only while it is enabled. An update that omits this field keeps the current setting.`,
  );
}

/** Returns the routes that list and inspect one kind of cluster object. Both support stale reads. */
function reads(kind: string, schema: Schema, isScoped: boolean): Record<string, Operation> {
  const plural = `${kind.toLowerCase()}s`;
  const read = (id: string, summary: string, result: Schema): Operation => ({
    id,
    summary,
    role: 'viewer',
    isScoped,
    extendsDocker: true,
    query: {
      'stale?': boolean("Read this manager's replica, however old it is. Works without a leader."),
    },
    responses: {
      200: {
        ...AS_IN_DOCKER,
        schema: result,
        headers: {
          'Shoal-Index': integer('Raft index of the state that was read.'),
          'Shoal-Stale': oneOf(['true'], 'Present in the response to a stale read.'),
        },
      },
    },
  });
  return {
    [`GET /${plural}`]: read(`${kind}List`, `List ${plural}`, array(schema)),
    [`GET /${plural}/{id}`]: read(`${kind}Inspect`, `Inspect a ${kind.toLowerCase()}`, schema),
  };
}

export const DOCKER_ADDITIONS: Section = {
  name: 'Docker',
  description: "Fields and parameters that Shoal adds to the routes of Docker's API.",
  schemas: {
    Cron: fromCodec(cronSettings, {
      Schedule: 'Cron expression.',
      TimeZone: 'IANA time zone. The default is UTC.',
      Concurrency:
        'What happens if the previous run is still active: `forbid`, `replace` or `allow`.',
      CatchUp: 'Maximum delay in nanoseconds after which a missed run still starts.',
      KeepCompleted: 'Number of completed runs to keep, in addition to the newest run.',
      KeepFailed: 'Number of failed runs to keep, in addition to the newest run.',
      Suspend: 'Whether the schedule is suspended.',
    }),
    PreStartStep: fromCodec(preStartStep, {
      Image: "The default is the service's image.",
      Command: "Replaces the entrypoint. Without `Image`, the default is the service's entrypoint.",
      Args: 'The arguments of the entrypoint.',
      Env: "Adds to the service's variables, or overrides them.",
      Dir: "The default is the service's working directory.",
      User: "The default is the service's user, or that of `Image`.",
      Privileged: 'Whether the step runs in privileged mode.',
      Timeout: 'Time limit in nanoseconds. The default is 30 minutes.',
    }),
    ServiceSpec: openObject({
      'PreStart?': nullable(
        array(ref('PreStartStep')),
        "Commands that run once before the service's tasks are created or replaced. An update that omits this field keeps the current steps, and an empty list or null removes them.",
      ),
      'Autoscale?': nullable(
        ref('AutoscaleSpec'),
        'Takes precedence over the `autoscale.*` labels. An update that omits this field keeps the current settings, and null removes them.',
      ),
      'Cron?': nullable(
        ref('Cron'),
        "A job's schedule. It replaces all `cron.*` labels and is returned as those labels. Null removes them.",
      ),
    }),
    Service: openObject({
      Spec: ref('ServiceSpec'),
      'PreviousSpec?': ref('ServiceSpec'),
      'JobStatus?': openObject({
        'Cron?': ref('Cron', 'The schedule with its defaults.'),
        'NextExecution?': time('Time of the next scheduled run.'),
      }),
      'AutoscaleStatus?': object(
        {
          Replicas: integer(),
          SetByHand: MANUALLY_SET,
          'Reason?': string('Reason code of the latest decision.'),
          'Message?': string('Explanation of the latest decision.'),
          'At?': time('Time of the latest decision.'),
          'LastScale?': time('Time at which the autoscaler last changed the count.'),
        },
        'Present when you inspect an autoscaled service, if the leader responds in time.',
      ),
      'UpdateStatus?': openObject({ 'Reason?': ref('Reason') }),
      'PreStartStatus?': object(
        {
          Completed: integer('Number of steps that have succeeded.'),
          Failed: boolean('Whether the next step has failed.'),
          'TaskID?': string('The task of the next step.'),
        },
        'Present until all `PreStart` steps have succeeded.',
      ),
      'AllocationError?': ALLOCATION_ERROR,
      'MoveProblem?': string('Why a task that has to move to another node keeps running.'),
    }),
    SwarmSpec: openObject({
      'Mesh?': clusterSwitch('Whether the traffic between nodes uses the WireGuard mesh.'),
      'AddressRanges?': stringMap(
        'The address ranges that differ from their defaults, by name. They can be set only when the cluster is created.',
      ),
      'TokenAPI?': clusterSwitch('Whether the managers serve this API over HTTPS for tokens.'),
      'Dashboard?': clusterSwitch('Whether the managers serve the dashboard and the token API.'),
      'ImageChecks?': clusterSwitch(
        'Whether the leader checks once a day for newer images. A response has it only if the checks are off.',
      ),
    }),
    NodeSpec: openObject({
      'KeepVolumes?': boolean('Whether the local volumes of a drained node stay on it.'),
      'AllowDowntime?': boolean(
        'Whether the tasks of a drained node stop even if their services then have too few ready replicas.',
      ),
      'DrainUntil?': integer(
        "Deadline for stopping a drained node's tasks, as Unix time in milliseconds.",
      ),
    }),
    Node: openObject({
      Spec: ref('NodeSpec'),
      Status: openObject({
        'DiskPressure?': boolean(
          'True if the node receives no new tasks because of disk pressure.',
        ),
        'Joining?': boolean(
          'True if a new node receives no tasks, because its paths do not work yet.',
        ),
        'OutwardOnly?': boolean(
          'True if the node can only connect outward, for example behind NAT.',
        ),
        'Mesh?': openObject(
          {
            Addr: string("The node's address inside the mesh."),
            Phase: string(
              'The step of a switch that the node has applied: `off`, `prepared`, `sending` or `enforced`.',
            ),
            'MeshProblem?': string('Why a switch to the mesh waits for the node.'),
            'UnderlayProblem?': string('Why the node cannot do without the mesh.'),
          },
          'Present while the cluster uses the mesh, or switches to or from it.',
        ),
        'DownRule?': string(
          'The rule that set the deadline of a node that is down, such as `missed-heartbeats`, or `too-old` if its version is refused.',
        ),
      }),
    }),
    Task: openObject({
      'PreStartStep?': integer(
        'The number of the step that the task runs, from 1, or 0 for a one-off task. Such a task has no `Slot`.',
      ),
      'ExitOf?': string(
        'Set if the task only records an earlier run of the task with this ID, which has restarted in its container.',
      ),
      Status: openObject({
        'Reason?': ref('Reason'),
        'ClosedPorts?': openObject(
          {
            Ports: array(integer()),
            ListensElsewhere: boolean(
              'True if the task listens on another port or only on localhost.',
            ),
          },
          'The ports of HTTP routes that the task does not listen on.',
        ),
        'ReadyAt?': string('When the task first became ready, in the format of `Timestamp`.'),
        'Restarts?': integer("How often the node has started the task's container again."),
        'Importing?': boolean(
          'True while the task has new data, and has not listened on a TCP port yet.',
        ),
        'IncompleteData?': array(
          string(),
          'The targets of the mounts that were empty, if the task has failed during its first writes to them.',
        ),
        'ClosedTargets?': openObject(
          { Ports: array(integer()), ListensElsewhere: boolean('As in ClosedPorts.') },
          'The targets of the published TCP ports, if the task has no route and listens on none of them.',
        ),
      }),
    }),
    Network: openObject({ 'AllocationError?': ALLOCATION_ERROR }),
  },
  operations: {
    ...reads('Service', ref('Service'), true),
    ...reads('Task', ref('Task'), true),
    ...reads('Node', ref('Node'), false),
    ...reads('Network', ref('Network'), false),
    ...reads('Secret', openObject({}), true),
    ...reads('Config', openObject({}), true),
    'POST /services/create': {
      id: 'ServiceCreate',
      summary: 'Create a service',
      ...CHANGES,
      extendsDocker: true,
      body: { schema: ref('ServiceSpec') },
      responses: { 201: AS_IN_DOCKER },
    },
    'POST /services/{id}/update': {
      id: 'ServiceUpdate',
      summary: 'Update a service',
      ...CHANGES,
      extendsDocker: true,
      query: {
        version: VERSION,
        'keepContainers?': boolean(
          'If the update changes only `ForceUpdate`, tasks with the Compose life cycle restart in their containers. Without the parameter, they are replaced, and only a task that has ended passes on its files. With `false`, no task does.',
        ),
      },
      body: { schema: ref('ServiceSpec') },
      responses: { 200: AS_IN_DOCKER },
    },
    'POST /nodes/{id}/update': {
      id: 'NodeUpdate',
      summary: 'Update a node',
      role: 'admin',
      extendsDocker: true,
      query: { version: VERSION },
      body: { schema: ref('NodeSpec') },
      responses: DONE,
    },
    'GET /_ping': {
      id: 'SystemPing',
      summary: "Ping the daemon, and read its cluster's identity",
      role: 'viewer',
      extendsDocker: true,
      headers: { 'Shoal-Identify?': string('Any value adds the headers below to the response.') },
      responses: {
        200: {
          description: "As in Docker's API.",
          headers: {
            'Shoal-Cluster': string(
              'The cluster, or empty. If any request has this header, a host of another cluster rejects it with status 421.',
            ),
            'Shoal-Version': string(
              "The daemon's version. Shoal's client sends its own version in this header with every request, and gets status 400 if it is too old.",
            ),
            'Shoal-Node': string("The node's ID."),
            'Shoal-Managers': string('The node IDs of the managers, separated by commas.'),
          },
        },
      },
    },
    'GET /distribution/{name*}/json': {
      id: 'DistributionInspect',
      summary: 'Resolve an image name to a digest',
      role: 'operator',
      extendsDocker: true,
      query: {
        'lookup?': string(
          '`digest` sends only a HEAD request to the registry, and omits the platforms of its image. `nodes` asks only the nodes.',
        ),
      },
      responses: {
        200: {
          ...AS_IN_DOCKER,
          schema: openObject({
            'Local?': boolean(
              'Whether the image was built or loaded in the cluster. Present only with `lookup`.',
            ),
          }),
        },
      },
    },
    'GET /swarm': {
      id: 'SwarmInspect',
      summary: 'Inspect the cluster',
      role: 'viewer',
      extendsDocker: true,
      responses: { 200: { ...AS_IN_DOCKER, schema: openObject({ Spec: ref('SwarmSpec') }) } },
    },
    'POST /swarm/init': {
      id: 'SwarmInit',
      summary: 'Create a cluster',
      extendsDocker: true,
      body: { schema: openObject({ 'Spec?': ref('SwarmSpec') }) },
      responses: { 200: { ...AS_IN_DOCKER, schema: string("The node's ID.") } },
    },
    'POST /swarm/update': {
      id: 'SwarmUpdate',
      summary: 'Update the cluster',
      role: 'admin',
      extendsDocker: true,
      query: { version: VERSION },
      body: { schema: ref('SwarmSpec') },
      responses: DONE,
    },
    'POST /exec/{id}/start': {
      id: 'ExecStart',
      summary: 'Start an exec instance',
      extendsDocker: true,
      body: { schema: openObject({ 'HangUp?': HANG_UP }) },
      responses: DONE,
    },
  },
};
