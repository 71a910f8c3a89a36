// Checks when a backup pauses and resumes the containers of a volume, and that its temporary copy is always removed.
import fs from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import test, { type ExecutionContext } from 'ava';
import type { Call } from '../../../../agent/api/http/http.ts';
import { withKeepAlive } from '../../../../agent/api/volumes/keep-alive.ts';
import { nodeVolumeRoutes } from '../../../../agent/api/volumes/node-routes.ts';
import { BackupReceiver } from '../../../../agent/containers/volume/backup-receiver.ts';
import { NEXT_ARCHIVE } from '../../../../agent/containers/volume/io/volume-backups.ts';
import { backupFrames } from '../../../../shared/backups/wire.ts';
import {
  BACKUP_LEASE_MS,
  BACKUP_LEASE_PATH,
  nextFramedArchive,
  unframedArchive,
  VOLUME_BACKUP_PATH,
} from '../../../../shared/volumes/backup-stream.ts';
import { backupHost } from '../../../support/backup-host.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { until } from '../../../support/until.ts';

const never = new AbortController().signal;
const HOUR_MS = 3_600_000;
/** The table is larger than all buffers, so the file `z` is read only after the receiver has taken most of it. */
const TABLE = new SeededRandom(1).bytes(4 << 20);

async function hostWithTable(t: ExecutionContext, hasSpace: boolean) {
  const host = await backupHost(t);
  fs.writeFileSync(join(host.path, 'table'), TABLE);
  const write = (text: string) => fs.writeFileSync(join(host.path, 'z'), `<${text}>`);
  write('first');
  if (!hasSpace) host.space.freeBytes = TABLE.length;
  return { ...host, write };
}

const lastFileOf = (tar: Buffer) => /<(\w+)>/.exec(tar.subarray(-1536).toString())?.[1];

test('with space for a copy, the containers run again before the transfer starts', async (t) => {
  const { backUp, user, write, leftovers } = await hostWithTable(t, true);
  user.onPause = () => write('last');
  const { tar, warnings } = backUp(HOUR_MS);
  await tar.next();
  t.like(user, { status: 'running', pauses: 1 });
  write('later');
  t.is(lastFileOf(await buffer(tar)), 'last');
  t.deepEqual([warnings, await leftovers()], [[], []]);
});

for (const [what, space, reason] of [
  ['there is no space', { freeBytes: 0 }, /no space for a temporary copy/],
  [
    'the disk fills up during the copy',
    { freeBytes: 2 ** 61, keptBytes: 2 ** 60 },
    /failed: not enough/,
  ],
] as const) {
  test(`if ${what}, the containers are paused for the whole transfer`, async (t) => {
    const host = await hostWithTable(t, true);
    Object.assign(host.space, space);
    const { tar, warnings } = host.backUp(HOUR_MS);
    await tar.next();
    t.deepEqual([host.user.status, await host.leftovers()], ['paused', []]);
    t.is(lastFileOf(await buffer(tar)), 'first');
    t.is(host.user.status, 'running');
    t.regex(warnings.join(), reason);
  });
}

for (const hasSpace of [false, true]) {
  test(`a backup ${hasSpace ? 'with' : 'without'} space waits for the pause of another`, async (t) => {
    const { backUp, user, write, space } = await hostWithTable(t, false);
    const first = backUp(HOUR_MS).tar;
    await first.next();
    if (hasSpace) space.freeBytes = 2 ** 40;
    user.onPause = () => write('between');
    const second = backUp(HOUR_MS).tar;
    const started = second.next();
    t.is(lastFileOf(await buffer(first)), 'first');
    await started;
    t.like(user, { status: hasSpace ? 'running' : 'paused', pauses: 2 });
    t.is(lastFileOf(await buffer(second)), 'between');
    t.is(user.status, 'running');
  });

  for (const end of ['disconnects', 'is silent']) {
    test(`a receiver that ${end} leaves no pause and no copy, ${hasSpace ? 'with' : 'without'} space`, async (t) => {
      const { backUp, user, clock, leftovers } = await hostWithTable(t, hasSpace);
      const connection = new AbortController();
      const { tar } = backUp(HOUR_MS, connection.signal);
      await tar.next();
      t.is((await leftovers()).length, hasSpace ? 1 : 0);
      if (end === 'disconnects') connection.abort(new Error('the receiver has disconnected'));
      else await clock.advance(hasSpace ? 60_000 : 10_000);
      await until('the cleanup', async () => user.status === 'running' && !(await leftovers())[0]);
      await t.throwsAsync(buffer(tar), { message: /the receiver/ });
    });
  }

  test(`a backup ${hasSpace ? 'with' : 'without'} space fails if its source is not confirmed`, async (t) => {
    const { backUp, source, user, leftovers } = await hostWithTable(t, hasSpace);
    const confirm = () => Promise.reject(new Error('not mounted'));
    await t.throwsAsync(buffer(backUp(HOUR_MS, never, { ...source, confirm }).tar), {
      message: 'not mounted',
    });
    t.deepEqual([user.status, await leftovers()], ['running', []]);
  });
}

test('the pause limit applies to the final pass, and causes no second pause', async (t) => {
  const { backUp, user, clock, leftovers } = await hostWithTable(t, true);
  user.onPause = () => clock.advance(1_000);
  await t.throwsAsync(buffer(backUp(1_000).tar), { message: /--max-pause/ });
  t.like(user, { status: 'running', pauses: 1 });
  t.deepEqual(await leftovers(), []);
});

test('sweep() removes the copy of an earlier daemon, and keeps the one in use', async (t) => {
  const { backUp, directory, volumeBackups, leftovers } = await hostWithTable(t, true);
  const { tar } = backUp(HOUR_MS);
  await tar.next();
  const inUse = await leftovers();
  fs.mkdirSync(join(directory, '.backup-old/volume/_data'), { recursive: true });
  await volumeBackups.sweep();
  t.deepEqual(await leftovers(), inUse);
  t.is(lastFileOf(await buffer(tar)), 'first');
});

for (const isLost of [false, true]) {
  test(`a leader that stops reading ${isLost ? 'and renewing loses' : 'keeps'} the pause`, async (t) => {
    const host = await hostWithTable(t, false);
    // Compression reads ahead by several megabytes.
    for (const name of 'abc') fs.writeFileSync(join(host.path, name), TABLE);
    const routes = new Map(
      nodeVolumeRoutes({
        ...host,
        runtime: partialFake({}),
        volumeUsage: partialFake({}),
        hostContents: partialFake({}),
      }),
    );
    const query = new URLSearchParams({ name: 'data', maxPauseMs: `${HOUR_MS}`, lease: 'one' });
    const call = async (route: string) =>
      routes.get(route)?.(partialFake<Call>({ query, signal: never }));
    const reply = await call(`GET ${VOLUME_BACKUP_PATH}`);
    if (reply?.kind !== 'stream') return t.fail('the reply is not a stream');
    const warnings: string[] = [];
    const gzip = unframedArchive(reply.chunks as AsyncIterable<Uint8Array>, (text) =>
      warnings.push(text),
    );
    const { value: first } = await gzip.next();
    for (let step = 0; step < 4; step++) {
      await host.clock.advance(BACKUP_LEASE_MS / 2);
      await call(`POST ${BACKUP_LEASE_PATH}`);
    }
    t.is(host.user.status, 'paused');
    if (isLost) {
      await until('the containers to resume', async () => {
        await host.clock.advance(BACKUP_LEASE_MS / 10);
        return host.user.status === 'running';
      });
      await t.throwsAsync(buffer(gzip), { message: /did not respond for 10 s/ });
    } else {
      t.is(lastFileOf(gunzipSync(Buffer.concat([first, await buffer(gzip)]))), 'first');
      t.regex(warnings.join(), /paused for the whole transfer/);
    }
    await t.throwsAsync(call(`POST ${BACKUP_LEASE_PATH}`), { message: /no backup has this lease/ });
  });
}

/** Requests the volumes `data` and `log` together, and returns a function that reads the next archive. */
async function requestBoth(host: Awaited<ReturnType<typeof hostWithTable>>) {
  const routes = new Map(
    nodeVolumeRoutes({
      ...host,
      runtime: partialFake({}),
      volumeUsage: partialFake({}),
      hostContents: partialFake({}),
    }),
  );
  const query = new URLSearchParams(`name=data&name=log&maxPauseMs=${HOUR_MS}`);
  const reply = await routes.get(`GET ${VOLUME_BACKUP_PATH}`)?.(
    partialFake<Call>({ query, signal: never }),
  );
  if (reply?.kind !== 'stream') throw new Error('the reply is not a stream');
  const frames = backupFrames(reply.chunks as AsyncIterable<Uint8Array>);
  return async () => {
    const warnings: string[] = [];
    const gzip = await buffer(nextFramedArchive(frames, (text) => warnings.push(text)));
    return { last: lastFileOf(gunzipSync(gzip)), warnings: warnings.length };
  };
}

for (const hasSpace of [false, true]) {
  test(`two volumes are copied in one pause, ${hasSpace ? 'with' : 'without'} space`, async (t) => {
    const host = await hostWithTable(t, hasSpace);
    const { mountpoint } = await host.volumes.ensure('log');
    host.user.onPause = () => {
      host.write(`data${host.user.pauses}`);
      fs.writeFileSync(join(mountpoint, 'z'), `<log${host.user.pauses}>`);
    };
    const next = await requestBoth(host);
    const warnings = hasSpace ? 0 : 1;
    t.deepEqual(await next(), { last: 'data0', warnings });
    t.deepEqual(await next(), { last: 'log0', warnings });
    t.like(host.user, { status: 'running', pauses: 1 });
    t.deepEqual(await host.leftovers(), []);
  });
}

test('the first of two archives fails if a container is resumed while it is read', async (t) => {
  const host = await hostWithTable(t, false);
  const { volumeBackups, volumes, source, user, clock } = host;
  await volumes.ensure('log');
  const receiver = new BackupReceiver(clock, { pausedMs: HOUR_MS, copiedMs: HOUR_MS });
  const request = { maxPauseMs: HOUR_MS, receiver, warn: () => undefined, signal: never };
  const chunks = volumeBackups.read([source, await volumeBackups.localSource('log')], request);
  await chunks.next();
  user.status = 'running';
  await t.throwsAsync(
    Readable.from(chunks).some((chunk) => chunk === NEXT_ARCHIVE),
    { message: /started or resumed/ },
  );
});

test('no archive follows one that has failed', async (t) => {
  const next = await requestBoth(await hostWithTable(t, true));
  await t.throwsAsync(next(), { message: /log/ });
  await t.throwsAsync(next(), { message: /closed the connection/ });
});

test('withKeepAlive() yields empty chunks while its source is silent', async (t) => {
  const clock = new ManualClock();
  const source = new Readable({ read: () => undefined });
  const all = Array.fromAsync(
    withKeepAlive(clock, source[Symbol.asyncIterator]()),
    ({ length }) => length,
  );
  await clock.advance(70_000);
  source.push('data');
  source.push(null);
  t.deepEqual(await all, [0, 0, 4]);
  t.is(clock.timers, 0);
});
