import { h } from 'preact';
import { causeText, objectText, operationText } from '../../shared/dashboard/problem-text.ts';
import type { OperationJson } from '../../shared/docker/api/operations.ts';
import type { ProblemJson } from '../../shared/docker/api/problems.ts';
import { hashOf, type Route } from '../route.ts';
import { Age, Panel, StatusDot } from './parts.ts';

type Props = Readonly<{
  /** Undefined if the manager's version is too old. */
  problems: readonly ProblemJson[] | undefined;
  operations: readonly OperationJson[];
  /** True while the page cannot read the cluster. */
  isOutdated: boolean;
}>;

const MAX_ROWS = 100;

/** Shows the managers' list of problems, followed by the operations in progress. */
export function Problems({ problems, operations, isOutdated }: Props) {
  const listed = problems ?? [];
  const note = noteOf(problems, isOutdated);
  const more = listed.length - MAX_ROWS;
  return h(
    Panel,
    {
      name: 'problems',
      title: 'Problems',
      ...(listed.length > 0 && { count: listed.length }),
      aside: note !== '' && h('span', { class: 'quiet' }, note),
    },
    listed.length + operations.length > 0 &&
      h(
        'ul',
        { tabIndex: 0, 'aria-label': 'problems and operations' },
        listed.slice(0, MAX_ROWS).map(drawProblem),
        more > 0 && h('li', { class: 'quiet' }, `And ${more} more. Run "shoal status --all".`),
        operations.slice(0, MAX_ROWS).map(drawOperation),
      ),
  );
}

function noteOf(problems: Props['problems'], isOutdated: boolean): string {
  if (isOutdated) return 'Unknown until the manager responds';
  if (problems === undefined) return 'Unknown, because this manager runs a version before 0.4.0';
  return problems.length === 0 ? 'None' : '';
}

function drawProblem(problem: ProblemJson) {
  const { ID, Kind, Severity, Since, Remedy } = problem;
  const route = routeOf(problem);
  const name = objectText(problem);
  return h(
    'li',
    { key: ID },
    h(StatusDot, { level: Severity === 'info' ? 'off' : 'bad' }),
    h(
      'div',
      null,
      route ? h('a', { href: hashOf(route) }, name) : h('b', null, name),
      h('span', { class: Severity === 'critical' ? 'bad' : 'quiet' }, ` ${Severity} · ${Kind}`),
      h('p', null, causeText(problem)),
      Remedy !== '' && h('p', { class: 'quiet' }, `To fix: ${Remedy}`),
    ),
    h(Age, { atMs: Date.parse(Since) }),
  );
}

function drawOperation(operation: OperationJson) {
  const { Kind, Object: subject, Progress, StartedAt = '' } = operation;
  return h(
    'li',
    { key: `${Kind}/${subject?.ID}` },
    h(StatusDot, { level: 'busy' }),
    h(
      'div',
      null,
      h('b', null, operationText(operation)),
      h('span', { class: 'quiet' }, ` in progress · ${Progress}`),
    ),
    h(Age, { atMs: Date.parse(StartedAt) }),
  );
}

/** Returns the view that shows the object of a problem, if there is one. */
function routeOf({ Object: { Type, ID, Name } }: ProblemJson): Partial<Route> | undefined {
  switch (Type) {
    case 'service':
    case 'node':
      return { kind: Type, id: ID };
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
