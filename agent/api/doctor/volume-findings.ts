import type {
  VolumeOverviewJson,
  VolumeRowJson,
} from '../../../shared/docker/api/volume-overview.ts';
import { isNearlyFull, usedPercent } from '../../../shared/volumes/row-text.ts';
import { ok, problem, warning } from './finding.ts';
import type { Finding } from './types.ts';

/** Evaluates the cluster volumes. Returns no findings if there are none. */
export function volumeFindings({ Volumes, Warnings }: VolumeOverviewJson): Finding[] {
  const found = [
    ...Volumes.flatMap(ofVolume),
    ...Warnings.map((text) => warning('volumes', text, 'run "shoal doctor" on that node')),
  ];
  if (found.length > 0 || Volumes.length === 0) return found;
  return [ok('volumes', 'no cluster volume is degraded, waiting or nearly full')];
}

function ofVolume(row: VolumeRowJson): Finding[] {
  const { Name, Health, Message } = row;
  const text = `volume ${Name} is ${Health}${Message && `: ${Message}`}`;
  const remedy = `fix the cause; "shoal volume inspect ${Name}" has the details`;
  const expand = `delete files, or run "shoal volume expand ${Name} SIZE"`;
  return [
    ...(Health === 'waiting' ? [problem('volumes', text, remedy)] : []),
    ...(Health === 'degraded' ? [warning('volumes', text, remedy)] : []),
    ...(isNearlyFull(row)
      ? [warning('volumes', `volume ${Name} is ${usedPercent(row)}% full`, expand)]
      : []),
  ];
}
