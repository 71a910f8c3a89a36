import { h } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { AutoscalingJson } from '../../shared/docker/api/extensions.ts';
import { formatBinarySize } from '../../shared/docker/size.ts';
import type { EventRow } from '../events.ts';
import type { Cluster, NodeRow, ServiceRow } from '../model.ts';
import { FloatingAddresses } from './floating-addresses.ts';
import { List } from './list.ts';
import { NodeList } from './node-list.ts';
import { Panel, type ViewContext } from './parts.ts';
import { Operations, Problems } from './problems.ts';
import { drawEvent, drawService, serviceTexts } from './rows.ts';
import { Scaling } from './scaling.ts';

type Props = Readonly<{
  shared: ViewContext;
  scaled: readonly AutoscalingJson[];
  events: readonly EventRow[];
  /** True while the page cannot read the cluster. */
  isOutdated: boolean;
}>;

/** The overview page, with cluster totals, problems, operations, services, nodes, autoscaling and events. */
export function Overview({ shared, scaled, events, isOutdated }: Props) {
  const { cluster, navigate, query } = shared;
  const services = cluster.services.filter((row) => matches(query, ...serviceTexts(row)));
  const nodes = cluster.nodes.filter((row) => matches(query, row.name, row.address));
  const nothing = `Nothing matches “${query}”.`;
  return h(
    'div',
    { class: 'overview' },
    h(Tiles, { cluster }),
    h(Problems, { shared, isOutdated }),
    h(Operations, { operations: cluster.operations, isOutdated }),
    h(FloatingAddresses, null),
    h(
      'div',
      { class: scaled.length > 0 ? 'columns tall' : 'columns' },
      h(
        'div',
        { class: 'column' },
        h(
          Panel,
          { name: 'services', title: 'Services', count: services.length },
          h(List<ServiceRow>, {
            label: 'services',
            items: services,
            rowHeight: 52,
            keyOf: (row) => row.id,
            open: (row) => navigate({ kind: 'service', id: row.id }),
            empty: query === '' ? 'No services yet: deploy a stack, or create a service.' : nothing,
            draw: drawService,
          }),
        ),
        scaled.length > 0 && h(ScalingPanel, { scaled }),
      ),
      h(
        'div',
        { class: 'column' },
        h(
          Panel,
          { name: 'nodes', title: 'Nodes', count: nodes.length },
          h(NodeList, { nodes, empty: query === '' ? 'No nodes.' : nothing, navigate }),
        ),
        h(
          Panel,
          { name: 'events', title: 'Events' },
          h(List<EventRow>, {
            label: 'events',
            items: events,
            rowHeight: 30,
            keyOf: (row) => row.key,
            empty: 'No events in the last hour.',
            draw: drawEvent,
          }),
        ),
      ),
    ),
  );
}

export function matches(query: string, ...texts: readonly string[]): boolean {
  return query === '' || texts.some((text) => text.toLowerCase().includes(query));
}

function Tiles({ cluster }: Readonly<{ cluster: Cluster }>) {
  const { services, nodes } = cluster;
  const sum = (of: (row: ServiceRow) => number) => services.reduce((all, row) => all + of(row), 0);
  const running = sum((row) => row.running);
  const wanted = sum((row) => row.expected);
  const failing = services.filter(({ level }) => level === 'bad').length;
  const ready = nodes.filter(({ isReady }) => isReady).length;
  const cpus = loadOf(nodes, 'cpus', 'cpuLoad', 'cpuShare');
  const memory = loadOf(nodes, 'memoryBytes', 'memoryLoad', 'memoryShare');
  return h(
    'dl',
    { class: 'tiles' },
    h(Tile, {
      label: 'Nodes ready',
      value: `${ready} / ${nodes.length}`,
      share: ready / nodes.length,
      isBad: ready < nodes.length,
      note: ready < nodes.length ? `${nodes.length - ready} not reachable` : 'all ready',
    }),
    h(Tile, {
      label: 'Tasks running',
      value: `${running.toLocaleString('en')} / ${wanted.toLocaleString('en')}`,
      share: wanted === 0 ? 1 : running / wanted,
      isBad: running < wanted && failing > 0,
      note: running < wanted ? `${(wanted - running).toLocaleString('en')} missing` : 'all running',
    }),
    h(Tile, {
      label: 'Services with problems',
      value: `${failing} / ${services.length.toLocaleString('en')}`,
      share: services.length === 0 ? 0 : failing / services.length,
      isBad: failing > 0,
      note: failing > 0 ? 'listed first' : 'none',
    }),
    h(Tile, { label: `CPU ${cpus.basis}`, ...cpus, note: `of ${Math.round(cpus.all)} cores` }),
    h(Tile, {
      label: `Memory ${memory.basis}`,
      ...memory,
      note: `of ${formatBinarySize(memory.all, ' ')}`,
    }),
  );
}

type Total = Readonly<{ basis: string; value: string; share: number; all: number; isBad: boolean }>;

/** Totals the usage of a resource over the reachable nodes that report it. Falls back to reservations if no node reports its usage. */
function loadOf(
  nodes: readonly NodeRow[],
  size: 'cpus' | 'memoryBytes',
  used: 'cpuLoad' | 'memoryLoad',
  reserved: 'cpuShare' | 'memoryShare',
): Total {
  const ready = nodes.filter((node) => node.isReady);
  const reporting = ready.filter((node) => node[used] !== undefined);
  const isUsed = reporting.length > 0;
  const known = isUsed ? reporting : ready;
  const of = isUsed ? used : reserved;
  const all = known.reduce((sum, node) => sum + node[size], 0);
  const part = known.reduce((sum, node) => sum + node[size] * (node[of] ?? 0), 0);
  const share = all === 0 ? 0 : part / all;
  const basis = isUsed ? 'in use' : 'reserved';
  return { basis, value: `${Math.round(share * 100)} %`, share, all, isBad: isUsed && share > 0.9 };
}

function Tile({
  label,
  value,
  share,
  isBad,
  note,
}: Readonly<{ label: string; value: string; share: number; isBad: boolean; note: string }>) {
  return h(
    'div',
    { class: isBad ? 'tile bad' : 'tile' },
    h('dt', null, label),
    h('dd', null, h('strong', null, value), h('small', null, note)),
    h(
      'span',
      { class: 'track', 'aria-hidden': 'true' },
      h('span', { class: 'fill', style: { width: `${Math.min(1, share) * 100}%` } }),
    ),
  );
}

/**
 * Shows the autoscaling chart of the selected service. The initial selection is the service with the latest decision.
 */
function ScalingPanel({ scaled }: Readonly<{ scaled: readonly AutoscalingJson[] }>) {
  const [chosen, setChosen] = useState('');
  const latest = useMemo(
    () =>
      scaled.toSorted((a, b) => ((a.Last?.At ?? '') < (b.Last?.At ?? '') ? 1 : -1))[0]?.ServiceID ??
      '',
    [scaled.length === 0],
  );
  const service = scaled.find(({ ServiceID }) => ServiceID === (chosen || latest)) ?? scaled[0];
  const choice =
    scaled.length > 1 &&
    h(
      'select',
      {
        'aria-label': 'Autoscaled service',
        value: service?.ServiceID,
        onChange: (event: Event) => setChosen((event.currentTarget as HTMLSelectElement).value),
      },
      scaled.map(({ ServiceID, ServiceName }) =>
        h('option', { key: ServiceID, value: ServiceID }, ServiceName),
      ),
    );
  return h(
    Panel,
    { name: 'scaling', title: 'Scaling', count: scaled.length, aside: choice },
    service &&
      h(Scaling, { key: service.ServiceID, id: service.ServiceID, name: service.ServiceName }),
  );
}
