import type { VolumeLocationJson } from '../../docker/api/volume-location.ts';
import type { ClusterApi } from '../steps/apply.ts';
import type { ClusterReader } from './client.ts';

const PATH = '/cluster/volume-locations';

export type LocationChange = Readonly<{
  Action: 'use' | 'restored' | 'empty' | 'move' | 'cancel';
  Node?: string | undefined;
  From?: string | undefined;
  AllowDowntime?: true | undefined;
}>;

/** Returns the managers' records of local volumes. */
export function readLocations(
  engine: ClusterReader,
  filters: Readonly<{ volume?: string; node?: string }>,
): Promise<readonly VolumeLocationJson[]> {
  return engine.get(`${PATH}?${new URLSearchParams(filters)}`);
}

/** Returns the records that changed. */
export function changeLocation(
  engine: Pick<ClusterApi, 'post'>,
  volume: string,
  change: LocationChange,
): Promise<readonly VolumeLocationJson[]> {
  return engine.post(`${PATH}/${encodeURIComponent(volume)}`, change);
}
