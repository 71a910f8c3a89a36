// Finds the outdated copies that can be removed, because the data that has replaced them is known to exist.
import type { VolumeRowJson } from '../docker/api/volume-overview.ts';
import type { VolumeLocation } from '../gen/shoal/v1/objects.ts';
import { REPLICATED_DRIVER } from '../model/volume/cluster-mounts.ts';
import { isCurrentCopy } from '../model/volume/copy-records.ts';
import { nameBeforeSetAside } from '../model/volume/volume-name.ts';
import type { NodeReport } from './node-report.ts';
import { isSuperseded } from './retired-copies.ts';

/**
 * Sets `ReplacedBy` on each outdated copy that nothing mounts. The rows must have their `Users`. A copy stays unmarked while
 * a current copy of its volume is missing or its node does not respond, because the outdated one can be the last.
 */
export function withReplacements(
  rows: readonly VolumeRowJson[],
  locations: readonly VolumeLocation[],
  reports: readonly NodeReport[],
): VolumeRowJson[] {
  const instances = new Map(
    reports.flatMap(({ nodeId, report }) =>
      (report?.own ?? []).map(({ name, instance }) => [`${nodeId}/${name}`, instance] as const),
    ),
  );
  const newNames = new Map(
    locations.flatMap(({ identity }) =>
      (identity?.retired ?? [])
        .filter(isSuperseded)
        .map(({ source }) => [source, identity?.name ?? ''] as const),
    ),
  );
  const current = Map.groupBy(
    rows.filter(({ Copy }) => Copy === undefined || Copy === 'current'),
    ({ Name }) => Name,
  );
  const records = Map.groupBy(locations.filter(isCurrentCopy), ({ volume }) => volume);
  const exists = (name: string): boolean => {
    const copies = current.get(name) ?? [];
    const hasCopy = ({ nodeId }: VolumeLocation) =>
      copies.some(({ Nodes }) => Nodes[0]?.ID === nodeId);
    return copies.length > 0 && copies.every(isUsable) && (records.get(name) ?? []).every(hasCopy);
  };
  /** Returns the name under which services have used an outdated copy. */
  const originalOf = ({ ID, Name, Driver, Nodes, Copy }: VolumeRowJson): string | undefined => {
    if (ID !== '') return Driver === REPLICATED_DRIVER ? nameBeforeSetAside(Name) : undefined;
    const instance = instances.get(`${Nodes[0]?.ID}/${Name}`);
    if (Copy !== 'outdated' || instance?.hasStandaloneUser !== false) return undefined;
    return instance.setAsideFrom || Name;
  };
  return rows.map((row) => {
    const original = originalOf(row);
    if (original === undefined) return row;
    const name = current.has(original) ? original : (newNames.get(original) ?? original);
    // A copy with the name of its volume is listed with the services of the current copy.
    const isMounted = name !== row.Name && row.Users?.length !== 0;
    return exists(name) && !isMounted ? { ...row, ReplacedBy: name } : row;
  });
}

/** A replicated volume that is degraded still has its data. A local volume that is degraded is damaged. */
function isUsable({ ID, Health }: VolumeRowJson): boolean {
  return Health === 'healthy' || (ID !== '' && Health === 'degraded');
}
