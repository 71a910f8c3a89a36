import { Readable } from 'node:stream';
import test from 'ava';
import { lastBackupsNamed } from '../../../../manager/model/volumes/last-backups.ts';
import {
  forgetActions,
  removedVolumes,
  removedVolumeWarnings,
} from '../../../../manager/operations/releases/removed-volumes.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { backupName, volumeStem } from '../../../../shared/backups/names.ts';
import { NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { clusterFixture, nodeFixture, serviceFixture } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

test('a pruned volume without a record gets a warning, and loses its claim to the old backup', async (t) => {
  const backup = backupName(volumeStem('c', 'up', { ID: 'h1', Hostname: 'h1' }), 1_000);
  const { store, writer, clock } = await storeFixture({
    cluster: [
      clusterFixture({
        spec: { backupSchedule: { target: '/backups' } },
        backupStatus: { lastOfVolumes: [backup] },
      }),
    ],
    node: [
      nodeFixture({
        id: 'h1',
        status: { state: NodeState.READY },
        description: { features: [...FEATURES] },
      }),
    ],
  });
  const { spec } = serviceFixture({
    spec: { task: { container: { mounts: [{ type: 'volume', source: 'up' }] } } },
  });
  const find = (up: string) => {
    const getFromNode = async () => ({
      status: 200,
      chunks: Readable.from([JSON.stringify({ up })]),
    });
    return removedVolumes({ store, clock, getFromNode }, SOCKET_CALLER, [spec]);
  };
  for (const state of ['present', 'unknown']) t.deepEqual(await find(state), []);
  t.true(
    removedVolumeWarnings(await find('missing'))[0]?.includes(
      `"shoal backup restore ${backup} --replace"`,
    ),
  );
  t.is(lastBackupsNamed(store, 'up').length, 1);
  await writer.write(forgetActions(store, 'up', [], 2_000));
  t.deepEqual(lastBackupsNamed(store, 'up'), []);
});
