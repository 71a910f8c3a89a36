// The identity of a target, and targets that are full or refuse deletions.
import { Readable } from 'node:stream';
import test from 'ava';
import {
  type BackupStore,
  TargetFullError,
} from '../../../../manager/operations/backups/backup-store.ts';
import { checkIdentity } from '../../../../manager/operations/backups/identity.ts';
import { listBackups } from '../../../../manager/operations/backups/listing.ts';
import type { StoredSeries } from '../../../../manager/operations/backups/series.ts';
import { backupName } from '../../../../shared/backups/names.ts';
import { BackupSchedule, BackupStatus, Cluster } from '../../../../shared/gen/shoal/v1/objects.ts';
import { storeFixture } from '../../../support/store.ts';
import { HOUR_MS, memoryTarget, noImages, scheduledCluster } from './support.ts';

const at = (hour: number) => backupName('c', hour * HOUR_MS);
const marker = (hour: number) => at(hour).replace('.backup', '.target');

// biome-ignore format: one row for each case
const IDENTITIES: [string, Partial<BackupStatus>, files: string[], hour: number | 'new' | 'refused'][] = [
  ['a first backup', {}, [], 'new'],
  ['a changed target', { targetSinceMs: 0, name: at(1) }, [], 'new'],
  ['the backups of an earlier version', { name: at(3) }, [at(3), at(2)], 2],
  ['an unmounted target of an earlier version', { name: at(3) }, [], 'refused'],
  ['only the marker', { targetSinceMs: 2 * HOUR_MS }, [marker(2)], 2],
  ['only a backup', { targetSinceMs: 2 * HOUR_MS }, [at(5)], 2],
  ['nothing', { targetSinceMs: 2 * HOUR_MS }, [], 'refused'],
  ['the files of an earlier target', { targetSinceMs: 2 * HOUR_MS }, [marker(1), at(1)], 'refused'],
];

for (const [name, status, names, expected] of IDENTITIES) {
  test(`the identity of a target with ${name}`, (t) => {
    const series = {
      id: 'c',
      files: names.map((name) => ({ name, bytes: 1 })),
    } as unknown as StoredSeries;
    const check = (newTargetRequest?: number) =>
      checkIdentity(
        series,
        BackupSchedule.fromPartial({ newTargetRequest }),
        BackupStatus.fromPartial(status),
      );
    if (expected !== 'refused')
      return void t.is(check(), expected === 'new' ? undefined : expected * HOUR_MS);
    t.throws(check, { message: /"shoal backup now --new-target"/ });
    t.is(check(1), undefined);
  });
}

async function started(
  settings: Partial<BackupSchedule>,
  wrap: (store: BackupStore, files: Map<string, Buffer>) => Partial<BackupStore>,
) {
  const the = await scheduledCluster(settings);
  const stop = the.lead({
    openStore: () => ({ ...the.target, needsMarker: true, ...wrap(the.target, the.files) }),
  });
  const backups = () => [...the.files.keys()].filter((name) => name.endsWith('.backup'));
  return { ...the, stop, backups, status: () => the.store.cluster()?.backupStatus };
}

test('an emptied target receives nothing until one request accepts it', async (t) => {
  const { files, pass, change, backups, status, stop } = await started({}, () => ({}));
  await pass(2 * HOUR_MS);
  files.clear();
  await pass(2 * HOUR_MS);
  t.regex(status()?.error ?? '', /has none of the backups that were stored there/);
  t.is(files.size, 0);
  await change({ requests: 1, newTargetRequest: 1 });
  await pass(0);
  t.is(status()?.error, '');
  t.is(backups().length, 1);
  files.clear();
  await pass(HOUR_MS);
  t.is(files.size, 0, 'the request has accepted only one target');
  await stop();
});

for (const [room, keepCount, error] of [
  [3, 3, /^$/],
  [2, 1, /^$/],
  [1, 1, /The target is full/],
  [2, 5, /The target is full/],
] as const) {
  test(`a target with room for ${room} backups, with --keep ${keepCount}`, async (t) => {
    const { pass, backups, status, stop } = await started({ keepCount }, (store) => ({
      put: (name, ...rest) =>
        name.endsWith('.backup') && backups().length >= room
          ? Promise.reject(new TargetFullError('no space left'))
          : store.put(name, ...rest),
    }));
    await pass(6 * HOUR_MS);
    t.regex(status()?.error ?? '', error);
    t.is(backups().length, Math.min(room, keepCount));
    t.true(backups().includes(status()?.name ?? ''), 'the last good backup stays');
    await stop();
  });
}

for (const kind of ['scheduled', 'manual'] as const) {
  test(`a ${kind} backup that fills the target stores each file once, and keeps what retention keeps`, async (t) => {
    const { pass, change, target, files, lead, store } = await scheduledCluster({ keepCount: 3 });
    let isFull = false;
    const stop = lead({
      openStore: () => ({
        ...target,
        put: (name, ...rest) =>
          isFull && name === 'layer'
            ? Promise.reject(new TargetFullError('no space left'))
            : target.put(name, ...rest),
      }),
      async backUpImages(run, signal) {
        await run.files.put('layer', Readable.from([]), signal);
        return noImages(run, signal);
      },
    });
    const backups = () => [...files.keys()].filter((name) => name.endsWith('.backup'));
    await pass(4.5 * HOUR_MS);
    const before = backups();
    isFull = true;
    if (kind === 'manual') await change({ requests: 1 });
    await pass(kind === 'manual' ? 0 : HOUR_MS / 2);
    t.regex(store.cluster()?.backupStatus?.error ?? '', /The target is full/);
    t.deepEqual(backups().slice(0, -1), before.slice(1));
    await stop();
  });
}

test('a target that refuses deletions keeps receiving backups, and prune removes them later', async (t) => {
  let refuses = true;
  const { pass, change, backups, status, stop } = await started({ keepCount: 2 }, (store) => ({
    remove: async (...file) => (refuses ? 'locked' : store.remove(...file)),
  }));
  await pass(5 * HOUR_MS);
  t.like(status(), { error: '', unremoved: 3 });
  const all = backups();
  refuses = false;
  await change({ pruneRequests: 1 });
  await pass(0);
  t.deepEqual(backups(), all.slice(-2));
  t.deepEqual(status()?.prune, { requests: 1, removed: 3, error: '' });
  await stop();
});

test('another spelling of the target keeps its identity', async (t) => {
  const { files, pass, change, stop } = await started({}, () => ({}));
  await pass(HOUR_MS);
  files.clear();
  await change({ target: '//backups/./' });
  await pass(2 * HOUR_MS);
  t.is(files.size, 0);
  await stop();
});

test('the listing of an unmounted target fails, instead of being empty', async (t) => {
  const cluster = Cluster.fromPartial({
    id: 'c',
    spec: { name: 'default', backupSchedule: { target: '/backups' } },
    backupStatus: { targetSinceMs: 2 * HOUR_MS },
  });
  const { store } = await storeFixture({ cluster: [cluster] });
  const { files, target } = memoryTarget();
  const list = () =>
    listBackups({ store, openStore: () => target }, '', new AbortController().signal);
  await t.throwsAsync(list, { message: /check that it is mounted/ });
  files.set(marker(2), Buffer.from(''));
  t.deepEqual(await list(), []);
});
