import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { TargetFullError } from '../../../../manager/operations/backups/backup-store.ts';
import { DirectoryStore } from '../../../../manager/operations/backups/io/directory-store.ts';
import { backupName, volumeStem } from '../../../../shared/backups/names.ts';

const never = new AbortController().signal;
const NAME = backupName('c1', 5_000);

async function setUp(t: ExecutionContext) {
  const path = await mkdtemp(join(tmpdir(), 'shoal-directory-'));
  t.teardown(() => rm(path, { recursive: true }));
  return { path, store: new DirectoryStore(path) };
}

test('a backup that appears during a write is not replaced', async (t) => {
  const { path, store } = await setUp(t);
  async function* slow(): AsyncGenerator<Uint8Array> {
    yield Buffer.from('second');
    await writeFile(join(path, NAME), 'first');
  }
  await t.throwsAsync(store.putStream(NAME, slow(), never), { code: 'already-exists' });
  t.is(await readFile(join(path, NAME), 'utf8'), 'first');
  t.deepEqual(await store.list('shoal-'), [{ name: NAME, bytes: 5 }]);
});

test('a write removes only the temporary files of earlier attempts of its series', async (t) => {
  const { path, store } = await setUp(t);
  const kept = [backupName('c1', 6_000), backupName('c2', 4_000)].map((name) => `${name}.1.tmp`);
  for (const name of [...kept, `${backupName('c1', 4_000)}.1.tmp`, `${NAME}.1.tmp`])
    await writeFile(join(path, name), '');
  await store.put(NAME, ReadableStream.from([Buffer.from('state')]), never);
  t.deepEqual((await readdir(path)).sort(), [NAME, ...kept]);
});

test('a write removes the temporary file that its volume left on another node', async (t) => {
  const { path, store } = await setUp(t);
  const nameOn = (ID: string, atMs: number) =>
    backupName(volumeStem('c1', 'data', { ID, Hostname: ID }, 'key'), atMs);
  await writeFile(join(path, `${nameOn('former', 4_000)}.1.tmp`), '');
  await store.put(nameOn('h2', 5_000), ReadableStream.from([Buffer.from('rows')]), never);
  t.deepEqual(await readdir(path), [nameOn('h2', 5_000)]);
});

test('a stored file is private, reads back whole, and a failed source leaves nothing', async (t) => {
  const { path, store } = await setUp(t);
  const parts = [1, 2, 3].map((byte) => Buffer.alloc(700_001, byte));
  t.is(await store.put(NAME, ReadableStream.from(parts), never), 2_100_003);
  t.is((await stat(join(path, NAME))).mode & 0o777, 0o600);
  t.true((await buffer(await store.read(NAME, never))).equals(Buffer.concat(parts)));
  await store.remove(NAME);
  await t.throwsAsync(async () => buffer(await store.read(NAME, never)), {
    message: /No such file/,
  });
  async function* failing(): AsyncGenerator<Uint8Array> {
    yield* parts;
    throw new Error('the node is lost');
  }
  await t.throwsAsync(store.putStream(NAME, failing(), never), { message: 'the node is lost' });
  t.deepEqual(await readdir(path), []);
});

test('a missing directory is reported and not created', async (t) => {
  const store = new DirectoryStore(join((await setUp(t)).path, 'missing'));
  const expected = { code: 'unavailable', message: /missing: does not exist: create or mount it/ };
  await t.throwsAsync(store.put(NAME, ReadableStream.from([]), never), expected);
  await t.throwsAsync(store.list(''), expected);
});

test('a backup that would take the last free space fails, and leaves nothing', async (t) => {
  const { path } = await setUp(t);
  const MIB = 1024 ** 2;
  const store = new DirectoryStore(path, async () => {
    const usedBytes = (await store.list('')).reduce((sum, { bytes = 0 }) => sum + bytes, 0);
    return { totalBytes: 100 * MIB, freeBytes: 20 * MIB - usedBytes, settings: {} };
  });
  const parts = (count: number) => ReadableStream.from(Array(count).fill(Buffer.alloc(MIB)));
  await t.throwsAsync(store.putStream(NAME, parts(5), never), {
    instanceOf: TargetFullError,
    message: /^directory \S+: not enough disk space for the backup: 16 MiB must stay free/,
  });
  t.deepEqual(await readdir(path), []);
  t.is(await store.putStream(NAME, parts(3), never), 3 * MIB);
});
