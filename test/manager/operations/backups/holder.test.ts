import test from 'ava';
import { backupHolder } from '../../../../manager/operations/backups/holder.ts';
import {
  BackupSchedule,
  BackupStatus,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { nodeFixture, serviceFixture, taskOf } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

const s3 = (endpoint: string) => ({ target: 's3://backups', endpoint });

// The leader is a. The node b has the address 192.0.2.2, and runs a service that publishes port 9000.
// biome-ignore format: one row per line
const ROWS = [
  ['a directory on a disk', { target: '/backups' }, 'a'],
  ['a local restic repository', { target: 'restic:/backups' }, 'a'],
  ['a directory on a file server', { target: '/nfs/backups' }, ''],
  ['a directory that this manager has written before', { target: '/backups' }, 'a', 'a'],
  ['a directory that another manager has written before', { target: '/backups' }, '', 'b'],
  ["a provider's S3", s3('https://s3.example.com'), ''],
  ['S3 on the loopback address', s3('http://127.0.0.1:9100'), 'a'],
  ['S3 on a published port', s3('http://localhost:9000'), 'b'],
  ['SFTP to a node', { target: 'restic:sftp:backup@192.0.2.2:/srv' }, 'b'],
  ['a REST server on a node', { target: 'restic:rest:http://192.0.2.2:8000/' }, 'b'],
] as const;

for (const [title, schedule, expected, holderNodeId] of ROWS)
  test(`backupHolder() locates ${title}`, async (t) => {
    const endpoint = { ports: [{ protocol: 'tcp', publishedPort: 9000, targetPort: 9000 }] };
    const minio = serviceFixture({ endpoint, spec: { endpoint } });
    const { store } = await storeFixture({
      node: [nodeFixture({ id: 'a' }), nodeFixture({ id: 'b', status: { address: '192.0.2.2' } })],
      service: [minio],
      task: [taskOf(minio, { nodeId: 'b', status: { state: TaskState.RUNNING } })],
    });
    const fileSystemTypeOf = (path: string) => (path.startsWith('/nfs') ? 'nfs4' : 'ext4');
    const before = holderNodeId && BackupStatus.fromPartial({ holderNodeId, targetSinceMs: 1 });
    const host = { nodeId: 'a', fileSystemTypeOf };
    t.is(backupHolder(store, host, BackupSchedule.fromPartial(schedule), before), expected);
  });
