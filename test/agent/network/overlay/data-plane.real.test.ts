import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import type { TaskNetworking } from '../../../../agent/network/model/types.ts';
import { ask, names, resolve, serve, sources, transfer } from '../support/clients.ts';
import { CallError, sh, UNDERLAY, Underlay } from '../support/underlay.ts';
import type { PlainView } from '../support/views.ts';

// Three hosts on a switch, and an external client. Each host's data plane runs in a process inside the host's
// namespaces. The containers are plain processes in the network namespaces that the data plane created.

const underlay = new Underlay();
const NODE = process.execPath;
const support = (name: string) => fileURLToPath(new URL(`../support/${name}`, import.meta.url));

const APP = 'netapp0000000000000000001';
const BACK = 'netback000000000000000001';
const INGRESS = 'netingress000000000000001';
const BOTH = 'both00000000000000000000';
/** Linux disables IPv6 on a link whose MTU is below 1280. */
const SMALL = { 'com.docker.network.driver.mtu': '1200' };
const WEB_VIP = '10.80.1.2';
const EMPTY_VIP = '10.80.1.3';
const BACK_VIP = '10.80.2.2';

type Container = { netns: string; networking: TaskNetworking };
const containers = new Map<string, Container>();
let revision = 0;
let services: PlainView['services'] = [];

const webTask = (i: number) => `web${i}0000000000000000000000`;
const view = (): PlainView => {
  revision += 1;
  return {
    revision,
    networks: [
      { id: APP, name: 'app', vni: 4097, subnet: '10.80.1.0/24' },
      { id: BACK, name: 'back', vni: 4098, subnet: '10.80.2.0/24', internal: true, options: SMALL },
      { id: INGRESS, name: 'ingress', vni: 4096, subnet: '10.80.0.0/24', ingress: true },
    ],
    hosts: [1, 2, 3].map((i) => ({ id: `node${i}`, address: `${UNDERLAY}.${i}` })),
    services,
  };
};
const webOn = (network: string, ready: readonly number[]): PlainView['services'][number] => ({
  id: 'web',
  name: 'web',
  network,
  ...(network === APP
    ? { vip: WEB_VIP, aliases: ['www'] }
    : {
        vip: '10.80.0.2',
        ports: [
          [8080, 8000, 'tcp'],
          [8080, 8000, 'udp'],
        ] as [number, number, string][],
      }),
  tasks: [1, 2, 3].map((i) => ({
    id: webTask(i),
    node: `node${i}`,
    address: `${network === APP ? '10.80.1' : '10.80.0'}.1${i}`,
    ready: ready.includes(i),
  })),
});
const withReady = (...ready: number[]) => {
  services = [
    webOn(APP, ready),
    webOn(INGRESS, ready),
    { id: 'none', name: 'none', network: APP, vip: EMPTY_VIP, tasks: [] },
    ...[APP, BACK].map((network) => ({
      id: 'both',
      name: 'both',
      network,
      tasks: [
        {
          id: BOTH,
          node: 'node1',
          address: network === APP ? '10.80.1.20' : '10.80.2.12',
        },
      ],
    })),
    {
      id: 'db',
      name: 'db',
      network: BACK,
      vip: BACK_VIP,
      tasks: [{ id: 'db1000000000000000000000', node: 'node2', address: '10.80.2.11' }],
    },
  ];
  return view();
};

/** Timeout for requests that are expected to get no response. */
const SILENCE_MS = 2_000;

const container = (name: string): Container => {
  const found = containers.get(name);
  if (found === undefined) throw new Error(`no container ${name}`);
  return found;
};
const webTaskOf = (i: number) => ({
  taskId: webTask(i),
  serviceId: 'web',
  hostname: `box${i}`,
  attachments: [
    { networkId: APP, address: `10.80.1.1${i}/24` },
    { networkId: INGRESS, address: `10.80.0.1${i}/24` },
  ],
});

test.before(async () => {
  await underlay.up(3);
  await Promise.all(underlay.hosts.map((host) => host.call('adopt', [])));
  await underlay.setView(withReady(1, 2, 3));
  for (const i of [1, 2, 3]) {
    containers.set(`web${i}`, await underlay.host(i).attach(webTaskOf(i)));
    await serve(underlay, container(`web${i}`).netns, `web${i}`);
  }
  containers.set(
    'db',
    await underlay.host(2).attach({
      taskId: 'db1000000000000000000000',
      attachments: [{ networkId: BACK, address: '10.80.2.11/24' }],
    }),
  );
  await serve(underlay, container('db').netns, 'db');
  // This task is on two networks, one of which is internal.
  containers.set(
    'both',
    await underlay.host(1).attach({
      taskId: BOTH,
      hostname: 'both',
      attachments: [
        { networkId: BACK, address: '10.80.2.12/24' },
        { networkId: APP, address: '10.80.1.20/24' },
      ],
    }),
  );
});

test.after.always(() => underlay.down());

test.serial(
  'tasks reach each other by address across hosts, with their own addresses',
  async (t) => {
    const { netns } = container('web1');
    for (const i of [1, 2, 3]) {
      for (const protocol of ['tcp', 'udp'] as const) {
        t.deepEqual(await ask(netns, protocol, `10.80.1.1${i}`, 8000), [`web${i} 10.80.1.11`]);
      }
    }
  },
);

test.serial(
  'a VIP balances over all ready tasks on all hosts and preserves the source address',
  async (t) => {
    const both = container('both').netns;
    for (const protocol of ['tcp', 'udp'] as const) {
      const answers = await ask(both, protocol, WEB_VIP, 8000, 40);
      t.deepEqual(names(answers), ['web1', 'web2', 'web3']);
      t.deepEqual(sources(answers), ['10.80.1.20']);
    }
  },
);

test.serial('a task reaches itself through its own VIP', async (t) => {
  for (const protocol of ['tcp', 'udp'] as const) {
    const answers = await ask(container('web1').netns, protocol, WEB_VIP, 8000, 40);
    t.deepEqual(names(answers), ['web1', 'web2', 'web3']);
    t.deepEqual(sources(answers), ['10.80.1.11', WEB_VIP]);
  }
});

test.serial(
  'a VIP without backends refuses immediately, and an unused address is unreachable',
  async (t) => {
    const { netns } = container('web1');
    t.deepEqual(await ask(netns, 'tcp', EMPTY_VIP, 80), ['ECONNREFUSED']);
    t.deepEqual(await ask(netns, 'udp', EMPTY_VIP, 80), ['ECONNREFUSED']);
    t.deepEqual(await ask(netns, 'tcp', '10.80.1.99', 80), ['EHOSTUNREACH']);
  },
);

test.serial(
  "a published port on any host reaches every task and preserves the client's address",
  async (t) => {
    for (const i of [1, 2, 3]) {
      for (const protocol of ['tcp', 'udp'] as const) {
        const answers = await ask(underlay.client, protocol, `${UNDERLAY}.${i}`, 8080, 40);
        t.deepEqual(names(answers), ['web1', 'web2', 'web3'], `${protocol} by host ${i}`);
        t.deepEqual(sources(answers), [`${UNDERLAY}.100`], `${protocol} by host ${i}`);
      }
    }
  },
);

test.serial(
  'a client can connect from one source port through several hosts at the same time',
  async (t) => {
    // To the backend, these flows differ only in the host that the client contacted. This happens in practice, because
    // Linux reuses a source port for different destinations and every host's local clients have the address 127.0.0.1.
    const hosts = [1, 2, 3].map((i) => `${UNDERLAY}.${i}`);
    const arguments_ = [support('same-port.mjs'), '8080', '20000', '12', ...hosts];
    const failed = await sh('nsenter', `--net=${underlay.client}`, NODE, ...arguments_);
    t.deepEqual(JSON.parse(failed), []);
  },
);

test.serial(
  'a published port works from the host itself, by its address and by 127.0.0.1',
  async (t) => {
    const host = `/run/netns/${underlay.host(1).netns}`;
    for (const protocol of ['tcp', 'udp'] as const) {
      const answers = await ask(host, protocol, `${UNDERLAY}.1`, 8080, 60);
      t.deepEqual(names(answers), ['web1', 'web2', 'web3']);
      t.deepEqual(sources(answers), [`${UNDERLAY}.1`]);
      t.deepEqual(names(await ask(host, protocol, '127.0.0.1', 8080, 60)), [
        'web1',
        'web2',
        'web3',
      ]);
    }
  },
);

test.serial('a published port works from containers, including its own backend', async (t) => {
  for (const name of ['web1', 'both']) {
    for (const i of [1, 2]) {
      for (const protocol of ['tcp', 'udp'] as const) {
        const answers = await ask(container(name).netns, protocol, `${UNDERLAY}.${i}`, 8080, 60);
        t.deepEqual(names(answers), ['web1', 'web2', 'web3'], `${name}, ${protocol} by host ${i}`);
      }
    }
  }
});

test.serial("names resolve according to the client's networks", async (t) => {
  const { netns } = container('both');
  const all = ['10.80.1.11', '10.80.1.12', '10.80.1.13'];
  t.deepEqual(await resolve(netns, 'resolve4', 'web'), [WEB_VIP]);
  t.deepEqual(await resolve(netns, 'resolve4', 'WWW'), [WEB_VIP]);
  t.deepEqual(await resolve(netns, 'resolve4', 'web.app'), [WEB_VIP]);
  t.deepEqual([...(await resolve(netns, 'resolve4', 'tasks.web'))].sort(), all);
  t.deepEqual(await resolve(netns, 'resolve4', `web.2.${webTask(2)}`), ['10.80.1.12']);
  t.deepEqual(await resolve(netns, 'resolve4', 'box1'), ['10.80.1.11']);
  t.deepEqual(await resolve(netns, 'resolve4', 'none'), [EMPTY_VIP]);
  t.deepEqual(await resolve(netns, 'resolve4', 'db'), [BACK_VIP]);
  t.is(await resolve(netns, 'resolve6', 'web'), 'ENODATA');
  t.deepEqual(await resolve(netns, 'reverse', '10.80.1.13'), [`web.3.${webTask(3)}.app`]);
  t.is(await resolve(netns, 'reverse', '10.80.1.200'), 'ENOTFOUND');
  // web is not on the internal network, so it cannot resolve db. The query is forwarded upstream, where it fails.
  t.is(await resolve(container('web1').netns, 'resolve4', 'db'), 'ESERVFAIL');
});

test.serial('a network can have an MTU that is too small for IPv6', async (t) => {
  const { netns } = container('db');
  t.regex(await sh('nsenter', `--net=${netns}`, 'ip', 'link', 'show', 'eth0'), / mtu 1200 /);
});

test.serial('an internal network reaches its own tasks and nothing else', async (t) => {
  const { netns } = container('both');
  t.deepEqual(await ask(netns, 'tcp', BACK_VIP, 8000), ['db 10.80.2.12']);
  const db = container('db').netns;
  t.deepEqual(await resolve(db, 'resolve4', 'db'), [BACK_VIP]);
  for (const address of [`${UNDERLAY}.100`, `${UNDERLAY}.2`, '10.80.1.11', '169.254.64.1']) {
    const [answer = ''] = await ask(db, 'tcp', address, 8000, 1, SILENCE_MS);
    t.regex(answer, /ENETUNREACH|EHOSTUNREACH|TIMEOUT/, address);
  }
});

test.serial(
  "egress uses the host's address, and unpublished ports are unreachable from outside",
  async (t) => {
    await serve(underlay, underlay.client, 'outside', { port: 9000 });
    for (const name of ['web1', 'both']) {
      t.deepEqual(await ask(container(name).netns, 'tcp', `${UNDERLAY}.100`, 9000), [
        `outside ${UNDERLAY}.1`,
      ]);
    }
    await sh(
      'ip',
      '-n',
      `${underlay.prefix}-cl`,
      'route',
      'add',
      '10.80.1.0/24',
      'via',
      `${UNDERLAY}.1`,
    );
    t.deepEqual(await ask(underlay.client, 'tcp', '10.80.1.11', 8000), ['ENETUNREACH']);
  },
);

test.serial('a container without networks has egress, DNS and its host ports', async (t) => {
  const host = underlay.host(3);
  const port = { name: '', protocol: 'tcp', targetPort: 8000, publishMode: 'host' };
  const plain = await host.attach({
    taskId: 'plain0000000000000000000',
    hostPorts: [
      { ...port, publishedPort: 8090 },
      { ...port, publishedPort: 0 },
    ],
  });
  await serve(underlay, plain.netns, 'plain');
  t.deepEqual(await ask(plain.netns, 'tcp', `${UNDERLAY}.100`, 9000), [`outside ${UNDERLAY}.3`]);
  t.is(await resolve(plain.netns, 'resolve4', 'web'), 'ESERVFAIL');
  const [fixed, dynamic] = plain.networking.hostPorts;
  t.is(fixed?.publishedPort, 8090);
  t.true((dynamic?.publishedPort ?? 0) > 1024);
  for (const published of [8090, dynamic?.publishedPort ?? 0]) {
    t.deepEqual(await ask(underlay.client, 'tcp', `${UNDERLAY}.3`, published), [
      `plain ${UNDERLAY}.100`,
    ]);
  }
  for (const taken of [8090, 8080]) {
    const error = await t.throwsAsync(
      host.attach({
        taskId: 'other0000000000000000000',
        hostPorts: [{ ...port, publishedPort: taken }],
      }),
      { instanceOf: CallError, message: `port ${taken}/tcp is already in use on this host` },
    );
    t.is(error?.code, 'failed-precondition');
  }
  await host.call('detach', 'plain0000000000000000000');
  t.deepEqual(await ask(underlay.client, 'tcp', `${UNDERLAY}.3`, 8090), ['ECONNREFUSED']);
});

test.serial(
  'a removed backend keeps its open connections and gets no new ones, and UDP flows move',
  async (t) => {
    const { netns } = container('both');
    const hold = underlay.start(netns, NODE, support('hold.mjs'), WEB_VIP, '8000', '48');
    const lines: string[] = [];
    hold.stdout?.on('data', (chunk) => lines.push(...String(chunk).trim().split('\n')));
    const until = async (count: number) => {
      for (let i = 0; i < 400 && lines.length < count; i++) await sleep(50);
      return JSON.parse(lines[count - 1] ?? '{}');
    };
    t.deepEqual((await until(1)).opened, ['web1', 'web2', 'web3']);
    await underlay.setView(withReady(1, 3));
    t.deepEqual(names(await ask(netns, 'tcp', WEB_VIP, 8000, 60)), ['web1', 'web3']);
    t.deepEqual(names(await ask(underlay.client, 'tcp', `${UNDERLAY}.2`, 8080, 60)), [
      'web1',
      'web3',
    ]);
    hold.stdin?.write('again\n');
    const again = await until(2);
    t.is(again.echoed, 48, 'every connection still answers');
    t.deepEqual(
      again.udp,
      ['web1', 'web3'],
      'packets of open UDP sockets go to those that are left',
    );
    hold.kill();
    await underlay.setView(withReady(1, 2, 3));
  },
);

test.serial(
  'after a crash, the data plane adopts the existing state without interrupting traffic',
  async (t) => {
    const host = underlay.host(1);
    const { netns } = container('web1');
    const before = await host.run('nft', '-j', 'list', 'table', 'ip', 'swi');
    await host.crash();
    t.deepEqual(names(await ask(netns, 'tcp', WEB_VIP, 8000, 60)), ['web1', 'web2', 'web3']);
    t.deepEqual(names(await ask(underlay.client, 'tcp', `${UNDERLAY}.1`, 8080, 60)), [
      'web1',
      'web2',
      'web3',
    ]);
    await host.start();
    await host.call('adopt', [
      { ...webTaskOf(1), hostPorts: [] },
      {
        taskId: BOTH,
        serviceId: '',
        hostname: 'both',
        hostPorts: [],
        attachments: [
          { networkId: BACK, address: '10.80.2.12/24' },
          { networkId: APP, address: '10.80.1.20/24' },
        ],
      },
    ]);
    await host.call('setView', view());
    t.is(
      await host.run('nft', '-j', 'list', 'table', 'ip', 'swi'),
      before,
      'nothing was rewritten',
    );
    t.deepEqual(await resolve(netns, 'resolve4', 'web'), [WEB_VIP]);
    const { networking } = await host.attach({ ...webTaskOf(1) });
    t.deepEqual(networking, container('web1').networking, 'attaching again gives the same wiring');
  },
);

test.serial('a restart repairs damage and removes unused objects', async (t) => {
  const host = underlay.host(1);
  const ns = `sw-n-${APP.slice(0, 8)}`;
  await host.crash();
  const inNetwork = (...words: string[]) => host.run('nsenter', `--net=/run/netns/${ns}`, ...words);
  await inNetwork('nft', 'flush', 'map', 'ip', 'sw', 'svc');
  await inNetwork('ip', 'route', 'del', '10.80.1.12');
  await inNetwork('ip', 'route', 'add', '10.80.1.77', 'dev', 'gw');
  await inNetwork('ip', 'neigh', 'del', `${UNDERLAY}.3`, 'dev', 'vx');
  await inNetwork('ip', 'link', 'del', 'cboth00000000');
  await host.run('nft', 'flush', 'chain', 'ip', 'swi', 'published');
  await host.run('ip', 'link', 'del', `sw-n${INGRESS.slice(0, 8)}`);
  await host.run('ip', 'netns', 'add', 'sw-t-leftover');
  await host.run('ip', 'netns', 'add', 'sw-n-leftover');
  await host.run('ip', 'netns', 'add', 'foreign');
  await host.start();
  await host.call('adopt', [
    { ...webTaskOf(1), hostPorts: [] },
    {
      taskId: BOTH,
      serviceId: '',
      hostname: 'both',
      hostPorts: [],
      attachments: [
        { networkId: BACK, address: '10.80.2.12/24' },
        { networkId: APP, address: '10.80.1.20/24' },
      ],
    },
  ]);
  await host.call('setView', view());
  await host.call('adopt', []); // Trigger another full reconciliation now that there is a view.
  for (const name of ['web1', 'both']) {
    t.deepEqual(names(await ask(container(name).netns, 'tcp', WEB_VIP, 8000, 60)), [
      'web1',
      'web2',
      'web3',
    ]);
  }
  t.deepEqual(names(await ask(underlay.client, 'tcp', `${UNDERLAY}.1`, 8080, 60)), [
    'web1',
    'web2',
    'web3',
  ]);
  t.deepEqual(await ask(container('web1').netns, 'tcp', '10.80.1.77', 80), ['EHOSTUNREACH']);
  const left = (await host.run('ip', 'netns', 'list')).match(/^\S+/gm)?.sort();
  t.deepEqual(left, [
    'foreign',
    `sw-n-${APP.slice(0, 8)}`,
    `sw-n-${BACK.slice(0, 8)}`,
    `sw-n-${INGRESS.slice(0, 8)}`,
    'sw-t-both00000000',
    'sw-t-web100000000',
  ]);
});

test.serial(
  'packets with a spoofed container address and tunnels from unknown hosts are dropped',
  async (t) => {
    const { netns } = container('both');
    await sh('nsenter', `--net=${netns}`, 'ip', 'addr', 'add', '10.80.1.66/32', 'dev', 'eth1');
    const code = `const s = require('net').connect({ host: '10.80.1.12', port: 8000, localAddress: '10.80.1.66' });
    s.on('connect', () => { console.log('in'); process.exit(); });
    s.on('error', (e) => { console.log(e.code); process.exit(); });
    setTimeout(() => { console.log('out'); process.exit(); }, 700);`;
    t.is((await sh('nsenter', `--net=${netns}`, NODE, '-e', code)).trim(), 'out');
    // The outside machine sends VXLAN packets with the right VNI to the right device. Only its source address is wrong.
    const client = (...words: string[]) => sh('ip', '-n', `${underlay.prefix}-cl`, ...words);
    const mac = '02:44:ac:1d:4d:01';
    await client(
      ...'link add vx type vxlan id 4097 dstport 4789 nolearning local'.split(' '),
      `${UNDERLAY}.100`,
    );
    await client('link', 'set', 'vx', 'mtu', '1450', 'up');
    const entry = `fdb add ${mac} dev vx dst ${UNDERLAY}.1 self permanent`;
    await sh('bridge', '-n', `${underlay.prefix}-cl`, ...entry.split(' '));
    await client('neigh', 'add', '10.80.1.11', 'lladdr', mac, 'dev', 'vx', 'nud', 'permanent');
    await client('route', 'add', '10.80.1.11', 'dev', 'vx', 'src', `${UNDERLAY}.100`);
    const received = async () => {
      const netns = underlay.host(1).path(`/run/netns/sw-n-${APP.slice(0, 8)}`);
      const stats = await sh('nsenter', `--net=${netns}`, 'ip', '-s', '-j', 'link', 'show', 'vx');
      return Number(JSON.parse(stats)[0].stats64.rx.packets);
    };
    const before = await received();
    t.deepEqual(await ask(underlay.client, 'udp', '10.80.1.11', 8000, 1, SILENCE_MS), ['TIMEOUT']);
    t.is(await received(), before);
    const nodes = ['element', 'ip', 'swi', 'nodes', `{ ${UNDERLAY}.100 }`];
    await underlay.host(1).run('nft', 'add', ...nodes);
    await ask(underlay.client, 'udp', '10.80.1.11', 8000, 1, SILENCE_MS);
    t.is(await received(), before + 1, 'it would have come in');
    await underlay.host(1).run('nft', 'delete', ...nodes);
  },
);

test.serial(
  "after a power loss, a host's networking is rebuilt regardless of leftover state",
  async (t) => {
    const host = underlay.host(3);
    await host.kill();
    await host.start();
    await host.call('adopt', []);
    await host.call('setView', view());
    containers.set('web3', await host.attach(webTaskOf(3)));
    await serve(underlay, container('web3').netns, 'web3-again');
    const expected = ['web1', 'web2', 'web3-again'];
    t.deepEqual(names(await ask(container('web1').netns, 'tcp', WEB_VIP, 8000, 60)), expected);
    for (const i of [1, 3]) {
      const answers = await ask(underlay.client, 'tcp', `${UNDERLAY}.${i}`, 8080, 60);
      t.deepEqual(names(answers), expected);
      t.deepEqual(sources(answers), [`${UNDERLAY}.100`]);
    }
  },
);

test.serial(
  'large transfers arrive intact across hosts and through a published port',
  async (t) => {
    // The data crosses VXLAN with its smaller MTU, so lost or corrupted packets show up here.
    t.true(await transfer(container('web1').netns, '10.80.1.12', 8000));
    for (let i = 0; i < 3; i++) {
      t.true(await transfer(underlay.client, `${UNDERLAY}.1`, 8080));
    }
  },
);

test.serial("removeAll() removes all of Shoal's network objects", async (t) => {
  for (const host of underlay.hosts) {
    await host.call('removeAll');
    const tables = await host.run('nft', 'list', 'tables');
    const namespaces = (await host.run('ip', 'netns', 'list')).match(/^\S+/gm) ?? [];
    const routes = await host.run('ip', 'route', 'show', 'table', 'all');
    const addresses = await host.run('ip', '-o', 'addr', 'show', 'dev', 'lo');
    // Forwarding stays enabled, so the drop policy of iptables stays too.
    t.deepEqual(tables.match(/^table (?!ip6? filter$).*/gm), null);
    t.deepEqual(
      namespaces.filter((name) => name.startsWith('sw-')),
      [],
    );
    t.false(routes.includes('10.80.'));
    t.false(addresses.includes('169.254.64.1'));
    t.notRegex(await host.run('ip', '-o', 'link'), /sw-/);
  }
});
