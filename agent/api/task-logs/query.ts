import { isInScope } from '../../../shared/access/scope.ts';
import { flag, list, maybe, struct, text, texts } from '../../../shared/json/codec.ts';
import { ONE_OFF_STEP, stepName } from '../../../shared/model/service/one-off.ts';
import type { TaskLog } from '../../containers/task-logs/types.ts';
import { HttpError, isTrue } from '../http/http.ts';
import { type LogRange, parseRange, RANGE_FIELDS } from '../log-search/range.ts';

export type Grep = {
  /** A regular expression in Go's syntax, or with `isFixed`, plain text. An empty pattern matches all lines. */
  pattern: string;
  /** A pattern in the same syntax for the lines to omit. */
  exclude?: string | undefined;
  isFixed: boolean;
  ignoresCase: boolean;
};

type Limit = { prefixes: string[]; labels: string[] };

/** The logs that a user with a scope is allowed to read. */
type LogAccess = {
  /** The IDs of the existing services inside and outside the scope. */
  readable: string[];
  hidden: string[];
  /** The scope, which applies to the name and the labels that the log of a removed service has recorded. */
  limits: Limit[];
};

/** Selects lines of the task logs on a node. */
export type TaskLogQuery = LogRange & {
  stack: string;
  /** Names or full IDs. */
  services: string[];
  /** IDs or their prefixes. */
  tasks: string[];
  grep: Grep | undefined;
  /** Undefined if the user can read all logs. */
  access: LogAccess | undefined;
  /** Whether a follower continues at the time that the search returns. */
  isFollowed: boolean;
};

const grepJson = struct<Grep>({
  pattern: ['Pattern', text],
  exclude: ['Exclude', maybe(text)],
  isFixed: ['Fixed', flag],
  ignoresCase: ['IgnoreCase', flag],
});

const accessJson = struct<LogAccess>({
  readable: ['Readable', texts],
  hidden: ['Hidden', texts],
  limits: [
    'Limits',
    list(struct<Limit>({ prefixes: ['Prefixes', texts], labels: ['Labels', texts] })),
  ],
});

export const taskLogQueryJson = struct<TaskLogQuery>({
  ...RANGE_FIELDS,
  stack: ['Stack', text],
  services: ['Services', texts],
  tasks: ['Tasks', texts],
  grep: ['Grep', maybe(grepJson)],
  access: ['Access', maybe(accessJson)],
  isFollowed: ['Followed', flag],
});

const MAX_NAMES = 64;
const MAX_PATTERN_LENGTH = 1_024;

/** Parses the parameters of `GET /logs`. Throws HttpError 400. */
export function parseTaskLogQuery(parameters: URLSearchParams, nowMs: number): TaskLogQuery {
  const stack = parameters.get('stack') ?? '';
  const [services, tasks] = [parameters.getAll('service'), parameters.getAll('task')];
  const names = [...services, ...tasks];
  if (names.includes('') || (stack === '' && names.length === 0)) {
    throw new HttpError(400, 'the request must name a "stack", a "service" or a "task"');
  }
  if (names.length > MAX_NAMES) {
    throw new HttpError(400, `at most ${MAX_NAMES} services and tasks can be named`);
  }
  const pattern = patternOf(parameters, 'grep');
  const exclude = patternOf(parameters, 'exclude') || undefined;
  const isFixed = isTrue(parameters.get('fixed'));
  const ignoresCase = isTrue(parameters.get('ignoreCase'));
  const range = parseRange(parameters, nowMs);
  if (range.until !== '' && range.until <= range.after) {
    throw new HttpError(400, '"since" is later than "until"');
  }
  const grep =
    pattern === '' && exclude === undefined
      ? undefined
      : { pattern, exclude, isFixed, ignoresCase };
  return { ...range, stack, services, tasks, grep, access: undefined, isFollowed: range.follow };
}

function patternOf(parameters: URLSearchParams, name: string): string {
  const pattern = parameters.get(name) ?? '';
  if (pattern.length <= MAX_PATTERN_LENGTH) return pattern;
  throw new HttpError(
    400,
    `invalid value for "${name}": it exceeds ${MAX_PATTERN_LENGTH} characters`,
  );
}

/** Returns the test of whether a query selects a task's log, and its user is allowed to read it. */
export function logFilter({
  stack,
  services,
  tasks,
  access,
}: TaskLogQuery): (log: TaskLog) => boolean {
  const [readable, hidden] = [new Set(access?.readable), new Set(access?.hidden)];
  const isAllowed = ({ serviceId, serviceName: name, serviceLabels: labels }: TaskLog) => {
    if (access === undefined || readable.has(serviceId)) return true;
    // An empty scope would include everything.
    return (
      !hidden.has(serviceId) &&
      access.limits.length > 0 &&
      isInScope(access.limits, { name, labels })
    );
  };
  // A node can still have the log of a one-off task of 0.7.0. That output belongs to the task's client.
  const isSelectedTask = ({ taskId, slot }: TaskLog) =>
    slot !== stepName(ONE_OFF_STEP) &&
    (tasks.length === 0 || tasks.some((prefix) => taskId.startsWith(prefix)));
  return (log) =>
    (stack === '' || log.stack === stack) &&
    (services.length === 0 ||
      services.includes(log.serviceName) ||
      services.includes(log.serviceId)) &&
    isSelectedTask(log) &&
    isAllowed(log);
}
