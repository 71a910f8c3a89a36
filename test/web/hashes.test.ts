import test from 'ava';
import { contentVersion } from '../../cli/stack/secrets/io/content-version.ts';
import { emptyDirectory } from '../../shared/shipped/archive.ts';
import { pack, unpack } from '../../shared/shipped/io/package.ts';
import { browserHashes } from '../../web/io/hashes.ts';

test("the dashboard gives secrets and data directories the CLI's versions", async (t) => {
  const hashes = browserHashes();
  const data = Buffer.from('pässword');
  t.is(
    await hashes.contentVersion('shop_key', '', data),
    await contentVersion('shop_key', '', data),
  );
  const entries = [emptyDirectory(''), emptyDirectory('logs')];
  const { version, value } = await hashes.pack(entries, 'shop ./data');
  t.is(version, (await pack(entries, 'shop ./data')).version);
  const unpacked = await unpack(value, () =>
    Promise.reject(new Error('an inline archive has no blob')),
  );
  t.deepEqual(
    unpacked.map(({ path }) => path),
    ['', 'logs'],
  );
});
