import { fileURLToPath } from 'node:url';
import test from 'ava';
import { until } from '../../../support/until.ts';
import { sh, UNDERLAY, Underlay } from '../support/underlay.ts';
import type { PlainView } from '../support/views.ts';

// Two hosts and a client. The first host has a Docker-style iptables firewall, and the second has a native nftables
// firewall.

const underlay = new Underlay();
const NODE = process.execPath;
const support = (name: string) => fileURLToPath(new URL(`../support/${name}`, import.meta.url));
const INGRESS = 'netingress000000000000001';
const task = (i: number) => `web${i}0000000000000000000000`;

const VIEW: PlainView = {
  revision: 1,
  networks: [{ id: INGRESS, name: 'ingress', vni: 4096, subnet: '10.80.0.0/24', ingress: true }],
  hosts: [1, 2].map((i) => ({ id: `node${i}`, address: `${UNDERLAY}.${i}` })),
  services: [
    {
      id: 'web',
      name: 'web',
      network: INGRESS,
      vip: '10.80.0.2',
      ports: [[8080, 8000, 'tcp']],
      tasks: [1, 2].map((i) => ({
        id: task(i),
        node: `node${i}`,
        address: `10.80.0.1${i}`,
        ready: true,
      })),
    },
  ],
};
const localTask = (i: number) => ({
  taskId: task(i),
  serviceId: 'web',
  hostname: `web${i}`,
  attachments: [{ networkId: INGRESS, address: `10.80.0.1${i}/24` }],
  hostPorts: [],
});
const iptables = (...words: string[]) => underlay.host(1).run('iptables', ...words);

/** Timeout for requests that are expected to get no response. */
const SILENCE_MS = 2_000;

async function ask(host: number, count: number, withinMs = 20_000): Promise<string[]> {
  const args = [`--net=${underlay.client}`, NODE, support('ask.mjs'), 'tcp', `${UNDERLAY}.${host}`];
  const answers: string[] = JSON.parse(
    await sh('nsenter', ...args, '8080', `${count}`, `${withinMs}`),
  );
  return [...new Set(answers.map((answer) => answer.split(' ')[0] ?? ''))].sort();
}

test.before(async () => {
  await underlay.up(2);
  await iptables('-P', 'FORWARD', 'DROP');
  await iptables('-P', 'INPUT', 'DROP');
  // Any host with a DROP policy needs these rules to work at all.
  await iptables('-A', 'INPUT', '-i', 'eth0', '-j', 'ACCEPT');
  await iptables('-A', 'INPUT', '-m', 'state', '--state', 'ESTABLISHED', '-j', 'ACCEPT');
  await iptables('-N', 'DOCKER-USER');
  await iptables('-A', 'FORWARD', '-j', 'DOCKER-USER');
  await underlay
    .host(2)
    .run(
      '/usr/sbin/nft',
      'add table inet fw; add chain inet fw forwarding { type filter hook forward priority 0; policy drop; }',
    );
});
test.after.always(() => underlay.down());

test.serial('published ports and DNS pass iptables filters', async (t) => {
  await Promise.all(underlay.hosts.map((host) => host.call('adopt', [])));
  await underlay.setView(VIEW);
  for (const i of [1, 2]) {
    const { netns } = await underlay.host(i).attach(localTask(i));
    const child = underlay.start(netns, NODE, support('echo.mjs'), `web${i}`, '8000');
    await new Promise((ready) => child.stdout?.once('data', ready));
    if (i === 1) {
      const code = `const { Resolver } = require('dns').promises;
        const resolver = new Resolver({ timeout: 20_000, tries: 1 });
        resolver.setServers(['127.0.0.11']);
        resolver.resolve4('web').then((found) => console.log(found.join()), (error) => console.log(error.code));`;
      // ESERVFAIL comes from the embedded DNS server, which has no upstream. A firewall that dropped the query would
      // cause ETIMEOUT.
      t.is(await sh('nsenter', `--net=${netns}`, NODE, '-e', code), 'ESERVFAIL\n');
    }
  }
  t.deepEqual(await ask(1, 20), ['web1', 'web2']);
  t.is(
    await iptables('-S', 'FORWARD'),
    '-P FORWARD DROP\n-A FORWARD -j DOCKER-USER\n-A FORWARD -o sw-+ -j ACCEPT\n-A FORWARD -i sw-+ -j ACCEPT\n',
  );
  t.deepEqual(await underlay.host(1).call('warnings'), []);
});

/** Retries until the responses come from exactly `names`, like a client that waits for its service to recover. */
async function untilAnswered(host: number, names: readonly string[]): Promise<void> {
  const count = names.length === 1 ? 1 : 10; // Enough requests to reach both backends.
  let answers: string[] = [];
  while (answers.join() !== names.join()) answers = await ask(host, count, SILENCE_MS);
}

test.serial('published ports recover after a firewall reload', async (t) => {
  const host = underlay.host(1);
  // Like `systemctl reload nftables` and `ufw enable`, flush all rules, including Shoal's, and then add new ones.
  await host.run('/usr/sbin/nft', 'flush ruleset');
  await iptables('-P', 'FORWARD', 'DROP');
  await untilAnswered(1, ['web1', 'web2']);
  await iptables('-F', 'FORWARD');
  await untilAnswered(1, ['web1', 'web2']);
  t.regex(await iptables('-S', 'FORWARD'), /-i sw-\+ -j ACCEPT/);
  await iptables('-N', 'DOCKER-USER');
  await iptables('-I', 'FORWARD', '-j', 'DOCKER-USER');
  await iptables('-P', 'INPUT', 'DROP');
  await iptables('-A', 'INPUT', '-i', 'eth0', '-j', 'ACCEPT');
});

test.serial(
  'a native nftables filter is not modified, and a warning gives the remedy',
  async (t) => {
    const [warning = '', ...others] = await underlay.host(2).call<string[]>('warnings');
    t.deepEqual(others, []);
    t.regex(warning, /^chain forwarding of table inet fw drops traffic of services/);
    t.deepEqual(await ask(2, 2, SILENCE_MS), ['TIMEOUT']);
    // Run the commands that the warning suggests.
    for (const command of warning.slice(warning.indexOf(': ') + 2).split('; ')) {
      await underlay.host(2).run('/usr/sbin/nft', ...command.split(' ').slice(1));
    }
    t.deepEqual(await ask(2, 20), ['web1', 'web2']);
  },
);

test.serial(
  'an iptables-legacy filter that is added later is opened at the next check',
  async (t) => {
    const host = underlay.host(2);
    // A firewall check that the previous test triggered can still run after this command and add Shoal's rules early.
    await host.run('iptables-legacy', '-P', 'FORWARD', 'DROP');
    await host.crash();
    await host.start();
    await host.call('adopt', [localTask(2)]);
    await underlay.setView({ ...VIEW, revision: 2 });
    t.deepEqual(await ask(2, 20), ['web1', 'web2']);
    t.regex(await host.run('iptables-legacy', '-S'), /-i sw-\+ -j ACCEPT/);
    await host.call('removeAll');
    t.notRegex(await host.run('iptables-legacy', '-S'), /sw-/);
  },
);

test.serial('DOCKER-USER rules apply to published ports even without Docker', async (t) => {
  const services = VIEW.services.map((web) => ({ ...web, tasks: web.tasks.slice(0, 1) }));
  await underlay.setView({ ...VIEW, revision: 3, services });
  await iptables('-D', 'FORWARD', '-j', 'DOCKER-USER');
  const rule = '-i eth0 -p tcp -m conntrack --ctorigdstport 8080 --ctdir ORIGINAL -j DROP'.split(
    ' ',
  );
  await iptables('-I', 'DOCKER-USER', ...rule);
  await untilAnswered(1, ['TIMEOUT']); // The chain takes effect only after the next firewall check.
  await iptables('-D', 'DOCKER-USER', ...rule);
  t.deepEqual(await ask(1, 2), ['web1']);
});

test.serial(
  'the host reaches its published port although it rejects link-local output',
  async (t) => {
    const host = underlay.host(1);
    await iptables('-A', 'INPUT', '-m', 'state', '--state', 'ESTABLISHED', '-j', 'ACCEPT');
    await iptables('-N', 'LinkLocal');
    await iptables('-A', 'LinkLocal', '-p', 'tcp', '-j', 'REJECT', '--reject-with', 'tcp-reset');
    await iptables('-A', 'OUTPUT', '-d', '169.254.0.0/16', '-j', 'LinkLocal');
    await until('the rules for output', async () => /-o lo/.test(await iptables('-S', 'OUTPUT')));
    for (const address of ['127.0.0.1', host.address])
      t.regex(
        await host.run(NODE, support('ask.mjs'), 'tcp', address, '8080', '1', '20000'),
        /web1/,
      );
  },
);

test.serial('removeAll() restores the packet filters to their original state', async (t) => {
  await underlay.host(1).call('removeAll');
  t.is(await iptables('-S', 'FORWARD'), '-P FORWARD DROP\n');
  t.notRegex(await iptables('-S', 'INPUT'), /sw-/);
  t.notRegex(await iptables('-S', 'OUTPUT'), /-j ACCEPT/);
});
