import { type ComponentChildren, h } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { Level } from '../../shared/dashboard/tasks.ts';
import type { EventRow } from '../events.ts';
import type { NodeRow, ServiceRow } from '../model.ts';
import { delaysOf } from '../model.ts';
import { type StackRow, stacksOf } from '../stacks.ts';
import { List } from './list.ts';
import { matches } from './overview.ts';
import { Age, Panel, Replicas, StatusDot, type ViewContext } from './parts.ts';
import { drawEvent, drawNode } from './rows.ts';

type Props = Readonly<{ shared: ViewContext; aside?: ComponentChildren }>;

const FILTERS = { all: 'All', bad: 'Problems', busy: 'Changing' } as const;
type Filter = keyof typeof FILTERS;

export function filterButtons(
  counts: Readonly<Record<Filter, number>>,
  filter: Filter,
  setFilter: (filter: Filter) => void,
) {
  return h(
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
}

function useFilter<T>(items: readonly T[], levelOf: (item: T) => Level) {
  const [filter, setFilter] = useState<Filter>('all');
  const counts = { all: items.length, bad: 0, busy: 0, ok: 0, off: 0 };
  for (const item of items) counts[levelOf(item)]++;
  const buttons = filterButtons(counts, filter, setFilter);
  const shown = filter === 'all' ? items : items.filter((item) => levelOf(item) === filter);
  return { shown, buttons };
}

export const emptyText = (query: string, text: string) =>
  query === '' ? text : `Nothing matches “${query}”.`;

export function Services({ shared, aside }: Props) {
  const { cluster, navigate, query } = shared;
  const found = cluster.services.filter(({ name, image }) => matches(query, name, image));
  const { shown, buttons } = useFilter(found, ({ level }) => level);
  return h(
    Panel,
    { name: 'page', title: 'Services', aside: [buttons, aside] },
    h(List<ServiceRow>, {
      label: 'services',
      items: shown,
      rowHeight: 48,
      keyOf: ({ id }) => id,
      open: ({ id }) => navigate({ kind: 'service', id }),
      empty: emptyText(query, 'No services.'),
      draw: (service) => {
        const { level, name, kind, image, ports, running, expected, reason, updatedAt } = service;
        const note = reason || delaysOf(service)[0] || image;
        return h(
          'div',
          { class: 'cells wide-service' },
          h(StatusDot, { level }),
          h('span', { class: 'name' }, name, kind !== 'replicated' && h('small', null, kind)),
          h(Replicas, { running, wanted: expected, level }),
          h('span', { class: reason === '' ? 'quiet' : 'reason bad', title: note }, note),
          h('span', { class: 'ports quiet' }, ports.join(', ')),
          h(Age, { atMs: Date.parse(updatedAt) }),
        );
      },
    }),
  );
}

export function Stacks({ shared, aside }: Props) {
  const { cluster, navigate, query } = shared;
  const stacks = useMemo(() => stacksOf(cluster), [cluster]);
  return h(
    Panel,
    { name: 'page', title: 'Stacks', count: stacks.length, aside },
    h(List<StackRow>, {
      label: 'stacks',
      items: stacks.filter(({ name }) => matches(query, name)),
      rowHeight: 48,
      keyOf: ({ name }) => name,
      open: ({ name }) => navigate({ kind: 'stack', id: name }),
      empty: emptyText(query, 'No stacks yet. Deploy one from a Compose file.'),
      draw: ({ name, services, running, wanted, level, reason }) =>
        h(
          'div',
          { class: 'cells stack' },
          h(StatusDot, { level }),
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

export function Nodes({ shared }: Props) {
  const { cluster, navigate, query } = shared;
  const found = cluster.nodes.filter((row) =>
    matches(query, row.name, row.address, row.role, ...row.labels),
  );
  return h(
    Panel,
    { name: 'page', title: 'Nodes', count: found.length },
    h(List<NodeRow>, {
      label: 'nodes',
      items: found,
      rowHeight: 56,
      keyOf: ({ id }) => id,
      open: ({ id }) => navigate({ kind: 'node', id }),
      empty: emptyText(query, 'No nodes.'),
      draw: drawNode,
    }),
  );
}

export function Events({ shared, events }: Props & Readonly<{ events: readonly EventRow[] }>) {
  const { query } = shared;
  return h(
    Panel,
    { name: 'page', title: 'Events' },
    h(List<EventRow>, {
      label: 'events',
      items: events.filter(({ text, kind }) => matches(query, text, kind)),
      rowHeight: 34,
      keyOf: ({ key }) => key,
      empty: emptyText(query, 'No events in the last hour.'),
      draw: drawEvent,
    }),
  );
}
