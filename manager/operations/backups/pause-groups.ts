// Decides which volumes are copied in the same pause, so that a database's data and its log match after a restore.
import type { Consistency } from '../../../shared/backups/volume-selection.ts';
import type { VolumeRowJson } from '../../../shared/docker/api/volume-overview.ts';
import type { NodeReport } from '../../../shared/volumes/node-report.ts';

export type SelectedVolume = Readonly<{ row: VolumeRowJson; consistency: Consistency }>;

/**
 * Groups the volumes in the mode `pause` that one container writes. Groups that share a volume are merged. Every other
 * volume is a group of its own. Within a group, cluster volumes come first, as in the response of a node.
 */
export function pauseGroups(
  volumes: readonly SelectedVolume[],
  reports: readonly NodeReport[],
): SelectedVolume[][] {
  const groups = new Map(volumes.map((volume) => [volume, [volume]]));
  const byNode = Map.groupBy(volumes.filter(canShare), ({ row }) => writerNodeOf(row));
  for (const { nodeId, report } of reports) {
    const onNode = new Map(byNode.get(nodeId)?.map((one) => [one.row.ID || one.row.Name, one]));
    for (const keys of report?.writtenTogether ?? []) {
      const written = keys.flatMap((key) => onNode.get(key) ?? []);
      const merged = [...new Set(written.flatMap((one) => groups.get(one) ?? []))];
      for (const one of merged) groups.set(one, merged);
    }
  }
  const order = ({ row }: SelectedVolume) => `${row.ID === '' ? 'local' : 'cluster'} ${row.Name}`;
  return [...new Set(groups.values())].map((group) =>
    group.toSorted((a, b) => (order(a) < order(b) ? -1 : 1)),
  );
}

/** A volume whose backup is certain to fail stays alone, because a failure ends the backup of its group. */
function canShare({ row, consistency }: SelectedVolume): boolean {
  const isDamaged = row.ID === '' && row.Health !== 'healthy';
  return consistency === 'pause' && !row.External && !row.Block && !isDamaged;
}

/** Returns the only node that can write a volume, or an empty string. */
function writerNodeOf({ Nodes }: VolumeRowJson): string {
  const [first, second] = Nodes.filter(({ Role }) => Role !== 'copy');
  return second === undefined ? (first?.ID ?? '') : '';
}
