import { h } from 'preact';
import { useMemo } from 'preact/hooks';
import { diskText, USAGE_HEADINGS, usageRows } from '../../shared/dashboard/disk-text.ts';
import type { DiskUsageJson, NodeDiskUsageJson } from '../../shared/docker/api/disk-usage.ts';
import type { NodeRow } from '../model.ts';
import { sizeText, usedShare } from '../usage.ts';
import { Gauge, Time } from './parts.ts';
import { usePolled } from './use-polled.ts';

/** Polls the free space of the nodes in `query`, and returns a function that looks up a node. */
export function useDisks(
  query: string | undefined,
): (nodeId: string) => NodeDiskUsageJson | undefined {
  const { value, problem } = usePolled<DiskUsageJson>(
    query && `cluster/disk-usage?disksOnly=1&${query}`,
    { pauseMs: 30_000, isSlow: true },
  );
  return (ID) =>
    problem === ''
      ? value?.Nodes.find((node) => node.ID === ID)
      : { ID, Hostname: '', Problem: problem };
}

/** Shows the usage of a node's fullest disk. `disks` is undefined while it loads. */
export function DiskGauge({
  node,
  disks,
}: Readonly<{ node: NodeRow; disks: NodeDiskUsageJson | undefined }>) {
  const [fullest] = disks?.Usage?.Disks.toSorted((a, b) => usedShare(b) - usedShare(a)) ?? [];
  if (node.isReady && fullest !== undefined) {
    const note = `${sizeText(fullest.FreeBytes)} free`;
    return h(Gauge, { label: 'Disk', used: usedShare(fullest), reserved: undefined, note });
  }
  const isLoading = node.isReady && disks === undefined;
  return h(
    'span',
    { class: 'gauge', title: disks?.Problem },
    h('small', null, 'Disk'),
    h('small', null, isLoading ? '…' : 'unknown'),
  );
}

/** Shows the disks of a node and what uses them, as `shoal node df` does. */
export function Disks({ node, nodes }: Readonly<{ node: NodeRow; nodes: readonly NodeRow[] }>) {
  // The node reads all of its directories for this response, so it is requested rarely.
  const { value, problem } = usePolled<DiskUsageJson>(`cluster/disk-usage?node=${node.id}`, {
    pauseMs: 120_000,
    isSlow: true,
    revision: node.state,
  });
  const atMs = useMemo(() => Date.now(), [value]);
  const [found] = value?.Nodes ?? [];
  const reason = problem || found?.Problem;
  if (reason)
    return h(
      'div',
      { class: 'disks' },
      h('p', { class: 'problem', role: 'alert' }, `The disk usage is unknown: ${reason}`),
    );
  if (found?.Usage === undefined) return h('p', { class: 'empty' }, 'Measuring…');
  const rows = usageRows(
    found,
    nodes.map(({ id, name }) => ({ ID: id, Hostname: name })),
  );
  const hasStores = found.Usage.Stores.length > 0;
  return h(
    'div',
    { class: 'disks', tabIndex: 0, role: 'group', 'aria-label': 'disks of the node' },
    found.Usage.Disks.map((disk) => h('p', { key: disk.Path }, diskText(disk))),
    rows.length > 0 &&
      h(
        'table',
        null,
        h(
          'thead',
          null,
          h(
            'tr',
            null,
            USAGE_HEADINGS.map((text) => h('th', { scope: 'col' }, text.toLowerCase())),
          ),
        ),
        h(
          'tbody',
          null,
          rows.map((cells) =>
            h(
              'tr',
              null,
              cells.map((text) => h('td', null, text === '-' ? '' : text)),
            ),
          ),
        ),
      ),
    h(
      'p',
      { class: 'quiet' },
      'Measured at ',
      h(Time, { atMs }),
      hasStores ? '. Run the docker commands on the node itself.' : '.',
    ),
    value?.Warnings.map((text) => h('p', { key: text, class: 'hint' }, text)),
  );
}
