import { hostPoolSpec } from '../../../agent/api/engine/json/host-pool.ts';
import { ingressJson } from '../../../agent/api/engine/json/ingress.ts';
import { policyJson, scheduleJson, statusJson } from '../../../agent/api/engine/routes/cluster.ts';
import { readdressRequest } from '../../../agent/api/engine/routes/swarm.ts';
import { maintenanceChange } from '../../../agent/api/maintenance/routes.ts';
import { handoverJson } from '../../../agent/api/recovery/handover-routes.ts';
import { recoveryChange } from '../../../agent/api/recovery/recovery-routes.ts';
import { BACKUP_CONTENT_TYPE } from '../../../shared/backups/wire.ts';
import { TASK_FILTERS } from '../../../shared/dashboard/tasks.ts';
import { POOL_HOST_STATES } from '../../../shared/model/cluster/host-pool.ts';
import { DONE, NO_CONTENT, returns, type Section } from './operation.ts';
import {
  array,
  boolean,
  fromCodec,
  integer,
  object,
  oneOf,
  ref,
  string,
  time,
  withFields,
} from './schema.ts';

const SCHEDULE = fromCodec(scheduleJson, {
  Schedule: 'Cron expression. If empty, backups are created only on request.',
  VerifySchedule:
    'Cron expression for checking the newest backups. If empty, they are not checked.',
  TimeZone: 'IANA time zone. The default is UTC.',
  Target:
    'An absolute path on the managers, or `s3://bucket/prefix`. If empty, backups are disabled.',
  Endpoint: 'URL of the S3 service.',
  Region: 'Region of the S3 service.',
  PassphraseSecret: 'Name of the secret with the passphrase that encrypts the backups.',
  CredentialsSecret: 'Name of the secret with the S3 credentials.',
  CredentialsProfile: 'Profile in `CredentialsSecret`. If empty, the default profile is used.',
  VirtualHosted: 'Whether S3 requests have the bucket in the host name instead of the path.',
  CASecret: 'Name of the secret with the root certificates for `Endpoint`.',
  Volumes: 'The volumes to back up. If absent, only the cluster state is backed up.',
  Selected: 'Entries of the form `NAME`, `NAME:pause` or `NAME:live`.',
  Labeled: 'Whether to add the volumes with the label `shoal.backup`.',
  All: 'Whether to add all volumes that hold data.',
  Stacks: 'Stacks whose volumes are added.',
  Excluded: 'Volumes that are never backed up, each as `NAME` or `SERVICE:NAME_IN_FILE`.',
  MaxPauseMs: 'Maximum time for which containers are paused. 0 means ten minutes.',
  KeepCount: 'Maximum number of backups to keep. 0 disables this limit.',
  KeepForMs: 'Maximum age of a backup in milliseconds. 0 disables this limit.',
});

const RESTORE = {
  query: {
    'listenAddr?': string('As `ListenAddr` in `POST /swarm/init`.'),
    'advertiseAddr?': string('As `AdvertiseAddr` in `POST /swarm/init`.'),
    'dataPathAddr?': string('As `DataPathAddr` in `POST /swarm/init`.'),
    'recoverFrom?': string("The backup's file name. If set, all services are held for a recovery."),
    'untilMs?': integer('For a recovery, the Unix time after which backups are not used.'),
    'nodes?': integer('For a recovery, the number of nodes to wait for.'),
  },
  body: { type: BACKUP_CONTENT_TYPE },
  responses: returns('This host is a manager of the cluster.', object({ NodeID: string() })),
};

const STATUS = fromCodec(statusJson, {
  DoneUntilMs: 'All scheduled times up to this Unix time in milliseconds have been handled.',
  Requests: 'Number of requests for an immediate backup that have been handled.',
  MadeAtMs: 'Unix time of the last successful backup, in milliseconds.',
  Name: 'Name of the last successful backup.',
  Bytes: 'Size of the last successful backup.',
  Volumes: 'The volume backups of the last run.',
  Images: 'The images and archives of shipped files in the last backup. Absent if it needs none.',
  Stored: 'Number of volumes, or of images and archives, that were backed up.',
  Failed: 'Number of failures.',
  Errors: 'The first 20 failures.',
  Warnings: 'The first 20 warnings, such as files that changed while they were read.',
  Damaged: 'Names of the stored backups that a check found damaged.',
  Verification: 'The last scheduled check of the stored backups.',
  CheckedAtMs: 'Unix time of the check in milliseconds, or 0 before the first one.',
  Passed: 'Number of backups that passed the check.',
  Shrunk: 'Names of the first 100 suspiciously small backups of the last run.',
  Run: 'Present while a backup is due or running.',
  AwaitedNode: 'The node whose reboot or upgrade delays the backup. Empty once it has started.',
  PausedTaskIDs: 'The tasks that the backup can pause now. They do not count as ready.',
  Obstacle: 'Why the availability rule delays the next pause.',
  TargetSinceMs:
    'Unix time of the first backup in the current target, or 0 until the first backup after a change of the target.',
  Unremoved: 'Number of expired backups that the target has refused to remove.',
  Prune: 'The result of the last request to remove the expired backups.',
  'Prune.Requests': 'Number of such requests that have been handled.',
  'Prune.Error': 'Why the request has failed.',
  Removed: 'Number of backups that were removed.',
  FailedAtMs: 'Unix time of the last failure, in milliseconds.',
  Error: 'The last failure. The next successful backup clears it.',
});

const POOL = fromCodec(hostPoolSpec, {
  Max: 'Maximum number of hosts. With 0, no hosts are added and idle ones are removed.',
  Min: 'Number of hosts that are kept even when they are idle.',
  Adding: 'Maximum number of hosts that are provisioned concurrently.',
  Pending: 'Nanoseconds for which tasks must be pending before a host is added.',
  JoinWithin: 'Nanoseconds after which a host that has not joined is abandoned.',
  Idle: 'Nanoseconds after which an idle host is removed.',
  CoolDown:
    'Nanoseconds for which no host is removed after one has joined, and none is added after one was abandoned.',
  Pack: 'Whether a host also counts as idle if its tasks fit on other nodes.',
});

const NODE_PREVIEW = ref('NodePreview');

export const CLUSTER: Section = {
  name: 'Cluster',
  description: 'Node load, backups, the image policy and node autoscaling.',
  schemas: {
    IngressSettings: fromCodec(ingressJson, {
      Constraints:
        'Placement constraints that select the nodes that run a proxy. If empty, all nodes do.',
      HTTPPort: 'The port for HTTP on the proxy nodes. 0 selects 80.',
      HTTPSPort: 'The port for HTTPS on the proxy nodes. 0 selects 443.',
      TrustedProxies:
        'Address ranges of the load balancers that are allowed to report a client address.',
      ProxyProtocol:
        'Whether trusted load balancers use the PROXY protocol instead of `X-Forwarded-For`.',
      DefaultRoute:
        'The host name whose routes also serve requests for unknown host names. If empty, those get status 404.',
      DefaultCertificate:
        'The host name whose certificate is served to clients that send no known server name. If empty, their TLS handshake fails.',
      AccessLog: 'Whether the proxies record their requests for `GET /routes/logs`.',
      AccessLogDriver: 'A forwarding log driver that also receives the access log.',
      AccessLogOptions: 'The options of that log driver.',
    }),
    ImagePolicy: fromCodec(policyJson, {
      Keys: 'Public keys in PEM format. An image must be signed by one of them. If empty, no signature is required.',
      Repositories:
        'Repositories that the policy applies to, with `*` as a wildcard. If empty, it applies to all.',
      VulnerabilityDb:
        'Path of an OSV file on each node. Images with a listed vulnerability are rejected.',
      LeastSeverity:
        'Minimum severity that rejects an image: `low`, `medium`, `high` or `critical`.',
    }),
  },
  operations: {
    'GET /cluster/load': {
      id: 'ClusterLoad',
      summary: 'Get the CPU and memory usage of each node',
      role: 'viewer',
      responses: returns(
        'The usage, including processes that are not tasks.',
        array(ref('NodeLoad')),
      ),
    },
    'POST /cluster/addresses': {
      id: 'ClusterReaddress',
      summary: "Change this node's address, and those that it knows of the managers",
      description: "The node's cluster components restart. Its containers keep running.",
      role: 'admin',
      body: {
        schema: fromCodec(readdressRequest, {
          AdvertiseAddr: 'The IP address of this node. If empty, it stays.',
          Managers: 'The IP addresses of the managers that have a new one, by node ID.',
        }),
      },
      responses: DONE,
    },
    'GET /cluster/imbalances': {
      id: 'ClusterImbalances',
      summary: 'List the services of which a rebalance would move a task',
      role: 'viewer',
      query: { 'all?': boolean('Include the imbalances that are too small for `shoal status`.') },
      responses: returns(
        "At most 100 services in the caller's scope, starting with those on the most loaded nodes.",
        array(ref('Imbalance')),
      ),
    },
    'GET /cluster/server-loss': {
      id: 'ClusterServerLoss',
      summary: 'List the servers whose loss would stop each stack',
      role: 'viewer',
      query: {
        'stack?': string('Return only this stack.'),
        'unknown?': boolean(
          'Also return the stacks without `Servers` that are not known to survive.',
        ),
      },
      responses: returns(
        "The stacks in the caller's scope that run something or have data.",
        array(ref('ServerLoss')),
      ),
    },
    'GET /cluster/operations': {
      id: 'ClusterOperations',
      summary: 'List the operations in progress',
      role: 'viewer',
      query: { 'stale?': boolean("Read this manager's replica. Works without a leader.") },
      responses: returns("The operations in the caller's scope.", array(ref('Operation'))),
    },
    'GET /cluster/task-summary': {
      id: 'ClusterTaskSummary',
      summary: 'Count the tasks of each node, and explain missing replicas',
      role: 'viewer',
      responses: returns("A summary of the tasks in the caller's scope.", ref('TaskSummary')),
    },
    'GET /cluster/task-page': {
      id: 'ClusterTaskPage',
      summary: 'Search tasks, one page at a time',
      description:
        'Tasks that should be running come first, by service name and slot. The other tasks follow, newest first.',
      role: 'viewer',
      query: {
        'search?': string("Text to find in the task's name, node name or state, ignoring case."),
        'filter?': oneOf(
          TASK_FILTERS,
          '`bad` selects failed tasks, and `busy` selects tasks that are not running yet.',
        ),
        'offset?': integer('Number of tasks to skip.'),
        'limit?': integer('Maximum number of tasks. The default is 100, and the maximum is 500.'),
      },
      responses: returns("The tasks in the caller's scope.", ref('TaskPage')),
    },
    'GET /cluster/backup': {
      id: 'ClusterBackup',
      summary: "Download a backup of the cluster's state",
      description:
        'The stream contains secrets and keys, and is not encrypted with a passphrase. `shoal backup create cluster` encrypts it.',
      responses: {
        200: {
          description: 'A sequence of messages, each preceded by its length in four bytes.',
          type: BACKUP_CONTENT_TYPE,
        },
      },
    },
    'POST /cluster/restore': {
      id: 'ClusterRestore',
      summary: 'Create a cluster on this host from a backup',
      description:
        'The host must not be in a cluster. The body is a response of `GET /cluster/backup`.',
      ...RESTORE,
    },
    'POST /cluster/drill': {
      id: 'ClusterDrill',
      summary: 'Create an isolated cluster on this host from a backup',
      description:
        'As `POST /cluster/restore`, but the cluster contacts no other system, and its tasks have no outbound network.',
      ...RESTORE,
    },
    'GET /cluster/maintenance': {
      id: 'MaintenanceInspect',
      summary: 'Get the progress of an upgrade or of reboots',
      role: 'viewer',
      query: { 'open?': boolean('List the nodes only while a plan is open.') },
      responses: returns(
        'The current or last plan, the reboot window, and all nodes.',
        ref('Maintenance'),
      ),
    },
    'POST /cluster/maintenance': {
      id: 'MaintenanceChange',
      summary: 'Start or control an upgrade or reboots',
      role: 'admin',
      body: {
        schema: fromCodec(maintenanceChange, {
          Action:
            '`start`, `preview`, `pause`, `resume`, `cancel` or `set-window`. `preview` changes nothing.',
          PlanID:
            'An optional random ID for the new plan, of 25 digits and lowercase letters. A request that repeats the ID of the current plan changes nothing.',
          Plan: 'The plan to start or to preview.',
          Kind: '`upgrade` or `reboot`. `preview` takes `reboot`, or `removal` for what delays the removal of `Nodes`.',
          TimeoutMs:
            'The time for each node to come back. 0 selects the default. In the preview of a removal, the time for each node to list its present data. With 0, its last report is used.',
          Force: 'Whether to include nodes that already run the version, or that need no reboot.',
          Nodes: 'If not empty, the names or IDs of the only nodes to include.',
          AllowDowntime:
            'Whether a reboot stops tasks even if their services then have too few ready replicas. Outside of `Plan`, it applies to `resume`.',
          LBDelayMs:
            'How long a node reports that it is not ready before its last tasks stop for a reboot. The default is 30 seconds, and the maximum is one hour.',
          Version: 'The version of the packages.',
          Packages:
            'The SHA-256 of each package that was uploaded to this manager, by Debian architecture.',
          BatchSize: 'The number of workers to upgrade together. 0 selects the default.',
          Window: 'The reboot window. If absent, `set-window` removes it.',
          Times: 'For example `Sun 03:00-05:00`.',
          TimeZone: 'IANA time zone. The default is UTC.',
        }),
      },
      responses: returns(
        'The current or last plan.',
        object({ ID: string(), 'Previews?': array(NODE_PREVIEW, 'The result of `preview`.') }),
      ),
    },
    'GET /nodes/{id}/drain': {
      id: 'NodeDrainPreview',
      summary: 'Preview the drain of a node',
      role: 'admin',
      responses: returns("The services that would stop, and the node's data.", NODE_PREVIEW),
    },
    'POST /cluster/packages/{digest}': {
      id: 'MaintenancePackageUpload',
      summary: 'Upload a Debian package for an upgrade',
      role: 'admin',
      body: { type: 'application/octet-stream' },
      responses: NO_CONTENT,
    },
    'GET /cluster/recovery': {
      id: 'RecoveryInspect',
      summary: 'Get the progress of a disaster recovery',
      responses: returns('The progress.', ref('Recovery')),
    },
    'POST /cluster/recovery': {
      id: 'RecoveryChange',
      summary: 'Perform one step of a disaster recovery',
      role: 'admin',
      body: {
        schema: fromCodec(recoveryChange, {
          Action:
            '`replace-nodes` applies `Replacements` and removes the lost nodes. `recreate-volume` replaces a cluster volume with an empty one. `mark` records a step. `explain` sets the `Reason` of a held service, and `release` lets it start. `finish` ends the recovery.',
          Name: 'The volume, the mark or the service.',
          Reason: 'What the service waits for.',
          Replacements: 'The new node for each lost node.',
          LostID: 'The ID of a node in the backup.',
          NewID: 'The ID of a node that is ready.',
        }),
      },
      responses: DONE,
    },
    'POST /cluster/handover': {
      id: 'ClusterHandover',
      summary: 'Move the other nodes of an empty cluster to a cluster that is about to be restored',
      description:
        'Each node tries for ten minutes to join, and leaves this cluster only after the other one has accepted it. Requires the admin role.',
      body: {
        schema: fromCodec(handoverJson, {
          RemoteAddr: 'The address of the new manager.',
          JoinToken: 'A join token of the restored cluster.',
        }),
      },
      responses: DONE,
    },
    'GET /cluster/backup-schedule': {
      id: 'BackupScheduleInspect',
      summary: 'Get the backup schedule and the result of the last backup',
      responses: returns(
        'The schedule.',
        withFields(SCHEDULE, {
          Suspended: boolean('Whether a restore of the cluster has suspended the schedule.'),
          Accepted: array(string(), 'The suspiciously small backups that were accepted.'),
          Requests: integer('The number of the last request for a backup.'),
          Status: STATUS,
        }),
      ),
    },
    'POST /cluster/backup-schedule': {
      id: 'BackupScheduleUpdate',
      summary: 'Replace the backup schedule',
      role: 'admin',
      description:
        'To change a single setting, read the schedule, and send it with the change and with the settings that you read as `Previous`. If `Previous` is no longer the stored schedule, the request fails with status 412.',
      body: { schema: withFields(SCHEDULE, { 'Previous?': SCHEDULE }) },
      responses: DONE,
    },
    'POST /cluster/backup-schedule/run': {
      id: 'BackupScheduleRun',
      summary: "Request a backup to the schedule's target",
      role: 'admin',
      query: {
        'after?': integer(
          'The value of `Requests` in the schedule. If a later request exists, the call returns its number and requests nothing.',
        ),
        'newTarget?': boolean('Accepts a target that has none of the earlier backups.'),
      },
      responses: returns(
        'The backup has been requested.',
        object({
          Requests: integer(
            '`Status.Requests` reaches this value when the backup succeeds or fails.',
          ),
        }),
      ),
    },
    'POST /cluster/backup-schedule/prune': {
      id: 'BackupSchedulePrune',
      summary: 'Request the removal of the expired backups',
      role: 'admin',
      responses: returns(
        'The removal has been requested.',
        object({
          Requests: integer('`Status.Prune.Requests` reaches this value when it has ended.'),
        }),
      ),
    },
    'POST /cluster/backup-schedule/resume': {
      id: 'BackupScheduleResume',
      summary: 'Resume the backup schedule of a restored cluster',
      role: 'admin',
      responses: DONE,
    },
    'POST /cluster/backup-schedule/accept': {
      id: 'BackupScheduleAccept',
      summary: 'Accept a suspiciously small backup, so that the earlier ones expire',
      role: 'admin',
      query: { name: string('An entry of `Status.Shrunk`.') },
      responses: DONE,
    },
    'GET /cluster/image-policy': {
      id: 'ImagePolicyInspect',
      summary: "Get the cluster's image policy",
      role: 'viewer',
      responses: returns('The policy.', ref('ImagePolicy')),
    },
    'POST /cluster/image-policy': {
      id: 'ImagePolicyUpdate',
      summary: "Replace the cluster's image policy",
      role: 'admin',
      body: { schema: ref('ImagePolicy') },
      responses: DONE,
    },
    'GET /cluster/ingress': {
      id: 'IngressInspect',
      summary: 'Get the settings of the HTTP proxies',
      role: 'viewer',
      responses: returns('The settings, with their defaults.', ref('IngressSettings')),
    },
    'POST /cluster/ingress': {
      id: 'IngressUpdate',
      summary: 'Change the settings of the HTTP proxies',
      description: 'Omitted fields keep their values. A null field is reset to its default.',
      role: 'admin',
      body: { schema: ref('IngressSettings') },
      responses: DONE,
    },
    'GET /cluster/hosts': {
      id: 'HostPoolInspect',
      summary: 'Get the settings and hosts of node autoscaling',
      role: 'viewer',
      responses: returns(
        'The host pool.',
        withFields(POOL, {
          Note: string('Why no host is being added although tasks are pending, or empty.'),
          GivenUp: integer('Total number of hosts that never joined.'),
          Hosts: array(
            object({
              Name: string('The name that identifies the host to the host program.'),
              State: oneOf(POOL_HOST_STATES),
              Since: time(),
              NodeID: string('Empty until the host joins.'),
              Reason: string('Why the host is being added or removed.'),
              Error: string('The last failure of the host program.'),
            }),
          ),
        }),
      ),
    },
    'POST /cluster/hosts': {
      id: 'HostPoolUpdate',
      summary: 'Change the settings of node autoscaling',
      description: 'Omitted fields keep their values. A null field is set to 0 or false.',
      role: 'admin',
      body: { schema: POOL },
      responses: DONE,
    },
  },
};
