import type { ChangeVolumeLocationRequest } from '../../../../shared/gen/shoal/v1/locations.ts';
import { exact, flag, maybe, text } from '../../../../shared/json/codec.ts';
import { json } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { volumeLocationJson } from '../json/volume-location.ts';

export const locationChange = exact<Omit<ChangeVolumeLocationRequest, 'volume'>>({
  action: ['Action', text],
  node: ['Node', text],
  fromNode: ['From', text],
  allowDowntime: ['AllowDowntime', maybe(flag)],
});

/** Routes for the managers' records of local volumes. Docker has no equivalent. */
export function volumeLocationRoutes({ access }: Pick<EngineDeps, 'access'>): Route[] {
  return [
    [
      'GET /cluster/volume-locations',
      async ({ caller, query, signal }) => {
        const filters = { volume: query.get('volume') ?? '', nodeId: query.get('node') ?? '' };
        const { locations } = await access.control(caller).listVolumeLocations(filters, signal);
        return json(locations.map(volumeLocationJson));
      },
    ],
    [
      'POST /cluster/volume-locations/{name}',
      async (call) => {
        const change = locationChange.decode(await call.json(), '');
        const request = { ...change, volume: call.params.name ?? '' };
        const control = access.control(call.caller);
        const { locations } = await control.changeVolumeLocation(request, call.signal);
        return json(locations.map(volumeLocationJson));
      },
    ],
  ];
}
