import { fileURLToPath } from 'node:url';
import test from 'ava';
import type { HostNetwork } from '../../../../agent/network/bridge/types.ts';
import { containerIdOf, sh, UNDERLAY, Underlay } from '../support/underlay.ts';

// One host with a default-deny firewall like ufw, and an external client.

const underlay = new Underlay();
const NODE = process.execPath;
const support = (name: string) => fileURLToPath(new URL(`../support/${name}`, import.meta.url));

test.before(() => underlay.up(1));
test.after.always(() => underlay.down());

test('container traffic passes iptables filters that drop everything else', async (t) => {
  const host = underlay.host(1);
  for (const chain of ['FORWARD', 'INPUT']) await host.run('iptables', '-P', chain, 'DROP');
  await host.run('ip6tables', '-P', 'FORWARD', 'DROP');
  await host.call('networks.adopt', []);
  const spec = { driver: 'bridge', labels: {}, internal: false, ipv6: false, pools: [] };
  const options = { 'com.docker.network.bridge.name': 'br-own' };
  await host.call<HostNetwork>('networks.create', { ...spec, name: 'named', options });
  const ports = [
    { protocol: 'tcp', target: 8000, hostAddress: '', first: 8080, last: 8080 },
  ] as const;
  const web = await host.attachHere({
    name: 'web',
    endpoints: [{ network: 'named' }],
    ports,
  });
  const child = underlay.start(web.netns, NODE, support('echo.mjs'), 'web', '8000');
  await new Promise((resolve) => child.stdout?.once('data', resolve));
  const ask = [NODE, support('ask.mjs'), 'tcp', `${UNDERLAY}.1`, '8080', '1'];
  const answer = () => sh('nsenter', `--net=${underlay.client}`, ...ask);
  const right = `["web ${UNDERLAY}.100"]\n`;
  t.is(await answer(), right);
  const code = `const { Resolver } = require('dns').promises; const resolver = new Resolver({ timeout: 20_000, tries: 1 });
    resolver.setServers(['127.0.0.11']); resolver.resolve4('web').then((found) => console.log(found[0]), console.log);`;
  const name = await sh('nsenter', `--net=${web.netns}`, NODE, '-e', code);
  t.is(`${name.trim()}/16`, web.networking.endpoints[0]?.address ?? '');
  const rules = await host.run('iptables', '-S');
  for (const link of ['shoal+', 'br-own']) t.true(rules.includes(`-i ${link} -j ACCEPT`), rules);
  t.regex(await host.run('ip6tables', '-S'), /-i br-own -j ACCEPT/);
  // Reloading a firewall flushes all tables first.
  await host.run('/usr/sbin/nft', 'flush ruleset');
  await host.run('iptables', '-P', 'FORWARD', 'DROP');
  while ((await answer()) !== right);
  t.true((await host.run('iptables', '-S')).includes('br-own'));
  await host.call('networks.detach', containerIdOf('web'));
  await host.call('networks.remove', 'named');
  t.false((await host.run('iptables', '-S')).includes('br-own'));
});
