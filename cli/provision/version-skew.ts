import type { MaintenanceNodeJson } from '../../shared/docker/api/maintenance.ts';
import { compareVersions } from '../../shared/upgrade-path.ts';

/** Returns a warning if a new node gets a version that no manager runs. Such a cluster works, but is rarely intended. */
export function versionSkew(
  host: string,
  version: string,
  nodes: readonly Pick<MaintenanceNodeJson, 'Manager' | 'Version'>[],
): string | undefined {
  const versions = nodes.flatMap(({ Manager, Version }) => (Manager && Version ? [Version] : []));
  const newest = versions.toSorted(compareVersions).at(-1);
  if (newest === undefined || versions.some((other) => compareVersions(other, version) === 0))
    return undefined;
  const remedy =
    compareVersions(version, newest) > 0
      ? 'run "shoal cluster upgrade" afterwards'
      : `install the client of ${newest}, and run "shoal cluster upgrade"`;
  return `${host} gets Shoal ${version}, but the cluster runs ${newest}: ${remedy}`;
}
