// Tests that the leader loop keeps the stored backups through leader changes, lost data and steps of the clock.

import { randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import test from 'ava';
import { EmptyArchiveCheck } from '../../../../manager/operations/backups/io/empty-archive.ts';
import { backupShrunk } from '../../../../manager/problems/cluster.ts';
import { uncompressedArchive } from '../../../../shared/backups/io/archive-compression.ts';
import { parseBackupName } from '../../../../shared/backups/names.ts';
import {
  NodeRole,
  NodeState,
  VolumeBackupSettings,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { framedArchive, VOLUME_BACKUP_PATH } from '../../../../shared/volumes/backup-stream.ts';
import type { NodeGet } from '../../../../shared/volumes/node-report.ts';
import { Dice } from '../../../fuzz/dice.ts';
import { damaged, type Entry, tar } from '../../../fuzz/tar.ts';
import { nodeFixture } from '../../../support/objects.ts';
import { HOUR_MS, scheduledCluster } from './support.ts';

const DIRECTORIES: Entry[] = [
  { name: 'data/', type: '5' },
  { name: 'data/lost+found/', type: '5' },
];
const withFile = (data: Buffer) => tar([...DIRECTORIES, { name: 'data/f', type: '0', data }]);

/** Returns a cluster whose manager has the volume `data`. */
async function withVolume() {
  const node = nodeFixture({
    spec: { role: NodeRole.MANAGER },
    description: { hostname: 'h1' },
    status: { state: NodeState.READY },
  });
  const volumes = VolumeBackupSettings.fromPartial({ selected: ['data'] });
  const the = await scheduledCluster({ keepCount: 2, volumes }, { node: [node] });
  const volume = { archive: withFile(Buffer.from('precious')) };
  const getFromNode: NodeGet = async (_node, path) => ({
    status: 200,
    chunks: path.startsWith(VOLUME_BACKUP_PATH)
      ? Readable.from(framedArchive(Readable.from([gzipSync(volume.archive)])))
      : Readable.from([JSON.stringify({ Own: [{ Name: 'data' }] })]),
  });
  /** Advances the clock by hours, and waits for the backup of each. */
  const run = async (hours: number) => {
    for (let hour = 0; hour < hours; hour++) {
      await the.clock.advance(HOUR_MS);
      await the.until(() => the.store.cluster()?.backupStatus?.doneUntilMs === the.clock.now());
    }
  };
  return { ...the, volume, getFromNode, run };
}

const timesOf = (files: Map<string, Buffer>, volume = '') =>
  [...files.keys()]
    .filter((name) => parseBackupName(name)?.volume === volume)
    .map((name) => name.slice(-14, -8))
    .sort();

for (const [what, before, after] of [
  ['became empty', withFile(Buffer.from('precious')), tar(DIRECTORIES)],
  ['was initialized again', withFile(randomBytes(50_000)), withFile(randomBytes(5_000))],
] as const) {
  test(`the backups of a volume that ${what} are kept until that is accepted`, async (t) => {
    const the = await withVolume();
    t.teardown(the.lead({ getFromNode: the.getFromNode }));
    the.volume.archive = before;
    await the.run(2);
    t.deepEqual(backupShrunk(the.store.cluster()), {});
    the.volume.archive = after;
    await the.run(3);
    t.deepEqual(timesOf(the.files, 'data'), ['010000', '020000', '040000', '050000']);
    const { cause = '' } = backupShrunk(the.store.cluster());
    const name = /accept (\S+)"/.exec(cause)?.[1] ?? '';
    await t.throwsAsync(the.change({ accepted: ['other'] }), { message: /not reported/ });
    await the.change({ accepted: [name] });
    t.deepEqual(backupShrunk(the.store.cluster()), {});
    await the.run(1);
    t.deepEqual(timesOf(the.files, 'data'), ['050000', '060000']);
    t.deepEqual(backupShrunk(the.store.cluster()), {});
  });
}

test('a deposed leader cannot replace a backup, even if the store would allow it', async (t) => {
  const the = await withVolume();
  const { getFromNode, files, target } = the;
  let stalled = '';
  const putStream = (name: string, _parts: unknown, signal: AbortSignal) => {
    stalled = name;
    return new Promise<number>((_, reject) =>
      signal.addEventListener('abort', () => reject(signal.reason)),
    );
  };
  const depose = the.lead({ getFromNode, openStore: () => ({ ...target, putStream }) });
  await the.clock.advance(HOUR_MS);
  await the.until(() => stalled !== '');
  await depose();
  const [[stateName, state] = []] = files;
  t.teardown(the.lead({ getFromNode }));
  await the.until(() => the.store.cluster()?.backupStatus?.volumes?.stored === 1);
  t.is(files.get(stateName ?? ''), state, 'the new leader keeps what is stored');
  t.deepEqual([timesOf(files), timesOf(files, 'data')], [['010000'], ['010001']]);
  t.false(files.has(stalled), 'the last request of the deposed leader can still arrive');
});

test('requests within one second get different names, without permission to list', async (t) => {
  const the = await scheduledCluster();
  const list = () => Promise.reject(new Error('AccessDenied'));
  t.teardown(the.lead({ openStore: () => ({ ...the.target, list }) }));
  const request = async (requests: number, keepCount: number) => {
    await the.change({ requests, keepCount });
    await the.until(() => the.store.cluster()?.backupStatus?.requests === requests);
    return the.store.cluster()?.backupStatus?.error ?? '';
  };
  t.deepEqual([await request(1, 0), await request(2, 0)], ['', '']);
  t.regex(await request(3, 1), /older backups cannot be removed: AccessDenied/);
  t.deepEqual(timesOf(the.files), ['000000', '000001', '000002']);
});

test('backups continue, and the history survives, when the clock jumps and is corrected', async (t) => {
  const the = await scheduledCluster({ keepForMs: 24 * HOUR_MS });
  let offsetMs = 0;
  const clock = {
    now: () => the.clock.now() + offsetMs,
    monotonicMs: () => the.clock.monotonicMs(),
    after: the.clock.after.bind(the.clock),
  };
  t.teardown(the.lead({ clock }));
  await the.pass(5 * HOUR_MS);
  const history = new Map(the.files);
  offsetMs = 365 * 24 * HOUR_MS;
  await the.pass(HOUR_MS);
  offsetMs = 0;
  await the.pass(2 * HOUR_MS);
  t.is(history.size, 5);
  for (const [name, data] of history) t.is(the.files.get(name), data);
  t.regex(the.store.cluster()?.backupStatus?.name ?? '', /20260101T080000Z/);
});

test('the check for an empty archive ends for any input', async (t) => {
  const isEmpty = (data: Uint8Array) => {
    const check = new EmptyArchiveCheck();
    check.add(data);
    return check.isEmpty(uncompressedArchive);
  };
  for (const compress of [gzipSync, zstdCompressSync]) {
    t.true(await isEmpty(compress(tar(DIRECTORIES))));
    t.false(await isEmpty(compress(withFile(Buffer.alloc(0)))));
    t.false(await isEmpty(compress(withFile(Buffer.alloc(8 << 20)))));
    for (let seed = 0; seed < 50; seed++) {
      const dice = new Dice(seed);
      await t.notThrowsAsync(isEmpty(compress(damaged(dice, tar(DIRECTORIES)))));
      await t.notThrowsAsync(isEmpty(damaged(dice, compress(tar(DIRECTORIES)))));
    }
  }
});
