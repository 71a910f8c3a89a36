import test from 'ava';
import { checkChosenPath, unchosenWarnings } from '../../../cli/volume/move-progress.ts';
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

test("choosing a copy of a replica's anonymous volume names only the volumes of that replica", (t) => {
  const name = (path: string, slot: number) => `db_anon-x-${path}-0a1b2c3d-${slot}`;
  const before = [name('rows', 1), name('rows', 2), name('wal', 2)].map((one) => on('h3', one));
  t.deepEqual(unchosenWarnings(before, [on('h1', name('rows', 2))]), [
    `volume ${name('wal', 2)} keeps its data from h3, which can be older or newer than that of ${name('rows', 2)}`,
  ]);
});

test('choosing a host path is refused if it is missing, and warns if it is empty', (t) => {
  const node = {
    ID: 'n2',
    Hostname: 'h2',
    Sources: { '/full': 'present', '/empty': 'present', '/missing': 'missing' },
    EmptyPaths: ['/empty'],
  } as const;
  t.is(checkChosenPath('/full', node), undefined);
  t.regex(checkChosenPath('/empty', node) ?? '', /is empty on h2/);
  t.throws(() => checkChosenPath('/missing', node), { message: /not found on node h2/ });
  t.is(checkChosenPath('/missing', { ...node, Sources: {}, Problem: 'no response' }), undefined);
});
