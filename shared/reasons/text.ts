// Renders reasons. Some texts have Docker's wording, because its clients match them.
import { SHARED_MOUNTS_LABEL } from '../labels/names.ts';
import type { Code, PlacementRule, Reason, ReasonOf } from './codes.ts';

const PENDING = 'pending task scheduling';
const AWAITS_LEADER = 'waiting for a leader after a reboot, because';
const IN_DOUBT = 'has missed a heartbeat, or has only just reached the leader';

const nodesText = (count: number) => (count === 1 ? '1 node' : `${count} nodes`);
const suffix = (detail: string | undefined) => (detail === undefined ? '' : `: ${detail}`);
const operation = (isRollback: boolean) => (isRollback ? 'rollback' : 'update');
const listText = (reasons: readonly Reason[]) => reasons.map(reasonText).join('; ');

/** Swarm's messages, where Swarm has the rule. */
const RULE_TEXTS: Readonly<Record<PlacementRule, (nodes: string, subject?: string) => string>> = {
  availability: (nodes) => `${nodes} not available for new tasks`,
  disk: (nodes) => `disk pressure on ${nodes}`,
  resources: (nodes, name) => `insufficient resources on ${nodes}${suffix(name)}`,
  plugin: (nodes) => `missing plugin on ${nodes}`,
  network: (nodes) => `unsupported network feature on ${nodes}`,
  inbound: (nodes) => `${nodes} can only connect outward`,
  version: (nodes, version) => `Shoal is older than ${version} on ${nodes}`,
  constraint: (nodes) => `scheduling constraints not satisfied on ${nodes}`,
  inventory: (nodes, item) => `no ${item} on ${nodes}`,
  platform: (nodes) => `unsupported platform on ${nodes}`,
  affinity: (nodes, service) => `affinity to ${service} not satisfied on ${nodes}`,
  'anti-affinity': (nodes, service) => `anti-affinity to ${service} not satisfied on ${nodes}`,
  'host-port': (nodes) => `host-mode port already in use on ${nodes}`,
  'max-replicas': () => 'max replicas per node limit exceed',
  'volume-mounts': (nodes) => `cannot fulfill requested volume mounts on ${nodes}`,
  'volume-copy': (nodes) => `the task's data cannot be used on ${nodes}`,
};

const NODE_STATES = {
  down: 'not ready',
  rebooting: 'being rebooted',
  drained: 'drained',
  paused: 'paused',
};

const TEXTS: { readonly [C in Code]: (reason: ReasonOf<C>) => string } = {
  other: ({ text }) => text,

  exited: ({ exitCode, error }) => `task: non-zero exit (${exitCode})${suffix(error)}`,
  'out-of-memory': ({ exitCode, isNodeFull }) =>
    `task: non-zero exit (${exitCode}): out of memory${isNodeFull ? ' on the node' : ''}`,
  unhealthy: ({ output }) => `task: unhealthy container${suffix(output || undefined)}`,
  initializing: ({ output }) =>
    `its health check fails, but it keeps running because it may be initializing its data: ${output || 'no output'}`,
  restarted: () => 'task: stopped by "docker restart"',
  'container-lost': () => 'its container was lost, so its result is unknown',
  'host-shutdown': () => 'the host was shut down',
  restarting: ({ seconds }) =>
    seconds === 0 ? 'restarting' : `restarting ${seconds} s after its last exit`,
  'restart-held': () => 'stopped until the managers release its restart',
  'cannot-restart': ({ why }) => `cannot restart its container: ${why}`,
  'image-missing': ({ image, error }) =>
    `No such image: ${image}${error === undefined ? '' : ` (${error})`}`,
  'bind-missing': ({ source, hint = '' }) =>
    `invalid mount config for type "bind": bind source path does not exist: ${source}${hint}`,
  'setup-delayed': ({ text }) => text,
  'preparation-slow': ({ steps }) => steps,
  'awaits-writer': () => 'waiting for an earlier task with the same data to exit',
  'not-listening': ({ ports }) =>
    `started: waiting for the container to listen on ${ports || 'a port'}`,
  'awaits-response': ({ awaited, seconds }) => `its container has up to ${seconds} s to ${awaited}`,
  'not-responding': ({ awaited, isHeld, status }) =>
    status !== undefined
      ? `its container returns status ${status} ${awaited.replace(/^respond to/, 'for')}, where the previous version did not: see its logs`
      : isHeld
        ? `its container does not ${awaited}, as the previous version did: see its logs. If that is intended, give it a health check or set "healthcheck: {disable: true}". If it waits for the old task to exit, set "order: stop-first"`
        : `its container does not ${awaited}: see its logs, or give it a health check`,
  'port-closed': ({ text }) => text,
  'drain-slow': ({ nodes }) => `cannot stop yet: ${nodes} may still send connections to this task`,
  'stop-slow': ({ seconds }) =>
    `still running after its stop signal, and is killed after ${seconds} s`,
  'stop-killed': ({ seconds, isIgnored }) =>
    `killed at the end of its stop_grace_period of ${seconds} s${isIgnored ? ', and had no handler for its stop signal' : ''}`,
  'awaits-import': ({ ports, minutes }) =>
    `cannot stop yet: it may be importing its new data, so it keeps running until it listens on ${ports}, at most ${minutes} minutes after its start (to override, scale the service to 0)`,
  'data-incomplete': ({ text }) => text,

  'boot-seeks-leader': () => 'its node has rebooted, and is looking for a leader',
  'boot-needs-leader': () => `${AWAITS_LEADER} only a leader can replace this task`,
  'boot-not-wanted': () => `${AWAITS_LEADER} the managers have stopped this task`,
  'boot-disk-restored': () => `${AWAITS_LEADER} this server's disk is a snapshot or a clone`,
  'boot-partition-policy': () =>
    `${AWAITS_LEADER} the task may have been replaced, and its partition policy is stop-after`,
  'boot-cluster-volume': ({ volume }) =>
    `${AWAITS_LEADER} another node may be using the cluster volume ${volume}`,
  'boot-volume-outdated': ({ volume }) =>
    `${AWAITS_LEADER} volume ${volume} on this node was moved, replaced or removed`,
  'boot-secret-missing': ({ name }) =>
    `${AWAITS_LEADER} this node has no copy of the secret or shipped file ${name}`,

  'check-fails': () => 'its health check has not passed yet',
  'check-port-closed': ({ port, open }) =>
    `its health check connects to port ${port}, but the container listens on ${open}`,
  'check-refused': ({ port }) =>
    `its health check cannot connect to localhost, although the container listens on port ${port}`,
  'check-rejected': ({ status }) => `its health check gets the HTTP status ${status}`,
  'runs-server': ({ open }) => `it listens on ${open} like a server, and does not exit`,

  'node-removed': () => "the task's node was removed from the cluster",
  'node-expired': () => "the task's node has been down for a day",

  'no-suitable-node': ({ summary }) =>
    summary.length === 0 ? 'no suitable node' : `no suitable node (${listText(summary)})`,
  'home-unsuitable': ({ home, cause, move }) =>
    `no suitable node (${home}: ${reasonText(cause)})${move ? `; ${reasonText(move)}` : ''}`,
  'awaits-volumes': ({ text }) => text,
  'held-for-carry': ({ isCarried }) =>
    isCarried
      ? 'waiting for the update, because the data was carried over to another volume'
      : 'waiting while the data is carried over to another volume',
  'data-retired': ({ source, current, node }) =>
    `${retiredText(source, current)}: deploy the service with ${current}, or return to the earlier data with "shoal volume use ${source} ${node}"`,
  'held-for-replacement': ({ volume, problem }) =>
    `waiting while the content of volume ${volume} is replaced${problem ? `: ${problem}` : ''}`,
  'held-for-recovery': ({ hold }) =>
    hold === undefined
      ? 'held for recovery'
      : `held for recovery: ${hold} (to continue, run "shoal backup recover")`,
  'held-after-restore': () =>
    'held since the cluster was restored (restore the data of the service, and run "shoal backup release")',
  'rule-unmet': ({ rule, nodes, subject }) => RULE_TEXTS[rule](nodesText(nodes), subject),
  'on-nodes': ({ nodes, cause }) => `${nodesText(nodes)}: ${reasonText(cause)}`,

  'node-unavailable': ({ state }) => NODE_STATES[state],
  'node-joining': ({ problem }) => `still joining: ${problem}`,
  'disk-pressure': ({ pressure }) => `disk pressure: ${pressure}`,
  'insufficient-cpu': ({ cpus }) => `insufficient cpu (needs ${cpus})`,
  'insufficient-memory': ({ mebibytes }) => `insufficient memory (needs ${mebibytes} MiB)`,
  'insufficient-generic': ({ kind, needed, free }) =>
    `insufficient ${kind} (needs ${needed}, ${free} free)`,
  'resource-unavailable': ({ name, isInUse }) =>
    isInUse ? `${name} is in use` : `no resource ${name}`,
  'plugin-missing': ({ plugin }) => `plugin ${plugin} is missing`,
  'inbound-needed': () =>
    'can only connect outward, but the routing mesh, HTTP routes, overlay networks and CSI controllers need inbound traffic',
  'constraint-unmet': ({ constraint }) => `constraint ${constraint}`,
  'inventory-missing': ({ item }) => `no ${item}`,
  'platform-unmet': ({ platforms }) => `needs platform ${platforms}`,
  'affinity-unmet': ({ service, where, isApart }) =>
    isApart ? `tasks of ${service} ${where}` : `no task of ${service} ${where}`,
  'port-in-use': ({ port }) => `port ${port} in use`,
  'max-replicas': ({ limit }) => `already runs the maximum of ${limit} replicas per node`,
  'not-in-drill': ({ obstacle }) => `a drill does not run a task with ${obstacle}`,
  'for-member': ({ member, cause }) => `${reasonText(cause)} for ${member}`,

  'volume-moving': ({ volume }) => `its volume ${volume} moves to another node`,
  'content-replaced': () => 'the content of its volume is replaced',
  'data-carried': () => 'its data is carried over to another volume',
  'volume-replaced': ({ volume }) => `another copy of its volume ${volume} is now in use`,
  'volume-lost': () => 'its node has lost a cluster volume',
  'group-elsewhere': ({ node }) => `its group runs on ${node}`,
  'node-rebooting': () => 'its node reboots',
  'keeps-failing': () => 'it keeps failing on its node, so another node is tried',
  'node-outward-only': () => 'its node can only connect outward',
  'node-down': ({ node, mayHaveRun }) =>
    `its node ${node} is down${mayHaveRun ? ', so its result is unknown' : ''}`,
  'node-stopped-task': ({ message }) => message || 'its node has stopped it',
  'node-overbooked': () => "task reservations exceed the node's capacity",
  preempted: ({ by, priority, ownPriority }) =>
    `preempted by ${by}: priority ${priority} is higher than ${ownPriority}`,
  rebalanced: ({ text }) => text,
  'step-timeout': ({ timeout, error }) => `timed out after ${timeout}${suffix(error)}`,

  'update-running': ({ canaryResult }) => `update in progress${suffix(canaryResult)}`,
  'update-waiting': ({ progress, obstacle }) =>
    `${reasonText(progress)}; waiting for ${reasonText(obstacle)}`,
  'update-completed': ({ isRollback, canaryResult }) =>
    `${operation(isRollback)} completed${suffix(canaryResult)}`,
  'update-failed': ({ isRollback, cause }) =>
    `${operation(isRollback)} paused due to ${reasonText(cause)}`,
  'update-rolled-back': ({ cause }) => `update rolled back due to ${reasonText(cause)}`,
  'paused-by-request': ({ isRollback, service }) =>
    `${operation(isRollback)} paused by request: use "shoal rollout resume ${service}"`,
  'rollback-requested': () => 'manually requested rollback',
  'rollback-resumed': () => 'rollback resumed',
  'canary-analysis': ({ period }) => `comparing the canary with the old version for ${period}`,
  'canary-rolled-back': ({ canaryResult }) => `update rolled back: ${canaryResult}`,
  'awaits-promotion': ({ service, progress }) =>
    `${progress}: use "shoal rollout promote ${service}" to update the rest, or "shoal rollout abort ${service}"`,
  'step-active': ({ step, isRunning }) => `${step} is ${isRunning ? 'running' : 'starting'}`,
  'step-waiting': ({ step, obstacle }) =>
    obstacle === undefined
      ? `${step} is waiting for the step of an earlier update`
      : `${step} is waiting: ${obstacle}`,
  'step-failed': ({ step, error }) => `${step} failed: ${error}`,

  'task-failed': ({ taskId }) => `failure or early termination of task ${taskId}`,
  'no-progress': ({ seconds, task, error }) =>
    `no progress for ${seconds} s: task ${task}: ${error}`,
  'task-delayed': ({ task, cause }) => `task ${task}: ${reasonText(cause)}`,
  'node-disk-pressure': ({ node, pressure }) => `node ${node}: disk pressure: ${pressure}`,
  'awaits-image': ({ task, image }) => `the image ${image}, while task ${task} keeps running`,
  'no-room-to-overlap': ({ cause }) =>
    `${reasonText(cause)}; start-first needs capacity for the old and the new task at once, so use the order stop-first`,
  'stop-refused': ({ cause }) =>
    `${cause.code === 'move-blocked' ? 'a volume move' : 'more ready replicas'}: ${reasonText(cause)}`,

  'too-few-ready': ({ service, group, ready, replicas, minimum, missing, override }) =>
    `${group ? `availability group ${group}` : `service ${service}`} would have ${ready} of ${replicas} replicas ready, but needs ${minimum}${missing ? `, and ${reasonText(missing)}` : ''} (to override, ${override})`,
  'member-updating': ({ service, group }) =>
    `service ${service} in availability group ${group} is being updated`,
  'member-failed': ({ service, group, override }) =>
    `the update of service ${service} in availability group ${group} has failed (to override, ${override})`,
  'replica-unavailable': ({ task, isInDoubt }) =>
    isInDoubt ? `the node of ${task} ${IN_DOUBT}` : `${task} is unavailable`,
  'replica-paused': ({ task }) => `${task} is paused for a backup`,
  'node-in-doubt': ({ task, override }) =>
    `the node of task ${task} ${IN_DOUBT} (to override, ${override})`,
  'availability-rule': ({ text }) => text,
  'step-unfinished': ({ service, oneOffTaskId }) =>
    oneOffTaskId === undefined
      ? `a pre_start step of service ${service} has not finished`
      : `a one-off task of service ${service} has not finished (to override, run "shoal run --stop ${oneOffTaskId}")`,
  'service-initializing': ({ service }) =>
    `service ${service} has not been healthy yet, and may be initializing its data (to override, run "shoal service scale ${service}=0")`,
  'service-updating': ({ service }) =>
    `service ${service} is being updated (to override, run "shoal rollout pause ${service}")`,
  'no-successor-node': ({ task }) =>
    `no other node can take over the cluster volumes of task ${task}`,
  'replacement-delayed': ({ task, error }) =>
    `task ${task} keeps running until its replacement can start: ${error}`,

  'stops-first': ({ operations, data, canBeShared, target }) =>
    `${operations} use stop-first instead of start-first, because two tasks would write to ${data} at once${canBeShared ? `. If that is safe, mark it with ${target === undefined ? '"x-shared: true"' : `the service label ${SHARED_MOUNTS_LABEL}=${target}`}. If the service only reads it, mount it read-only` : ''}`,
  'two-writers': ({ operations, data, canBeShared }) =>
    `${operations} start first, so two tasks write to ${data} at once. Files that allow only one writer, such as a database's, can be corrupted: use the order stop-first or a read-only mount${canBeShared ? ', or mark it with "x-shared: true" if that is safe' : ''}`,
  'second-database-server': ({ service, data, target, other }) =>
    `${other === undefined ? `a second replica of ${service} would start another database server on ${data}` : `${service} and ${other} would both run a database server on ${data}`}, which corrupts it. ${other === undefined ? 'Run one replica and raise its resources, or give each replica its own volume, with {{.Task.Slot}} in the name' : 'Give each server its own volume'}. If several servers are safe, mark the volume with "x-shared: true", or for Docker's client set the service label ${SHARED_MOUNTS_LABEL}=${target}`,
  'second-server': ({ service, data, isOneOff }) =>
    `the command would start a second server on ${data}, which ${service} writes to, and that can corrupt the data: ${isOneOff ? `run another command, such as "shoal exec ${service} sh", or scale ${service} to 0 first. If a second writer is safe, pass --allow-shared-volumes` : 'give the step another command, or mark the mount with "x-shared: true" if a second writer is safe'}`,
  'held-for-writer': ({ task, data }) =>
    `waiting for task ${task} to exit, because it writes to ${data}`,
  'held-for-one-off': ({ task, data }) =>
    `a one-off task runs a server on ${data}: wait until it has exited, or run "shoal run --stop ${task}"`,
  'second-stack': ({ volume }) =>
    `another stack writes to volume ${volume}, and a second writer can corrupt it: remove the volume's "name" to get a separate volume. To share it, declare it "external: true", or pass --allow-shared-volumes`,
  'external-writer': ({ volume }) =>
    `another stack also writes to the external volume ${volume}, and a second writer corrupts a database: mount it read-only, or mark the mount with "x-shared: true" if that is safe`,
  'foreign-volume': ({ volume }) =>
    `volume ${volume} belongs to another stack, and two services that write to it can corrupt it: remove the volume's "name" to get a separate volume, or declare it "external: true"`,
  'second-stack-path': (fields) =>
    `${foreignPathText(fields)}. To share it, mark the mount with "x-shared: true", or pass --allow-shared-volumes`,
  'foreign-path': (fields) => foreignPathText(fields),

  'members-together': ({ services }) =>
    `several members of an availability group would stop together (${services}): change the volumes of one member at a time, or scale those services to 0 first`,
  'restore-running': ({ volume }) =>
    `cannot restore volume ${volume}: another restore is in progress`,
  'volume-not-empty': ({ volume, isClusterVolume }) =>
    `cannot restore volume ${volume}: the volume is not empty: ${isClusterVolume ? 'restore into a new volume' : 'remove it first, or restore under another name'}`,
  'join-unanswered': ({ error }) => error,
  'secret-retained': ({ secret, volumes, count, purpose, remedy }) => {
    if (purpose !== undefined) return `secret '${secret}' is in use for ${purpose}: ${remedy}`;
    return volumes === undefined
      ? `secret '${secret}' is in use by the backup schedule: give the schedule another secret, or run "shoal backup off"`
      : `secret '${secret}' is in use by the following ${count === 1 ? 'volume' : 'volumes'}: ${volumes}`;
  },

  'pause-waiting': ({ volume, cause }) =>
    `waiting to pause the tasks of volume ${volume}: ${reasonText(cause)}`,
  'pause-refused': ({ seconds, cause }) =>
    `not backed up, because its tasks could not be paused within ${seconds} s: ${reasonText(cause)}`,
  'move-running': ({ volume, to = 'another node' }) => `volume ${volume} is being moved to ${to}`,
  'move-blocked': ({ volume, cause }) => `volume ${volume} cannot move yet: ${reasonText(cause)}`,
};

/** Returns the text that users see for a reason. */
export function reasonText(reason: Reason): string {
  return (TEXTS[reason.code] as (reason: Reason) => string)(reason);
}

/** Returns the scheduler's detailed reasons for a pending task, if it has any. */
export function placementDetails(reason: Reason | undefined): string | undefined {
  const hasDetails = reason?.code === 'no-suitable-node' && reason.details.length > 0;
  return hasDetails ? listText(reason.details) : undefined;
}

/** Returns the `message` of a pending task. Its `err` has only Swarm's summary. */
export function pendingMessage(reason: Reason): string {
  return `${PENDING}${suffix(placementDetails(reason))}`;
}

function foreignPathText({
  path,
  isNested,
}: Readonly<{ path: string; isNested: boolean }>): string {
  return `another stack writes to ${isNested ? 'a directory above or below ' : ''}${path}, and a second writer can corrupt it: use another path or an ordinary named volume, or mount it read-only`;
}

/** Describes why the original of a transfer is outdated. */
export function retiredText(source: string, current: string): string {
  return `${source} lacks later writes, because its data was copied to ${current}`;
}
