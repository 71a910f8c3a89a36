import { Readable } from 'node:stream';
import test from 'ava';
import {
  backUpVolumes,
  type VolumeBackupDeps,
} from '../../../../manager/operations/backups/volumes.ts';
import { grantStop } from '../../../../manager/safety/grant.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { uncompressedArchive } from '../../../../shared/backups/io/archive-compression.ts';
import {
  BackupSchedule,
  NodeState,
  VolumeBackupSettings,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';
import {
  BACKUP_LEASE_MS,
  BACKUP_LEASE_PATH,
  framedArchive,
  VOLUME_BACKUP_PATH,
} from '../../../../shared/volumes/backup-stream.ts';
import type { NodeGet } from '../../../../shared/volumes/node-report.ts';
import { formerCopy } from '../../../support/copies.ts';
import { clusterFixture, nodeFixture } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { storeFixture } from '../../../support/store.ts';
import { database, mounting, type Objects, readyOn } from '../../safety/support.ts';

const reportOf = (Outdated = false) => ({
  status: 200,
  chunks: Readable.from([JSON.stringify({ Own: [{ Name: 'data', Driver: 'local', Outdated }] })]),
});
const archiveOf = (chunks: AsyncIterable<Uint8Array>, warnings: string[] = []) => ({
  status: 200,
  chunks: Readable.from(framedArchive(chunks, warnings)),
});
const seal: VolumeBackupDeps['seal'] = async function* (_passphrase, messages) {
  for await (const bytes of messages) yield { bytes };
};

/** Returns a cluster that backs up the volume `data`. `written` maps each file name to its messages. */
async function clusterOf(
  nodeIds: readonly string[],
  location: VolumeLocation[] = [],
  objects: Objects = {},
  selection: Partial<VolumeBackupSettings> = { selected: ['data'] },
) {
  const settings = VolumeBackupSettings.fromPartial(selection);
  const schedule = BackupSchedule.fromPartial({ volumes: settings });
  const {
    store,
    checkedWriter: writer,
    clock,
  } = await storeFixture({
    cluster: [clusterFixture({ spec: { backupSchedule: schedule } })],
    node: nodeIds.map((id) =>
      nodeFixture({ id, description: { hostname: id }, status: { state: NodeState.READY } }),
    ),
    location,
    ...objects,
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
      { store, writer, clock, log: silentLog, seal, uncompress: uncompressedArchive, getFromNode },
      { ...run, files: partialFake({ list: async () => [], putStream, encodeVolume: undefined }) },
      new AbortController().signal,
    );
    return status;
  };
  return { store, writer, clock, written, backUp };
}

test('scheduled backups skip the outdated and left-behind copies of a volume', async (t) => {
  const location = VolumeLocation.fromPartial({
    id: 'l',
    volume: 'data',
    nodeId: 'new',
  });
  const { written, backUp } = await clusterOf(
    ['old', 'lost', 'new', 'other'],
    [location, formerCopy(location, 'lost')],
  );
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

/** Returns a cluster with three replicas that mount `data`. Only h1 reports the volume. */
async function membersOn(
  nodeIds: string[],
  { isThirdReady = true, location = [] as VolumeLocation[] } = {},
) {
  const service = database(mounting('volume', 'data'));
  const task = readyOn(service, nodeIds).map((one) =>
    one.slot === 3 && one.status
      ? { ...one, status: { ...one.status, healthy: isThirdReady } }
      : one,
  );
  const the = await clusterOf(['h1', 'h2', 'h3'], location, { service: [service], task });
  const { store } = the;
  const drainRefusal = () => {
    const { refusal } = grantStop(store, 'drain', [...store.tasksOfNode('h2')]);
    return refusal && reasonText(refusal);
  };
  /** The refusal of a drain at the time of each pause. */
  const pauses: (string | undefined)[] = [];
  const done = the.backUp(async ({ nodeId }, path) => {
    if (!path.startsWith(VOLUME_BACKUP_PATH))
      return nodeId === 'h1' ? reportOf() : { status: 200, chunks: Readable.from(['{}']) };
    pauses.push(drainRefusal());
    return archiveOf(Readable.from([]));
  });
  const run = () => store.cluster()?.backupStatus?.run;
  /** Lets the backup continue until it ends or `ms` have passed. */
  const advance = async (ms: number) => {
    for (let step = 0; step < 10; step++) await the.clock.advance(ms / 10);
  };
  return { ...the, done, pauses, drainRefusal, run, advance };
}

test('a paused replica counts as unavailable until its volume is stored', async (t) => {
  const { done, pauses, drainRefusal } = await membersOn(['h1', 'h2', 'h3']);
  t.like(await done, { stored: 1, failed: 0 });
  t.regex(
    pauses.join(),
    /would have 1 of 3 replicas ready, but needs 2, and db.1 is paused for a backup/,
  );
  t.is(drainRefusal(), undefined);
});

test('a pause waits until the other replicas are ready', async (t) => {
  const { store, writer, done, pauses, run, advance } = await membersOn(['h1', 'h2', 'h3'], {
    isThirdReady: false,
  });
  await advance(60_000);
  t.deepEqual(pauses, []);
  t.regex(
    run()?.obstacle ?? '',
    /^waiting to pause the tasks of volume data: .* db.3 is unavailable/,
  );
  const third = store.get('task', 'db.3');
  if (third?.status === undefined) return t.fail('the task is missing');
  await writer.write([
    updateAction('task', { ...third, status: { ...third.status, healthy: true } }),
  ]);
  await advance(1_000);
  t.like(await done, { stored: 1, failed: 0 });
  t.is(run()?.obstacle, undefined);
});

test('a pause that stays refused fails the backup of its volume after two minutes', async (t) => {
  const { done, pauses, run, advance } = await membersOn(['h1', 'h2', 'h3'], {
    isThirdReady: false,
  });
  await advance(150_000);
  t.deepEqual((await done).errors, [
    'volume data on h1: not backed up, because its tasks could not be paused within 120 s: service db would have 1 of 3 replicas ready, but needs 2, and db.3 is unavailable (to override, back up the volume in the mode "live", which is not safe for a database)',
  ]);
  t.deepEqual(pauses, []);
  t.is(run()?.obstacle, undefined);
});

test('a volume that moves while its pause waits is not read from its old node', async (t) => {
  const location = [VolumeLocation.fromPartial({ id: 'l', volume: 'data', nodeId: 'h1' })];
  const { store, writer, done, pauses, advance } = await membersOn(['h1', 'h2', 'h3'], {
    isThirdReady: false,
    location,
  });
  await advance(10_000);
  const moved = [...store.all('location')].map((one) => ({ ...one, nodeId: 'h2' }));
  await writer.write(moved.map((one) => updateAction('location', one)));
  await advance(1_000);
  t.regex((await done).errors.join(), /has moved to another node/);
  t.deepEqual(pauses, []);
});

test('replicas that share a volume are paused together, although that exceeds the parallelism', async (t) => {
  const { done, pauses } = await membersOn(['h1', 'h1', 'h2']);
  t.like(await done, { stored: 1, failed: 0 });
  t.regex(pauses.join(), /is paused for a backup/);
});

test('a volume that is removed during the run fails it only if the volume is still needed', async (t) => {
  const failuresOf = async (selection: Partial<VolumeBackupSettings>, objects: Objects = {}) => {
    const { backUp } = await clusterOf(['h1'], [], objects, selection);
    let isRemoved = false;
    const { errors } = await backUp(async (_node, path) => {
      if (!path.startsWith(VOLUME_BACKUP_PATH))
        return isRemoved ? { status: 200, chunks: Readable.from(['{}']) } : reportOf();
      isRemoved = true;
      throw new Error('no such volume');
    });
    t.true(isRemoved);
    return errors;
  };
  const failure = ['volume data on h1: no such volume'];
  t.deepEqual(await failuresOf({ all: true }), []);
  t.deepEqual(await failuresOf({ selected: ['data'] }), failure);
  const service = [database(mounting('volume', 'data'))];
  t.deepEqual(await failuresOf({ all: true }, { service }), failure);
});
