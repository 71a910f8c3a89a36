import test from 'ava';
import type { NodePreviewJson } from '../../../shared/docker/api/maintenance.ts';
import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import { drainForecast } from '../../../shared/maintenance/drain-text.ts';

const PREVIEW: NodePreviewJson = {
  ...{ ID: 'n2', Hostname: 'h2', SkipReason: '', Obstacle: '', Interruptions: [] },
  Stops: [{ Service: 'pinned', Cause: 'no suitable node' }],
};
const location = (fields: Partial<VolumeLocationJson>): VolumeLocationJson => ({
  ...{ ID: 'data', Volume: 'data', NodeID: 'n2', NodeName: 'h2', CopyID: '', Services: ['db'] },
  ...{ Policy: 'follow', Waiting: '', LeftOn: [], MoveError: '', PendingCleanups: [] },
  ...fields,
});

const CASES: readonly [title: string, locations: VolumeLocationJson[], line: RegExp][] = [
  ['a volume that moves', [location({})], /data moves to another node/],
  [
    'a renamed volume once',
    [location({ FormerVolumes: ['old'] }), location({ Volume: 'old', Services: [] })],
    /data moves/,
  ],
  ['a volume without services', [location({ Services: [] })], /stays on h2, because no service/],
  ['a volume that must stay', [location({ Policy: 'require' })], /stays on h2 .*: db$/],
  ['the volume of a service that stops', [location({ Services: ['pinned'] })], /stays .*: pinned$/],
  [
    'a separate copy without a destination',
    [location({ LacksDestination: true })],
    /cannot move, .* "shoal volume use data --empty --from h2"/,
  ],
  ['the only copy of replicas', [location({ PerNode: true })], /data moves/],
  [
    'one of several copies',
    [location({ PerNode: true }), location({ PerNode: true, NodeID: 'n1' })],
    /stays on h2, and the tasks of db continue/,
  ],
];
for (const [title, locations, line] of CASES) {
  test(`drainForecast() describes ${title}`, (t) => {
    const [stop, volume = '', ...rest] = drainForecast(PREVIEW, locations);
    t.is(stop, 'service pinned stops on h2, and no other node replaces it: no suitable node');
    t.regex(volume, line);
    t.deepEqual(rest, []);
  });
}
