import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { globSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { download } from '../../../cli/provision/io/download.ts';
import { sha256 } from '../../../cli/provision/io/package-files.ts';
import { preparePackages } from '../../../cli/provision/io/packages.ts';
import { releasedPackage } from '../../../cli/provision/io/release.ts';
import type { Server } from '../../../cli/provision/io/server.ts';
import type { Release } from '../../../cli/provision/release.ts';

type Respond = (response: ServerResponse) => void;

const NAME = 'shoal_1.2.3_amd64.deb';
const BYTES = Buffer.from('package');
const OTHER = Buffer.from('PACKAGE');
const PACKAGES = { amd64: { name: NAME, sha256: sha256(BYTES), sizeBytes: BYTES.length } };
const HOST = { host: 'h1', architecture: 'amd64' };

/** Serves a release through a redirect, and gives the client an empty cache. */
async function publish(t: ExecutionContext, respond: Respond = (response) => response.end(BYTES)) {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-release-'));
  process.env.XDG_CACHE_HOME = directory;
  const requests: string[] = [];
  const http = createServer(({ url = '' }, response) => {
    if (url === '/asset') return respond(response);
    requests.push(url);
    response.writeHead(302, { location: '/asset' }).end();
  });
  await once(http.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => http.close().closeAllConnections());
  t.teardown(() => rm(directory, { recursive: true }));
  const url = `http://127.0.0.1:${(http.address() as AddressInfo).port}/v1.2.3/`;
  const release: Release = { version: '1.2.3', url, packages: PACKAGES };
  const cached = () => globSync(join(directory, 'shoal/packages/*/*'));
  return { release, directory, requests, cached };
}

/** The server has no shell, so any attempt to change it or to build on it throws. */
async function packageOf(release: Release, architecture = 'amd64', file = '', checksums?: string) {
  const server = { target: { host: 'h1' }, facts: { architecture } } as Server;
  const locations = new Map(file === '' ? [] : [[architecture, file]]);
  const provide = await preparePackages([server], { locations, checksums }, release);
  return () => provide(server);
}

test.serial('a released client downloads its package once', async (t) => {
  const { release, requests } = await publish(t);
  t.deepEqual(await (await packageOf(release))(), BYTES);
  t.deepEqual(await (await packageOf(release))(), BYTES);
  t.deepEqual(requests, [`/v1.2.3/${NAME}`]);
});

test.serial('a damaged package in the cache is replaced', async (t) => {
  const { release, requests, cached } = await publish(t);
  await packageOf(release);
  await writeFile(cached()[0] ?? '', OTHER);
  t.deepEqual(await (await packageOf(release))(), BYTES);
  t.is(requests.length, 2);
});

test.serial('an unreadable package in the cache is downloaded again', async (t) => {
  const { release, cached } = await publish(t);
  await packageOf(release);
  const [path = ''] = cached();
  await rm(path);
  await mkdir(path);
  t.deepEqual(await (await packageOf(release))(), BYTES);
});

test.serial('a download uses the proxy of the environment', async (t) => {
  const seen: string[] = [];
  const record = ({ url, headers }: IncomingMessage) =>
    seen.push(`${url} ${headers['proxy-authorization']}`);
  const proxy = createServer((request, response) => {
    record(request);
    response.end(BYTES);
  }).on('connect', (request, socket) => {
    record(request);
    socket.end('HTTP/1.1 403 Forbidden\r\n\r\n');
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const { env } = process;
  t.teardown(() => {
    process.env = env;
    proxy.close();
  });
  const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  process.env = { http_proxy: `http://a:b@${address}`, HTTPS_PROXY: `a:b@${address}` };
  t.deepEqual(await download('http://release.test/file'), BYTES);
  await t.throwsAsync(download('https://release.test/file'), {
    message: `cannot download https://release.test/file: the proxy rejected the request: 403 Forbidden (proxy: http://xxxxx:xxxxx@${address})`,
  });
  t.deepEqual(seen, ['http://release.test/file Basic YTpi', 'release.test:443 Basic YTpi']);
});

const FAILURES: Readonly<Record<string, [Respond, RegExp]>> = {
  'has a wrong checksum': [(response) => response.end(OTHER), /but the package of release 1\.2\.3/],
  'is too short': [(response) => response.end('pack'), /ended after 4 of 7 bytes/],
  'is too long': [(response) => response.write('packages'), /larger than the expected 7 bytes/],
  'is the page of a captive portal': [
    (response) => response.writeHead(200, { 'content-type': 'text/html' }).end('<p>'),
    /is a web page/,
  ],
  'redirects forever': [
    (response) => response.writeHead(302, { location: '/asset' }).end(),
    /redirects more than 10 times/,
  ],
  'is missing': [(response) => response.writeHead(404).end(), /HTTP status 404/],
  'loses its connection': [
    (response) => response.write('pack', () => response.destroy()),
    /^cannot download .*: the connection was closed$/m,
  ],
};
for (const [title, [respond, message]] of Object.entries(FAILURES)) {
  test.serial(`a download that ${title} is refused, and is not cached`, async (t) => {
    const { release, cached } = await publish(t, respond);
    const error = await t.throwsAsync(packageOf(release), { message });
    t.regex(error.message, /pass a local copy of shoal_1\.2\.3_amd64\.deb with --package$/);
    t.deepEqual(cached(), []);
  });
}

test.serial('a download that stalls times out', async (t) => {
  const { release } = await publish(t, (response) => response.write('pack'));
  await t.throwsAsync(download(release.url, { idleMs: 100 }), { message: /no data arrived/ });
});

test.serial('Ctrl-C ends a download, and leaves no file', async (t) => {
  const started = Promise.withResolvers<unknown>();
  const { release, cached } = await publish(t, (response) =>
    response.write('pack', started.resolve),
  );
  const module = import.meta.resolve('../../../cli/provision/io/release.ts');
  const call = `(await import("${module}")).releasedPackage(...${JSON.stringify([release, HOST, ''])})`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', call], { stdio: 'ignore' });
  await started.promise;
  child.kill('SIGINT');
  t.deepEqual(await once(child, 'exit'), [null, 'SIGINT']);
  t.deepEqual(cached(), []);
});

test.serial('an architecture that the release lacks needs --package', async (t) => {
  const { release, directory, requests } = await publish(t);
  await t.throwsAsync(packageOf(release, 'arm64'), {
    message: /^h1 needs a package for arm64, which release 1\.2\.3 does not have: .* --package$/,
  });
  const file = join(directory, 'shoal_1.2.3_arm64.deb');
  await writeFile(file, OTHER);
  await writeFile(join(directory, 'SHA256SUMS'), `${sha256(OTHER)}  ${file}\n`);
  t.deepEqual(await (await packageOf(release, 'arm64', file))(), OTHER);
  t.deepEqual(requests, []);
});

test.serial(
  'a local copy must have the checksum of the release, unless --checksums is given',
  async (t) => {
    const { release, directory, cached } = await publish(t);
    const [file, list] = [join(directory, NAME), join(directory, 'SHA256SUMS')];
    await writeFile(file, OTHER);
    await writeFile(list, `${sha256(OTHER)}  ${NAME}\n`);
    await t.throwsAsync(packageOf(release, 'amd64', file), {
      message: /has the checksum .* --checksums$/,
    });
    t.deepEqual(await (await packageOf(release, 'amd64', file, list))(), OTHER);
    t.deepEqual(cached(), []);
  },
);

test.serial(
  'a release without an address builds its package, until it has read a local copy',
  async (t) => {
    const { release: published, directory } = await publish(t);
    const release = { ...published, url: '' };
    t.is(await releasedPackage(release, HOST, ''), undefined);
    t.is(await releasedPackage(release, { ...HOST, architecture: 'arm64' }, ''), undefined);
    await writeFile(join(directory, NAME), BYTES);
    t.deepEqual(await (await packageOf(release, 'amd64', join(directory, NAME)))(), BYTES);
    t.deepEqual(await releasedPackage(release, HOST, ''), BYTES);
  },
);

test('a clone builds its package', async (t) => {
  t.is(await releasedPackage(undefined, HOST, ''), undefined);
});
