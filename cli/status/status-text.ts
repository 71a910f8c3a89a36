import { floatingAddressText } from '../../shared/dashboard/floating-address-text.ts';
import { type ProblemGroup, problemGroups } from '../../shared/dashboard/problem-groups.ts';
import { causeText, objectText, operationText } from '../../shared/dashboard/problem-text.ts';
import { serverLossLines } from '../../shared/dashboard/server-loss-text.ts';
import type { LocalTaskJson } from '../../shared/docker/api/local-tasks.ts';
import type { OperationJson } from '../../shared/docker/api/operations.ts';
import type { ProblemJson } from '../../shared/docker/api/problems.ts';
import type { ServerLossJson } from '../../shared/docker/api/server-loss.ts';
import { sourceSummary } from '../../shared/git/text.ts';
import { stateText, verdictRemarks } from '../../shared/project/verdict/text.ts';
import { printable } from '../../shared/text/text.ts';
import {
  asLines,
  flatten,
  type Style,
  type Styled,
  styled,
  withAdviceStyle,
} from '../terminal/styled.ts';
import { ageText, styledTable } from '../terminal/table.ts';
import type { ProjectView } from './project-view.ts';
import {
  type Health,
  type NodeStatus,
  type Status,
  severest,
  type WorkloadStatus,
} from './status.ts';

/** The maximum number of entries in each section, and of URLs in each row. */
type Limits = Readonly<{ rows: number; urls: number }>;

const ONE_SCREEN: Limits = { rows: 8, urls: 3 };
const UNLIMITED: Limits = { rows: Number.POSITIVE_INFINITY, urls: Number.POSITIVE_INFINITY };
const HEALTH_ORDER: readonly Health[] = ['critical', 'warning', 'unknown', 'healthy'];
const SEVERITY_WIDTH = 10;
/** Maximum number of omitted critical problems that are named. */
const MAX_NAMED = 2;
const STYLES: Readonly<Record<Health | ProblemJson['Severity'], Style>> = {
  critical: 'error',
  warning: 'warning',
  unknown: 'warning',
  info: 'advice',
  healthy: 'success',
};

/** Formats the status. The problems and the result come last, so that they stay visible on a small terminal. */
export function statusText(status: Status | ProjectView, nowMs: number, showsAll = false): Styled {
  const limits = showsAll ? UNLIMITED : ONE_SCREEN;
  const omitted = 'Omitted' in status ? status.Omitted : undefined;
  const sections = [
    status.Quorum ? '' : asLines([styled('error', noQuorumText(status, nowMs))]),
    [
      section(unhealthyFirst(status.Nodes), limits, 'node', nodeTable),
      omitted?.Nodes && status.Nodes.length > 0 ? moreText(omitted.Nodes, 'other node') : '',
    ],
    section(unhealthyFirst(status.Stacks ?? []), limits, 'stack', (shown) =>
      workloadTable('STACK', shown, limits),
    ),
    section(unhealthyFirst(status.Services ?? []), limits, 'service', (shown) =>
      workloadTable('SERVICE', shown, limits),
    ),
    projectText(status, limits),
    hostText(status, limits),
    asLines(
      status.Host?.Warnings.map((text) => styled('warning', printable(`Warning: ${text}`))) ?? [],
    ),
    releaseText(status, limits),
    section(status.Git ?? [], limits, 'stack', (shown) =>
      asLines(
        shown.map((one) =>
          printable(
            `Stack ${one.Stack} follows the branch ${one.Settings.Branch}: ${sourceSummary(one)}`,
          ),
        ),
      ),
    ),
    asLines(status.FloatingAddresses?.map((one) => printable(floatingAddressText(one))) ?? []),
    section(exposedFirst(status), limits, 'stack', (shown) =>
      shown
        // Adjacent stacks with the same next step, such as the replacement of a lost server, share its line.
        .map((one, at) => (one.Advice === shown[at + 1]?.Advice ? { ...one, Advice: '' } : one))
        .flatMap((stack) => serverLossLines(stack, nowMs))
        .map((line) => [withAdviceStyle(printable(line)), '\n']),
    ),
    imbalanceText(status, limits),
    section(status.Operations ?? [], limits, 'operation', (shown) => operationTable(shown, nowMs)),
    problemsText(status.Problems, limits, nowMs),
    asLines([resultText(status), ...elsewhereLines(omitted?.Problems ?? [])]),
  ];
  return sections
    .filter((text) => flatten(text) !== '')
    .map((text, at) => (at === 0 ? text : ['\n', text]));
}

function section<T>(
  entries: readonly T[],
  { rows }: Limits,
  noun: string,
  format: (shown: readonly T[]) => Styled,
): Styled {
  if (entries.length === 0) return '';
  const more = entries.length - rows;
  return [format(entries.slice(0, rows)), more > 0 ? moreText(more, `more ${noun}`) : ''];
}

function moreText(count: number, noun: string): Styled {
  return [styled('muted', `... and ${counted(count, noun)}: use --all`), '\n'];
}

function projectText({ Project }: Status, limits: Limits): Styled {
  if (!Project?.Services) return '';
  const stack = printable(Project.Stack);
  if (Project.Services.length === 0) return `This project's stack ${stack} is not deployed.\n`;
  return section(unhealthyFirst(Project.Services), limits, 'service', (shown) =>
    workloadTable(`SERVICE OF ${stack}`, shown, limits),
  );
}

/** Returns the tasks that the host observes without a leader. Those that do not run come first. */
function hostText(status: Status | ProjectView, limits: Limits): Styled {
  if (status.Host === undefined) return '';
  const { Hostname, Tasks } = status.Host;
  const owner = 'Omitted' in status ? ` of ${status.Project?.Stack}` : '';
  if (Tasks.length === 0) return `${printable(`${Hostname} has no tasks${owner}`)}.\n`;
  const rank = ({ State }: LocalTaskJson) => Number(State === 'running' || State === 'complete');
  const tasks = Tasks.toSorted((a, b) => rank(a) - rank(b));
  return section(tasks, limits, 'task', (shown) =>
    styledTable(
      [`TASK ON ${printable(Hostname)}`, 'STATE', 'RESTARTS', 'DETAIL'],
      shown.map(({ Name, State, Restarts, Detail }) => [Name, State, `${Restarts}`, Detail]),
    ),
  );
}

/** Returns the results of the project's newest release that need attention. */
function releaseText({ Project }: Status, limits: Limits): Styled {
  const release = Project?.Release;
  if (release === undefined) return '';
  return section(verdictRemarks(release.Verdict), limits, 'result', (shown) =>
    asLines([
      styled('heading', `Release ${release.Number}: ${stateText(release)}`),
      ...shown.map((line) => `  ${line}`),
    ]),
  );
}

function imbalanceText({ Imbalances }: Status, limits: Limits): Styled {
  const reasons = [...new Set(Imbalances?.map(({ Reason }) => Reason))];
  if (reasons.length === 0) return '';
  const lines = section(reasons, limits, 'imbalance', (shown) =>
    shown.map((reason) => `Unbalanced: ${printable(reason)}.\n`).join(''),
  );
  return [lines, styled('advice', '  -> move tasks with "shoal service rebalance"'), '\n'];
}

function unhealthyFirst<T extends Readonly<{ Health: Health }>>(entries: readonly T[]): T[] {
  const rank = ({ Health }: T) => HEALTH_ORDER.indexOf(Health);
  return entries.toSorted((a, b) => rank(a) - rank(b));
}

function exposedFirst({ ServerLoss }: Status) {
  const rank = ({ Servers, Doubts, MemoryDetail }: ServerLossJson) =>
    Servers[0] ? 0 : Doubts || MemoryDetail ? 1 : 2;
  return (ServerLoss ?? []).toSorted((a, b) => rank(a) - rank(b));
}

function noQuorumText({ KnownAt }: Status, nowMs: number): string {
  const contact = KnownAt === undefined ? '' : ` (last contact ${since(KnownAt, nowMs)} ago)`;
  return `NO QUORUM: this host cannot reach a leader${contact}. The other nodes and their tasks are unknown.`;
}

function nodeTable(nodes: readonly NodeStatus[]): Styled {
  return styledTable(
    ['NODE', 'ROLE', 'STATE', 'PROBLEMS', 'ADDRESS'],
    nodes.map((node) => [node.Hostname, node.Role, node.State, problemsCell(node), node.Address]),
  );
}

function workloadTable(heading: string, entries: readonly WorkloadStatus[], { urls }: Limits) {
  const rows = entries.flatMap((entry) => {
    const { Name, RunningTasks, ExpectedTasks, URLs } = entry;
    const more = URLs.length - urls;
    const [first = '', ...others] = URLs.slice(0, urls).map((url, index) =>
      more > 0 && index === urls - 1 ? `${url} (and ${more} more)` : url,
    );
    return [
      [Name, `${RunningTasks ?? '?'}/${ExpectedTasks}`, problemsCell(entry), first],
      ...others.map((url) => ['', '', '', url]),
    ];
  });
  return styledTable([heading, 'TASKS', 'PROBLEMS', 'URLS'], rows);
}

function problemsCell({ Health }: Readonly<{ Health: Health }>): Styled {
  return Health === 'healthy' ? '-' : styled(STYLES[Health], Health);
}

function operationTable(operations: readonly OperationJson[], nowMs: number): Styled {
  return styledTable(
    ['OPERATION', 'STARTED', 'PROGRESS'],
    operations.map((one) => [
      operationText(one),
      one.StartedAt === undefined ? '-' : `${since(one.StartedAt, nowMs)} ago`,
      one.Progress,
    ]),
  );
}

function problemsText(problems: readonly ProblemJson[], { rows }: Limits, nowMs: number): Styled {
  const groups = problemGroups(problems).slice(0, rows);
  // Each group shows a problem, and the earlier groups get the remaining rows.
  let spare = rows - groups.length;
  let more = problems.length;
  const lines = groups.flatMap((group) => {
    const count = Math.min(group.problems.length, 1 + spare);
    spare -= count - 1;
    more -= count;
    return groupLines(group, count, nowMs);
  });
  return [asLines(lines), more > 0 ? moreText(more, 'more problem') : ''];
}

/** Returns the first `count` problems of a group, and their remedy. */
function groupLines({ problems, remedy }: ProblemGroup, count: number, nowMs: number): Styled[] {
  const indent = ' '.repeat(SEVERITY_WIDTH);
  const isAlone = problems.length === 1;
  const lines = problems.slice(0, count).flatMap((problem): Styled[] => {
    const { Severity, Kind, Since } = problem;
    const mark = Severity === 'critical' ? 'CRITICAL' : Severity;
    const heading = [
      styled(STYLES[Severity], mark.padEnd(SEVERITY_WIDTH)),
      styled('heading', printable(`${objectText(problem)}: ${Kind}`)),
      `, for ${since(Since, nowMs)}`,
    ];
    const cause = printable(causeText(problem));
    return isAlone ? [heading, indent + cause] : [[heading, `: ${cause}`]];
  });
  const scope = isAlone ? '' : ` (for ${problems.length} problems)`;
  if (remedy === '') return lines;
  return [...lines, [indent, styled('advice', printable(`-> ${remedy}${scope}`))]];
}

function resultText(status: Status | ProjectView): Styled {
  const { Health, Problems, Stacks, Services, Project } = status;
  if (Health === 'unknown')
    return styled(STYLES.unknown, 'Health: unknown, because this host cannot reach a leader');
  const project = 'Omitted' in status ? Project : undefined;
  const subject = project ? `Health of ${printable(project.Stack)}` : 'Health';
  const severity = severest(Problems);
  if (severity !== undefined)
    return styled(STYLES[severity], `${subject}: ${countsText(Problems)}`);
  // Missing tasks become a problem only after a delay, so that a restart or an update is not one.
  const missing = (project?.Services ?? [...(Stacks ?? []), ...(Services ?? [])])
    .filter((entry) => entry.Health === 'healthy')
    .reduce((sum, entry) => sum + Math.max(0, entry.ExpectedTasks - (entry.RunningTasks ?? 0)), 0);
  return missing > 0
    ? styled(
        'heading',
        `${subject}: no problems so far, but waiting for ${counted(missing, 'task')} to start`,
      )
    : styled(STYLES.healthy, `${subject}: no problems`);
}

/** Returns a line about the problems outside the project, which also decide the exit code. */
function elsewhereLines(problems: readonly ProblemJson[]): Styled[] {
  const severity = severest(problems);
  if (severity === undefined) return [];
  const critical = problems.filter(({ Severity }) => Severity === 'critical');
  const named = critical.slice(0, MAX_NAMED).map((one) => `${objectText(one)}: ${one.Kind}`);
  const more = critical.length > MAX_NAMED ? '; ...' : '';
  const text = countsText(problems, named.length > 0 ? ` (${named.join('; ')}${more})` : '');
  return [[styled(STYLES[severity], 'Elsewhere:'), printable(` ${text}: use --all`)]];
}

function countsText(problems: readonly ProblemJson[], criticalDetails = ''): string {
  const count = (severity: string) => problems.filter((one) => one.Severity === severity).length;
  const [critical, warnings] = [count('critical'), count('warning')];
  return [
    ...(critical > 0 ? [counted(critical, 'critical problem') + criticalDetails] : []),
    ...(warnings > 0 ? [counted(warnings, 'warning')] : []),
  ].join(', ');
}

function since(time: string, nowMs: number): string {
  return ageText(nowMs - Date.parse(time));
}

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
