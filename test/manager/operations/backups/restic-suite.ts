// Tests restic targets with the restic of one Debian release. Requires root, because a lost leader has its own host name.
import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { chmod, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { gunzipSync, gzipSync } from 'node:zlib';
import test, { type ExecutionContext } from 'ava';
import { openSource } from '../../../../cli/backup/io/backup-source.ts';
import { restoreVolumeBackup } from '../../../../cli/backup/io/restore.ts';
import {
  type BackupStore,
  TargetFullError,
} from '../../../../manager/operations/backups/backup-store.ts';
import { backupStoreOpener } from '../../../../manager/operations/backups/io/open-store.ts';
import { ResticStore } from '../../../../manager/operations/backups/io/restic-store.ts';
import { runBackupVerification } from '../../../../manager/operations/backups/verification.ts';
import { backupTarget } from '../../../../shared/backups/backup-target.ts';
import { BackupFileError } from '../../../../shared/backups/format.ts';
import { ResticRepository } from '../../../../shared/backups/io/restic-repository.ts';
import { sealBackup } from '../../../../shared/backups/io/sealed-backup.ts';
import { verifyBackup } from '../../../../shared/backups/io/verify-backup.ts';
import { verifyImages } from '../../../../shared/backups/io/verify-images.ts';
import { parseBackupName } from '../../../../shared/backups/names.ts';
import { resticLocation } from '../../../../shared/backups/restic-location.ts';
import { BackupSchedule, NodeRole, NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { framedArchive, VOLUME_BACKUP_PATH } from '../../../../shared/volumes/backup-stream.ts';
import type { NodeGet } from '../../../../shared/volumes/node-report.ts';
import { tar } from '../../../fuzz/tar.ts';
import { nodeFixture, secretFixture } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { freePort } from '../../../support/ports.ts';
import {
  createRepository,
  RESTIC_PASSPHRASE,
  type ResticRelease,
  resticDirectory,
  withRestic,
} from '../../../support/restic.ts';
import { storeFixture } from '../../../support/store.ts';
import { until } from '../../../support/until.ts';
import { HOUR_MS, scheduledCluster } from './support.ts';

const run = promisify(execFile);
const never = new AbortController().signal;
const streamOf = (data: string | Buffer) => Readable.from([Buffer.from(data)]);
const namesIn = async (files: BackupStore) => (await files.list('', never)).map(({ name }) => name);
const archiveOf = (data: Buffer) =>
  tar([
    { name: 'data/', type: '5' },
    { name: 'data/f', type: '0', data },
  ]);

async function setUp(t: ExecutionContext) {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-restic-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const path = join(directory, 'repository');
  await createRepository(path);
  /** Opens the store of one run. */
  const open = async (repository = path, secrets: { key?: string; credentials?: string } = {}) => {
    const secret = Object.entries({ key: RESTIC_PASSPHRASE, ...secrets }).map(([name, data]) =>
      secretFixture({ spec: { name, data: Buffer.from(data) } }),
    );
    const schedule = BackupSchedule.fromPartial({
      target: `restic:${repository}`,
      passphraseSecret: 'key',
      credentialsSecret: secrets.credentials ? 'credentials' : '',
    });
    const { store } = await storeFixture({ secret });
    return backupStoreOpener(store, systemClock, directory)(backupTarget(schedule), schedule);
  };
  const source = () =>
    openSource({
      ...BackupSchedule.fromPartial({ target: `restic:${path}` }),
      credentialsFile: undefined,
      caFile: undefined,
      passphrase: async () => RESTIC_PASSPHRASE,
    });
  const locks = async () =>
    (await readdir(join(path, 'locks'))).filter((name) => /^\w{64}$/.test(name));
  return { directory, path, open, source, locks };
}

/** Runs a command with the host name `host`, or with that of this machine. */
function startOn(t: ExecutionContext, host: string | undefined, command: string[], env = {}) {
  const [program = '', ...args] =
    host === undefined
      ? command
      : ['unshare', '--uts', 'sh', '-c', 'hostname "$0" && exec "$@"', host, ...command];
  const child = spawn(program, args, { env: { ...process.env, ...env } });
  const exited = once(child, 'exit');
  const kill = async () => {
    child.kill('SIGKILL');
    await exited;
  };
  t.teardown(kill);
  return { child, kill };
}

/** Returns the command lines of the processes whose environment has a string. */
async function commandsWith(variable: string): Promise<string[]> {
  const read = (pid: string, file: string) =>
    readFile(`/proc/${pid}/${file}`, 'latin1').catch(() => '');
  const commands: string[] = [];
  for (const pid of (await readdir('/proc')).filter((name) => /^\d+$/.test(name)))
    if ((await read(pid, 'environ')).includes(variable)) commands.push(await read(pid, 'cmdline'));
  return commands;
}

async function packsOf(path: string): Promise<string[]> {
  const names = await readdir(join(path, 'data'), { recursive: true });
  return names.filter((name) => name.includes('/')).map((name) => join(path, 'data', name));
}

async function damage(file: string): Promise<void> {
  await chmod(file, 0o600);
  await writeFile(file, (await readFile(file)).fill(0, 20, 40));
}

export function resticSuite(release: ResticRelease): void {
  process.env.PATH = `${resticDirectory(release)}:${process.env.PATH}`;
  process.env.RESTIC_CACHE_DIR = join(tmpdir(), `shoal-restic-cache-${process.pid}`);
  test.after.always(() => rm(process.env.RESTIC_CACHE_DIR ?? '', { recursive: true, force: true }));

  test.serial(
    'a backup that would take the last free space fails, and leaves no data',
    async (t) => {
      const { open, path, locks } = await setUp(t);
      const packs = async () => {
        const names = await readdir(join(path, 'data'), { recursive: true });
        return names.filter((name) => name.includes('/')).sort();
      };
      await (await open()).put('shoal-a', streamOf('a'), never);
      const before = await packs();
      await writeFile(join(path, 'data', `${before[0]}-tmp-1`), 'an interrupted write');
      // The disk is full as soon as restic has written a pack file.
      const measure = async () => {
        const freeBytes = (await packs()).length > before.length + 1 ? 0 : 2 ** 40;
        return { totalBytes: 2 ** 40, freeBytes, settings: {} };
      };
      const location = resticLocation(`restic:${path}`);
      const access = { env: { RESTIC_REPOSITORY: path, RESTIC_PASSWORD: RESTIC_PASSPHRASE } };
      const repository = new ResticRepository(
        { ...access, options: () => [], secrets: [] },
        process.env,
      );
      async function* large() {
        for (let count = 0; count < 400; count++) yield randomBytes(1 << 20);
      }
      await t.throwsAsync(
        new ResticStore(repository, location, measure).put('shoal-b', large(), never),
        {
          instanceOf: TargetFullError,
          message: /must stay free to avoid disk pressure$/,
        },
      );
      t.deepEqual([await packs(), await locks()], [before, []]);
      t.deepEqual(await namesIn(await open()), ['shoal-a']);
    },
  );

  test.serial('a leader without restic reports how to install it', async (t) => {
    const { open, directory } = await setUp(t);
    const { PATH } = process.env;
    process.env.PATH = directory;
    const files = await open().finally(() => Object.assign(process.env, { PATH }));
    await t.throwsAsync(files.put('shoal-a', streamOf('a'), never), {
      message: /^restic is not installed on \S+: .*apt-get install restic/,
    });
  });

  test('scheduled backups are deduplicated, expire, pass verification and can be extracted', async (t) => {
    const { directory, path, source } = await setUp(t);
    await withRestic(release, path, 'echo own | restic backup --stdin --tag own');
    const node = nodeFixture({
      spec: { role: NodeRole.MANAGER },
      description: { hostname: 'h1', features: [...FEATURES] },
      status: { state: NodeState.READY },
    });
    const volumes = { selected: ['data'] };
    const settings = {
      target: `restic:${path}`,
      keepCount: 1,
      verifySchedule: '30 2 * * *',
      volumes,
    };
    const the = await scheduledCluster(
      BackupSchedule.fromPartial({ schedule: '@hourly', passphraseSecret: 'key', ...settings }),
      { node: [node] },
    );
    // restic's chunks have at most 8 MiB, so the first one is the same in both backups.
    const data = randomBytes(9 << 20);
    const getFromNode: NodeGet = async (_node, target) => ({
      status: 200,
      chunks: target.startsWith(VOLUME_BACKUP_PATH)
        ? Readable.from(framedArchive(streamOf(gzipSync(archiveOf(data), { level: 0 }))))
        : streamOf(JSON.stringify({ Own: [{ Name: 'data', Labels: { größe: 'a,b' } }] })),
    });
    const openStore = backupStoreOpener(the.store, systemClock, directory);
    const stopLeader = the.lead({ openStore, getFromNode, seal: sealBackup });
    t.teardown(stopLeader);
    const status = () => the.store.cluster()?.backupStatus;
    const chunksAfterBackup = async () => {
      await the.clock.advance(HOUR_MS);
      await until(
        'the backup',
        async () => status()?.doneUntilMs === the.clock.now() || Boolean(status()?.error),
      );
      t.like(status(), { error: '', shrunk: [], volumes: { stored: 1 } });
      return (await withRestic(release, path, 'restic list blobs | grep ^data')).split('\n');
    };
    const before = await chunksAfterBackup();
    data.fill(1, data.length - 100);
    const after = await chunksAfterBackup();
    t.true(
      after.filter((chunk) => before.includes(chunk)).length > 1,
      'the unchanged data is shared',
    );
    await withRestic(
      release,
      path,
      'restic check --read-data; restic dump --tag own latest /stdin',
    );

    const stored = await source();
    const backups = (await stored.files())
      .toSorted((a, b) => (a.bytes ?? 0) - (b.bytes ?? 0))
      .map(({ name, bytes = 0 }) => ({
        ...parseBackupName(name),
        name,
        bytes,
      }));
    t.deepEqual(
      backups.map(({ volume, atMs }) => [volume, atMs]),
      [
        ['', the.clock.now()],
        ['data', the.clock.now()],
      ],
    );
    const { name = '', bytes = 0 } = backups[1] ?? {};
    t.true(bytes > data.length, 'the size is that of the data');
    const file = join(directory, 'data.tar.gz');
    const from = { source: stored, name, volume: 'data', passphrase: '' };
    t.regex(
      await restoreVolumeBackup(partialFake({}), from, { file }, () => undefined),
      /point-in-time/,
    );
    t.true(gunzipSync(await readFile(file)).equals(archiveOf(data)));

    const guide = await readFile(
      new URL('../../../../docs/guides/restic.md', import.meta.url),
      'utf8',
    );
    const extract = /^restic dump .*/m.exec(guide)?.[0].replaceAll('shop_pgdata', 'data');
    t.is(
      await withRestic(release, path, `cd ${directory}; mkdir out; cd out; ${extract} 2>&1; ls`),
      'data',
    );
    t.true((await readFile(join(directory, 'out/data/f'))).equals(data));

    const stop = new AbortController();
    const deps = { ...the, log: silentLog, openStore, verify: verifyBackup, verifyImages };
    const verifying = runBackupVerification(deps, stop.signal);
    await the.clock.advance(HOUR_MS / 2);
    await until('the verification', async () => Boolean(status()?.verification?.checkedAtMs));
    stop.abort();
    await verifying;
    t.like(status()?.verification, { passed: 2, errors: [] });
  });

  test('a store creates a repository, but no directory, and rejects another passphrase', async (t) => {
    const { open, directory } = await setUp(t);
    const path = join(directory, 'new');
    await t.throwsAsync((await open(path)).put('shoal-a', streamOf('a'), never), {
      message: /create or mount it/,
    });
    await mkdir(path);
    const files = await open(path);
    t.deepEqual([await namesIn(files), await readdir(path)], [[], []]);
    t.is(await files.put('shoal-a', streamOf('first'), never), 5);
    await t.throwsAsync(files.put('shoal-a', streamOf('b'), never), { code: 'already-exists' });
    await t.throwsAsync((await open(path, { key: 'other' })).put('shoal-b', streamOf('b'), never), {
      message: /wrong password.*restic key add/,
    });
  });

  test('a failed or cancelled backup leaves no snapshot and no lock', async (t) => {
    const { open, locks } = await setUp(t);
    const cancel = new AbortController();
    async function* interrupted(interrupt: () => void): AsyncGenerator<Uint8Array> {
      yield randomBytes(2 << 20);
      interrupt();
      yield Buffer.from('more');
    }
    const fail = () => {
      throw new Error('the node is gone');
    };
    const files = await open();
    await Promise.all([
      t.throwsAsync(files.put('shoal-a', interrupted(fail), never), {
        message: 'the node is gone',
      }),
      t.throwsAsync(
        files.put(
          'shoal-b',
          interrupted(() => cancel.abort(new Error('deposed'))),
          cancel.signal,
        ),
        { message: 'deposed' },
      ),
    ]);
    t.deepEqual(await namesIn(await open()), []);
    // On a busy machine, restic can be killed before it has removed its lock. The next run then removes it.
    await (await open()).put('shoal-c', streamOf('c'), never);
    t.deepEqual(await locks(), []);
  });

  for (const host of [undefined, 'lost']) {
    test(`a leader on ${host ? 'another' : 'this'} host that dies during a backup leaves no snapshot, and backups continue`, async (t) => {
      const { open, path, locks } = await setUp(t);
      const leader = startOn(t, host, [
        process.execPath,
        join(import.meta.dirname, 'restic-writer.ts'),
        path,
      ]);
      await once(leader.child.stdout, 'data');
      const isRunning = async () => (await commandsWith(`RESTIC_REPOSITORY=${path}`)).length > 0;
      t.true(await isRunning());
      await leader.kill();
      await until('restic to exit', async () => !(await isRunning()));
      t.is((await locks()).length, 1);

      const files = await open();
      await files.put('shoal-a', streamOf('a'), never);
      await files.remove('shoal-a', never);
      t.deepEqual(await namesIn(files), []);
      if (host) t.is(await files.finish?.(never), 'locked');
      // restic takes a process for alive until the init process has reaped it.
      else await until('the removal', async () => (await files.finish?.(never)) === 'removed');
      t.deepEqual(
        [await namesIn(await open()), (await locks()).length],
        host ? [['shoal-a'], 1] : [[], 0],
      );
    });

    test(`a leader on ${host ? 'another' : 'this'} host that dies with the exclusive lock does not prevent a restore`, async (t) => {
      const { open, path, source, locks } = await setUp(t);
      await (await open()).put('shoal-a', streamOf('first'), never);
      // Like a prune, this command has the exclusive lock. It keeps it while it waits for the new password.
      const env = { RESTIC_REPOSITORY: path, RESTIC_PASSWORD: RESTIC_PASSPHRASE };
      const leader = startOn(t, host, ['restic', 'key', 'passwd'], env);
      await until('the lock', async () => (await locks()).length > 0);
      const put = async () => (await open()).put('shoal-b', streamOf('second'), never);
      const locked = {
        message: /already locked exclusively by PID \d+ on .*expires within 30 minutes$/,
      };
      if (!host) await t.throwsAsync(put(), locked, 'the lock of a running process is kept');
      await leader.kill();
      t.is(await text(await (await source()).read('shoal-a')), 'first');
      if (host) await t.throwsAsync(put(), locked);
      else t.is(await put(), 6);
    });
  }

  test('damage is detected in spite of the cache, and stops retention but not backups', async (t) => {
    const { open, path } = await setUp(t);
    await (await open()).put('shoal-a', streamOf(randomBytes(1_000)), never);
    const files = await open();
    t.deepEqual(await files.list('', never), [{ name: 'shoal-a', bytes: 1_000 }]);
    const read = async () => buffer(await files.read('shoal-a', never));
    const [snapshot = ''] = await readdir(join(path, 'snapshots'));
    for (const pack of await packsOf(path)) await damage(pack);
    await t.throwsAsync(read(), { instanceOf: BackupFileError, message: /damaged/ });

    await writeFile(
      join(
        path,
        'snapshots',
        snapshot.replace(/./, (digit) => (digit === '0' ? '1' : '0')),
      ),
      randomBytes(200),
    );
    const next = await open();
    await t.throwsAsync(namesIn(next), { message: /load snapshot.*restic check/ });
    t.is(await next.put('shoal-b', streamOf('b'), never), 1);
  });

  test('SFTP uses the key and the host key of the secret, which are in no argument and no file', async (t) => {
    const { open, directory } = await setUp(t);
    const keyOf = async (name: string) => {
      await run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(directory, name)]);
      return await Promise.all(
        ['', '.pub'].map((end) => readFile(join(directory, name + end), 'utf8')),
      );
    };
    const [[key = '', otherKey], [, hostKey]] = await Promise.all([keyOf('client'), keyOf('host')]);
    await rm(join(directory, 'client'));
    const port = await freePort();
    const keys = [
      '--key',
      join(directory, 'host'),
      '--authorized-keys',
      join(directory, 'client.pub'),
    ];
    await serve(t, ['sftp', directory, '--addr', `127.0.0.1:${port}`, ...keys]);
    const repository = `sftp://backup@127.0.0.1:${port}//repository`;
    const withHostKey = (known = '') =>
      open(repository, {
        credentials: `${key}[127.0.0.1]:${port} ${known}`.replaceAll('\n', '\r\n'),
      });
    let commands: string[] = [];
    async function* input(): AsyncGenerator<Uint8Array> {
      yield Buffer.alloc(2 << 20);
      commands = await commandsWith(`RESTIC_REPOSITORY=${repository}`);
    }
    const files = await withHostKey(hostKey);
    await files.put('shoal-a', input(), never);
    t.is((await buffer(await files.read('shoal-a', never))).length, 2 << 20);
    t.deepEqual(commands.map((command) => command.split('\0')[0]).sort(), ['restic']);
    const secrets = [RESTIC_PASSPHRASE, key.split('\n')[4] ?? ''];
    t.false(secrets.some((secret) => commands.join().includes(secret)));
    await t.throwsAsync(run('grep', ['-rF', secrets.join('\n'), directory]), { code: 1 });
    await t.throwsAsync(namesIn(await withHostKey(otherKey)), {
      message: /HOST IDENTIFICATION HAS CHANGED|Host key verification failed/,
    });
  });

  test('an append-only server keeps its snapshots and their data, and receives more', async (t) => {
    const { open, directory, path } = await setUp(t);
    const address = `127.0.0.1:${await freePort()}`;
    await serve(t, ['restic', directory, '--addr', address, '--append-only']);
    const repository = `rest:http://${address}/repository`;
    const files = await open(repository);
    await files.put('shoal-a', streamOf('a'), never);
    await files.remove('shoal-a', never);
    t.is(await files.finish?.(never), 'locked');
    await (await open(repository)).put('shoal-b', streamOf('b'), never);
    t.deepEqual((await namesIn(await open())).sort(), ['shoal-a', 'shoal-b']);
    await t.notThrowsAsync(withRestic(release, path, 'restic check --read-data'));
  });

  test('a REST server receives the password of the secret, which is in no error', async (t) => {
    const { open, directory } = await setUp(t);
    const [address, password] = [`127.0.0.1:${await freePort()}`, "p@ss/w:rd$&'"];
    await serve(t, ['restic', directory, '--addr', address, '--user', 'shoal', '--pass', password]);
    const repository = `rest:http://${address}/repository`;
    await (await open(repository, { credentials: `shoal:${password}\n` })).put(
      'shoal-a',
      streamOf('a'),
      never,
    );
    t.deepEqual(await namesIn(await open()), ['shoal-a']);
    const denied = await open(repository, { credentials: `other:${password}` });
    const { message } = await t.throwsAsync(namesIn(denied), { message: /401/ });
    t.notRegex(message, /p(@|%40)ss/);
  });
}

/** Starts a server of rclone, and waits until it listens. */
async function serve(t: ExecutionContext, args: readonly string[]): Promise<void> {
  const { child } = startOn(t, undefined, ['rclone', 'serve', ...args, '--config', '/dev/null']);
  let log = '';
  child.stderr.on('data', (chunk) => {
    log += chunk;
  });
  await until('rclone to listen', async () => /listening on|Serving restic/.test(log));
}
