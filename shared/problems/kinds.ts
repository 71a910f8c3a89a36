// The table of problem kinds. `docs/reference/problems.md` is generated from it.

/** In descending order. `info` is advice about a cluster that works. */
export const SEVERITIES = ['critical', 'warning', 'info'] as const;
export type Severity = (typeof SEVERITIES)[number];

export const SUBJECT_TYPES = [
  'service',
  'stack',
  'node',
  'volume',
  'certificate',
  'sink',
  'cluster',
] as const;
export type SubjectType = (typeof SUBJECT_TYPES)[number];

export type KindDefinition = Readonly<{
  subject: SubjectType;
  /** The usual severity. A rule can choose another one, as `condition` then describes. */
  severity: Severity;
  /** When the problem exists, in Markdown. */
  condition: string;
  /** How long the leader must observe the condition before the problem starts. */
  delayMs: number;
  /** The default remedy. `NAME` stands for the name of the object. */
  remedy: string;
}>;

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;

export const ADDRESS_COLLISION_REMEDY =
  'on the host, set "task-address-pool" for the range "tasks" or "bip" for the default bridge; recreate a network with another --subnet; for other ranges, change the route';
const EXPLAIN = 'run "shoal service explain NAME"';
const MEMORY_REMEDY =
  'set a memory limit for a service that keeps growing, move services to other nodes, or add memory. Run "shoal service recommend" for the usual sizes';
const BACKUP_STATUS = 'run "shoal backup status"';
const RESUME_PLAN =
  'fix the cause and run "shoal cluster maintenance resume", or run "shoal cluster maintenance cancel"';

/** The keys are the names of the alerts, so they must never change. */
const TABLE = {
  'crash-loop': {
    subject: 'service',
    severity: 'warning',
    condition:
      "The service's tasks are crashing. Shoal reports the problem if a task fails within a minute of its start, if a replica fails three times in five minutes, or if the restart policy allows no further restart. The problem ends when the replacement tasks have run twice as long as the failed tasks did, but for at least one minute and at most five minutes. After you change the service, that minimum is 5 s instead of one minute. The problem is critical if every replica fails repeatedly or is no longer restarted. It does not become critical for a service that has no ports or routes and whose tasks exit with 0. While a new service is being deployed for the first time, its crashes have only the severity info, unless that deployment fails.",
    delayMs: 0,
    remedy: `${EXPLAIN} for the last log lines, fix the cause and deploy again. If a stale file in the container is the cause, add --recreate to "shoal restart"`,
  },
  'task-pending': {
    subject: 'service',
    severity: 'warning',
    condition:
      "A task has been waiting for 60 s, either to be assigned to a node or to pass its first health check. To change that time, set `pending-seconds` on an [event sink](../guides/events.md). The problem is critical if none of the service's tasks is running.",
    delayMs: 0,
    remedy: `${EXPLAIN} for the reason on each node`,
  },
  'service-incomplete': {
    subject: 'service',
    severity: 'warning',
    condition:
      "The service has fewer running tasks than its replica count, and no other problem explains why. A task that is starting for the first time, or because of an update or a move to another node, counts as missing only after five minutes. The problem is critical if none of the service's tasks is running.",
    delayMs: 30 * SECOND,
    remedy: EXPLAIN,
  },
  'job-failed': {
    subject: 'service',
    severity: 'warning',
    condition:
      'A task of a job has failed three times, or has failed and will not be retried. For a scheduled job, only the last run counts. The problem ends when a retry or a later run has completed.',
    delayMs: 0,
    remedy:
      'read "shoal service logs NAME", fix the cause, and run the job again with "shoal service run-now NAME"',
  },
  'update-stalled': {
    subject: 'service',
    severity: 'warning',
    condition:
      "A failure has paused an update or a rollback, or an update has not advanced for an hour. If the update is part of a stack's deployment, Shoal reports a problem for the stack instead of for the service.",
    delayMs: 5 * SECOND,
    remedy: `${EXPLAIN}, and then deploy a fix or run "shoal service rollback NAME"`,
  },
  'scaling-failed-version': {
    subject: 'service',
    severity: 'warning',
    condition:
      "An update of an autoscaled service has failed, and [the earlier version cannot start](../guides/updates.md#when-an-update-fails). The problem is critical if none of the service's tasks works.",
    delayMs: 5 * SECOND,
    remedy: 'deploy a fix, or roll back if the earlier version can use the present data',
  },
  'route-failing': {
    subject: 'service',
    severity: 'warning',
    condition:
      'A task does not listen on the port to which an HTTP route or a published port sends traffic. The problem is also reported if the authentication service that a route names in `forward-auth` is missing. The problem is critical if the route has no task to send requests to.',
    delayMs: 10 * SECOND,
    remedy: `correct the port or the program, and ${EXPLAIN}`,
  },
  'route-down': {
    subject: 'service',
    severity: 'critical',
    condition:
      "At least three consecutive requests to a route, including the latest one, got a 5xx status or no response. It does not matter how much time passed between these requests. Requests that arrive while the service has no ready task are not counted. The problem ends when a client's request or one of Shoal's own [test requests](http-routes.md#probes) succeeds.",
    delayMs: 15 * SECOND,
    remedy:
      'read "shoal service logs --tail 50 NAME", fix the cause, deploy again, and request the URL',
  },
  'route-visit-failed': {
    subject: 'service',
    severity: 'warning',
    condition:
      'A route or a published port has failed the [check at the end of a deployment](http-routes.md#probes). Shoal keeps sending test requests, and the problem ends when one of them succeeds, or when a client of the route gets a 2xx status.',
    delayMs: 0,
    remedy: 'read "shoal service logs --tail 50 NAME", fix the cause, and deploy again',
  },
  'task-unresponsive': {
    subject: 'service',
    severity: 'warning',
    condition:
      'An HTTP proxy has stopped sending requests to a task for 10 s, because the task [does not respond](http-routes.md#unresponsive-tasks) while other tasks do.',
    delayMs: 0,
    remedy:
      'read "shoal service logs --tail 50 NAME", and replace the tasks with "docker service update --force NAME". Add a health check to replace such tasks automatically',
  },
  'name-not-found': {
    subject: 'service',
    severity: 'warning',
    condition:
      'Tasks have looked up a DNS name without dots, such as `db`, at least three times, and the name does not resolve. The problem ends when the name resolves or the tasks are updated. It also ends once no task has looked up the name for a period of one to ten minutes.',
    delayMs: 0,
    remedy: 'correct the host name in the settings of NAME, and deploy again',
  },
  'route-errors': {
    subject: 'service',
    severity: 'warning',
    condition:
      'More than 5% of the requests to a route fail, not counting requests for [static files](http-routes.md#failures). The problem is also reported if, for more than 90% of the requests, the client [disconnects](http-routes.md#failures) after waiting 1 to 20 s for a response. Shoal measures both rates every 30 s. The problem ends when the route responds to requests and both rates are below these thresholds.',
    delayMs: 5 * MINUTE,
    remedy: 'read "shoal service logs NAME", and check "shoal route ls"',
  },
  'requests-rejected': {
    subject: 'service',
    severity: 'warning',
    condition:
      "A route's [request queue](http-routes.md#request-queue) has rejected more than 1% of the requests in the last 30 s, because the tasks were full and visitors gave up waiting.",
    delayMs: 10 * SECOND,
    remedy: 'add tasks, or raise "max" if the service autoscales. "shoal route ls" shows the queue',
  },
  'port-conflict': {
    subject: 'service',
    severity: 'warning',
    condition:
      'The service publishes a port on which Shoal or another program on a host already listens.',
    delayMs: 0,
    remedy: "publish another port, or stop the host's program",
  },
  'metric-unreadable': {
    subject: 'service',
    severity: 'warning',
    condition:
      'The last time that the autoscaler evaluated the service, it could not read one of the metrics that the service scales on.',
    delayMs: MINUTE,
    remedy: "check the metric's source and its credentials",
  },
  'queue-missing': {
    subject: 'service',
    severity: 'warning',
    condition:
      'The service scales on a [queue that no producer or worker has created](autoscaling.md#missing-queues) in Redis.',
    delayMs: MINUTE,
    remedy:
      "compare the source's queue names, prefix and database with those of the application. If they are correct, the first job ends this problem",
  },
  'tasks-killed': {
    subject: 'service',
    severity: 'warning',
    condition:
      "During a scale-down, a task was killed because it had not exited by the end of its `stop_grace_period`. If the task's process ignores the stop signal altogether, Shoal reports the problem only if the service is autoscaled and has neither a port nor a route. The problem ends when you deploy a new version of the service, or after a day.",
    delayMs: 0,
    remedy:
      'set stop_grace_period to more than the longest job or request, make the program finish its work and exit after its stop signal, and deploy again',
  },
  'data-incomplete': {
    subject: 'service',
    severity: 'warning',
    condition:
      'A database failed while it was initializing an empty volume. The data in the volume can be incomplete, because the database does not repeat the initialization when it restarts. The problem ends when the failed task is removed from the task history, or after a day.',
    delayMs: 0,
    remedy:
      'fix the error in the log of the failed task. Then remove the service and that volume unless it has new data, and deploy again',
  },
  'memory-limit-reached': {
    subject: 'service',
    severity: 'warning',
    condition:
      "The kernel has killed a process in one of the service's tasks, because that task reached its memory limit. The problem ends when the limit changes, when shoald restarts on the node, or an hour after the last kill.",
    delayMs: 0,
    remedy:
      'raise deploy.resources.limits.memory, or make the program use less memory. Run "shoal service recommend NAME" for a value',
  },
  'service-overloaded': {
    subject: 'service',
    severity: 'warning',
    condition:
      "An autoscaled service cannot keep up with its load. Shoal reports the problem in three cases. In the first, the service needs another task, but no node has the capacity for it. In the second, the service [misses its autoscaling target](autoscaling.md#overload), and scaling up cannot help. That happens if the service already has its `max` replicas, if its nodes' CPUs are saturated, if more tasks have not improved the metric, or if a manually set replica count or `up.select: disabled` prevents scaling up. In the third, one task is overloaded while other tasks get no work. The problem ends 15 s after the service meets its target again.",
    delayMs: MINUTE,
    remedy: `${EXPLAIN} for the measurements`,
  },
  'data-unavailable': {
    subject: 'service',
    severity: 'critical',
    condition:
      "A task cannot start, because its local volume or host path is on a node that is down or was removed, or because its host path is on a drained node. The problem is also reported if [`--keep-data`](local-volumes.md#carrying-data-over) has copied a volume's data to a new volume, but the task still mounts the old volume.",
    delayMs: 0,
    remedy:
      'start the node again, or restore the newest backup on another node with "shoal backup restore BACKUP --replace --node NODE"',
  },
  'data-left-behind': {
    subject: 'service',
    severity: 'critical',
    condition:
      'A task runs without data that it has written on another node. This happens after a choice such as `shoal.place-volume: prefer` or `x-copies`, or if a node was lost before it had reported the first write to a volume. It also happens if a scale-down removes the last replica that uses one of several [separate copies](local-volumes.md#copies-of-replicas), unless the service has chosen them. The problem ends when you choose which copy to use with `shoal volume use`. If two tasks of a replica have written to different [anonymous volumes](compose.md#anonymous-volumes) on one node, it ends when you remove the volume `NAME-unmerged-TIME`.',
    delayMs: 0,
    remedy: 'choose a copy with "shoal volume use VOLUME NODE"',
  },
  'files-left-behind': {
    subject: 'service',
    severity: 'warning',
    condition:
      'A task has left [files outside of its volumes](../guides/restarts.md#files-outside-of-volumes) in its container. It was replaced because its node was down, or in order to run beside a volume on another node. Shoal keeps the old container for a day. The problem then ends.',
    delayMs: 0,
    remedy: 'copy the files with "shoal cp TASK:PATH .", and mount a volume for them',
  },
  'copies-separate': {
    subject: 'service',
    severity: 'warning',
    condition:
      'The replicas of a service should share one copy of their data, but have written to [separate copies](local-volumes.md#copies-of-replicas) on several nodes. Shoal keeps those copies, because it cannot merge them. This happens if tasks on several nodes write their first files to a shipped bind at the same moment. For a named volume or a host path, whose copies are from an earlier release or setting, the severity is info. The problem ends when you choose one copy, or set `x-copies: per-node`. If a copy loses its last replica before that, Shoal reports it as `data-left-behind`.',
    delayMs: 0,
    remedy: 'choose a copy with "shoal volume use VOLUME NODE"',
  },
  'backup-missing': {
    subject: 'service',
    severity: 'info',
    condition:
      'The service has a volume that is not included in the scheduled backups, and that you have not explicitly excluded from them. The severity rises to warning when the service is one day old. Shoal does not report this problem for [temporary stacks](../guides/releases.md#temporary-stacks).',
    delayMs: 0,
    remedy:
      'store a passphrase with "shoal secret create backup-key FILE", and run "shoal backup schedule @daily --to TARGET --passphrase-secret backup-key"',
  },
  'group-not-spread': {
    subject: 'service',
    severity: 'info',
    condition:
      'Two members of an [availability group](safety.md#availability-groups) run on the same node, although one of them could run on a node that has no member of the group. This can happen after you drain a node.',
    delayMs: MINUTE,
    remedy: 'run "shoal service restart --recreate NAME" to schedule the service again',
  },
  'release-failed': {
    subject: 'stack',
    severity: 'warning',
    condition:
      "The stack's last deployment or rollback has failed. The problem ends when a deployment or a manual rollback succeeds, including the manual rollback of each service that the release has changed.",
    delayMs: 0,
    remedy: 'read "shoal stack history NAME", and deploy a fix',
  },
  'release-stalled': {
    subject: 'stack',
    severity: 'warning',
    condition: 'A deployment or rollback of the stack is paused.',
    delayMs: HOUR,
    remedy: 'remove the cause, or run "shoal stack cancel NAME"',
  },
  'image-newer': {
    subject: 'stack',
    severity: 'info',
    condition:
      'The [daily check](images.md#newer-images) has found that the tag of a running image points to a newer image in its registry.',
    delayMs: 0,
    remedy: 'deploy the project again with "shoal deploy --pull always"',
  },
  'image-unchecked': {
    subject: 'stack',
    severity: 'info',
    condition:
      "The daily check for newer images could not check one of the stack's images. If the check finds a newer version of another image in the stack, Shoal reports `image-newer` instead.",
    delayMs: 0,
    remedy:
      'the check runs again within a day. If the registry needs a login, deploy with --with-registry-auth. To stop the checks, run "shoal cluster update --no-image-checks"',
  },
  'git-waiting': {
    subject: 'stack',
    severity: 'warning',
    condition:
      'A commit of the Git branch that the stack follows [is waiting for approval](../guides/git.md#approve-a-commit).',
    delayMs: 0,
    remedy: 'read "shoal git status --stack NAME", and approve the commit or push another one',
  },
  'git-failed': {
    subject: 'stack',
    severity: 'warning',
    condition:
      'The deployment of the newest commit of a [followed branch](../guides/git.md) has failed, or has been retried for five minutes.',
    delayMs: 0,
    remedy:
      'read "shoal git logs --stack NAME", and push a fix. To try the same commit again, run "shoal git sync --stack NAME"',
  },
  'git-unreachable': {
    subject: 'stack',
    severity: 'warning',
    condition:
      'The cluster has been unable to read a followed branch for five minutes. If the cause is a changed host key, a deleted branch or a revoked credential, the problem starts immediately.',
    delayMs: 0,
    remedy: 'read "shoal git status --stack NAME", and fix the cause. The cluster keeps polling',
  },
  'git-paused': {
    subject: 'stack',
    severity: 'info',
    condition: 'Deployment from Git is paused, so pushed commits are not deployed.',
    delayMs: 0,
    remedy: 'run "shoal git resume --stack NAME", or "shoal git unfollow --stack NAME"',
  },
  'node-down': {
    subject: 'node',
    severity: 'critical',
    condition:
      'The node is [down](nodes.md#node-liveness), and Shoal is not rebooting it. The problem is only a warning if the node is drained or has left the cluster.',
    delayMs: 0,
    remedy:
      'start NAME again, and check its network and "systemctl status shoald". If it is gone for good, run "shoal node replace NAME root@SERVER"',
  },
  'manager-unreachable': {
    subject: 'node',
    severity: 'warning',
    condition:
      'The node is a manager and is not down, but its manager process does not acknowledge the Raft log entries that the leader sends.',
    delayMs: 30 * SECOND,
    remedy: 'run "shoal doctor" on NAME, and read the log of its shoald',
  },
  'node-duplicated': {
    subject: 'node',
    severity: 'warning',
    condition:
      "A [clone](nodes.md#clones-and-snapshots) of the node's server is running. The clone gets no tasks. The problem ends three minutes after the clone was last seen.",
    delayMs: 0,
    remedy: 'delete the clone, or run "shoal node leave --force" on the clone',
  },
  'node-restored': {
    subject: 'node',
    severity: 'critical',
    condition:
      "The node's disk has [returned to an earlier state](nodes.md#clones-and-snapshots), for example because it was restored from a snapshot. The problem is only a warning if the node has no volume.",
    delayMs: 0,
    remedy:
      'check the data, restore a newer backup if there is one, and then run "shoal node label NAME --rm shoal.restored"',
  },
  'join-incomplete': {
    subject: 'node',
    severity: 'warning',
    condition:
      'The network connections between a new node and the managers do not work. The node therefore gets no tasks, and a new manager does not vote in Raft.',
    delayMs: 20 * SECOND,
    remedy: 'open the port that the cause names, or run "shoal node rm --force NAME"',
  },
  'node-unreachable': {
    subject: 'node',
    severity: 'warning',
    condition:
      'The managers cannot connect to the node, or overlay traffic does not pass between it and another node.',
    delayMs: 30 * SECOND,
    remedy: 'open the cluster\'s ports in the firewall of NAME, and run "shoal doctor" there',
  },
  'disk-nearly-full': {
    subject: 'node',
    severity: 'warning',
    condition:
      "A disk that stores Shoal's data is running out of space or inodes. The threshold is three times the amount at which [disk pressure](disks.md#disk-pressure) starts. By default, the problem starts when the free space is below both 15% and 6 GiB.",
    delayMs: 0,
    remedy: 'run "shoal node df NAME" to see what uses the disk, or enlarge it',
  },
  'disk-pressure': {
    subject: 'node',
    severity: 'critical',
    condition:
      "A disk that stores Shoal's data is [almost full or read-only](disks.md#disk-failures).",
    delayMs: 0,
    remedy: 'run "shoal doctor" on NAME, and then free space or repair the disk',
  },
  'memory-low': {
    subject: 'node',
    severity: 'warning',
    condition:
      "The node's available memory is below both 10% of its total memory and 512 MiB. The problem ends when the available memory has stayed at or above 1.5 times that threshold for 30 s.",
    delayMs: 0,
    remedy: MEMORY_REMEDY,
  },
  'node-out-of-memory': {
    subject: 'node',
    severity: 'warning',
    condition:
      "The kernel has killed a process in a container, because the node's memory [ran out](../guides/resources.md#when-memory-runs-out). The problem ends an hour after the last kill.",
    delayMs: 0,
    remedy: MEMORY_REMEDY,
  },
  'proxy-failing': {
    subject: 'node',
    severity: 'critical',
    condition:
      'The node should serve HTTP routes, but its HTTP proxy is failing, has a version that is too old, or has stopped reporting to the managers. Shoal checks for missing reports every 30 s.',
    delayMs: 30 * SECOND,
    remedy: 'run "shoal doctor" on NAME',
  },
  'mesh-path-failing': {
    subject: 'node',
    severity: 'warning',
    condition:
      'The node cannot reach another node through the [mesh](../guides/mesh.md), either directly or through a relay. The problem is also reported if the cluster cannot finish turning the mesh on or off because of this node.',
    delayMs: MINUTE,
    remedy: 'run "shoal doctor" on NAME, and allow the mesh\'s UDP port between the hosts',
  },
  'address-collision': {
    subject: 'node',
    severity: 'warning',
    condition:
      "A subnet that Shoal uses overlaps one of the node's IP routes, or contains the address of one of the node's DNS servers. The subnet can be one of Shoal's [address ranges](networking.md#collisions), the subnet of a bridge network, or a subnet that Shoal has chosen for an overlay network.",
    delayMs: MINUTE,
    remedy: ADDRESS_COLLISION_REMEDY,
  },
  'reboot-overdue': {
    subject: 'node',
    severity: 'warning',
    condition: 'The host has needed a reboot for 14 days.',
    delayMs: 0,
    remedy: 'run "shoal cluster reboot NAME", or set a reboot window',
  },
  'drain-stalled': {
    subject: 'node',
    severity: 'warning',
    condition:
      'The node is being drained but still runs replicas, and the drain is not waiting for a volume to be copied to another node.',
    delayMs: 15 * MINUTE,
    remedy: 'run "shoal service explain" for the services that "shoal node ps NAME" lists',
  },
  'volume-waiting': {
    subject: 'volume',
    severity: 'critical',
    condition:
      'A cluster volume (a replicated volume or a CSI volume) is unavailable to the tasks that need it.',
    delayMs: 30 * SECOND,
    remedy: 'run "shoal volume inspect NAME"',
  },
  'volume-degraded': {
    subject: 'volume',
    severity: 'warning',
    condition:
      'A replicated volume has fewer copies than it should have, or a node cannot release a cluster volume that it has used.',
    delayMs: 30 * SECOND,
    remedy: 'run "shoal volume inspect NAME"',
  },
  'writes-stalled': {
    subject: 'volume',
    severity: 'critical',
    condition:
      'A replicated volume has had pending I/O requests for a minute, and has completed none of them.',
    delayMs: 0,
    remedy: 'restart the host of its primary copy',
  },
  'volume-nearly-full': {
    subject: 'volume',
    severity: 'warning',
    condition:
      'A cluster volume is at least 90% full. Shoal measures the usage every 30 s. The problem ends when the volume is less than 85% full.',
    delayMs: 30 * SECOND,
    remedy: 'delete files, or run "shoal volume expand NAME SIZE"',
  },
  'move-stalled': {
    subject: 'volume',
    severity: 'warning',
    condition:
      'A local volume is being moved to another node, and the move cannot continue. `shoal status` shows the cause.',
    delayMs: 15 * MINUTE,
    remedy: 'remove the obstacle, and Shoal continues the move',
  },
  'certificate-failed': {
    subject: 'certificate',
    severity: 'warning',
    condition:
      "Shoal cannot provide the certificate for a route's host name. Either a request to the ACME certificate authority has failed, Shoal has no method to obtain or renew the certificate, or the secret that should contain the certificate is unusable. A failed ACME request is critical if the host name has no valid ACME certificate.",
    delayMs: 0,
    remedy: 'run "shoal cert ls"',
  },
  'certificate-expiring': {
    subject: 'certificate',
    severity: 'warning',
    condition:
      'The certificate [expires soon](certificates.md) and has not been renewed. The problem becomes critical one day before the expiry.',
    delayMs: 0,
    remedy: 'run "shoal cert ls"',
  },
  'sink-failing': {
    subject: 'sink',
    severity: 'warning',
    condition:
      'The leader cannot deliver messages to a destination for [alerts](../guides/alerts.md) or [events](../guides/events.md), such as a webhook.',
    delayMs: 0,
    remedy: 'check the address and credentials of the sink, and run "shoal alert sink test NAME"',
  },
  'no-quorum': {
    subject: 'cluster',
    severity: 'critical',
    condition:
      'The node that your client is connected to cannot reach a leader. No alert can be sent for this problem.',
    delayMs: 0,
    remedy:
      'start or reconnect the other managers, so that more than half of them are online. If they are gone for good, run "shoal cluster create --force-new-cluster" on a remaining one',
  },
  'quorum-at-risk': {
    subject: 'cluster',
    severity: 'warning',
    condition:
      'If one more manager fails, the cluster loses its quorum. Shoal does not report this problem for a cluster that has only one manager.',
    delayMs: 10 * SECOND,
    remedy:
      'start the unreachable managers. Replace one that is gone for good with "shoal node replace NODE root@SERVER"',
  },
  'proxy-missing': {
    subject: 'cluster',
    severity: 'critical',
    condition:
      'Services have HTTP routes, but no node is eligible to run the HTTP proxy that serves them.',
    delayMs: 30 * SECOND,
    remedy:
      'make a node meet the constraints of the proxies, or run "shoal route proxy update --constraint=" to remove them',
  },
  'dns-failing': {
    subject: 'cluster',
    severity: 'warning',
    condition:
      "The [DNS records](../guides/dns.md) of a host name in a zone that Shoal manages may be wrong. Either the leader cannot update the records, the zone's DNS servers do not return them, or their updates are suspended because the cluster was restored from a backup. The problem is critical as long as the records might contain the address of a node that is down.",
    delayMs: 20 * SECOND,
    remedy: 'run "shoal dns ls"',
  },
  'address-failing': {
    subject: 'cluster',
    severity: 'critical',
    condition:
      'A [floating address](../guides/floating-address.md) may not lead to a working node. Either no node can hold it, another machine answers for it, or its provider has not moved it. The problem is a warning if the provider fails while the address is on a node that is up, or if the address is suspended because the cluster was restored from a backup.',
    delayMs: 15 * SECOND,
    remedy: 'run "shoal address ls"',
  },
  'backup-failed': {
    subject: 'cluster',
    severity: 'critical',
    condition:
      'The last backup has failed. If the failure is that some volumes were not stored, Shoal reports `volume-backup-failed` instead.',
    delayMs: 0,
    remedy: `${BACKUP_STATUS}, fix the cause, and run "shoal backup now"`,
  },
  'volume-backup-failed': {
    subject: 'cluster',
    severity: 'critical',
    condition:
      'The last backup failed to store at least one of the volumes that the backup schedule includes.',
    delayMs: 0,
    remedy: `${BACKUP_STATUS}, fix the cause, and run "shoal backup now"`,
  },
  'backup-overdue': {
    subject: 'cluster',
    severity: 'warning',
    condition: 'A scheduled backup has not finished six hours after it was due.',
    delayMs: 0,
    remedy: BACKUP_STATUS,
  },
  'backup-suspended': {
    subject: 'cluster',
    severity: 'warning',
    condition: 'Scheduled backups are suspended, because the cluster was restored from a backup.',
    delayMs: 0,
    remedy: 'restore the volumes, and then run "shoal backup resume"',
  },
  'backup-shrunk': {
    subject: 'cluster',
    severity: 'warning',
    condition: 'A backup is empty or much smaller than the earlier ones.',
    delayMs: 0,
    remedy: `check the data, and ${BACKUP_STATUS}`,
  },
  'backup-unreadable': {
    subject: 'cluster',
    severity: 'critical',
    condition:
      'A stored backup has failed its verification. Shoal repeats the verification when it takes the next backup.',
    delayMs: 0,
    remedy: `${BACKUP_STATUS}, check the target, and run "shoal backup now"`,
  },
  'upgrade-stopped': {
    subject: 'cluster',
    severity: 'warning',
    condition: 'A failure has stopped an upgrade.',
    delayMs: 0,
    remedy: RESUME_PLAN,
  },
  'reboot-stopped': {
    subject: 'cluster',
    severity: 'warning',
    condition: 'A failure has stopped a series of reboots.',
    delayMs: 0,
    remedy: RESUME_PLAN,
  },
  'maintenance-stalled': {
    subject: 'cluster',
    severity: 'warning',
    condition:
      'An upgrade or a series of reboots is paused, or you have canceled it and it has not stopped yet.',
    delayMs: HOUR,
    remedy: RESUME_PLAN,
  },
  'heartbeat-extended': {
    subject: 'cluster',
    severity: 'warning',
    condition:
      "An interrupted upgrade increased the interval between the nodes' heartbeats, and has not reset it. The managers therefore take longer to detect a failed node.",
    delayMs: 30 * MINUTE,
    remedy: 'lower the period in steps with "docker swarm update --dispatcher-heartbeat"',
  },
  'migration-waiting': {
    subject: 'cluster',
    severity: 'warning',
    condition:
      "The leader cannot migrate the cluster's state to the data format of its version, because a manager has not been upgraded or has been down since the upgrade. The cluster works in the meantime.",
    delayMs: HOUR,
    remedy: 'upgrade and start that manager. If it is gone for good, demote and remove it',
  },
  'recovery-unfinished': {
    subject: 'cluster',
    severity: 'warning',
    condition: 'A disaster recovery with `shoal backup recover` has started, but has not finished.',
    delayMs: HOUR,
    remedy: 'run "shoal backup recover" again',
  },
  'rotation-stalled': {
    subject: 'cluster',
    severity: 'warning',
    condition: 'A rotation of the root certificate has not finished.',
    delayMs: HOUR,
    remedy:
      'run "shoal node ls", and read the log of shoald on the nodes whose certificate is not renewed',
  },
  'host-pool-failing': {
    subject: 'cluster',
    severity: 'warning',
    condition: 'The program that node autoscaling runs to add or remove a host has failed.',
    delayMs: MINUTE,
    remedy: "check the program and the provider's account",
  },
} satisfies Record<string, KindDefinition>;

export type ProblemKind = keyof typeof TABLE;
export const PROBLEM_KINDS: Readonly<Record<ProblemKind, KindDefinition>> = TABLE;

export function isProblemKind(name: string): name is ProblemKind {
  return Object.hasOwn(TABLE, name);
}
