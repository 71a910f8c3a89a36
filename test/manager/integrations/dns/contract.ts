import type { ExecutionContext } from 'ava';
import type { DnsProvider } from '../../../../manager/integrations/dns/provider.ts';

export const { signal } = new AbortController();
export const nameOf = (host: string) => ({ zone: 'example.com', host });

const NONE = { A: [], AAAA: [], isAlias: false };

/** Checks what the leader expects of every provider. The zone has a CNAME record for alias.example.com. */
export async function checkProvider(t: ExecutionContext, provider: DnsProvider): Promise<void> {
  const read = async (host: string) => {
    const records = await provider.read(nameOf(host), signal);
    return { ...records, A: records.A.toSorted() };
  };
  for (const host of ['example.com', 'www.example.com', '*.example.com']) {
    t.deepEqual(await read(host), NONE, host);
    for (const A of [['192.0.2.1', '192.0.2.2'], ['192.0.2.2'], ['192.0.2.2'], ['192.0.2.3']]) {
      await provider.write(nameOf(host), 'A', A, signal);
      t.deepEqual(await read(host), { ...NONE, A }, host);
    }
    await provider.write(nameOf(host), 'AAAA', ['2001:db8::1'], signal);
    for (const _ of [1, 2]) await provider.write(nameOf(host), 'A', [], signal);
    t.deepEqual(await read(host), { ...NONE, AAAA: ['2001:db8::1'] }, host);
  }
  t.deepEqual(await read('other.example.com'), NONE, 'a wildcard is no record of the name');
  t.true((await read('alias.example.com')).isAlias);
}

/** A name and its wildcard need two challenges at once. `texts` returns the values of the challenge's name. */
export async function checkChallenges(
  t: ExecutionContext,
  provider: DnsProvider,
  texts: (host: string) => Promise<string[]>,
): Promise<void> {
  const name = nameOf('_acme-challenge.example.com');
  for (const value of ['one', 'two', 'two']) await provider.changeText?.(name, value, true, signal);
  t.deepEqual((await texts(name.host)).sort(), ['one', 'two']);
  for (const _ of [1, 2]) await provider.changeText?.(name, 'one', false, signal);
  t.deepEqual(await texts(name.host), ['two']);
}
