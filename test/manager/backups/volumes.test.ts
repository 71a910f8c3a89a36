import { Readable } from 'node:stream';
import test from 'ava';
import { backUpVolumes } from '../../../manager/backups/volumes.ts';
import {
  BackupSchedule,
  NodeState,
  VolumeBackupSettings,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../shared/log.ts';
import { clusterFixture, nodeFixture } from '../../support/objects.ts';
import { partialFake } from '../../support/partial-fake.ts';
import { storeFixture } from '../../support/store.ts';

test('scheduled backups skip the outdated copies of a volume', async (t) => {
  const settings = VolumeBackupSettings.fromPartial({ selected: ['data'] });
  const schedule = BackupSchedule.fromPartial({ volumes: settings });
  const { store, clock } = await storeFixture({
    cluster: [clusterFixture({ spec: { backupSchedule: schedule } })],
    node: ['old', 'new'].map((id) =>
      nodeFixture({ id, description: { hostname: id }, status: { state: NodeState.READY } }),
    ),
  });
  const written: string[] = [];
  const { status } = await backUpVolumes(
    {
      store,
      clock,
      log: silentLog,
      seal: () => Readable.from([]),
      getFromNode: async ({ nodeId }) => ({
        status: 200,
        chunks: Readable.from([
          JSON.stringify({ Own: [{ Name: 'data', Outdated: nodeId === 'old' }] }),
        ]),
      }),
    },
    {
      clusterId: 'c',
      schedule,
      settings,
      passphrase: '',
      attempt: { forMs: 0, nameMs: 0, continues: false },
      files: partialFake({ list: async () => [], putStream: async (name) => written.push(name) }),
    },
    new AbortController().signal,
  );
  t.deepEqual(status, { stored: 1, failed: 0, errors: [] });
  t.regex(written.join(), /new/);
});
