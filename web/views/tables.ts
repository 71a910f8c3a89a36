import { type ComponentChildren, h } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { EventRow } from '../events.ts';
import {
  inOrder,
  type Level,
  type NodeRow,
  type ServiceRow,
  type Task,
  taskLevel,
} from '../model.ts';
import { type StackRow, stacksOf } from '../stacks.ts';
import { List } from './list.ts';
import { matches } from './overview.ts';
import { Age, Mark, Panel, Replicas, type Shared } from './parts.ts';
import { drawEvent, drawNode, drawTask, taskName } from './rows.ts';

type Props = Readonly<{ shared: Shared; aside?: ComponentChildren }>;

const FILTERS = { all: 'All', bad: 'Problems', busy: 'Changing' } as const;
type Filter = keyof typeof FILTERS;

function useFilter<T>(items: readonly T[], levelOf: (item: T) => Level) {
  const [filter, setFilter] = useState<Filter>('all');
  const counts = { all: items.length, bad: 0, busy: 0, ok: 0, off: 0 };
  for (const item of items) counts[levelOf(item)]++;
  const buttons = h(
    'div',
    { class: 'filters', role: 'group', 'aria-label': 'Show' },
    Object.entries(FILTERS).map(([name, label]) =>
      h(
        'button',
        {
          key: name,
          'aria-pressed': name === filter,
          onClick: () => setFilter(name as Filter),
        },
        label,
        h('span', { class: 'count' }, counts[name as Filter].toLocaleString('en')),
      ),
    ),
  );
  const shown = filter === 'all' ? items : items.filter((item) => levelOf(item) === filter);
  return { shown, buttons };
}

const emptyText = (word: string, text: string) =>
  word === '' ? text : `Nothing matches “${word}”.`;

export function Services({ shared, aside }: Props) {
  const { cluster, go, word } = shared;
  const found = cluster.services.filter(({ name, image }) => matches(word, name, image));
  const { shown, buttons } = useFilter(found, ({ level }) => level);
  return h(
    Panel,
    { name: 'page', title: 'Services', aside: [buttons, aside] },
    h(List<ServiceRow>, {
      label: 'services',
      items: shown,
      rowHeight: 48,
      keyOf: ({ id }) => id,
      open: ({ id }) => go({ kind: 'service', id }),
      empty: emptyText(word, 'No services.'),
      draw: ({ level, name, kind, image, ports, running, wanted, reason, updatedAt }) =>
        h(
          'div',
          { class: 'cells wide-service' },
          h(Mark, { level }),
          h('span', { class: 'name' }, name, kind !== 'replicated' && h('small', null, kind)),
          h(Replicas, { running, wanted, level }),
          h(
            'span',
            { class: reason === '' ? 'quiet' : 'reason bad', title: reason || image },
            reason || image,
          ),
          h('span', { class: 'ports quiet' }, ports.join(', ')),
          h(Age, { atMs: Date.parse(updatedAt) }),
        ),
    }),
  );
}

export function Stacks({ shared, aside }: Props) {
  const { cluster, go, word } = shared;
  const stacks = useMemo(() => stacksOf(cluster), [cluster]);
  return h(
    Panel,
    { name: 'page', title: 'Stacks', count: stacks.length, aside },
    h(List<StackRow>, {
      label: 'stacks',
      items: stacks.filter(({ name }) => matches(word, name)),
      rowHeight: 48,
      keyOf: ({ name }) => name,
      open: ({ name }) => go({ kind: 'stack', id: name }),
      empty: emptyText(word, 'No stacks yet. Deploy one from a Compose file.'),
      draw: ({ name, services, running, wanted, level, reason }) =>
        h(
          'div',
          { class: 'cells stack' },
          h(Mark, { level }),
          h('span', { class: 'name' }, name),
          h(Replicas, { running, wanted, level }),
          h(
            'span',
            { class: reason === '' ? 'quiet' : 'reason bad', title: reason },
            reason || services.map((each) => each.name.replace(`${name}_`, '')).join(', '),
          ),
        ),
    }),
  );
}

export function TaskTable({ shared }: Props) {
  const { cluster, go, word } = shared;
  const found = useMemo(
    () =>
      inOrder(cluster.tasks, cluster.names).filter((task) =>
        matches(word, taskName(task, cluster), cluster.names.get(task.nodeId) ?? '', task.state),
      ),
    [cluster, word],
  );
  const { shown, buttons } = useFilter(found, taskLevel);
  return h(
    Panel,
    { name: 'page', title: 'Tasks', aside: buttons },
    h(List<Task>, {
      label: 'tasks',
      items: shown,
      rowHeight: 38,
      keyOf: ({ id }) => id,
      open: ({ id }) => go({ kind: 'task', id }),
      empty: emptyText(word, 'No tasks.'),
      draw: (task) => drawTask(task, cluster),
    }),
  );
}

export function Nodes({ shared }: Props) {
  const { cluster, go, word } = shared;
  const found = cluster.nodes.filter((row) =>
    matches(word, row.name, row.address, row.role, ...row.labels),
  );
  return h(
    Panel,
    { name: 'page', title: 'Nodes', count: found.length },
    h(List<NodeRow>, {
      label: 'nodes',
      items: found,
      rowHeight: 56,
      keyOf: ({ id }) => id,
      open: ({ id }) => go({ kind: 'node', id }),
      empty: emptyText(word, 'No nodes.'),
      draw: drawNode,
    }),
  );
}

export function Events({ shared, events }: Props & Readonly<{ events: readonly EventRow[] }>) {
  const { word } = shared;
  return h(
    Panel,
    { name: 'page', title: 'Events' },
    h(List<EventRow>, {
      label: 'events',
      items: events.filter(({ text, kind }) => matches(word, text, kind)),
      rowHeight: 34,
      keyOf: ({ key }) => key,
      empty: emptyText(word, 'No events in the last hour.'),
      draw: drawEvent,
    }),
  );
}
