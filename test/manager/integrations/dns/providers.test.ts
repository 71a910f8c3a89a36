import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { cloudflareProvider } from '../../../../manager/integrations/dns/io/cloudflare.ts';
import { hetznerProvider } from '../../../../manager/integrations/dns/io/hetzner.ts';
import { programProvider } from '../../../../manager/integrations/dns/io/program.ts';
import { ThrottledError } from '../../../../manager/integrations/dns/provider.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { checkChallenges, checkProvider, nameOf, signal } from './contract.ts';
import { CLOUDFLARE, HETZNER, startMock, TOKEN } from './mock-apis.ts';

const APIS = {
  Cloudflare: [CLOUDFLARE, cloudflareProvider],
  Hetzner: [HETZNER, hetznerProvider],
} as const;
const WWW = nameOf('www.example.com');

async function open(t: ExecutionContext, title: keyof typeof APIS, token = TOKEN) {
  const [api, providerOf] = APIS[title];
  const { zone, base, close } = await startMock(api);
  t.teardown(close);
  const clock = {
    ...systemClock,
    after: (_ms: number, run: () => void) => systemClock.after(0, run),
  };
  return { zone, provider: providerOf({ base, token, agent: false, ttlSeconds: 60, clock }) };
}

for (const title of ['Cloudflare', 'Hetzner'] as const) {
  test(`${title}: records and challenges are read and replaced`, async (t) => {
    const { zone, provider } = await open(t, title);
    await checkProvider(t, provider);
    await checkChallenges(t, provider, async (host) =>
      zone.of(host, 'TXT').map(({ value }) => JSON.parse(value)),
    );
  });

  test(`${title}: adopted records get the TTL, and the name always has an address`, async (t) => {
    const { zone, provider } = await open(t, title);
    zone.add({ name: WWW.host, type: 'A', value: '192.0.2.9', ttl: 86_400 });
    for (const value of ['192.0.2.9', '192.0.2.1']) {
      await provider.write(WWW, 'A', [value], signal);
      t.like(zone.of(WWW.host), [{ value, ttl: 60 }]);
    }
    t.true(zone.history.every(({ length }) => length > 0));
  });

  test(`${title}: a failure is never taken for a name without records`, async (t) => {
    const { zone, provider } = await open(t, title);
    zone.failures.push([429, { 'retry-after': '300' }], [503, {}], [200, {}]);
    const throttled = await t.throwsAsync(provider.read(WWW, signal), {
      instanceOf: ThrottledError,
    });
    t.is(throttled.retryAfterMs, 300_000);
    await t.throwsAsync(provider.read(WWW, signal), { message: /answers 503/ });
    await t.throwsAsync(provider.read(WWW, signal), { message: /unexpected response/ });
    await t.throwsAsync(provider.read({ zone: 'example.net', host: 'example.net' }, signal));
  });

  test(`${title}: an error does not repeat the token`, async (t) => {
    const { provider } = await open(t, title, 'a-wrong-token');
    const { message } = await t.throwsAsync(provider.read(WWW, signal), { message: /answers 401/ });
    t.notRegex(message, /a-wrong-token/);
  });
}

test("a name behind Cloudflare's proxy stays behind it", async (t) => {
  const { zone, provider } = await open(t, 'Cloudflare');
  zone.add({ name: WWW.host, type: 'A', value: '192.0.2.9', ttl: 1, proxied: true });
  await provider.write(WWW, 'A', ['192.0.2.1'], signal);
  t.like(zone.of(WWW.host), [{ value: '192.0.2.1', ttl: 1, proxied: true }]);
});

test('a program gets each request on its standard input', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-dns-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const programOf = async (name: string, script: string) => {
    await writeFile(join(directory, name), `#!/bin/sh\n${script}\n`, { mode: 0o700 });
    return programProvider(join(directory, name), 60, silentLog);
  };
  const echo = await programOf('echo', 'cat >&2; exit 1');
  await t.throwsAsync(echo.write(WWW, 'A', ['192.0.2.1'], signal), {
    message:
      /"action":"set","zone":"example.com","name":"www.example.com","type":"A","values":\["192.0.2.1"\],"ttl":60/,
  });
  const good = await programOf('good', `echo '{"A":["192.0.2.1"],"AAAA":[]}'`);
  t.deepEqual(await good.read(WWW, signal), { A: ['192.0.2.1'], AAAA: [], isAlias: false });
  const silent = await programOf('only-challenges', 'exit 0');
  await t.throwsAsync(silent.read(WWW, signal), { message: /must print JSON/ });
});
