import { h } from 'preact';
import type { NodeDiskUsageJson } from '../../shared/docker/api/disk-usage.ts';
import { tasksText } from '../actions.ts';
import type { NodeRow } from '../model.ts';
import { DiskGauge, useDisks } from './disks.ts';
import { List } from './list.ts';
import { Gauge, StatusDot, type ViewContext } from './parts.ts';
import { useVisibleIds } from './use-polled.ts';

type Props = Readonly<{
  nodes: readonly NodeRow[];
  empty: string;
  navigate: ViewContext['navigate'];
}>;

/** A list of nodes with their CPU, memory and disk usage. */
export function NodeList({ nodes, empty, navigate }: Props) {
  const [query, onScrolled] = useVisibleIds('node', nodes);
  const disksOf = useDisks(query);
  return h(List<NodeRow>, {
    label: 'nodes',
    items: nodes,
    rowHeight: 62,
    keyOf: ({ id }) => id,
    open: ({ id }) => navigate({ kind: 'node', id }),
    empty,
    draw: (node) => drawNode(node, disksOf(node.id)),
    onScrolled,
  });
}

function drawNode(node: NodeRow, disks: NodeDiskUsageJson | undefined) {
  const { level, name, role, state, address, tasks, reason, drainProgress } = node;
  return h(
    'div',
    { class: 'cells node' },
    h(StatusDot, { level }),
    h(
      'span',
      { class: 'two' },
      h('span', { class: 'name' }, name, h('small', { class: `role ${role}` }, role)),
      h(
        'span',
        { class: level === 'bad' ? 'bad' : 'quiet', title: drainProgress || reason },
        [
          state,
          drainProgress || tasksText(tasks),
          level === 'bad' ? reason : drainProgress ? '' : address,
        ]
          .filter((part) => part !== '')
          .join(' · '),
      ),
    ),
    h(
      'span',
      { class: 'gauges' },
      h(Gauge, { label: 'CPU', used: node.cpuLoad, reserved: node.cpuShare }),
      h(Gauge, { label: 'RAM', used: node.memoryLoad, reserved: node.memoryShare }),
      h(DiskGauge, { node, disks }),
    ),
  );
}
