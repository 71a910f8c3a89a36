import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { packageLocations, readPackage, sha256 } from '../../../cli/provision/io/package-files.ts';

const BYTES = Buffer.from('package');
const directory = await mkdtemp(join(tmpdir(), 'shoal-package-'));
const path = (name: string) => join(directory, name);
const SUMS = path('SHA256SUMS');

test.before(async () => {
  await writeFile(SUMS, `${sha256(BYTES)}  a_amd64.deb\r\n${sha256(BYTES)} *./b_amd64.deb\n`);
  await writeFile(path('a_amd64.deb'), BYTES);
  await writeFile(path('b_amd64.deb'), 'damaged');
});
test.after.always(() => rm(directory, { recursive: true }));

test('readPackage() verifies a file against the list next to it', async (t) => {
  t.deepEqual(await readPackage(path('a_amd64.deb')), BYTES);
  await t.throwsAsync(readPackage(path('b_amd64.deb')), { message: /has the checksum/ });
  await t.throwsAsync(readPackage(path('c_amd64.deb')), { message: /has no checksum/ });
  await t.throwsAsync(readPackage(path('other/a_amd64.deb')), {
    message: /^cannot verify a_amd64.deb, because .*SHA256SUMS does not exist/,
  });
});

test('readPackage() verifies a download, but not against a list from plain HTTP', async (t) => {
  const server = createServer(({ url }, response) =>
    url === '/a_amd64.deb' ? response.end(BYTES) : response.writeHead(404).end(),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close());
  const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  t.is(sha256(await readPackage(`${base}/a_amd64.deb`, SUMS)), sha256(BYTES));
  await t.throwsAsync(readPackage(`${base}/a_amd64.deb`), { message: /from an http:\/\/ URL/ });
  await t.throwsAsync(readPackage(`${base}/b_amd64.deb?key=secret`, SUMS), {
    message: `cannot download ${base}/b_amd64.deb: HTTP status 404`,
  });
});

test('packageLocations() requires one package for each architecture', (t) => {
  const both = ['x/shoal_1_amd64.deb', 'https://example.com/shoal_1_arm64.deb?a=b'];
  t.deepEqual([...packageLocations(both).keys()], ['amd64', 'arm64']);
  t.throws(() => packageLocations(['shoal.tgz']), { message: /ends with _amd64/ });
  t.throws(() => packageLocations(['a_amd64.deb', 'b_amd64.deb']), { message: /two amd64/ });
});
