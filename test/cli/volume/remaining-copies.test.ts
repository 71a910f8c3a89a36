import test from 'ava';
import { remainingCopyLines } from '../../../cli/volume/remaining-copies.ts';
import type { VolumeRowJson } from '../../../shared/docker/api/volume-overview.ts';
import { partialFake } from '../../support/partial-fake.ts';

const row = (Name: string, Hostname: string, Copy: NonNullable<VolumeRowJson['Copy']>) =>
  partialFake<VolumeRowJson>({
    ...{ ID: '', Name, Copy, Nodes: [{ ID: Hostname, Hostname, Role: 'local' }] },
    Users: [{ Service: 'shop_db', Stack: 'shop', NameInFile: 'db' }],
  });

test('remainingCopyLines() names every other copy, and each reason why there can be more', (t) => {
  const Volumes = [
    row('db', 'h2', 'current'),
    row('db-outdated-20260101-0000', 'h3', 'outdated'),
    row('db2', 'h2', 'current'),
  ];
  t.deepEqual(
    remainingCopyLines('db', {
      NodeID: 'h1',
      Volumes,
      Warnings: ['node h4: down'],
      OmitsLocal: true,
    }),
    [
      'the current copy of volume db remains on h2, and is used by shop_db',
      'an outdated copy of volume db remains on h3: to delete it, run "shoal volume rm --node h3 db-outdated-20260101-0000"',
      'other copies of volume db can remain: node h4: down',
      'other copies of volume db can remain: listing them requires the hosts permission',
    ],
  );
});
