import { h } from 'preact';
import { compareNames } from '../../shared/dashboard/tasks.ts';
import type { LocalTasksJson } from '../../shared/docker/api/local-tasks.ts';
import { Panel } from './parts.ts';

const HEADINGS = ['task', 'state', 'restarts', 'detail'];

/** Replaces the pages about the cluster while the host that serves the dashboard cannot reach a leader. */
export function LocalTasks({
  local: { Node, Warnings, Tasks },
}: Readonly<{ local: LocalTasksJson }>) {
  const rows = Tasks.toSorted((a, b) => compareNames(a.Name, b.Name)).map((task) =>
    h(
      'tr',
      { key: task.ID },
      [task.Name, task.State, task.Restarts, task.Detail].map((cell) => h('td', null, cell)),
    ),
  );
  const headings = HEADINGS.map((text) => h('th', { scope: 'col' }, text));
  return h(
    Panel,
    { name: 'page', title: `Tasks on ${Node.Hostname}`, count: Tasks.length },
    h(
      'div',
      { class: 'disks', tabIndex: 0, role: 'group', 'aria-label': 'tasks of this host' },
      h('p', null, 'This host cannot reach a leader. The other nodes and their tasks are unknown.'),
      Warnings.map((text) => h('p', { key: text, class: 'problem' }, text)),
      rows.length > 0 &&
        h('table', null, h('thead', null, h('tr', null, headings)), h('tbody', null, rows)),
    ),
  );
}
