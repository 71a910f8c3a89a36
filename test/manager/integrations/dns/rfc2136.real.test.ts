// Runs against Debian's Knot.
import { Resolver } from 'node:dns/promises';
import test from 'ava';
import {
  type Rfc2136Options,
  rfc2136Provider,
} from '../../../../manager/integrations/dns/io/rfc2136.ts';
import { startKnot, TSIG_KEY } from '../../../support/name-servers.ts';
import { freePort } from '../../../support/ports.ts';
import { checkChallenges, checkProvider, nameOf, signal } from './contract.ts';

const server = { host: '127.0.0.1', port: await freePort() };
const RECORDS = 'alias CNAME example.org.\nchild NS ns.example.org.';
const knot = await startKnot({ address: server.host, port: server.port }, RECORDS);
test.after.always(() => knot.stop());

const open = (changes: Partial<Rfc2136Options> = {}) =>
  rfc2136Provider({ server, key: TSIG_KEY, ttlSeconds: 7, clock: Date, ...changes });
const resolver = new Resolver();
resolver.setServers([`${server.host}:${server.port}`]);

test.serial('records are read and replaced', async (t) => {
  await checkProvider(t, open());
  t.deepEqual(await resolver.resolve6('www.example.com', { ttl: true }), [
    { address: '2001:db8::1', ttl: 7 },
  ]);
});

test.serial('challenges are added and removed', (t) =>
  checkChallenges(t, open(), async (host) => (await resolver.resolveTxt(host)).flat()),
);

const MISTAKES: readonly [string, Partial<Rfc2136Options>, RegExp, string?][] = [
  ['another key name', { key: { ...TSIG_KEY, name: 'other' } }, /it does not know the key/],
  ['another secret', { key: { ...TSIG_KEY, secret: 'AAAA' } }, /BADSIG: it has another secret/],
  ['a wrong clock', { clock: { now: () => Date.now() - 3_600_000 } }, /BADTIME: its clock/],
  ['a closed port', { server: { ...server, port: 9 } }, /cannot reach the name server .* 9\/tcp/],
  ['another zone', {}, /NOTAUTH|REFUSED|BADKEY/, 'example.net'],
];
for (const [title, changes, message, zone] of MISTAKES) {
  test(`the error names the cause: ${title}`, async (t) => {
    const name = zone ? { zone, host: zone } : nameOf('www.example.com');
    await t.throwsAsync(open(changes).read(name, signal), { message });
  });
}

test('a name below a delegation is not taken for a name without records', async (t) => {
  await t.throwsAsync(open().read(nameOf('www.child.example.com'), signal), {
    message: /delegates it/,
  });
});
