// Converts the texts of Shoal 0.4.0 and earlier, which wrote no codes. The patterns describe those releases, so they
// are frozen and must not follow text.ts. A text that no decision depends on becomes `other`.
import { other, type PlacementRule, type Reason } from './codes.ts';

type Pattern = readonly [RegExp, (...groups: string[]) => Reason];

/** Applies the first pattern that matches. A group that did not match is undefined, despite its type. */
function convert(patterns: readonly Pattern[], text: string): Reason {
  for (const [pattern, toReason] of patterns) {
    const match = pattern.exec(text);
    if (match !== null) return toReason(...match.slice(1));
  }
  return other(text);
}

const TASK_ERRORS: readonly Pattern[] = [
  [
    /^task: non-zero exit \((-?\d+)\): out of memory/,
    (code) => ({ code: 'out-of-memory', exitCode: Number(code) }),
  ],
  [
    /^task: non-zero exit \((-?\d+)\)(?:: (.+))?/s,
    (code, error) => ({ code: 'exited', exitCode: Number(code), ...(error && { error }) }),
  ],
  [/^task: unhealthy container(?:: (.*))?/s, (output = '') => ({ code: 'unhealthy', output })],
  [/^its health check fails[^:]*: (.*)/s, (output) => ({ code: 'initializing', output })],
  [/^task: stopped by "docker restart"$/, () => ({ code: 'restarted' })],
  [/^its container was lost, so its result is unknown$/, () => ({ code: 'container-lost' })],
  [/^waiting for an earlier task with the same data to exit$/, () => ({ code: 'awaits-writer' })],
  [
    /^No such image: (\S+)(?: \((.*)\))?$/s,
    (image, error) => ({ code: 'image-missing', image, ...(error && { error }) }),
  ],
  [
    /bind source path does not exist(?:: (.*))?/s,
    (source = '') => ({ code: 'bind-missing', source }),
  ],
  [
    /^(not enough disk space for .*|port \S+ is already in use on this host)$/s,
    (text) => ({ code: 'setup-delayed', text }),
  ],
  [
    /^no suitable node \((volume \S+ is on \S+|its group runs on \S+|the volumes of this slot are on \S+): (.*?)\)(?:; (volume .*))?$/s,
    (home, cause, move) => ({
      code: 'home-unsuitable',
      home,
      cause: convert(NODE_DETAILS, cause),
      ...(move && { move: legacyRefusal(move) }),
    }),
  ],
];

const NODE_DETAILS: readonly Pattern[] = [
  [/^disk pressure: (.*)/s, (pressure) => ({ code: 'disk-pressure', pressure })],
  [/^insufficient cpu \(needs ([\d.]+)\)$/, (cpus) => ({ code: 'insufficient-cpu', cpus: +cpus })],
  [
    /^insufficient memory \(needs (\d+) MiB\)$/,
    (size) => ({ code: 'insufficient-memory', mebibytes: +size }),
  ],
  [
    /^insufficient (\S+) \(needs (\d+), (\d+) free\)$/,
    (kind, needed, free) => ({ code: 'insufficient-generic', kind, needed: +needed, free: +free }),
  ],
  [
    /^(insufficient .*\)) for (the group|\S+)$/,
    (cause, member) => ({ code: 'for-member', member, cause: convert(NODE_DETAILS, cause) }),
  ],
];

const RULES: readonly (readonly [PlacementRule, RegExp])[] = [
  ['availability', /^(?<nodes>\d+) nodes? not available for new tasks$/],
  ['disk', /^disk pressure on (?<nodes>\d+) nodes?$/],
  ['resources', /^insufficient resources on (?<nodes>\d+) nodes?(?:: (?<subject>.+))?$/],
  ['constraint', /^scheduling constraints not satisfied on (?<nodes>\d+) nodes?$/],
  ['platform', /^unsupported platform on (?<nodes>\d+) nodes?$/],
  ['anti-affinity', /^anti-affinity to (?<subject>.+) not satisfied on (?<nodes>\d+) nodes?$/],
  ['host-port', /^host-mode port already in use on (?<nodes>\d+) nodes?$/],
  ['max-replicas', /^max replicas per node limit exceed$/],
];

function unmetRule(text: string): Reason {
  for (const [rule, pattern] of RULES) {
    const match = pattern.exec(text);
    if (match === null) continue;
    const { nodes = '1', subject } = match.groups ?? {};
    return { code: 'rule-unmet', rule, nodes: Number(nodes), ...(subject && { subject }) };
  }
  return other(text);
}

/** Returns the reason of a task status, or undefined if the status only names its state. */
export function legacyTaskReason(err: string, message: string): Reason | undefined {
  if (err === '')
    return message === 'the host was shut down' ? { code: 'host-shutdown' } : undefined;
  if (message === 'stopping') {
    const nodes = /^cannot stop yet: (.*) may still send connections/s.exec(err)?.[1] ?? '';
    return { code: 'drain-slow', nodes };
  }
  const reason = convert(TASK_ERRORS, err);
  if (reason.code !== 'other') return reason;
  if (message === 'unhealthy') return { code: 'unhealthy', output: err };
  const [isUnplaced, summary] = /^no suitable node(?: \((.*)\))?/s.exec(err) ?? [];
  if (isUnplaced === undefined) return reason;
  const details = /^pending task scheduling: (.+)/s.exec(message)?.[1];
  return {
    code: 'no-suitable-node',
    summary: summary?.split('; ').map(unmetRule) ?? [],
    details: details === undefined ? [] : [other(details)],
  };
}

const STOP_REASONS: readonly Pattern[] = [
  [/^its volume (\S+) moves to another node$/, (volume) => ({ code: 'volume-moving', volume })],
];

export function legacyStopReason(text: string): Reason {
  return convert(STOP_REASONS, text);
}

const UPDATE_MESSAGES: readonly Pattern[] = [
  [
    /^(pre_start step \d+ of \d+) is (running|starting)$/,
    (step, state) => ({ code: 'step-active', step, isRunning: state === 'running' }),
  ],
  [
    /^(pre_start step \d+ of \d+) is waiting(?:: (.*))?/s,
    (step, obstacle) => ({ code: 'step-waiting', step, ...(obstacle && { obstacle }) }),
  ],
  [
    /^(pre_start step \d+ of \d+) failed: (.*)/s,
    (step, error) => ({ code: 'step-failed', step, error }),
  ],
  [
    /^(update|rollback) paused due to (.*)/s,
    (operation, cause) => ({
      code: 'update-failed',
      isRollback: operation === 'rollback',
      cause: convert(UPDATE_CAUSES, cause),
    }),
  ],
  [
    /^(update|rollback) completed(?:: (.+))?$/s,
    (operation, canaryResult) => ({
      code: 'update-completed',
      isRollback: operation === 'rollback',
      ...(canaryResult && { canaryResult }),
    }),
  ],
  // Managers before version 0.4.0 name the commands of "shoal service".
  [
    /^(.*): use "shoal (?:rollout|service) promote (\S+)" to update the rest, or "shoal \w+ abort \S+"$/s,
    (progress, service) => ({ code: 'awaits-promotion', service, progress }),
  ],
  [
    /^(.*?); waiting for (.*)/s,
    (progress, obstacle) => ({
      code: 'update-waiting',
      progress: other(progress),
      obstacle: convert(UPDATE_CAUSES, obstacle),
    }),
  ],
  [/^(.*)/s, legacyRefusal],
];

const UPDATE_CAUSES: readonly Pattern[] = [
  [/^failure or early termination of task (\S+)$/, (taskId) => ({ code: 'task-failed', taskId })],
  [
    /^node (\S+): disk pressure: (.*)/s,
    (node, pressure) => ({ code: 'node-disk-pressure', node, pressure }),
  ],
  [/^(.*)/s, legacyRefusal],
];

export function legacyUpdateReason(message: string): Reason {
  return convert(UPDATE_MESSAGES, message);
}

/** Converts the problem of a volume's move, or another text that can contain a refusal of the safety rules. */
export function legacyRefusal(text: string): Reason {
  return text.includes('--allow-downtime') ? { code: 'availability-rule', text } : other(text);
}

const REQUEST_ERRORS: readonly Pattern[] = [
  [
    /(?:volume (\S+): )?another restore is in progress/,
    (volume = '') => ({ code: 'restore-running', volume }),
  ],
  [
    /(?:volume (\S+): the volume )?is not empty/,
    (volume = '') => ({ code: 'volume-not-empty', volume }),
  ],
  [
    /secret '(.*)' is in use by the following volumes?: (.*)/,
    (secret, volumes) => ({
      code: 'secret-retained',
      secret,
      volumes,
      count: volumes.split(', ').length,
    }),
  ],
  [
    /secret '(.*)' is in use by the backup schedule/,
    (secret) => ({ code: 'secret-retained', secret }),
  ],
];

/** Converts the error with which a daemon has refused a request. */
export function legacyRequestReason(message: string): Reason {
  return convert(REQUEST_ERRORS, message);
}

/** The errors with which a release answers a request of a later version. */
const UNKNOWN_TO_RELEASE = {
  method: /^unknown RPC method/,
  kind: /kind "\w+" is unknown/,
  'field or action': / is unknown: expected |unknown action /,
};

/** Reports whether an older daemon or manager has rejected a request because it lacks a feature. */
export function isUnknownToRelease(
  what: keyof typeof UNKNOWN_TO_RELEASE,
  message: string,
): boolean {
  return UNKNOWN_TO_RELEASE[what].test(message);
}

/** Returns the warnings of a volume overview that concern the node with these names. */
export function legacyNodeWarnings(
  warnings: readonly string[],
  names: readonly string[],
): string[] {
  return warnings.filter((text) => names.some((name) => text.startsWith(`node ${name}: `)));
}

/** Returns the address with which the doctor's finding about a manager begins. */
export function legacyManagerAddress(text: string): string {
  return text.split(' ', 1)[0] ?? '';
}

/** Reports whether the warnings of `GET /info` come from a drill of a release, which has no field for that. */
export function isLegacyDrill(warnings: readonly string[]): boolean {
  return warnings.some((text) => text.startsWith('this cluster is a drill.'));
}

/** Returns the warning in which an earlier leader has recorded why an undo omits a service. */
export function legacyOmission(warnings: readonly string[], service: string): string {
  return warnings.findLast((text) => text.startsWith(`${service} `)) ?? '';
}
