import { createPrivateKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:tls';
import test from 'ava';
import { filtersOf } from '../../../../../agent/network/proxy/haproxy/certificate-list.ts';
import {
  type HostCertificate,
  HttpIngressSettings,
} from '../../../../../shared/gen/shoal/v1/ingress.ts';
import { issueRouteCertificate } from '../../../../../shared/pki/io/ingress-ca.ts';
import { keyToPem } from '../../../../../shared/pki/io/x509.ts';
import { rsaCertificateOf } from '../../../../support/certificates.ts';
import { until } from '../../../../support/until.ts';
import { echoes, echoOf, fixture, openWebSocket } from './fixture.ts';
import type { RealProxy } from './real-proxy.ts';
import { routeOf, serviceOf, updateOf } from './updates.ts';

const rsa = rsaCertificateOf('*.a.test');
const withRsa = (host: string) => ({
  host,
  chainPem: rsa.cert,
  keyPem: keyToPem(createPrivateKey(rsa.key)),
});
const withEcdsa = (host: string) => ({
  host,
  ...issueRouteCertificate(host, undefined, Date.now()),
});
const serialOf = ({ chainPem }: HostCertificate) => new X509Certificate(chainPem).serialNumber;
const byHost = (...all: HostCertificate[]) =>
  new Map<string, HostCertificate | undefined>(all.map((one) => [one.host, one]));

/** Returns the serial number of the certificate for a server name, or `refused`. An empty name sends no SNI. */
async function served({ httpsPort }: RealProxy, servername: string): Promise<string | undefined> {
  const socket = connect({
    host: '127.0.0.1',
    port: httpsPort,
    servername,
    rejectUnauthorized: false,
  });
  try {
    await once(socket, 'secureConnect');
    return socket.getPeerX509Certificate()?.serialNumber;
  } catch {
    return 'refused';
  } finally {
    socket.destroy();
  }
}

test.serial('an exact name keeps its RSA certificate under an ECDSA wildcard', async (t) => {
  const { real } = await fixture(t);
  const [wildcard, first, second] = [
    withEcdsa('*.a.test'),
    withRsa('pay.a.test'),
    withRsa('shop.a.test'),
  ];
  const expect = async (...expected: HostCertificate[]) => {
    const names = ['pay.a.test', 'shop.a.test', 'other.a.test'];
    t.deepEqual(await Promise.all(names.map((name) => served(real, name))), expected.map(serialOf));
  };
  const apply = (certificates: ReturnType<typeof byHost>, complete = false) =>
    real.proxy.apply(updateOf({}, { complete, certificates }));
  await apply(byHost(first), true);
  await apply(byHost(wildcard));
  await expect(first, wildcard, wildcard);
  await apply(byHost(second));
  await expect(first, second, wildcard);
  const renewed = withEcdsa('*.a.test');
  await apply(byHost(renewed).set(first.host, undefined));
  await expect(renewed, second, renewed);
  t.is((await real.processes()).reloads, 0);

  await real.reopen();
  await apply(byHost(renewed, first), true);
  await expect(first, renewed, renewed);
  // A new process reads the files.
  await real.proxy.close();
  await real.stop();
  await real.start(real.args);
  await real.processes();
  await expect(first, renewed, renewed);
  await real.reopen();
  await apply(byHost(renewed, first, second), true);
  await expect(first, second, renewed);
  await apply(new Map([[wildcard.host, undefined]]));
  t.is(await served(real, 'other.a.test'), 'refused');
  t.deepEqual(real.warnings, []);
});

test.serial(
  'a wildcard stays in use if more names have RSA keys than its line can exclude',
  async (t) => {
    const { real } = await fixture(t);
    const domain = `${`${'d'.repeat(60)}.`.repeat(3)}test`;
    const wildcard = withEcdsa(`*.${domain}`);
    const own = Array.from({ length: 80 }, (_, at) => withRsa(`h${at + 10}.${domain}`));
    await real.proxy.apply(
      updateOf({}, { complete: true, certificates: byHost(wildcard, ...own) }),
    );
    t.deepEqual(
      await Promise.all(
        ['h10', 'h80', 'h89', 'other'].map((name) => served(real, `${name}.${domain}`)),
      ),
      [withRsa(''), withRsa(''), wildcard, wildcard].map(serialOf),
    );
    t.regex(real.warnings.join(), /^too many names under a wildcard have RSA keys[^,]*,[^,]*$/);
  },
);

test('the exclusions of a wildcard fit into one line and one command', (t) => {
  const names = (length: number) => Array.from({ length: 3_000 }, () => 'a'.repeat(length));
  t.is(filtersOf('*.a.test', names(5)).length, 1_001);
  t.is(filtersOf('*.a.test', names(98)).length, 141);
});

test.serial('the default certificate is served without SNI and for unknown names', async (t) => {
  const { real } = await fixture(t);
  const [a, b] = [withEcdsa('a.test'), withRsa('b.test')];
  const apply = (defaultCertificate: string, certificates = byHost(), complete = false) => {
    const settings = HttpIngressSettings.create({ defaultCertificate });
    return real.proxy.apply(updateOf({}, { complete, certificates, settings }));
  };
  const expect = async (fallback: string, own: HostCertificate) => {
    const names = ['', 'unknown.test', own.host];
    t.deepEqual(await Promise.all(names.map((name) => served(real, name))), [
      fallback,
      fallback,
      serialOf(own),
    ]);
  };
  await apply('', byHost(a, b), true);
  await expect('refused', a);
  await apply('a.test');
  await expect(serialOf(a), b);
  const renewed = withEcdsa('a.test');
  await apply('a.test', byHost(renewed));
  await expect(serialOf(renewed), renewed);
  await real.reopen();
  await apply('a.test', byHost(renewed, b), true);
  t.is((await real.processes()).reloads, 1);

  await apply('b.test');
  await expect(serialOf(b), renewed);
  await apply('b.test', new Map([['b.test', undefined]]));
  await expect('refused', renewed);
  await apply('b.test', byHost(b));
  await expect(serialOf(b), renewed);
  await apply('');
  await expect('refused', b);
  t.deepEqual(real.warnings, []);
});

test.serial(
  'the default route serves unknown host names, and only the route for / receives challenges',
  async (t) => {
    const { real, port } = await fixture(t);
    const challenge = '/.well-known/acme-challenge/token';
    const services = {
      site: serviceOf(
        [routeOf('a.test', port), routeOf('secure.test', port, { name: 's', redirect: true })],
        [1],
      ),
      known: serviceOf(
        [
          routeOf('a.test', port, { path: '/.well-known' }),
          routeOf('b.test', port, { name: 'b', path: '/.well-known' }),
          routeOf('b.w.test', port, { name: 'w', path: '/.well-known' }),
        ],
        [2],
      ),
      wild: serviceOf([routeOf('*.w.test', port)], [3]),
      closed: serviceOf([routeOf('closed.test', port, { allow: ['192.0.2.0/24'] })], [4]),
    };
    const choose = (defaultRoute: string) =>
      real.proxy.apply(
        updateOf(services, {
          complete: true,
          settings: HttpIngressSettings.create({ defaultRoute }),
        }),
      );
    const outcome = async (host: string, path = '/') => {
      const reply = await real.send(host, path);
      return reply.status === 200 ? echoOf(reply).task : reply.status;
    };
    await choose('a.test');
    for (const [host, path, expected] of [
      ['127.0.0.1', '/', 1],
      ['[::1]:80', '/', 1],
      ['closed.test:x', '/', 404],
      ['closed.test:80:80', '/', 404],
      ['unknown.test', '/.well-known/x', 2],
      ['x.w.test', '/', 3],
      ['b.test', '/', 404],
      ['a.test', challenge, 1],
      ['a.test', `${challenge}/../../x`, 400],
      ['x.w.test', challenge, 3],
      ['b.test', challenge, 404],
      ['b.w.test', challenge, 404],
      ['unknown.test', challenge, 404],
      ['closed.test', challenge, 403],
    ] as const) {
      t.is(await outcome(host, path), expected, host + path);
    }
    t.like(echoOf(await real.send('a.test', challenge)), { url: challenge });
    t.like(echoOf(await real.send('unknown.test')).headers, { host: 'unknown.test' });

    await choose('secure.test');
    t.is((await real.send('127.0.0.1', '/p')).headers.location, 'https://secure.test/p');
    for (const [defaultRoute, expected] of [
      ['closed.test', 403],
      ['removed.w.test', 404],
      ['', 404],
    ] as const) {
      await choose(defaultRoute);
      t.is(await outcome('unknown.test'), expected, defaultRoute);
    }
  },
);

test.serial('many removed certificates cause a reload, unless an old worker runs', async (t) => {
  const { real, port } = await fixture(t);
  const kept = withEcdsa('kept.test');
  const addAndRemove = async (count: number) => {
    const hosts = Array.from({ length: count }, (_, index) => `preview-${index}.test`);
    await real.proxy.apply(updateOf({}, { certificates: byHost(...hosts.map(withEcdsa)) }));
    const certificates = new Map(hosts.map((host) => [host, undefined]));
    await real.proxy.apply(updateOf({}, { certificates }));
    return (await real.processes()).reloads;
  };
  const chat = serviceOf([routeOf('chat.test', port)]);
  await real.proxy.apply(updateOf({ chat }, { complete: true, certificates: byHost(kept) }));
  const stream = await openWebSocket(real, 'chat.test');
  t.is(await addAndRemove(90), 0);
  // The reload begins while some of these certificates still wait for their removal.
  t.is(await addAndRemove(40), 1);
  t.is(await addAndRemove(110), 1);
  t.true(await echoes(stream));
  stream.terminate();
  await until('the postponed reload', async () => (await addAndRemove(1)) === 2);
  t.is(await served(real, kept.host), serialOf(kept));
  t.is(await served(real, 'preview-0.test'), 'refused');
  t.deepEqual(real.warnings, []);
});
