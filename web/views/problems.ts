import { Fragment, h } from 'preact';
import { type ProblemGroup, problemGroups } from '../../shared/dashboard/problem-groups.ts';
import { causeText, objectText, operationText } from '../../shared/dashboard/problem-text.ts';
import type { OperationJson, OperationKind } from '../../shared/docker/api/operations.ts';
import type { ProblemJson } from '../../shared/docker/api/problems.ts';
import { faultsOf } from '../model.ts';
import { remedyLinks } from '../remedies.ts';
import { hashOf, type Route } from '../route.ts';
import { Age, Panel, StatusDot, type ViewContext } from './parts.ts';
import { RemedyButtons } from './remedy-buttons.ts';

type Props = Readonly<{
  shared: ViewContext;
  /** True while the page cannot read the cluster. */
  isOutdated: boolean;
}>;

const MAX_ROWS = 100;

/** Shows the managers' list of problems. Advice has its own panel, because it does not count as a problem. */
export function Problems({ shared, isOutdated }: Props) {
  const { problems } = shared.cluster;
  const faults = faultsOf(problems);
  const advice = problems.filter(({ Severity }) => Severity === 'info');
  return h(
    Fragment,
    null,
    h(ProblemPanel, {
      shared,
      title: 'Problems',
      listed: faults,
      note: noteOf(faults, isOutdated),
    }),
    advice.length > 0 && h(ProblemPanel, { shared, title: 'Advice', listed: advice, note: '' }),
  );
}

function ProblemPanel({
  shared,
  title,
  listed,
  note,
}: Readonly<{ shared: ViewContext; title: string; listed: readonly ProblemJson[]; note: string }>) {
  const more = listed.length - MAX_ROWS;
  return h(
    Panel,
    {
      name: 'problems',
      title,
      ...(listed.length > 0 && { count: listed.length }),
      aside: note !== '' && h('span', { class: 'quiet' }, note),
    },
    listed.length > 0 &&
      h(
        'ul',
        { tabIndex: 0, 'aria-label': title.toLowerCase() },
        problemGroups(listed.slice(0, MAX_ROWS)).map((group) => drawGroup(group, shared)),
        more > 0 && h('li', { class: 'quiet' }, `And ${more} more. Run "shoal status --all".`),
      ),
  );
}

/** Shows the operations in progress, or nothing if there are none. */
export function Operations({
  operations,
  isOutdated,
}: Readonly<{ operations: readonly OperationJson[]; isOutdated: boolean }>) {
  if (operations.length === 0) return null;
  const more = operations.length - MAX_ROWS;
  return h(
    Panel,
    {
      name: 'problems operations',
      title: 'In progress',
      count: operations.length,
      aside: isOutdated && h('span', { class: 'quiet' }, 'Last known state'),
    },
    h(
      'ul',
      { tabIndex: 0, 'aria-label': 'operations' },
      operations.slice(0, MAX_ROWS).map(drawOperation),
      more > 0 && h('li', { class: 'quiet' }, `And ${more} more. Run "shoal status --all".`),
    ),
  );
}

function noteOf(problems: readonly ProblemJson[], isOutdated: boolean): string {
  if (isOutdated) return 'Unknown until the manager responds';
  return problems.length === 0 ? 'None' : '';
}

const MARKS = { critical: 'bad', warning: 'warning', info: 'off' } as const;

function drawGroup({ problems, remedy }: ProblemGroup, shared: ViewContext) {
  const { ID, Severity } = problems[0] as ProblemJson;
  const links = remedyLinks(problems);
  return h(
    'li',
    { key: ID },
    h(StatusDot, { level: MARKS[Severity] }),
    h(
      'div',
      null,
      problems.map((problem) => drawProblem(problem, problems.length === 1)),
      remedy !== '' && h('p', { class: 'quiet' }, `To fix: ${remedy}`),
      h(RemedyButtons, { links, shared }),
    ),
    h(Age, { atMs: Math.min(...problems.map(({ Since }) => Date.parse(Since))) }),
  );
}

function drawProblem(problem: ProblemJson, isAlone: boolean) {
  const { ID, Kind, Severity } = problem;
  const route = routeOf(problem);
  const name = objectText(problem);
  return h(
    'div',
    { key: ID },
    route ? h('a', { href: hashOf(route) }, name) : h('b', null, name),
    h('span', { class: Severity === 'critical' ? 'bad' : 'quiet' }, ` ${Severity} · ${Kind}`),
    isAlone ? h('p', null, causeText(problem)) : ` ${causeText(problem)}`,
  );
}

function drawOperation(operation: OperationJson) {
  const { Kind, Object: subject, Progress, StartedAt = '' } = operation;
  const route = operationRouteOf(operation);
  const name = operationText(operation);
  return h(
    'li',
    { key: `${Kind}/${subject?.ID}` },
    h(StatusDot, { level: 'busy' }),
    h(
      'div',
      null,
      route ? h('a', { href: hashOf(route) }, name) : h('b', null, name),
      h('span', { class: 'quiet' }, ` ${Progress}`),
    ),
    h(Age, { atMs: Date.parse(StartedAt) }),
  );
}

/** Returns the view that shows the object of a problem, if there is one. */
function routeOf({ Kind, Object: { Type, ID, Name } }: ProblemJson): Partial<Route> | undefined {
  if (Kind.startsWith('backup-')) return { page: 'backups' };
  switch (Type) {
    case 'service':
      return { kind: Type, id: ID };
    case 'node':
      return { kind: Type, id: ID, tab: Kind.startsWith('disk-') ? 'disks' : '' };
    case 'stack':
      return { kind: Type, id: Name, tab: 'releases' };
    case 'volume':
      return { page: 'volumes' };
    case 'certificate':
      return { page: 'routes' };
    default:
      return undefined;
  }
}

/** Returns the view that shows the details of an operation, if there is one. */
function operationRouteOf({ Kind, Object: subject }: OperationJson): Partial<Route> | undefined {
  const id = subject?.ID ?? '';
  const routes: Readonly<Record<string, Partial<Route>>> = {
    drain: { kind: 'node', id },
    update: { kind: 'service', id },
    release: { kind: 'stack', id, tab: 'releases' },
    'volume-move': { page: 'volumes' },
    'volume-replacement': { page: 'backups' },
    backup: { page: 'backups' },
    upgrade: { page: 'nodes' },
    reboot: { page: 'nodes' },
  } satisfies Partial<Record<OperationKind, Partial<Route>>>;
  return routes[Kind];
}
