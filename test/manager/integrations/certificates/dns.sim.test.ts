// Orders for names in the leader's zones, with the CA, the provider and the DNS servers in memory.

import test, { type ExecutionContext } from 'ava';
import { renewCertificate } from '../../../../manager/api/control/ingress/certificates.ts';
import type { CertificateDeps } from '../../../../manager/integrations/certificates/runner.ts';
import type { DnsProgram } from '../../../../manager/integrations/certificates/types.ts';
import type { TextRecords } from '../../../../manager/integrations/dns/provider.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { directoryUrl } from '../../../../shared/model/http/acme.ts';
import { NO_NAME_SERVERS, nameServersOf } from '../../../support/fake-name-servers.ts';
import { serviceFixture } from '../../../support/objects.ts';
import { dnsFixture, ONE, SHOP } from '../dns/leader.ts';
import { FakeCa } from './fake-ca.ts';

const WILDCARD = '*.example.com';
const NAME = '_acme-challenge.example.com';

async function setUp(t: ExecutionContext, aliases: Record<string, string> = {}) {
  const the = await dnsFixture(t);
  const { zone } = the;
  const ca = new FakeCa(the.clock);
  ca.isBroken = (host) => {
    const name = `_acme-challenge.${host.slice(2)}`;
    return !zone.served.get(host.startsWith('*') ? (aliases[name] ?? name) : host)?.length;
  };
  const texts: TextRecords = {
    aliasOf: async ({ host }) => aliases[host],
    changeText: async ({ host }, value, isAdded) =>
      void zone.records.set(host, isAdded ? [value] : []),
  };
  const ports = {
    openDns: () => Object.assign(zone, texts),
    openNameServers: () => nameServersOf((host) => zone.served.get(host) ?? [], aliases),
  };
  await the.setAcme({ directory: directoryUrl('letsencrypt') });
  return {
    ...the,
    ca,
    routeWithScope(host: string) {
      const spec = { labels: { 'shoal.http.host': host } };
      const service = serviceFixture({ spec, scopedHosts: { names: [host] } });
      return the.writer.write([createAction('service', service)]);
    },
    orders: () => ca.orders.map(({ status }) => status),
    lead(deps: Partial<CertificateDeps> = {}) {
      t.teardown(the.lead({ tools: ca.tools, openAcme: async () => ca, ...ports, ...deps }));
    },
  };
}

test('a new name is ordered when the DNS servers return its records', async (t) => {
  const the = await setUp(t);
  the.zone.isStuck = true;
  the.keep();
  the.lead();
  await the.route(SHOP);
  await the.run(90);
  t.deepEqual(the.orders(), []);
  the.zone.isStuck = false;
  await the.run(15);
  t.deepEqual(the.orders(), ['valid']);
});

test('the wait for the DNS servers is bounded', async (t) => {
  const the = await setUp(t);
  the.zone.isStuck = true;
  the.keep();
  the.lead();
  await the.route(SHOP);
  await the.run(150);
  t.deepEqual(the.orders(), ['invalid']);
});

test('while the provider fails, only a name that resolves is ordered', async (t) => {
  const the = await setUp(t);
  the.zone.error = 'the token has expired';
  the.zone.records.set('old.example.com', [ONE]);
  the.keep();
  the.lead();
  await the.route(`${SHOP},old.example.com`);
  await the.run(600);
  t.deepEqual(the.orders(), ['valid']);
  t.regex(the.status(SHOP).error, /has no DNS records: the token has expired/);
  the.zone.error = '';
  await the.run(120);
  t.deepEqual(the.orders(), ['valid', 'valid']);
});

test('DNS-01 waits for the DNS servers, and no longer', async (t) => {
  const the = await setUp(t);
  the.zone.isStuck = true;
  the.lead();
  await the.route(WILDCARD);
  await the.run(90);
  t.deepEqual(the.orders(), ['pending']);
  the.zone.isStuck = false;
  await the.run(6);
  t.deepEqual([the.orders(), the.zone.of(NAME)], [['valid'], []]);
});

test('a challenge waits until the CA has forgotten the record of the previous one', async (t) => {
  const the = await setUp(t);
  const lookupsMs: number[] = [];
  the.ca.isBroken = () => lookupsMs.push(the.clock.now()) < 0;
  the.lead();
  await the.route(WILDCARD);
  await the.run(10);
  await renewCertificate(the, WILDCARD);
  await the.run(120);
  await renewCertificate(the, WILDCARD);
  await the.run(5);
  t.deepEqual(the.orders(), ['valid', 'valid', 'valid']);
  const [first = 0, second = 0] = lookupsMs;
  t.true(second - first >= 60_000, `${second - first} ms`);
});

const ALIASES = [
  ['in the zone', WILDCARD, { [NAME]: 'acme.example.com' }, {}],
  [
    'from another domain',
    '*.example.org',
    { '_acme-challenge.example.org': 'org.example.com' },
    {},
  ],
  [
    'in a private zone',
    WILDCARD,
    { [NAME]: 'acme.example.com' },
    { openNameServers: () => NO_NAME_SERVERS },
  ],
  ['only if it is no wildcard', WILDCARD, { [WILDCARD]: 'pages.example.net' }, {}],
  ['that has the target of a wildcard', WILDCARD, { [WILDCARD]: SHOP, [NAME]: SHOP }, {}],
] as const;
for (const [title, host, aliases, deps] of ALIASES) {
  test(`DNS-01 follows an alias ${title}`, async (t) => {
    const the = await setUp(t, aliases);
    the.lead(deps);
    await the.route(host);
    await the.run(70);
    t.deepEqual([the.orders(), [...the.zone.records.values()]], [['valid'], [[]]]);
  });
}

test('a program precedes the provider, and gets the target of an alias', async (t) => {
  const the = await setUp(t, { [NAME]: 'acme.example.net' });
  const call: DnsProgram['call'] = async (action, { text }) => {
    const { name, target, value } = JSON.parse(text);
    t.is(name, NAME);
    the.zone.records.set(target, action === 'present' ? [value] : []);
    return undefined;
  };
  the.lead({ dnsProgram: { call } });
  await the.route(WILDCARD);
  await the.run(5);
  t.deepEqual([the.orders(), [...the.zone.records.keys()]], [['valid'], ['acme.example.net']]);
});

for (const result of ['unknown zone', undefined]) {
  test(`the provider takes over from a program that ${result ? 'fails' : 'has no effect'}`, async (t) => {
    const the = await setUp(t);
    the.lead({ dnsProgram: { call: async () => result } });
    await the.route(WILDCARD);
    await the.run(130);
    t.deepEqual(the.orders(), ['valid']);
  });
}

test('a certificate that nothing can renew is reported long before it is due', async (t) => {
  const aliases: Record<string, string> = {};
  const the = await setUp(t, aliases);
  the.lead();
  await the.route(WILDCARD);
  const errorAfter = (seconds: number) => the.run(seconds).then(() => the.status(WILDCARD).error);
  t.is(await errorAfter(5), '');
  await the.setDns({ provider: '' });
  t.regex(await errorAfter(1), /needs a DNS-01 challenge/);
  await the.setDns();
  t.is(await errorAfter(1), '');
  aliases[NAME] = 'acme.example.net';
  t.regex(await errorAfter(3_600), /is an alias of acme\.example\.net/);
  delete aliases[NAME];
  t.is(await errorAfter(61), '');
  await the.setAcme({});
  t.regex(await errorAfter(1), /ACME is disabled/);
  t.deepEqual([the.orders(), the.status(WILDCARD).source], [['valid'], 'acme']);
});

const OBSTACLES = [
  ['a loop of aliases', { [NAME]: SHOP, [SHOP]: NAME }, /form a loop/],
  ['an alias outside the zones', { [NAME]: 'acme.example.net' }, /is an alias of/],
] as const;
for (const [title, records, error] of OBSTACLES) {
  test(`${title} uses no order, and a renewal works as soon as it is corrected`, async (t) => {
    const aliases: Record<string, string> = { ...records };
    const the = await setUp(t, aliases);
    the.lead();
    await the.route(WILDCARD);
    await the.run(1);
    await renewCertificate(the, WILDCARD);
    await the.run(1);
    t.regex(the.status(WILDCARD).error, error);
    t.deepEqual(the.orders(), []);
    delete aliases[NAME];
    await renewCertificate(the, WILDCARD);
    t.is(the.status(WILDCARD).error, '');
    await the.run(5);
    t.deepEqual(the.orders(), ['valid']);
  });
}

test('a failed challenge names the DNS server that lacks the record', async (t) => {
  const the = await setUp(t);
  the.zone.isStuck = true;
  the.lead();
  await the.route(WILDCARD);
  await the.run(130);
  t.regex(the.status(WILDCARD).error, /ns\.example\.net did not return the TXT record of _acme/);
});

const [TEAM_HOST, TEAM_NAME] = ['*.example.org', '_acme-challenge.example.org'];

for (const [title, host, aliases, hasProgram] of [
  ['another domain', TEAM_HOST, { [TEAM_NAME]: NAME }, false],
  ['another domain, with a program', TEAM_HOST, { [TEAM_NAME]: NAME }, true],
  ['a hop outside the zones', WILDCARD, { [NAME]: TEAM_NAME, [TEAM_NAME]: SHOP }, false],
] as const) {
  test(`a user with a scope cannot direct a challenge into a zone through ${title}`, async (t) => {
    const the = await setUp(t, aliases);
    const call: DnsProgram['call'] = async (action) => void t.is(action, 'cleanup');
    the.lead(hasProgram ? { dnsProgram: { call } } : {});
    await the.routeWithScope(host);
    await the.run(70);
    t.regex(the.status(host).error, /is an alias of .* --delegate/);
    t.deepEqual([...the.zone.records.keys()], []);
  });
}

for (const [title, host, aliases, delegated] of [
  ['to a delegated name', TEAM_HOST, { [TEAM_NAME]: 'org.example.com' }, ['org.example.com']],
  [
    'below a delegated wildcard',
    TEAM_HOST,
    { [TEAM_NAME]: 'org.acme.example.com' },
    ['*.acme.example.com'],
  ],
  ['that an administrator has created in the zone', WILDCARD, { [NAME]: 'acme.example.com' }, []],
] as const) {
  test(`a user with a scope gets a certificate through an alias ${title}`, async (t) => {
    const the = await setUp(t, aliases);
    await the.setDns({ delegated: [...delegated] });
    the.lead();
    await the.routeWithScope(host);
    await the.run(70);
    t.deepEqual(the.orders(), ['valid']);
  });
}
