// Describes the copies of a local volume that `shoal volume rm` has not removed.
import type { VolumeOverviewJson } from '../../shared/docker/api/volume-overview.ts';
import { nameBeforeSetAside } from '../../shared/model/volume/volume-name.ts';

/** Returns a line for each remaining copy, and for each reason why the list can be incomplete. */
export function remainingCopyLines(
  name: string,
  { Volumes, Warnings, OmitsLocal }: VolumeOverviewJson,
): string[] {
  const copies = Volumes.filter(({ Name }) => Name === name || nameBeforeSetAside(Name) === name);
  return [
    ...copies.map(({ ID, Name, Nodes, Copy, Users = [] }) => {
      if (ID !== '')
        return `the cluster volume ${Name} remains: to delete it, run "shoal volume rm ${Name}"`;
      const node = Nodes[0]?.Hostname ?? '';
      const kind =
        Copy === 'current'
          ? 'the current copy'
          : Copy === 'outdated'
            ? 'an outdated copy'
            : 'a copy';
      const remains = `${kind} of volume ${name} remains on ${node}`;
      const users =
        Copy === 'outdated' || Copy === 'left behind' ? [] : Users.map(({ Service }) => Service);
      return users.length > 0
        ? `${remains}, and is used by ${users.join(', ')}`
        : `${remains}: to delete it, run "shoal volume rm --node ${node} ${Name}"`;
    }),
    ...[...Warnings, ...(OmitsLocal ? ['listing them requires the hosts permission'] : [])].map(
      (warning) => `other copies of volume ${name} can remain: ${warning}`,
    ),
  ];
}
