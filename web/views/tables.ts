import { type ComponentChildren, h } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { Level } from '../../shared/dashboard/tasks.ts';
import type { ServiceUsageJson } from '../../shared/docker/api/advice.ts';
import type { EventRow } from '../events.ts';
import type { ServiceRow } from '../model.ts';
import { delaysOf } from '../model.ts';
import { type StackRow, stacksOf } from '../stacks.ts';
import { usageTexts } from '../usage.ts';
import { List } from './list.ts';
import { NodeList } from './node-list.ts';
import { matches } from './overview.ts';
import { Age, Headings, Links, Panel, Replicas, StatusDot, type ViewContext } from './parts.ts';
import { drawEvent, serviceTexts } from './rows.ts';
import { useUsage } from './usage.ts';
import { useVisibleIds } from './use-polled.ts';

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
  const found = cluster.services.filter((service) => matches(query, ...serviceTexts(service)));
  const { shown, buttons } = useFilter(found, ({ level }) => level);
  const [ids, onScrolled] = useVisibleIds('service', shown);
  const { value: usages, problem } = useUsage(ids);
  return h(
    Panel,
    { name: 'page', title: 'Services', aside: [buttons, aside] },
    problem !== '' && h('p', { class: 'hint' }, `CPU and memory are unknown: ${problem}`),
    shown.length > 0 &&
      h(Headings, {
        kind: 'wide-service',
        texts: ['Service', 'Tasks', 'CPU cores', 'Memory', 'Updated'],
      }),
    h(List<ServiceRow>, {
      label: 'services',
      items: shown,
      rowHeight: 52,
      keyOf: ({ id }) => id,
      open: ({ id }) => navigate({ kind: 'service', id }),
      empty: emptyText(query, 'No services.'),
      draw: (service) =>
        drawWideService(
          service,
          usages?.find(({ ServiceID }) => ServiceID === service.id),
        ),
      onScrolled,
    }),
  );
}

function drawWideService(service: ServiceRow, usage: ServiceUsageJson | undefined) {
  const { level, name, kind, image, addresses, ports, running, expected, reason, updatedAt } =
    service;
  const delay = reason || delaysOf(service)[0];
  const { cpu, memory, note } = usageTexts(usage, running);
  return h(
    'div',
    { class: 'cells wide-service' },
    h(StatusDot, { level }),
    h(
      'span',
      { class: 'two' },
      h('span', { class: 'name' }, name, kind !== 'replicated' && h('small', null, kind)),
      h(
        'span',
        { class: reason === '' ? 'quiet' : 'reason bad', title: delay || image },
        delay || [
          h(Links, { addresses }),
          addresses.length > 0 && ' · ',
          [image, ...ports].join(' · '),
        ],
      ),
    ),
    h(Replicas, { running, wanted: expected, level }),
    h('span', { class: 'figure', title: note }, cpu),
    h('span', { class: 'figure', title: note }, memory),
    h(Age, { atMs: Date.parse(updatedAt) }),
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
      items: stacks.filter(({ name, services }) =>
        matches(query, name, ...services.flatMap(serviceTexts)),
      ),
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
    h(NodeList, { nodes: found, empty: emptyText(query, 'No nodes.'), navigate }),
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
