import type { VolumeRowJson } from '../docker/api/volume-overview.ts';
import { formatBinarySize } from '../docker/size.ts';

export const NEARLY_FULL_PERCENT = 90;

/** Returns the used share as `df` computes it, without the space that is reserved for root. */
export function usedPercent({ UsedBytes, FreeBytes }: VolumeRowJson): number | undefined {
  if (UsedBytes === undefined || FreeBytes === undefined || UsedBytes + FreeBytes === 0)
    return undefined;
  return Math.floor((100 * UsedBytes) / (UsedBytes + FreeBytes));
}

export function isNearlyFull(row: VolumeRowJson): boolean {
  return (usedPercent(row) ?? 0) >= NEARLY_FULL_PERCENT;
}

/** Formats the columns that the CLI and the dashboard show. */
export function volumeTexts(row: VolumeRowJson) {
  const bytes = (value: number | undefined) =>
    value === undefined ? '-' : formatBinarySize(value);
  const percent = usedPercent(row);
  const nodes = row.Nodes.map(({ Hostname, Role }) => {
    const note = Role === 'primary' ? Role : row.Copy;
    return note === undefined ? Hostname : `${Hostname} (${note})`;
  });
  return {
    size: bytes(row.SizeBytes),
    used: `${bytes(row.UsedBytes)}${percent === undefined ? '' : ` (${percent}%)`}`,
    nodes: nodes.join(', ') || '-',
    health: row.Health === 'healthy' && isNearlyFull(row) ? 'nearly full' : row.Health,
  };
}
