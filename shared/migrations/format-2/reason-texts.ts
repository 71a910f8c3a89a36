// Parses the texts of Shoal 0.4.0 and earlier, which wrote no codes. The patterns describe those releases, so they must
// not follow shared/reasons/text.ts. A text that no decision depends on becomes `other`.
import type { PlacementRule, Reason } from '../../reasons/codes.ts';

const other = (text: string): Reason => ({ code: 'other', text });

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
      ...(move && { move: parseRefusal(move) }),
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
export function parseTaskStatus(err: string, message: string): Reason | undefined {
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

export function parseStopReason(text: string): Reason {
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
  [/^(.*)/s, parseRefusal],
];

const UPDATE_CAUSES: readonly Pattern[] = [
  [/^failure or early termination of task (\S+)$/, (taskId) => ({ code: 'task-failed', taskId })],
  [
    /^node (\S+): disk pressure: (.*)/s,
    (node, pressure) => ({ code: 'node-disk-pressure', node, pressure }),
  ],
  [/^(.*)/s, parseRefusal],
];

export function parseUpdateMessage(message: string): Reason {
  return convert(UPDATE_MESSAGES, message);
}

/** Converts the problem of a volume's move, or another text that can contain a refusal of the safety rules. */
export function parseRefusal(text: string): Reason {
  return text.includes('--allow-downtime') ? { code: 'availability-rule', text } : other(text);
}
