// Queries an in-process registry directly, through proxies and with certificates. No images are stored.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { PushRepository } from '../../../agent/image/io/push-repository.ts';
import { login, Repository } from '../../../agent/image/io/registry.ts';
import type { RegistryOptions } from '../../../agent/image/io/registry-host.ts';
import { searchRegistry } from '../../../agent/image/io/search.ts';
import type { RegistryAuth } from '../../../agent/image/types.ts';
import { parseReference } from '../../../shared/docker/reference.ts';
import { certificatesOf } from '../../support/certificates.ts';
import { FakeProxy, FakeSocks } from '../../support/fake-proxy.ts';
import { FakeRegistry, refuse, sha256 } from '../../support/fake-registry.ts';

const soon = () => AbortSignal.timeout(60_000);
/** Only the fake proxy can resolve this name. */
const HOST = 'registry.test';
const { authority, leaf } = certificatesOf(HOST);

async function registryOf(
  t: ExecutionContext,
  tls?: ConstructorParameters<typeof FakeRegistry>[0],
) {
  const registry = await new FakeRegistry(tls).start();
  t.teardown(() => registry.stop());
  registry.manifest('1', { config: registry.blob(Buffer.from('{}'), 'x'), layers: [] });
  return registry;
}

async function proxyOf(t: ExecutionContext, registry: FakeRegistry) {
  const proxy = await new FakeProxy(registry.host).start();
  t.teardown(() => proxy.stop());
  return proxy;
}

function folderOf(t: ExecutionContext, files: Record<string, string>): string {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-certs-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(join(folder, name, '..'), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return folder;
}

const ask = (name: string, options: RegistryOptions, auth?: RegistryAuth) =>
  new Repository(parseReference(name), auth, options).top(soon());
const messageFrom = async (t: ExecutionContext, work: Promise<unknown>) =>
  (await t.throwsAsync(work))?.message ?? '';
const basic = (username: string, password: string) => ({ username, password, identityToken: '' });

test('a TLS registry is reached through a proxy that requires a password', async (t) => {
  const registry = await registryOf(t, leaf);
  const proxy = await proxyOf(t, registry);
  proxy.credentials = 'joe:p@ss';
  const certificates = [folderOf(t, { [`${HOST}/ca.crt`]: authority.cert })];
  const through = (credentials: string, except = '') => ({
    certificates,
    proxies: { http: '', https: `http://${credentials}${proxy.host}`, except },
  });
  const { descriptor } = await ask(`${HOST}/web:1`, through('joe:p%40ss@'));
  t.regex(descriptor.digest, /^sha256:/);
  t.deepEqual(proxy.log, [`CONNECT ${HOST}:443 joe:p@ss`]);
  const refused = await messageFrom(t, ask(`${HOST}/web:1`, through('joe:wrong@')));
  t.regex(
    refused,
    /^Get "https:\/\/registry.test\/v2\/web\/manifests\/1": the proxy rejected the request: 407/,
  );
  t.false(refused.includes('wrong'));
  proxy.log.length = 0;
  // The error's code depends on whether the machine's DNS server responds.
  t.regex(
    await messageFrom(t, ask(`${HOST}/web:1`, through('joe:p%40ss@', HOST))),
    /getaddrinfo (ENOTFOUND|EAI_AGAIN) registry\.test/,
  );
  t.deepEqual(proxy.log, []);
});

test('a plain HTTP registry is reached through a proxy with absolute URLs', async (t) => {
  const registry = await registryOf(t);
  const proxy = await proxyOf(t, registry);
  proxy.credentials = 'joe:secret';
  const proxies = { http: `joe:secret@${proxy.host}`, https: 'http://127.0.0.1:1', except: '' };
  await ask(`${HOST}:5000/web:1`, { insecure: [`${HOST}:5000`], proxies });
  t.deepEqual(proxy.log, [`GET http://${HOST}:5000/v2/web/manifests/1 joe:secret`]);
});

test('the error for a plain HTTP registry names insecure-registries', async (t) => {
  const proxy = await proxyOf(t, await registryOf(t));
  const proxies = { http: proxy.host, https: proxy.host, except: '' };
  const message = await messageFrom(t, ask(`${HOST}:5000/web:1`, { proxies }));
  t.regex(message, /HTTP response to an HTTPS client: add the registry to insecure-registries$/);
});

test('a registry is reached through a SOCKS proxy, with and without TLS', async (t) => {
  const certificates = [folderOf(t, { [`${HOST}:5000/ca.crt`]: authority.cert })];
  for (const tls of [leaf, undefined]) {
    const registry = await registryOf(t, tls);
    const proxy = await new FakeSocks(registry.host).start();
    t.teardown(() => proxy.stop());
    const through = (credentials: string) => {
      const url = `socks5://${credentials}${proxy.host}`;
      const insecure = tls === undefined ? [`${HOST}:5000`] : [];
      const proxies = { http: url, https: tls ? url : 'http://127.0.0.1:1', except: '' };
      return ask(`${HOST}:5000/web:1`, { certificates, insecure, proxies });
    };
    await through('joe:p%40ss@');
    await through('');
    t.deepEqual(proxy.log, [`${HOST}:5000 joe:p@ss`, `${HOST}:5000 `]);
    t.regex(await messageFrom(t, through('joe:wrong@')), /the proxy rejected the user/);
  }
});

test('the client certificate and CA in certs.d are used for their registry', async (t) => {
  const registry = await registryOf(t, {
    ...leaf,
    ca: authority.cert,
    requestCert: true,
    rejectUnauthorized: true,
  });
  const proxy = await proxyOf(t, registry);
  const proxies = { http: '', https: proxy.host, except: '' };
  const withFiles = (files: Record<string, string>) =>
    ask(`${HOST}:5000/web:1`, {
      proxies,
      certificates: [
        folderOf(t, {}),
        folderOf(t, files),
        folderOf(t, { [`${HOST}:5000/x.key`]: '' }),
      ],
    });
  const at = `${HOST}:5000`;
  const files = {
    // Add a byte order mark and CRLF line endings, as some editors do.
    [`${at}/ca.crt`]: `\uFEFF${authority.cert.replaceAll('\n', '\r\n')}`,
    [`${at}/client.cert`]: leaf.cert,
    [`${at}/client.key`]: leaf.key,
  };
  t.regex((await withFiles(files)).descriptor.digest, /^sha256:/);
  const omitting = { proxies, certificates: [folderOf(t, files)], omitsClientCertificates: true };
  await t.throwsAsync(ask(`${at}/web:1`, omitting));
  const unknown = await messageFrom(t, withFiles({ [`${at}/README`]: '' }));
  t.regex(unknown, /unknown authority: add .* as \/etc\/docker\/certs.d\/registry.test:5000\/ca/);
  const { [`${at}/client.key`]: _, ...half } = files;
  t.regex(
    await messageFrom(t, withFiles(half)),
    /cannot read .*client.key: the file is missing, but client.cert requires it/,
  );
  const junk = withFiles({ ...files, [`${at}/ca.crt`]: 'hello' });
  t.regex(await messageFrom(t, junk), /cannot read .*ca.crt: no PEM certificate or key found/);
});

test('insecure registries can be allowed by subnet', async (t) => {
  const registry = await registryOf(t);
  const proxy = await proxyOf(t, registry);
  const proxies = { http: proxy.host, https: 'http://127.0.0.1:1', except: '' };
  await ask('10.1.2.3:5000/web:1', { insecure: ['10.0.0.0/8'], proxies });
  t.deepEqual(proxy.log, ['GET http://10.1.2.3:5000/v2/web/manifests/1']);
  const outside = ask('11.1.2.3:5000/web:1', { insecure: ['10.0.0.0/8'], proxies });
  t.regex(await messageFrom(t, outside), /^Get "https:.*ECONNREFUSED/);
});

test('a slow response is awaited, but a slow connection times out', async (t) => {
  const registry = await registryOf(t);
  registry.fault = (_, response) => {
    registry.fault = () => false;
    setTimeout(() => refuse(response, 404, 'MANIFEST_UNKNOWN', 'at last'), 2_500);
    return true;
  };
  const limits = { dialMs: 2_000, handshakeMs: 200 };
  t.regex(await messageFrom(t, ask(`${registry.host}/web:1`, { limits })), /at last$/);
  const accepted: Socket[] = [];
  const mute = createServer((socket) => accepted.push(socket));
  await new Promise<void>((done) => mute.listen(0, '127.0.0.1', done));
  t.teardown(() => {
    mute.close();
    for (const socket of accepted) socket.destroy();
  });
  const proxy = `127.0.0.1:${(mute.address() as AddressInfo).port}`;
  const through = (https: string) =>
    messageFrom(t, ask(`${HOST}/web:1`, { limits, proxies: { http: '', https, except: '' } }));
  t.regex(await through(`https://${proxy}`), /: TLS handshake timeout$/);
  t.regex(await through(`http://${proxy}`), /: the proxy did not respond in time$/);
});

test('a mirror that is down, lacks the image or returns wrong content is tried once and skipped', async (t) => {
  const registry = await registryOf(t);
  const lacking = await registryOf(t);
  lacking.manifests.clear();
  const lying = await registryOf(t);
  lying.fault = (_, response) => {
    response.end('<html>Please log in</html>');
    return true;
  };
  const mirrors = { [registry.host]: ['http://127.0.0.1:1', lacking.url, `${lying.url}/`] };
  const credentials = async () => undefined;
  const repository = new Repository(
    parseReference(`${registry.host}/web:1`),
    basic('joe', 'secret'),
    { mirrors, credentials },
  );
  const { descriptor } = await repository.top(soon());
  await repository.manifest(descriptor.digest, soon());
  t.is(registry.count('/manifests/'), 2);
  t.is(lacking.count('/manifests/'), 1);
  t.is(lying.count('/manifests/'), 1);
});

test("the host's credentials are used if the given ones are rejected or missing", async (t) => {
  const registry = await registryOf(t);
  const good = `Basic ${Buffer.from('AWS:fresh').toString('base64')}`;
  registry.fault = (request, response) =>
    request.headers.authorization !== good &&
    refuse(response, 403, 'DENIED', 'Your authorization token has expired.');
  const asked: string[] = [];
  const credentials = async (host: string) => {
    asked.push(host);
    return basic('AWS', 'fresh');
  };
  const name = `${registry.host}/web:1`;
  // An anonymous request gets a challenge, not a refusal.
  const expired = registry.fault;
  registry.fault = (request, response) =>
    request.headers.authorization === undefined
      ? refuse(response, 401, 'UNAUTHORIZED', '', { 'www-authenticate': 'Basic realm="x"' })
      : expired(request, response);
  await ask(name, { credentials }, basic('AWS', 'old'));
  await ask(name, { credentials });
  t.deepEqual(asked, [registry.host, registry.host]);
  t.regex(
    await messageFrom(t, ask(name, {}, basic('AWS', 'old'))),
    /^pull access denied for .*: denied: Your authorization token has expired\.$/,
  );
});

test("the host's credentials are used if a token server rejects the given ones", async (t) => {
  const registry = await registryOf(t);
  const good = `Basic ${Buffer.from('joe:fresh').toString('base64')}`;
  registry.fault = (request, response) => {
    const { authorization } = request.headers;
    if (request.url?.startsWith('/token')) {
      if (authorization !== good) return refuse(response, 401, 'UNAUTHORIZED', 'who are you');
      response.end('{"access_token":"t"}');
      return true;
    }
    if (authorization === 'Bearer t') return false;
    const challenge = `Bearer realm="${registry.url}/token",service="x"`;
    return refuse(response, 401, 'UNAUTHORIZED', 'no', { 'www-authenticate': challenge });
  };
  const credentials = async () => basic('joe', 'fresh');
  await ask(`${registry.host}/web:1`, { credentials }, basic('joe', 'old'));
  t.is(registry.count('GET /token'), 2);
  const refused = await t.throwsAsync(ask(`${registry.host}/web:1`, {}, basic('joe', 'old')));
  t.like(refused, { code: 'unauthenticated' });
  t.regex(refused?.message ?? '', /docker login': unauthorized: who are you$/);
});

test('a login is verified against an insecure registry and against its token server', async (t) => {
  const registry = await registryOf(t, leaf);
  const proxy = await proxyOf(t, registry);
  const proxies = { http: '', https: proxy.host, except: '' };
  const good = `Basic ${Buffer.from('joe:secret').toString('base64')}`;
  registry.fault = (request, response) => {
    const { authorization } = request.headers;
    if (request.url?.startsWith('/token')) {
      if (authorization !== good) return refuse(response, 401, 'UNAUTHORIZED', 'who are you');
      response.end('{"token":"t"}');
      return true;
    }
    if (authorization === 'Bearer t') return false;
    const challenge = `Bearer realm="https://${HOST}/token",service="x"`;
    return refuse(response, 401, 'UNAUTHORIZED', 'no', { 'www-authenticate': challenge });
  };
  const options = { proxies, insecure: [HOST] };
  t.true(await login(HOST, basic('joe', 'secret'), options, soon()));
  t.false(await login(HOST, basic('joe', 'wrong'), options, soon()));
  t.regex(
    await messageFrom(t, login(HOST, basic('joe', 'secret'), { proxies }, soon())),
    /unknown/,
  );
});

test('all tags of a repository are listed, page by page', async (t) => {
  const registry = await registryOf(t);
  for (const tag of ['2', '3', '4', '5']) registry.manifest(tag, { layers: [] });
  const repository = new Repository(parseReference(`${registry.host}/web`), undefined, {});
  t.deepEqual(await repository.tags(soon()), ['1', '2', '3', '4', '5']);
});

test('a registry can be searched, and the error for one without search names it', async (t) => {
  const registry = await new FakeRegistry().start();
  t.teardown(() => registry.stop());
  const search = (term: string) => searchRegistry(term, 7, undefined, {}, soon());
  const none = `the registry ${registry.host} does not support search (GET /v1/search)`;
  t.is(await messageFrom(t, search(`${registry.host}/web`)), none);
  const found = { name: 'joe/web', description: 'Serves', star_count: 3, is_official: true };
  registry.fault = (_, response) => {
    response.setHeader('content-type', 'application/json');
    response.end(JSON.stringify({ num_results: 1, results: [found] }));
    return true;
  };
  registry.log.length = 0;
  t.deepEqual(await search(`${registry.host}/we b`), [
    { name: 'joe/web', description: 'Serves', stars: 3, isOfficial: true, isAutomated: false },
  ]);
  t.deepEqual(registry.log, ['GET /v1/search?q=we+b&n=7 200']);
  registry.fault = (_, response) => refuse(response, 401, 'UNAUTHORIZED', 'no');
  t.regex(await messageFrom(t, search(`${registry.host}/web`)), /^unauthorized: .*: log in first$/);
  registry.fault = (_, response) => {
    response.end('<html>');
    return true;
  };
  t.is(await messageFrom(t, search(`${registry.host}/web`)), none);
  t.regex(await messageFrom(t, search('http://a/b')), /should not have a scheme/);
});

test('an upload keeps using TLS when the registry returns an HTTP URL', async (t) => {
  const registry = await new FakeRegistry(leaf).start();
  t.teardown(() => registry.stop());
  registry.fault = (request, response) => {
    if (request.method !== 'POST') return false;
    registry.uploads.set('one', []);
    const location = `http://${registry.host}/v2/web/blobs/uploads/one`;
    response.writeHead(202, { location }).end();
    return true;
  };
  const name = parseReference(`${registry.host}/web:1`);
  const repository = await PushRepository.open(name, [], undefined, {});
  const data = Buffer.from('secret');
  const mounted = await repository.upload(
    { mediaType: 'x', digest: sha256(data), size: data.length },
    {
      mountFrom: undefined,
      read: async function* () {
        yield data;
      },
      onOffset: () => undefined,
      signal: soon(),
    },
  );
  t.false(mounted);
  t.deepEqual(registry.blobs.get(sha256(data)), data);
});
