import { fileURLToPath } from 'node:url';
import test from 'ava';
import type { HostNetwork, HostNetworkSpec } from '../../../../agent/network/bridge/types.ts';
import { containerIdOf, sh, UNDERLAY, Underlay } from '../support/underlay.ts';

// One host with user-defined networks, and an external client.

const underlay = new Underlay();
const NODE = process.execPath;
const support = (name: string) => fileURLToPath(new URL(`../support/${name}`, import.meta.url));
const HOST = `${UNDERLAY}.1`;
let host: Underlay['hosts'][number];

async function ask(
  netns: string,
  protocol: 'tcp' | 'udp',
  address: string,
  port: number,
  withinMs = 20_000,
) {
  const words = [protocol, address, `${port}`, '1', `${withinMs}`];
  const args = [`--net=${netns}`, NODE, support('ask.mjs'), ...words];
  const [answer] = JSON.parse(await sh('nsenter', ...args)) as string[];
  return answer;
}

function resolve(netns: string, method: string, name: string): Promise<string[] | string> {
  const code = `const { Resolver } = require('dns').promises;
    const resolver = new Resolver({ timeout: 20_000, tries: 1 });
    resolver.setServers(['127.0.0.11']);
    resolver[process.argv[1]](process.argv[2])
      .then((found) => console.log(JSON.stringify(found)), (error) => console.log(JSON.stringify(error.code)));`;
  return sh('nsenter', `--net=${netns}`, NODE, '-e', code, method, name).then(JSON.parse);
}

async function serve(name: string, more: object = {}) {
  const container = await host.attachHere({ name, ...more });
  const child = underlay.start(container.netns, NODE, support('echo.mjs'), name, '8000');
  await new Promise((done) => child.stdout?.once('data', done));
  return container;
}

const network = (name: string, more: Partial<HostNetworkSpec> = {}) =>
  host.call<HostNetwork>('networks.create', {
    name,
    driver: 'bridge',
    labels: {},
    options: {},
    internal: false,
    ipv6: false,
    pools: [],
    ...more,
  });
const on = (...names: string[]) => ({ endpoints: names.map((each) => ({ network: each })) });

test.before(async () => {
  await underlay.up(1);
  host = underlay.host(1);
  await host.call('networks.adopt', []);
});
test.after.always(() => underlay.down());

test.serial(
  'containers on a network resolve each other by name and are isolated from others',
  async (t) => {
    const front = await network('front');
    const back = await network('back', {
      pools: [
        { subnet: '10.9.0.0/24', gateway: '10.9.0.254', range: '10.9.0.128/25', auxAddresses: {} },
      ],
    });
    t.is(front.pools[0]?.subnet, '172.18.0.0/16', 'the first one is kept for the default bridge');
    const db = await serve('db', {
      endpoints: [{ network: 'back', aliases: ['database'], address: '10.9.0.5' }],
    });
    t.is(db.networking.endpoints[0]?.address, '10.9.0.5/24');
    const web = await serve('web', on('back', 'front'));
    t.is(web.networking.endpoints[0]?.address, '10.9.0.128/24');
    t.deepEqual(await resolve(web.netns, 'resolve4', 'db'), ['10.9.0.5']);
    t.deepEqual(await resolve(web.netns, 'resolve4', 'Database.back'), ['10.9.0.5']);
    t.deepEqual(await resolve(db.netns, 'resolve4', 'web'), ['10.9.0.128']);
    t.deepEqual(await resolve(web.netns, 'reverse', '10.9.0.5'), ['db.back']);
    t.is(await ask(web.netns, 'tcp', '10.9.0.5', 8000), 'db 10.9.0.128');
    const stranger = await serve('stranger', on('front'));
    t.is(await ask(stranger.netns, 'tcp', '10.9.0.5', 8000, 2_000), 'TIMEOUT');
    t.not(String(await resolve(stranger.netns, 'resolve4', 'db')), '10.9.0.5');
    t.is(
      await ask(
        stranger.netns,
        'tcp',
        String(web.networking.endpoints[1]?.address).replace(/\/.*/, ''),
        8000,
      ),
      `web ${stranger.networking.endpoints[0]?.address.replace(/\/.*/, '')}`,
    );
    t.is((await host.call<unknown[]>('networks.members', back.id)).length, 2);
  },
);

test.serial('a running container joins and leaves networks', async (t) => {
  const stranger = `${(await host.run('readlink', '-f', `/run/netns/sw-c-${containerIdOf('stranger').slice(0, 12)}`)).trim()}`;
  const netns = host.path(stranger);
  await host.call('networks.connect', [
    containerIdOf('stranger'),
    { network: 'back', aliases: ['guest'] },
  ]);
  t.regex(String(await ask(netns, 'tcp', '10.9.0.5', 8000)), /^db 10\.9\.0\.1\d\d$/);
  await t.throwsAsync(
    host.call('networks.connect', [containerIdOf('stranger'), { network: 'back' }]),
    { message: 'endpoint with name stranger already exists in network back' },
  );
  await host.call('networks.disconnect', [containerIdOf('stranger'), 'front']);
  t.is(await ask(netns, 'tcp', '10.9.0.5', 8000), `db 10.9.0.129`);
  const outside = underlay.start(underlay.client, NODE, support('echo.mjs'), 'outside', '9000');
  await new Promise((done) => outside.stdout?.once('data', done));
  t.is(
    await ask(netns, 'tcp', `${UNDERLAY}.100`, 9000),
    `outside ${HOST}`,
    'by the network that is left',
  );
});

test.serial('an internal network has DNS but no external connectivity', async (t) => {
  await network('vault', { internal: true });
  const one = await serve('one', {
    ...on('vault'),
    ports: [{ protocol: 'tcp', target: 8000, hostAddress: '', first: 7000, last: 7000 }],
  });
  const two = await serve('two', on('vault'));
  t.deepEqual(one.networking.ports, []);
  t.deepEqual(await resolve(two.netns, 'resolve4', 'one'), [
    one.networking.endpoints[0]?.address.replace(/\/.*/, ''),
  ] as string[]);
  t.not(await ask(two.netns, 'tcp', `${UNDERLAY}.100`, 9000), `outside ${HOST}`);
  t.is(await ask(underlay.client, 'tcp', HOST, 7000), 'ECONNREFUSED');
});

test.serial(
  "macvlan containers are on the host's LAN and resolve each other by name",
  async (t) => {
    const lan = await network('lan', {
      driver: 'macvlan',
      options: { parent: 'eth0' },
      pools: [
        {
          subnet: `${UNDERLAY}.0/24`,
          gateway: `${UNDERLAY}.254`,
          range: `${UNDERLAY}.192/26`,
          auxAddresses: {},
        },
      ],
    });
    const ports = [{ protocol: 'tcp', target: 8000, hostAddress: '', first: 7002, last: 7002 }];
    const one = await serve('mac1', { ...on('lan'), ports });
    const two = await serve('mac2', on('lan'));
    t.is(one.networking.endpoints.length, 1);
    t.deepEqual(one.networking.ports, []);
    const address = `${UNDERLAY}.192`;
    t.is(await ask(underlay.client, 'tcp', address, 8000), `mac1 ${UNDERLAY}.100`);
    t.is(await ask(two.netns, 'tcp', `${UNDERLAY}.100`, 9000), `outside ${UNDERLAY}.193`);
    t.deepEqual(await resolve(two.netns, 'resolve4', 'mac1'), [address]);
    t.is(await ask(two.netns, 'tcp', address, 8000), `mac1 ${UNDERLAY}.193`);
    await host.crash();
    await host.start();
    const mac1 = { containerId: containerIdOf('mac1'), name: 'mac1', hostname: 'mac1', ports: [] };
    await host.call('networks.adopt', [{ ...mac1, ...on('lan') }]);
    const [member] = await host.call<{ endpoint: { address: string } }[]>(
      'networks.members',
      lan.id,
    );
    t.is(member?.endpoint.address, `${address}/24`);
    t.is(await ask(underlay.client, 'tcp', address, 8000), `mac1 ${UNDERLAY}.100`);
    await host.call('networks.detach', mac1.containerId);
    t.not(await ask(underlay.client, 'tcp', address, 8000), `mac1 ${UNDERLAY}.100`);
    await host.call('networks.remove', 'lan');
  },
);

test.serial(
  'an IPv6 network has addresses, names and published ports in both families',
  async (t) => {
    const dual = await network('dual', {
      ipv6: true,
      pools: [{ subnet: 'fd12:1::/64', gateway: '', range: '', auxAddresses: {} }],
    });
    t.is(dual.pools.length, 2);
    const ports = [
      { protocol: 'tcp', target: 8000, hostAddress: '', first: 7001, last: 7001 },
    ] as const;
    const six = await host.attachHere({ name: 'six', ...on('dual'), ports });
    t.is(six.networking.endpoints[0]?.address6, 'fd12:1::2/64');
    const code = `require('net').createServer((s) => { s.on('error', () => 0); s.end('six ' + s.remoteAddress + '\\n'); }).listen(8000, '::', () => console.log('ready'))`;
    const child = underlay.start(six.netns, NODE, '-e', code);
    await new Promise((done) => child.stdout?.once('data', done));
    const other = await host.attachHere({ name: 'seven', ...on('dual') });
    t.deepEqual(await resolve(other.netns, 'resolve6', 'six'), ['fd12:1::2']);
    t.is(await ask(other.netns, 'tcp', 'fd12:1::2', 8000), 'six fd12:1::3');
    t.deepEqual(
      six.networking.ports.map(({ hostAddress }) => hostAddress),
      ['0.0.0.0', '::'],
    );
    const hostNs = `/run/netns/${host.netns}`;
    t.is(await ask(hostNs, 'tcp', 'fd12:1::1', 7001), 'six fd12:1::1');
    t.regex(String(await ask(hostNs, 'tcp', '::1', 7001)), /^six ::ffff:172\./);
    await sh('ip', '-n', host.netns, 'addr', 'add', 'fd99::1/64', 'dev', 'eth0', 'nodad');
    await sh(
      'nsenter',
      `--net=${underlay.client}`,
      'ip',
      'addr',
      'add',
      'fd99::100/64',
      'dev',
      'eth0',
      'nodad',
    );
    t.is(await ask(underlay.client, 'tcp', 'fd99::1', 7001), 'six fd99::100');
    t.is(await ask(other.netns, 'tcp', 'fd99::1', 7001), 'six fd12:1::1');
  },
);

test.serial('networks survive a crash, and a network in use cannot be removed', async (t) => {
  const before = await host.call<HostNetwork[]>('networks.list');
  await host.crash();
  await host.start();
  const db = {
    containerId: containerIdOf('db'),
    name: 'db',
    hostname: 'db',
    endpoints: [{ network: 'back', aliases: ['database'], address: '10.9.0.5' }],
    ports: [],
  };
  await host.call('networks.adopt', [db]);
  const names = (list: HostNetwork[]) => list.map(({ name }) => name);
  t.deepEqual(names(await host.call('networks.list')), names(before));
  await t.throwsAsync(host.call('networks.remove', 'back'), {
    message:
      /^error while removing network: network back has active endpoints \(name:"db" id:"[0-9a-f]{12}"\)$/,
  });
  await host.call('networks.detach', db.containerId);
  for (const name of ['front', 'back', 'vault', 'dual']) await host.call('networks.remove', name);
  t.false((await host.run('ip', '-br', 'link')).includes('shoal-'));
  t.deepEqual(names(await host.call('networks.list')), ['bridge', 'host', 'none']);
});
