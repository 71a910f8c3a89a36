import test from 'ava';
import { unchosenWarnings } from '../../../cli/volume/move-progress.ts';
import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import { partialFake } from '../../support/partial-fake.ts';

const on = (node: string, volume: string, service = 'db') =>
  partialFake<VolumeLocationJson>({
    ID: volume,
    Volume: volume,
    NodeID: node,
    NodeName: node,
    Services: [service],
    PerNode: undefined,
  });

test("choosing a copy of one volume names the service's volumes that keep their data", (t) => {
  const before = [on('h3', 'rows'), on('h3', 'wal'), on('h1', 'slot'), on('h3', 'files', 'web')];
  t.deepEqual(unchosenWarnings(before, [on('h2', 'rows')]), [
    'volume wal keeps its data from h3, which can be older or newer than that of rows',
  ]);
  t.deepEqual(unchosenWarnings(before, [on('h2', 'rows'), on('h2', 'wal')]), []);
  t.deepEqual(unchosenWarnings(before, [on('h3', 'rows')]), []);
});
