// Uses real loop devices. Requires root.
import { mkdtemp, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { FileStore } from '../../../../../../agent/cluster/volumes/replicated/io/file-store.ts';
import { tool } from '../../../../../../agent/cluster/volumes/replicated/io/tool.ts';
import { MIB } from '../../../../../../agent/cluster/volumes/replicated/names.ts';

test('a copy in files is created once, grows, stays allocated, and is removed alone', async (t) => {
  const parent = await mkdtemp(join(tmpdir(), 'drbd-'));
  const store = new FileStore(parent, 'v');
  t.teardown(async () => {
    await store.remove();
    await rm(parent, { recursive: true });
  });
  await writeFile(join(parent, 'other'), '');
  await store.allocate(4 * MIB);
  t.is(await store.size(), 0);
  await store.allocate(4 * MIB);
  await store.commit(4 * MIB);
  await t.throwsAsync(store.allocate(4 * MIB), { message: /already exists/ });
  t.true((await stat(join(parent, 'shoal-v/data'))).blocks * 512 >= 4 * MIB);
  const devices = await store.open();
  t.deepEqual(await store.open(), devices);
  await store.extend(4 * MIB, 8 * MIB);
  t.is(await store.size(), 8 * MIB);
  t.is(Number(await tool('blockdev', ['--getsize64', devices.data])), 8 * MIB);
  const allocatedBytes = async () => (await stat(join(parent, 'shoal-v/data'))).blocks * 512;
  await tool('blkdiscard', ['--force', devices.data]);
  t.true((await allocatedBytes()) < MIB);
  await store.reallocate();
  t.true((await allocatedBytes()) >= 8 * MIB);
  await store.close();
  t.is(await tool('losetup', ['--associated', join(parent, 'shoal-v/data')]), '');
  t.is(await store.size(), 8 * MIB);
  await store.open();
  await store.remove();
  t.deepEqual(await readdir(parent), ['other']);
});

test('a missing directory is an error, and not a missing copy', async (t) => {
  await t.throwsAsync(new FileStore('/nonexistent', 'v').size(), { code: 'ENOENT' });
});

test('a failed tool does not reveal the secret', async (t) => {
  const secret = '0123456789abcdef';
  const error = await t.throwsAsync(
    tool('sh', ['-c', `echo bad ${secret} >&2; exit 1`], { secret }),
  );
  t.regex(error.message, /^sh failed: bad /);
  t.false(error.message.includes(secret));
});
