import { readFile } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
import test from 'ava';
import {
  runBackupVerification,
  type VerificationDeps,
} from '../../../../manager/operations/backups/verification.ts';
import { backupUnreadable } from '../../../../manager/problems/cluster.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { damaged } from '../../../../shared/backups/format.ts';
import { sealBackup } from '../../../../shared/backups/io/sealed-backup.ts';
import { verifyBackup } from '../../../../shared/backups/io/verify-backup.ts';
import { verifyImages } from '../../../../shared/backups/io/verify-images.ts';
import { backupName } from '../../../../shared/backups/names.ts';
import { silentLog } from '../../../../shared/log.ts';
import { tar } from '../../../fuzz/tar.ts';
import { useCheapBackupKeys } from '../../../support/cheap-backup-keys.ts';
import { secretFixture } from '../../../support/objects.ts';
import { Fixture } from '../../../support/released/fixture.ts';
import { HOUR_MS, scheduledCluster } from './support.ts';

useCheapBackupKeys();

const NAMED = { name: '', clusterId: 'c1', volume: 'data', node: '', atMs: 0 };

async function volumeBackup(archive: Buffer): Promise<Buffer> {
  const header = {
    clusterId: 'c1',
    createdAt: '',
    index: 0,
    objects: 0,
    volume: { name: 'data', consistency: 'live' },
  };
  const parts = await Array.fromAsync(
    sealBackup('pass', Readable.from([Buffer.from('{}'), archive]), header),
  );
  return Buffer.concat(parts.map(({ bytes }) => bytes));
}

test('verification rejects a damaged, renamed or undecryptable backup of a volume', async (t) => {
  const archive = gzipSync(tar([{ name: 'data/', type: '5' }]));
  const good = await volumeBackup(archive);
  const verify = (file: Buffer, named = NAMED, passphrase = 'pass') =>
    verifyBackup(named, Readable.from([file]), passphrase);
  await verify(good);
  await t.throwsAsync(verify(good.subarray(0, -1)), { message: /truncated/ });
  await t.throwsAsync(verify(good, NAMED, 'other'), { message: /passphrase is wrong/ });
  await t.throwsAsync(verify(good, { ...NAMED, volume: 'other' }), { message: /renamed/ });
  await t.throwsAsync(verify(await volumeBackup(archive.subarray(0, -9))), {
    message: /cannot be decompressed/,
  });
  await t.throwsAsync(verify(await volumeBackup(gzipSync(Buffer.alloc(1 << 20, 'x')))), {
    message: /entry 1 of the archive has a wrong checksum/,
  });
});

test('a backup from commit faa161a passes the verification', async (t) => {
  const file = await readFile(new Fixture(t, 'faa161a').path('cluster.backup'));
  const clusterId = /"clusterId":"(\w+)"/.exec(file.toString('latin1'))?.[1] ?? '';
  await t.notThrowsAsync(
    verifyBackup({ ...NAMED, clusterId, volume: '' }, Readable.from([file]), 'correct horse'),
  );
});

test('the leader verifies the newest backup on a schedule, and alerts until a check passes', async (t) => {
  const the = await scheduledCluster({ schedule: '0 1,4 * * *', verifySchedule: '30 * * * *' });
  const { store, clock, files } = the;
  await t.throwsAsync(the.change({ verifySchedule: 'often' }), { message: /not a valid schedule/ });
  const stop = new AbortController();
  const deps = {
    ...the,
    log: silentLog,
    openStore: () => the.target,
    verify: verifyBackup,
    verifyImages,
  };
  const ended = runBackupVerification(deps, stop.signal);
  t.teardown(the.lead({ seal: sealBackup }));
  const status = () => store.cluster()?.backupStatus;
  const check = async (afterMs: number) => {
    await clock.advance(afterMs);
    await the.until(() => status()?.verification?.doneUntilMs === clock.now());
    return backupUnreadable(store.cluster()).cause ?? `${status()?.verification?.passed} passed`;
  };
  const backUp = async () => {
    await clock.advance(HOUR_MS / 2);
    await the.until(() => status()?.doneUntilMs === clock.now());
  };
  t.is(await check(HOUR_MS / 2), '0 passed');
  await backUp();
  t.is(await check(HOUR_MS / 2), '1 passed');
  for (const data of files.values()) data.fill(0, data.length - 100, data.length - 50);
  t.regex(await check(HOUR_MS), /T010000Z\.backup: the backup is damaged/);
  files.clear();
  t.regex(await check(HOUR_MS), /no backup of the cluster's state/);
  await the.change({ newTargetRequest: 1 });
  await backUp();
  await the.until(() => backupUnreadable(store.cluster()).cause === undefined);
  t.is(await check(HOUR_MS / 2), '1 passed');
  await the.change({ verifySchedule: '' });
  t.is(status()?.verification, undefined);
  stop.abort();
  await ended;
});

test('retention keeps the last good backups while the newer ones are damaged', async (t) => {
  const the = await scheduledCluster({ keepCount: 2, verifySchedule: '30 * * * *' });
  const { store, clock, files } = the;
  const stop = new AbortController();
  const verify: VerificationDeps['verify'] = async ({ name }) => {
    if (/T0[23]0000Z/.test(name)) throw damaged('the checksum does not match');
    if (/T040000Z/.test(name)) throw new Error('the store is unreachable');
  };
  const deps = { ...the, log: silentLog, openStore: () => the.target, verify, verifyImages };
  const ended = runBackupVerification(deps, stop.signal);
  t.teardown(the.lead({}));
  const status = () => store.cluster()?.backupStatus;
  const hoursOf = (names: Iterable<string>) => [...names].map((name) => name.at(-13)).join('');
  const seen: string[] = [];
  await clock.advance(HOUR_MS / 2);
  for (let hour = 1; hour <= 5; hour++) {
    await clock.advance(HOUR_MS / 2);
    await the.until(() => status()?.doneUntilMs === clock.now());
    await clock.advance(HOUR_MS / 2);
    await the.until(() => status()?.verification?.doneUntilMs === clock.now());
    seen.push(`${hoursOf(files.keys())}/${hoursOf(status()?.verification?.damaged ?? [])}`);
  }
  t.deepEqual(seen, ['1/', '12/2', '123/23', '134/3', '45/']);
  stop.abort();
  await ended;
});

test('future dates of backups and of the passphrase do not keep the latest backup from being verified', async (t) => {
  const the = await scheduledCluster({ verifySchedule: '30 * * * *' });
  const { store, clock, files } = the;
  const secret = secretFixture({ spec: { name: 'later', data: Buffer.from('passphrase') } });
  clock.step(7 * HOUR_MS);
  await the.writer.write([createAction('secret', secret)]);
  clock.step(-7 * HOUR_MS);
  await the.change({ passphraseSecret: 'later' });
  const nameAt = (hours: number) =>
    backupName(store.cluster()?.id ?? '', clock.now() + hours * HOUR_MS);
  const [latest, future] = [nameAt(0), nameAt(9)];
  for (const name of [nameAt(-1), latest, nameAt(8), future]) files.set(name, Buffer.alloc(1));
  const verified: string[] = [];
  const verify: VerificationDeps['verify'] = async ({ name }) => void verified.push(name);
  const stop = new AbortController();
  const deps = { ...the, log: silentLog, openStore: () => the.target, verify, verifyImages };
  const ended = runBackupVerification(deps, stop.signal);
  await clock.advance(HOUR_MS / 2);
  await the.until(() => store.cluster()?.backupStatus?.verification?.doneUntilMs === clock.now());
  t.deepEqual(verified, [latest, future]);
  stop.abort();
  await ended;
});
