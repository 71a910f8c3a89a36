import { RAW_STREAM } from '../../../agent/api/http/http.ts';
import { NO_CONTENT, returns, type Section } from './operation.ts';
import { array, boolean, integer, object, ref, string } from './schema.ts';

const text = (description: string) => ({ description, type: 'text/plain', schema: string() });

export const HANG_UP = boolean('Close the terminal session when the client disconnects.');

export const HOST: Section = {
  name: 'Host',
  description: 'Monitoring of one host, and access to containers.',
  operations: {
    'GET /metrics': {
      id: 'Metrics',
      summary: 'Get Prometheus metrics',
      description:
        'Returns OpenMetrics if the `Accept` header requests it. docs/reference/metrics.md lists the metrics.',
      responses: { 200: text('The metrics of this host, and of the cluster on a manager.') },
    },
    'GET /healthz': {
      id: 'Health',
      summary: 'Check that shoald responds',
      role: 'viewer',
      responses: { 200: text('`ok`') },
    },
    'GET /readyz': {
      id: 'Readiness',
      summary: 'Check that this host is ready',
      role: 'viewer',
      responses: { 200: text('`ok`'), 503: text('Why the host is not ready.') },
    },
    'GET /local-tasks': {
      id: 'LocalTaskList',
      summary: 'List the tasks that this host observes',
      description: 'Needs no manager, and also works on a worker.',
      role: 'viewer',
      responses: returns("This host's tasks.", ref('LocalTasks')),
    },
    'GET /doctor': {
      id: 'Doctor',
      summary: 'Diagnose problems on this host',
      query: {
        'all?': boolean(
          'On a manager, include all problems of the cluster. By default, only those of certificates, volumes, proxies, inbound connections and the quorum are included.',
        ),
      },
      responses: returns(
        'The results of the checks.',
        object({
          Findings: array(ref('Finding')),
        }),
      ),
    },
    'GET /containers/{id}/written-files': {
      id: 'ContainerWrittenFiles',
      summary: 'List the directories in which a container has written data outside its mounts',
      role: 'operator',
      description:
        "The search reads at most 10,000 entries. A manager also reaches tasks on other nodes. Without the hosts permission, you must be allowed to change the task's service.",
      query: {
        'ready?': integer(
          'Omit the files that were last changed before this Unix time in milliseconds, but only within two minutes after the start.',
        ),
      },
      responses: returns('The directories.', ref('WrittenFiles')),
    },
    'GET /containers/{id}/hidden-files': {
      id: 'ContainerHiddenFiles',
      summary: "List the files of a container's image that its mounts hide",
      role: 'operator',
      description:
        "The search reads at most 2,000 entries and 32 MiB for each mount, and compares files above 4 MiB by size. A manager also reaches tasks on other nodes. Without the hosts permission, you must be allowed to change the task's service.",
      responses: returns('The mounts.', ref('HiddenFiles')),
    },
    'GET /containers/{id}/ports/{port}': {
      id: 'ContainerConnect',
      summary: 'Connect to a port in a running container',
      description:
        "The port does not have to be published. The connection becomes a raw stream, as in Docker's attach. A manager also reaches tasks on other nodes.",
      responses: {
        101: {
          description: 'The client requested an upgrade, and the connection is now a raw stream.',
        },
        200: { description: 'The connection is now a raw stream.', type: RAW_STREAM },
      },
    },
    'GET /exec/{id}/ws': {
      id: 'ExecWebSocket',
      summary: 'Start an exec instance with a terminal, and attach to it over WebSocket',
      query: { 'hangup?': HANG_UP },
      responses: {
        101: {
          description:
            "The messages carry the terminal's input and output. A message can have up to 4 MiB.",
        },
      },
    },
    'POST /exec/{id}/kill': {
      id: 'ExecKill',
      summary: 'Send a signal to a running exec process',
      query: { 'signal?': string('A signal such as `INT`. The default is `KILL`.') },
      responses: NO_CONTENT,
    },
  },
};
