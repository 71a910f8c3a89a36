// The codes of all reasons, with their fields. Codes and fields are stored, so a released one never changes.

/** The placement rules by which the scheduler counts the nodes that it cannot use. */
const RULES = [
  'availability',
  'disk',
  'resources',
  'plugin',
  'network',
  'inbound',
  'version',
  'constraint',
  'inventory',
  'platform',
  'affinity',
  'anti-affinity',
  'host-port',
  'max-replicas',
  'volume-mounts',
  'volume-copy',
] as const;
export type PlacementRule = (typeof RULES)[number];

/** The type of a field. `?` marks an optional field, and a list contains the allowed strings. */
export type FieldType =
  | `${'string' | 'number' | 'boolean' | 'reason'}${'' | '?'}`
  | 'reasons'
  | readonly string[];

export const FIELDS = {
  /** The error of an outside program, or a text that no decision depends on. */
  other: { text: 'string' },

  // The statuses that agents report.
  /** The process has exited with a code other than 0. `error` is set if something else than the process caused that. */
  exited: { exitCode: 'number', error: 'string?' },
  /** `isNodeFull` is false if the task has reached its own limit, and absent if the cause is unknown. */
  'out-of-memory': { exitCode: 'number', isNodeFull: 'boolean?' },
  /** The task was stopped because its health check failed. */
  unhealthy: { output: 'string', diagnosis: 'reason?' },
  /** The health check fails, but the task keeps running. */
  initializing: { output: 'string', diagnosis: 'reason?' },
  restarted: {},
  'container-lost': {},
  'host-shutdown': {},
  /** The task's container starts again `seconds` after its last exit. */
  restarting: { seconds: 'number' },
  /** The task stays stopped until the managers release its restart. */
  'restart-held': {},
  /** The task has ended, although its policy would restart it, because its container can never start again. */
  'cannot-restart': { why: 'string' },
  /** `error` is the registry's error. It is absent if the registry has answered that it has no such image. */
  'image-missing': { image: 'string', error: 'string?' },
  'bind-missing': { source: 'string', hint: 'string?' },
  /** The node could not prepare or start the task, because something is unavailable or exhausted for now. */
  'setup-delayed': { text: 'string' },
  'preparation-slow': { steps: 'string' },
  'awaits-writer': {},
  'not-listening': { ports: 'string' },
  /** The task is kept unready for up to `seconds` after its start. `awaited` is what it has to do, such as "listen on port 80". */
  'awaits-response': { awaited: 'string', seconds: 'number' },
  /** The wait of `awaits-response` has timed out. The task counts as ready, unless `isHeld` is set. With `status`, the task fails its trial. */
  'not-responding': { awaited: 'string', isHeld: 'boolean?', status: 'number?' },
  /** The task runs, but `closed_ports` or `closed_targets` of its status is set. */
  'port-closed': { text: 'string' },
  /** The task is about to stop, and waits until no node sends connections to it. */
  'drain-slow': { nodes: 'string' },
  /** The task's process still runs after its stop signal, and is killed `seconds` after that signal. `isIgnored` is as in `stop-killed`. */
  'stop-slow': { seconds: 'number', isIgnored: 'boolean?' },
  /** The task was killed when its grace period ended. `isIgnored` is set if the process had no handler for its stop signal. */
  'stop-killed': { seconds: 'number', isIgnored: 'boolean?' },
  /** The task is about to stop, and waits for the end of the import into its new data. */
  'awaits-import': { ports: 'string', minutes: 'number' },
  'data-incomplete': { text: 'string' },

  // Why a task that ran before its host's boot has not started again.
  'boot-seeks-leader': {},
  'boot-needs-leader': {},
  'boot-not-wanted': {},
  'boot-disk-restored': {},
  'boot-partition-policy': {},
  'boot-cluster-volume': { volume: 'string' },
  'boot-volume-outdated': { volume: 'string' },
  'boot-secret-missing': { name: 'string' },

  // Why a task does not become ready, or does not exit. `isCertain` is set once a slow start no longer explains it.
  // `open` names the ports that the process listens on.
  'check-fails': { isCertain: 'boolean?' },
  'check-port-closed': { port: 'number', open: 'string', isCertain: 'boolean?' },
  /** The check's connection is refused, although the process listens on the port. */
  'check-refused': { port: 'number', isCertain: 'boolean?' },
  /** The check gets an HTTP status of the class 4xx. */
  'check-rejected': { status: 'number', isCertain: 'boolean?' },
  /** A step or a job listens on a port of its service. */
  'runs-server': { open: 'string', isCertain: 'boolean?' },

  // The statuses of tasks whose node will not report again.
  'node-removed': {},
  'node-expired': {},

  // The statuses of pending tasks.
  /** `summary` has an entry for each rule that a node failed first. `details` has the most frequent detailed reasons. */
  'no-suitable-node': { summary: 'reasons', details: 'reasons' },
  /** The task is bound to one node, as `home` describes, and `cause` keeps it from running there. */
  'home-unsuitable': { home: 'string', cause: 'reason', move: 'reason?' },
  'awaits-volumes': { text: 'string' },
  /** The task would write to data that a release carries over to another volume. */
  'held-for-carry': { isCarried: 'boolean' },
  'data-retired': { source: 'string', current: 'string', node: 'string' },
  'held-for-replacement': { volume: 'string', problem: 'string?' },
  'held-for-recovery': { hold: 'string?' },
  'held-after-restore': {},
  'rule-unmet': { rule: RULES, nodes: 'number', subject: 'string?' },
  'on-nodes': { nodes: 'number', cause: 'reason' },

  // Why one node cannot run a task.
  'node-unavailable': { state: ['down', 'rebooting', 'drained', 'paused'] },
  'node-joining': { problem: 'string' },
  'disk-pressure': { pressure: 'string' },
  'insufficient-cpu': { cpus: 'number' },
  'insufficient-memory': { mebibytes: 'number' },
  'insufficient-generic': { kind: 'string', needed: 'number', free: 'number' },
  'resource-unavailable': { name: 'string', isInUse: 'boolean' },
  'plugin-missing': { plugin: 'string' },
  'inbound-needed': {},
  'constraint-unmet': { constraint: 'string' },
  'inventory-missing': { item: 'string' },
  'platform-unmet': { platforms: 'string' },
  'affinity-unmet': { service: 'string', where: 'string', isApart: 'boolean' },
  'port-in-use': { port: 'string' },
  'max-replicas': { limit: 'number' },
  'not-in-drill': { obstacle: 'string' },
  /** `cause` applies to another member of the task's placement group, or to the whole group. */
  'for-member': { member: 'string', cause: 'reason' },

  // Stop reasons.
  'volume-moving': { volume: 'string' },
  'data-carried': {},
  'content-replaced': {},
  'volume-replaced': { volume: 'string' },
  'volume-lost': {},
  'group-elsewhere': { node: 'string' },
  'node-rebooting': {},
  'keeps-failing': {},
  'node-outward-only': {},
  'node-down': { node: 'string', mayHaveRun: 'boolean' },
  /** `message` is from the task's last status. */
  'node-stopped-task': { message: 'string' },
  'node-overbooked': {},
  preempted: { by: 'string', priority: 'number', ownPriority: 'number' },
  rebalanced: { text: 'string' },
  'step-timeout': { timeout: 'string', error: 'string?' },

  // Update statuses.
  'update-running': { canaryResult: 'string?' },
  /** The update or rollback that `progress` describes cannot continue until `obstacle` is gone. */
  'update-waiting': { progress: 'reason', obstacle: 'reason' },
  'update-completed': { isRollback: 'boolean', canaryResult: 'string?' },
  /** The failure action has paused the update. */
  'update-failed': { isRollback: 'boolean', cause: 'reason' },
  'update-rolled-back': { cause: 'reason' },
  'paused-by-request': { isRollback: 'boolean', service: 'string' },
  'rollback-requested': {},
  'rollback-resumed': {},
  'canary-analysis': { period: 'string' },
  'canary-rolled-back': { canaryResult: 'string' },
  'awaits-promotion': { service: 'string', progress: 'string' },
  /** `step` is the title of a `pre_start` step. */
  'step-active': { step: 'string', isRunning: 'boolean' },
  'step-waiting': { step: 'string', obstacle: 'string?' },
  'step-failed': { step: 'string', error: 'string' },

  // Why an update has failed or waits.
  'task-failed': { taskId: 'string' },
  'no-progress': { seconds: 'number', task: 'string', error: 'string' },
  'task-delayed': { task: 'string', cause: 'reason' },
  'node-disk-pressure': { node: 'string', pressure: 'string' },
  'awaits-image': { task: 'string', image: 'string' },
  'no-room-to-overlap': { cause: 'reason' },
  'stop-refused': { cause: 'reason' },

  // Refusals of the safety rules. `override` completes "to override, ...".
  'too-few-ready': {
    service: 'string',
    /** The service's availability group. The numbers are then those of the group. */
    group: 'string?',
    ready: 'number',
    replicas: 'number',
    minimum: 'number',
    missing: 'reason?',
    override: 'string',
  },
  'member-updating': { service: 'string', group: 'string' },
  'member-failed': { service: 'string', group: 'string', override: 'string' },
  'replica-unavailable': { task: 'string', isInDoubt: 'boolean' },
  'replica-paused': { task: 'string' },
  'node-in-doubt': { task: 'string', override: 'string' },
  /** A refusal of the availability rule whose figures are unknown. Only the migration to format 2 writes this code. */
  'availability-rule': { text: 'string' },
  'step-unfinished': { service: 'string', oneOffTaskId: 'string?' },
  'service-initializing': { service: 'string' },
  'service-updating': { service: 'string' },
  'no-successor-node': { task: 'string' },
  'replacement-delayed': { task: 'string', error: 'string' },

  // The refusals and warnings of the gate for writing. `operations` names updates, rollbacks or both.
  'stops-first': {
    operations: 'string',
    data: 'string',
    canBeShared: 'boolean',
    target: 'string?',
  },
  'two-writers': { operations: 'string', data: 'string', canBeShared: 'boolean' },
  /** `other` is the service that runs the first server. It is absent if that is another replica. */
  'second-database-server': {
    service: 'string',
    data: 'string',
    target: 'string',
    other: 'string?',
  },
  'second-server': { service: 'string', data: 'string', isOneOff: 'boolean' },
  'held-for-writer': { task: 'string', data: 'string' },
  'held-for-one-off': { task: 'string', data: 'string' },
  'second-stack': { volume: 'string' },
  'external-writer': { volume: 'string' },
  'foreign-volume': { volume: 'string' },
  'second-stack-path': { path: 'string', isNested: 'boolean' },
  'foreign-path': { path: 'string', isNested: 'boolean' },

  // Refusals of requests.
  'members-together': { services: 'string' },
  'restore-running': { volume: 'string' },
  'volume-not-empty': { volume: 'string', isClusterVolume: 'boolean?' },
  /** Cluster volumes use the secret, or a setting of the cluster does for `purpose`. With neither field, the backup schedule uses it. */
  'secret-retained': {
    secret: 'string',
    volumes: 'string?',
    count: 'number?',
    purpose: 'string?',
    remedy: 'string?',
  },
  /** No manager has issued a certificate to a joining node, and none has rejected its token. */
  'join-unanswered': { error: 'string' },

  // The pause of a volume's tasks for a backup.
  'pause-waiting': { volume: 'string', cause: 'reason' },
  'pause-refused': { seconds: 'number', cause: 'reason' },

  // The moves of local volumes.
  'move-running': { volume: 'string', to: 'string?' },
  'move-blocked': { volume: 'string', cause: 'reason' },
} as const satisfies Record<string, Record<string, FieldType>>;

export type Code = keyof typeof FIELDS;

type ValueOf<T> = T extends readonly (infer Word)[]
  ? Word
  : T extends 'reasons'
    ? readonly Reason[]
    : T extends `reason${string}`
      ? Reason
      : T extends `string${string}`
        ? string
        : T extends `number${string}`
          ? number
          : boolean;

type FieldsOf<F> = {
  readonly [K in keyof F as F[K] extends `${string}?` ? never : K]: ValueOf<F[K]>;
} & {
  readonly [K in keyof F as F[K] extends `${string}?` ? K : never]?: ValueOf<F[K]> | undefined;
};

export type ReasonOf<C extends Code> = { readonly code: C } & FieldsOf<(typeof FIELDS)[C]>;

/** Why a task, an update or a request is in its state. Decisions read the code and the fields, never the text. */
export type Reason = { [C in Code]: ReasonOf<C> }[Code];

/** The reasons why a task does not become ready, or does not exit. */
export type Diagnosis = Extract<Reason, { code: `check-${string}` | 'runs-server' }>;

export const other = (text: string): Reason => ({ code: 'other', text });
