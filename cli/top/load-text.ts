import { accountTexts, overfullText } from '../../shared/dashboard/account-text.ts';
import type { ServiceUsageJson } from '../../shared/docker/api/advice.ts';
import type { AutoscalingJson, NodeLoadJson } from '../../shared/docker/api/extensions.ts';
import { formatBinarySize } from '../../shared/docker/size.ts';
import { printable } from '../../shared/text/text.ts';
import { topText } from '../autoscale/autoscale-text.ts';
import { table } from '../terminal/table.ts';

const MAX_OVERFULL_NODES = 10;

/** The output of `shoal top --all`. A figure that is unknown is absent. */
export type ClusterLoad = Readonly<{
  /** `CPU` and `Memory` are the fractions in use. */
  Nodes: readonly (Partial<NodeLoadJson> & Readonly<{ Hostname: string; State: string }>)[];
  Services: readonly (Partial<ServiceUsageJson> & Readonly<{ Name: string; Replicas: string }>)[];
  Autoscaling: readonly AutoscalingJson[];
}>;

/** Formats the load. The services come last, with the busiest first, because a small terminal cuts off the end. */
export function loadText({ Nodes, Services, Autoscaling }: ClusterLoad): string {
  const nodes = Nodes.toSorted((a, b) => a.Hostname.localeCompare(b.Hostname)).map(
    ({ Hostname, State, CPU, Memory, Account }) => {
      const { used, expected, reserved, setAside, total } = accountTexts(Account, Memory);
      return [
        Hostname,
        State,
        percent(CPU),
        percent(Memory),
        used,
        expected,
        reserved,
        setAside,
        total,
      ];
    },
  );
  const services = Services.toSorted(
    (a, b) => (b.CPU ?? 0) - (a.CPU ?? 0) || a.Name.localeCompare(b.Name),
  ).map(({ Name, Replicas, CPU, MemoryBytes }) => [
    Name,
    Replicas,
    CPU?.toFixed(2) ?? '-',
    MemoryBytes === undefined ? '-' : formatBinarySize(MemoryBytes),
  ]);
  const warnings = new Set([
    ...Nodes.flatMap(({ Hostname, Account }) => overfullText(Hostname, Account) ?? []).slice(
      0,
      MAX_OVERFULL_NODES,
    ),
    ...Services.flatMap(({ Warnings = [] }) => Warnings),
  ]);
  return [
    nodes.length > 0 &&
      table(
        ['NODE', 'STATE', 'CPU', 'MEMORY', 'USED', 'EXPECTED', 'RESERVED', 'SET ASIDE', 'TOTAL'],
        nodes,
      ),
    [...warnings].map((warning) => `Warning: ${printable(warning)}\n`).join(''),
    Autoscaling.length > 0 && topText(Autoscaling),
    table(['SERVICE', 'REPLICAS', 'CORES', 'MEMORY'], services),
  ]
    .filter(Boolean)
    .join('\n');
}

function percent(fraction: number | undefined): string {
  return fraction === undefined ? '-' : `${Math.round(fraction * 100)}%`;
}
