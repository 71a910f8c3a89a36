// Formats the output of `shoal node df`.

import { diskText, USAGE_HEADINGS, usageRows } from '../../shared/dashboard/disk-text.ts';
import type { NodeDiskUsageJson } from '../../shared/docker/api/disk-usage.ts';
import { printable } from '../../shared/text/text.ts';
import { table } from '../terminal/table.ts';

export function diskUsageText(nodes: readonly NodeDiskUsageJson[]): string {
  const hasStores = nodes.some(({ Usage }) => Usage?.Stores.length);
  const note = hasStores ? ['Run the docker commands on the node itself.\n'] : [];
  return [...nodes.map((node) => nodeText(node, nodes)), ...note].join('\n');
}

function nodeText(node: NodeDiskUsageJson, all: readonly NodeDiskUsageJson[]): string {
  const { Hostname, Usage, Problem = '' } = node;
  const name = printable(Hostname);
  if (Usage === undefined) return `${name}: unknown, because ${printable(Problem)}\n`;
  const rows = usageRows(node, all);
  const disks = Usage.Disks.map((disk) => `${name}: ${diskText(disk)}\n`).join('');
  return disks + (rows.length > 0 ? table(USAGE_HEADINGS, rows) : '');
}
