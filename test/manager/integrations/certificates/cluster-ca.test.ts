import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import {
  listCertificates,
  renewCertificate,
} from '../../../../manager/api/control/ingress/certificates.ts';
import { redact } from '../../../../manager/api/control/reads/redact.ts';
import { beginRotation, finishRotation } from '../../../../manager/model/nodes/trust.ts';
import { hostCertificateOf } from '../../../../manager/model/routes/certificates.ts';
import { localRoots } from '../../../../manager/nodes/ca/io/roots.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction, toStoreObject } from '../../../../manager/store/tables.ts';
import { ExternalCa } from '../../../../shared/gen/shoal/v1/objects.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { createIngressCa, issueRouteCertificate } from '../../../../shared/pki/io/ingress-ca.ts';
import { createIdentity, createRootCa, isIssuedByAny } from '../../../../shared/pki/io/x509.ts';
import { nodeFixture } from '../../../support/objects.ts';
import { until } from '../../../support/until.ts';
import { certificateFixture } from './fixture.ts';

const HOST = 'shop.example.com';
type Served = Readonly<{ chainPem: string; keyPem: string }>;

async function setUp(t: ExecutionContext) {
  const the = await certificateFixture();
  t.teardown(the.lead({ clock: systemClock }));
  /** Waits for a certificate other than `before`. */
  const served = (host: string, before?: Served) =>
    until(`a certificate for ${host}`, async () => {
      const item = hostCertificateOf(the.record(host));
      return item?.keyPem !== before?.keyPem && item;
    });
  return { ...the, served };
}

async function listen(t: ExecutionContext, { chainPem, keyPem }: Served, clientCa?: string) {
  const mutual = clientCa !== undefined && {
    ca: clientCa,
    requestCert: true,
    rejectUnauthorized: false,
  };
  const server = createServer({ cert: chainPem, key: keyPem, ...mutual }, (_, response) =>
    response.end('ok'),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close());
  return { server, port: (server.address() as AddressInfo).port };
}

/** Reports whether curl accepts a certificate for `host` when it trusts only `rootPem`. */
async function curlAccepts(t: ExecutionContext, served: Served, host: string, rootPem: string) {
  const { port } = await listen(t, served);
  const directory = mkdtempSync(join(tmpdir(), 'shoal-root-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'root.pem'), rootPem);
  const args = [
    '-sS',
    '--noproxy',
    '*',
    '--cacert',
    join(directory, 'root.pem'),
    '--resolve',
    `${host}:${port}:127.0.0.1`,
  ];
  return promisify(execFile)('curl', [...args, `https://${host}:${port}/`]).then(
    () => true,
    (error: { code: number }) => (error.code === 60 ? false : Promise.reject(error)),
  );
}

test("curl accepts a route's certificate with the cluster's root, also for a wildcard and a long name", async (t) => {
  const the = await setUp(t);
  const long = `${'a'.repeat(63)}.example.com`;
  await the.route(`${HOST},*.apps.example.com,${long}`);
  for (const host of [HOST, '*.apps.example.com', long]) {
    t.true(
      await curlAccepts(t, await the.served(host), host.replace('*', 'x'), the.root.certificatePem),
      host,
    );
  }
  t.is(listCertificates(the.store).rootsPem, the.root.certificatePem);
  const first = await the.served(HOST);
  await renewCertificate(the, HOST);
  await the.served(HOST, first);
  t.false(the.record(HOST)?.renewalRequested);
});

test("a route's certificate is neither a node identity nor a client certificate", async (t) => {
  const the = await setUp(t);
  await the.route(HOST);
  const served = await the.served(HOST);
  const rootPem = the.root.certificatePem;
  t.false(isIssuedByAny(served.chainPem, rootPem));
  t.throws(() => createIdentity(served.chainPem, served.keyPem, rootPem), {
    message: /not a cluster node/,
  });
  const { server, port } = await listen(t, served, rootPem);
  const client = connect({
    port,
    host: '127.0.0.1',
    servername: HOST,
    ca: rootPem,
    cert: served.chainPem,
    key: served.keyPem,
  });
  const [socket] = await once(server, 'secureConnection');
  t.is(socket.authorizationError, 'INVALID_PURPOSE');
  client.destroy();
});

test("the ingress CA's name constraints exclude the managers' server name", async (t) => {
  const root = createRootCa();
  const ca = createIngressCa(root, Date.now());
  const { chainPem, keyPem } = issueRouteCertificate('swarm-manager', ca, Date.now());
  t.false(
    await curlAccepts(
      t,
      { chainPem: chainPem + ca.certificatePem, keyPem },
      'swarm-manager',
      root.certificatePem,
    ),
  );
});

test('a name of a node or its dashboard gets only a self-signed certificate', async (t) => {
  const the = await setUp(t);
  const hosts = ['m1.example.com', '*.example.com'];
  await the.route(`${hosts},localhost,swarm-manager`);
  const before = await the.served('m1.example.com');
  await the.writer.write([
    createAction('node', nodeFixture({ description: { hostname: 'M1.example.com' } })),
  ]);
  await the.served('m1.example.com', before);
  for (const host of [...hosts, 'localhost', 'swarm-manager']) {
    t.false(
      await curlAccepts(
        t,
        await the.served(host),
        host.replace('*', 'm1'),
        the.root.certificatePem,
      ),
      host,
    );
    t.regex(the.status(host).error, /self-signed/);
  }
});

test('a root rotation replaces the certificates, which clients of both roots accept', async (t) => {
  const the = await setUp(t);
  await the.route(HOST);
  const before = await the.served(HOST);
  const next = createRootCa();
  const crossSigned = localRoots.crossSign(next.certificatePem, the.root, Date.now());
  await the.changeCluster(({ rootCa }) => ({
    rootCa: rootCa && beginRotation(rootCa, next, crossSigned),
  }));
  const after = await the.served(HOST, before);
  await the.changeCluster(({ rootCa }) => ({
    rootCa: rootCa && finishRotation(rootCa, Date.now()),
  }));
  for (const root of [the.root, next])
    t.true(await curlAccepts(t, after, HOST, root.certificatePem));
});

test('with an external CA, the ingress CA is a root of its own that outlasts the routes', async (t) => {
  const the = await setUp(t);
  await the.changeSpec({ externalCas: [ExternalCa.fromPartial({ url: 'https://ca.test/sign' })] });
  const remove = await the.route(HOST);
  await the.served(HOST);
  const { rootsPem } = listCertificates(the.store);
  await remove();
  await until('the deletion', async () => the.record(HOST) === undefined);
  await the.route(HOST);
  t.true(await curlAccepts(t, await the.served(HOST), HOST, rootsPem));
});

test("a secret's certificate is served instead, without an order, and is deleted with its route", async (t) => {
  const the = await setUp(t);
  await the.setAcme({ directory: 'https://ca.test/dir' });
  const own = issueRouteCertificate('*.example.com', undefined, Date.now());
  await the.secret('tls', own.keyPem + own.chainPem);
  const remove = await the.route(HOST, 'tls');
  t.like(await the.served(HOST), { chainPem: own.chainPem, keyPem: own.keyPem });
  t.like(the.status(HOST), {
    source: 'secret',
    pending: false,
    error: '',
    notAfterMs: own.notAfterMs,
  });
  await t.throwsAsync(renewCertificate(the, HOST), { message: /comes from a secret/ });
  await remove();
  await until('the deletion', async () => the.record(HOST) === undefined);
});

test('snapshots contain the keys, and redacted objects contain none', async (t) => {
  const the = await setUp(t);
  await the.setAcme({ directory: 'https://ca.test/dir' });
  await the.route(HOST);
  const record = await until(
    'a paused order',
    async () => the.record(HOST)?.failure && the.record(HOST),
  );
  const objects = [
    toStoreObject('certificate', { ...record, acme: record.local }),
    ...[...the.store.all('issuer')].map((issuer) => toStoreObject('issuer', issuer)),
  ];
  t.is(JSON.stringify(objects).match(/BEGIN PRIVATE KEY/g)?.length, 5);
  t.notRegex(JSON.stringify([objects.map(redact), listCertificates(the.store)]), /PRIVATE KEY/);
  const restored = new Store();
  restored.restore(the.store.index, [...the.store.snapshot()]);
  t.deepEqual(restored.get('certificate', HOST), the.record(HOST));
  t.deepEqual(restored.get('issuer', 'cluster'), the.store.get('issuer', 'cluster'));
});

test('CAs that were created while the clock was ahead are valid after the correction', async (t) => {
  const aheadMs = Date.now() + 400 * 86_400_000;
  const root = createRootCa('swarm-ca', aheadMs);
  const ca = createIngressCa(root, aheadMs);
  const { chainPem, keyPem } = issueRouteCertificate(HOST, ca, Date.now());
  const served = { chainPem: chainPem + ca.certificatePem, keyPem };
  t.true(await curlAccepts(t, served, HOST, root.certificatePem));
});
