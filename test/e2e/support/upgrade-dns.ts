// Lets a release keep the site's DNS records in Knot, and checks them during and after the upgrade of its cluster.
import { Resolver } from 'node:dns/promises';
import { writeFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import type { DnsJson } from '../../../shared/docker/api/dns.ts';
import { startKnot, TSIG_KEY } from '../../support/name-servers.ts';
import { type TestCluster, until } from './cluster.ts';
import { SITE } from './loaded-site.ts';
import type { PackagedHosts } from './packaged-hosts.ts';

const PORT = 5353;

/** Publishes every host with the release's client. Returns a function to call after the upgrade, which checks the records. */
export async function publishRecords(
  t: ExecutionContext,
  cluster: TestCluster,
  hosts: PackagedHosts,
  released: string,
) {
  const [h1, h4] = [cluster.host(1), cluster.host(4)];
  const prefix = ['nsenter', `--net=/run/netns/shoal-${cluster.name}-${h4.name}`];
  const knot = await startKnot({ address: h4.address, port: PORT, prefix });
  t.teardown(() => knot.stop());
  const server = `${h4.address}:${PORT}`;
  const resolver = new Resolver();
  resolver.setServers([server]);
  const records = () => resolver.resolve4(SITE).then((found) => found.sort().join(), String);

  const key = `${hosts.directory}/dns-key`;
  writeFileSync(key, `${TSIG_KEY.algorithm}:${TSIG_KEY.name}:${TSIG_KEY.secret}`);
  await cluster.ok(h1, 'secret create dns-key', key);
  const publishAs = (name: string, address: string) =>
    cluster.ok(h1, `node update --label-add shoal.public-address=${address}`, name);
  for (const { name, address } of cluster.hosts) await publishAs(name, address);
  const enable = `dns enable --provider rfc2136 --server ${server} --secret dns-key --zone example.com`;
  const { code, text } = await hosts.shoal(enable.split(' '), {}, released);
  t.is(code, 0, text);
  const addresses = cluster.hosts.map(({ address }) => address);
  await until('the records', async () => (await records()) === addresses.join());

  const answers = new Set<string>();
  let isWatching = true;
  const watched = (async () => {
    for (; isWatching; await delay(100)) answers.add(await records());
  })();
  const stopWatching = () => {
    isWatching = false;
    return watched;
  };
  t.teardown(stopWatching);

  return async () => {
    await stopWatching();
    t.deepEqual([...answers], [addresses.join()], 'the records stay published');
    await publishAs(h4.name, 'none');
    const others = addresses.slice(0, -1);
    await until('a withdrawal', async () => (await records()) === others.join());
    const { Error: error, Names } = (await cluster.api(h1, 'GET', '/cluster/dns')).body as DnsJson;
    t.is(error, '');
    t.like(Names, [{ Host: SITE, State: 'created', Problem: '' }]);
    // Knot stops with this test, and a later test would otherwise find the problem `dns-failing`.
    await cluster.shoal(h1, 'dns', 'disable');
  };
}
