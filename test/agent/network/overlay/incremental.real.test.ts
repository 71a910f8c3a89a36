import test from 'ava';
import { parseTable } from '../../../../agent/network/kernel/parse.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { LOCAL_TASKS, RandomCluster } from '../support/random-cluster.ts';
import { type TestHost, UNDERLAY, Underlay } from '../support/underlay.ts';

const underlay = new Underlay();
const ROUTING = [
  'ip route show table all',
  'ip -6 route show table all',
  'ip rule',
  'ip -6 rule',
  'ip neigh show nud permanent',
  'bridge fdb show | grep dst',
];

/** Lists the routing state and the nftables elements of the host and its networks, in a canonical order. */
async function kernelState(host: TestHost): Promise<string[]> {
  const names = (await host.run('ls', '/run/netns')).match(/^sw-n-.*/gm) ?? [];
  const lines: string[] = [];
  for (const name of ['', ...names]) {
    const enter = name === '' ? [] : ['nsenter', `--net=/run/netns/${name}`];
    const table = name === '' ? 'swi' : 'sw';
    const tables = ['ip', 'ip6'].map((ip) => `echo %%; nft -j list table ${ip} ${table} 2>&-`);
    const output = await host.run(...enter, 'sh', '-c', [...ROUTING, ...tables, 'true'].join('\n'));
    const [routing = '', ...listings] = output.split('%%');
    // The kernel adds its own routes for links asynchronously.
    const own = routing.split('\n').filter((line) => !line.includes('proto kernel'));
    lines.push(...own.map((line) => `${name} ${line.replace(' linkdown', '').trim()}`));
    for (const listing of listings) {
      const { sets = [], slots = [] } = parseTable(listing, 0) ?? {};
      for (const [set, elements] of sets) {
        for (const element of elements) lines.push(`${name} ${set} ${element}`);
      }
      for (const slot of slots) lines.push(`${name} ${slot}`);
    }
  }
  return lines.sort();
}

test.after.always(() => underlay.down());

test('a series of changes leaves the same kernel state as one complete view', async (t) => {
  await underlay.up(1);
  const host = underlay.host(1);
  const cluster = new RandomCluster(new SeededRandom(1), UNDERLAY);
  const start = async () => {
    await host.call('adopt', []);
    await host.call('assign', cluster.complete());
    await Promise.all(LOCAL_TASKS.map((task) => host.attach(task)));
  };
  await start();
  const initial = await kernelState(host);
  for (let step = 0; step < 30; step++) await host.call('assign', cluster.next());
  t.deepEqual(await host.call('faults'), [], 'no failure caused a full plan');
  const incremental = await kernelState(host);
  t.notDeepEqual(incremental, initial);
  t.true(incremental.some((line) => line.includes(' pslots ')));

  await host.call('removeAll');
  await start();
  t.deepEqual(incremental, await kernelState(host));
});
