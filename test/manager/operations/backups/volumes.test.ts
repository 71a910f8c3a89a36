import { Readable } from 'node:stream';
import test from 'ava';
import {
  backUpVolumes,
  type VolumeBackupDeps,
} from '../../../../manager/operations/backups/volumes.ts';
import {
  BackupSchedule,
  NodeState,
  VolumeBackupSettings,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import {
  BACKUP_LEASE_MS,
  BACKUP_LEASE_PATH,
  framedArchive,
  VOLUME_BACKUP_PATH,
} from '../../../../shared/volumes/backup-stream.ts';
import type { NodeGet } from '../../../../shared/volumes/node-report.ts';
import { clusterFixture, nodeFixture } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { storeFixture } from '../../../support/store.ts';

const reportOf = (Outdated = false) => ({
  status: 200,
  chunks: Readable.from([JSON.stringify({ Own: [{ Name: 'data', Outdated }] })]),
});
const archiveOf = (chunks: AsyncIterable<Uint8Array>, warnings: string[] = []) => ({
  status: 200,
  chunks: Readable.from(framedArchive(chunks, warnings)),
});
const seal: VolumeBackupDeps['seal'] = async function* (_passphrase, messages) {
  for await (const bytes of messages) yield { bytes };
};

/** Returns a cluster that backs up the volume `data`. `written` maps each file name to its messages. */
async function clusterOf(nodeIds: readonly string[], location: VolumeLocation[] = []) {
  const settings = VolumeBackupSettings.fromPartial({ selected: ['data'] });
  const schedule = BackupSchedule.fromPartial({ volumes: settings });
  const { store, clock } = await storeFixture({
    cluster: [clusterFixture({ spec: { backupSchedule: schedule } })],
    node: nodeIds.map((id) =>
      nodeFixture({ id, description: { hostname: id }, status: { state: NodeState.READY } }),
    ),
    location,
  });
  const written = new Map<string, string[]>();
  const putStream = async (name: string, parts: AsyncIterable<Uint8Array>) =>
    written.set(name, await Array.fromAsync(parts, (part) => Buffer.from(part).toString())).size;
  const run = {
    clusterId: 'c',
    schedule,
    settings,
    passphrase: '',
    attempt: { forMs: 0, nameMs: 0, continues: false },
  };
  const backUp = async (getFromNode: NodeGet) => {
    const { status } = await backUpVolumes(
      { store, clock, log: silentLog, seal, getFromNode },
      { ...run, files: partialFake({ list: async () => [], putStream, encodeVolume: undefined }) },
      new AbortController().signal,
    );
    return status;
  };
  return { clock, written, backUp };
}

test('scheduled backups skip the outdated and left-behind copies of a volume', async (t) => {
  const location = VolumeLocation.fromPartial({
    id: 'l',
    volume: 'data',
    nodeId: 'new',
    left: [{ nodeId: 'lost', nodeName: 'lost' }],
  });
  const { written, backUp } = await clusterOf(['old', 'lost', 'new', 'other'], [location]);
  const status = await backUp(async ({ nodeId }, path) =>
    path.startsWith(VOLUME_BACKUP_PATH) ? archiveOf(Readable.from([])) : reportOf(nodeId === 'old'),
  );
  t.deepEqual(status, { stored: 2, failed: 0, errors: [], warnings: [] });
  t.deepEqual(
    [...written.keys()].map((name) => /@(\w+)/.exec(name)?.[1]),
    ['new', 'other'],
  );
});

test('the leader renews the lease during a backup, and records the warnings of the node', async (t) => {
  const { clock, written, backUp } = await clusterOf(['h1']);
  const leases: (string | null)[] = [];
  async function* slowly(): AsyncGenerator<Uint8Array> {
    yield new Uint8Array();
    for (let step = 0; step < 20 && leases.length < 4; step++)
      await clock.advance(BACKUP_LEASE_MS / 4);
    yield Buffer.from('rows');
  }
  const status = await backUp(async (_node, target) => {
    const { pathname, searchParams } = new URL(target, 'http://shoal');
    if (pathname !== VOLUME_BACKUP_PATH && pathname !== BACKUP_LEASE_PATH) return reportOf();
    leases.push(searchParams.get('lease'));
    if (leases.length === 2) throw new Error('connection reset');
    return archiveOf(leases.length === 1 ? slowly() : Readable.from([]), ['/log changed']);
  });
  t.deepEqual(status.warnings, ['volume data on h1: /log changed']);
  t.deepEqual([...written.values()], [['{}', 'rows']]);
  await clock.advance(BACKUP_LEASE_MS);
  t.deepEqual(leases, Array(4).fill([...written.keys()][0]));
});
