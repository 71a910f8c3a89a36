import { type ProblemGroup, problemGroups } from '../../shared/dashboard/problem-groups.ts';
import { causeText, objectText, operationText } from '../../shared/dashboard/problem-text.ts';
import { serverLossLines } from '../../shared/dashboard/server-loss-text.ts';
import type { OperationJson } from '../../shared/docker/api/operations.ts';
import type { ProblemJson } from '../../shared/docker/api/problems.ts';
import type { ServerLossJson } from '../../shared/docker/api/server-loss.ts';
import { stateText, verdictRemarks } from '../../shared/project/verdict/text.ts';
import { printable } from '../../shared/text/text.ts';
import { ageText, table } from '../terminal/table.ts';
import type { Health, NodeStatus, Status, WorkloadStatus } from './status.ts';

/** The maximum number of entries in each section, and of URLs in each row. */
type Limits = Readonly<{ rows: number; urls: number }>;

const ONE_SCREEN: Limits = { rows: 8, urls: 3 };
const UNLIMITED: Limits = { rows: Number.POSITIVE_INFINITY, urls: Number.POSITIVE_INFINITY };
const HEALTH_ORDER: readonly Health[] = ['critical', 'warning', 'unknown', 'healthy'];
const SEVERITY_WIDTH = 10;

/** Formats the status. The problems and the result come last, so that they stay visible on a small terminal. */
export function statusText(status: Status, nowMs: number, showsAll = false): string {
  const limits = showsAll ? UNLIMITED : ONE_SCREEN;
  const sections = [
    status.Quorum ? '' : noQuorumText(status, nowMs),
    section(unhealthyFirst(status.Nodes), limits, 'node', nodeTable),
    section(unhealthyFirst(status.Stacks), limits, 'stack', (shown) =>
      workloadTable('STACK', shown, limits),
    ),
    section(unhealthyFirst(status.Services), limits, 'service', (shown) =>
      workloadTable('SERVICE', shown, limits),
    ),
    projectText(status, limits),
    releaseText(status, limits),
    section(exposedFirst(status), limits, 'stack', (shown) =>
      shown
        // Adjacent stacks with the same next step, such as the replacement of a lost server, share its line.
        .map((one, at) => (one.Advice === shown[at + 1]?.Advice ? { ...one, Advice: '' } : one))
        .flatMap((stack) => serverLossLines(stack, nowMs))
        .map((line) => `${printable(line)}\n`)
        .join(''),
    ),
    imbalanceText(status, limits),
    section(status.Operations ?? [], limits, 'operation', (shown) => operationTable(shown, nowMs)),
    problemsText(status.Problems ?? [], limits, nowMs),
    `${resultText(status)}\n`,
  ];
  return sections.filter((text) => text !== '').join('\n');
}

function section<T>(
  entries: readonly T[],
  { rows }: Limits,
  noun: string,
  format: (shown: readonly T[]) => string,
): string {
  if (entries.length === 0) return '';
  const more = entries.length - rows;
  const note = more > 0 ? `... and ${counted(more, `more ${noun}`)}: use --all\n` : '';
  return format(entries.slice(0, rows)) + note;
}

function projectText({ Project }: Status, limits: Limits): string {
  if (Project === undefined) return '';
  const stack = printable(Project.Stack);
  if (Project.Services.length === 0) return `This project's stack ${stack} is not deployed.\n`;
  return section(unhealthyFirst(Project.Services), limits, 'service', (shown) =>
    workloadTable(`SERVICE OF ${stack}`, shown, limits),
  );
}

/** Returns the results of the project's newest release that need attention. */
function releaseText({ Project }: Status, limits: Limits): string {
  const release = Project?.Release;
  if (release === undefined) return '';
  return section(verdictRemarks(release.Verdict), limits, 'result', (shown) =>
    [
      `Release ${release.Number}: ${stateText(release)}\n`,
      ...shown.map((line) => `  ${line}\n`),
    ].join(''),
  );
}

function imbalanceText({ Imbalances }: Status, limits: Limits): string {
  const reasons = [...new Set(Imbalances?.map(({ Reason }) => Reason))];
  if (reasons.length === 0) return '';
  const lines = section(reasons, limits, 'imbalance', (shown) =>
    shown.map((reason) => `Unbalanced: ${printable(reason)}.\n`).join(''),
  );
  return `${lines}  -> move tasks with "shoal service rebalance"\n`;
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
  const when = KnownAt === undefined ? 'last knew' : `knew ${since(KnownAt, nowMs)} ago`;
  return `NO QUORUM: this manager cannot reach a leader. This is what it ${when}.\n`;
}

function nodeTable(nodes: readonly NodeStatus[]): string {
  return table(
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
      [Name, `${RunningTasks}/${ExpectedTasks}`, problemsCell(entry), first],
      ...others.map((url) => ['', '', '', url]),
    ];
  });
  return table([heading, 'TASKS', 'PROBLEMS', 'URLS'], rows);
}

function problemsCell({ Health }: Readonly<{ Health: Health }>): string {
  return Health === 'healthy' ? '-' : Health;
}

function operationTable(operations: readonly OperationJson[], nowMs: number): string {
  return table(
    ['OPERATION', 'STARTED', 'PROGRESS'],
    operations.map((one) => [
      operationText(one),
      one.StartedAt === undefined ? '-' : `${since(one.StartedAt, nowMs)} ago`,
      one.Progress,
    ]),
  );
}

function problemsText(problems: readonly ProblemJson[], { rows }: Limits, nowMs: number): string {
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
  if (more > 0) lines.push(`... and ${counted(more, 'more problem')}: use --all`);
  return lines.map((line) => `${printable(line)}\n`).join('');
}

/** Returns the first `count` problems of a group, and their remedy. */
function groupLines({ problems, remedy }: ProblemGroup, count: number, nowMs: number): string[] {
  const indent = ' '.repeat(SEVERITY_WIDTH);
  const isAlone = problems.length === 1;
  const lines = problems.slice(0, count).flatMap((problem) => {
    const { Severity, Kind, Since } = problem;
    const mark = Severity === 'critical' ? 'CRITICAL' : Severity;
    const heading = `${mark.padEnd(SEVERITY_WIDTH)}${objectText(problem)}: ${Kind}, for ${since(Since, nowMs)}`;
    return isAlone ? [heading, indent + causeText(problem)] : `${heading}: ${causeText(problem)}`;
  });
  const scope = isAlone ? '' : ` (for ${problems.length} problems)`;
  return remedy === '' ? lines : [...lines, `${indent}-> ${remedy}${scope}`];
}

function resultText({ Health, Quorum, Problems, Stacks, Services }: Status): string {
  if (Problems === null) {
    return 'Health: unknown. Problems and operations are unknown, because this manager runs a version before 0.4.0: upgrade it with "shoal cluster upgrade"';
  }
  if (Health === 'unknown')
    return `Health: unknown, because ${Quorum ? 'the leader runs an older version' : 'there is no quorum'}`;
  const count = (severity: string) => Problems.filter((one) => one.Severity === severity).length;
  const [critical, warnings] = [count('critical'), count('warning')];
  // Missing tasks become a problem only after a delay, so that a restart or an update is not one.
  const missing = [...Stacks, ...Services]
    .filter((entry) => entry.Health === 'healthy')
    .reduce((sum, entry) => sum + Math.max(0, entry.ExpectedTasks - entry.RunningTasks), 0);
  if (Health === 'healthy')
    return `Health: no problems${missing > 0 ? ` so far, but waiting for ${counted(missing, 'task')} to start` : ''}`;
  const counts = [
    ...(critical > 0 ? [counted(critical, 'critical problem')] : []),
    ...(warnings > 0 ? [counted(warnings, 'warning')] : []),
  ];
  return `Health: ${counts.join(', ')}`;
}

function since(time: string, nowMs: number): string {
  return ageText(nowMs - Date.parse(time));
}

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
