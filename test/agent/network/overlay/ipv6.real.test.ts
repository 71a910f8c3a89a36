import test from 'ava';
import { ask, names, resolve, serve, sources } from '../support/clients.ts';
import { UNDERLAY, UNDERLAY6, Underlay } from '../support/underlay.ts';
import type { PlainView } from '../support/views.ts';

// Two hosts with a dual-stack overlay network and a dual-stack ingress network, and an external client.

const underlay = new Underlay();
const APP = 'netapp0000000000000000001';
const OLD = 'netold0000000000000000001';
const INGRESS = 'netingress000000000000001';
const [WEB_VIP, EMPTY_VIP] = ['fd01::2', 'fd01::3'];
const CLIENT = 'client000000000000000000';
const PROTOCOLS = ['tcp', 'udp'] as const;
const containers = new Map<string, string>();
let revision = 0;

const taskId = (i: number) => `web${i}0000000000000000000000`;
const view = (ready: readonly number[]): PlainView => {
  revision += 1;
  const tasks = (subnet: string, subnet6: string) =>
    [1, 2].map((i) => ({
      id: taskId(i),
      node: `node${i}`,
      address: `${subnet}.1${i}`,
      address6: `${subnet6}::1${i}`,
      ready: ready.includes(i),
    }));
  return {
    revision,
    networks: [
      { id: APP, name: 'app', vni: 4097, subnet: '10.81.1.0/24', subnet6: 'fd01::/64' },
      { id: OLD, name: 'old', vni: 4098, subnet: '10.81.2.0/24' },
      {
        id: INGRESS,
        name: 'ingress',
        vni: 4096,
        subnet: '10.81.0.0/24',
        subnet6: 'fd00::/64',
        ingress: true,
      },
    ],
    hosts: [1, 2].map((i) => ({ id: `node${i}`, address: `${UNDERLAY}.${i}` })),
    services: [
      {
        id: 'web',
        name: 'web',
        network: APP,
        vip: '10.81.1.2',
        vip6: WEB_VIP,
        tasks: tasks('10.81.1', 'fd01'),
      },
      {
        id: 'web',
        name: 'web',
        network: INGRESS,
        vip: '10.81.0.2',
        vip6: 'fd00::2',
        ports: [
          [8080, 8000, 'tcp'],
          [8080, 8000, 'udp'],
        ],
        tasks: tasks('10.81.0', 'fd00'),
      },
      { id: 'none', name: 'none', network: APP, vip: '10.81.1.3', vip6: EMPTY_VIP, tasks: [] },
      {
        id: 'client',
        name: 'client',
        network: APP,
        tasks: [{ id: CLIENT, node: 'node1', address: '10.81.1.20', address6: 'fd01::20' }],
      },
    ],
  };
};
const at = (name: string) => containers.get(name) ?? '';

test.before(async () => {
  await underlay.up(2);
  await Promise.all(underlay.hosts.map((host) => host.call('adopt', [])));
  await underlay.setView(view([1, 2]));
  for (const i of [1, 2]) {
    const { netns } = await underlay.host(i).attach({
      taskId: taskId(i),
      serviceId: 'web',
      hostname: `box${i}`,
      attachments: [
        { networkId: OLD, address: `10.81.2.1${i}/24` },
        { networkId: APP, address: `10.81.1.1${i}/24`, address6: `fd01::1${i}/64` },
        { networkId: INGRESS, address: `10.81.0.1${i}/24`, address6: `fd00::1${i}/64` },
      ],
      hostPorts:
        i === 1
          ? [
              {
                name: '',
                protocol: 'tcp',
                targetPort: 8000,
                publishedPort: 8090,
                publishMode: 'host',
              },
            ]
          : [],
    });
    containers.set(`web${i}`, netns);
    await serve(underlay, netns, `web${i}`, { address: '::' });
  }
  const client = { networkId: APP, address: '10.81.1.20/24', address6: 'fd01::20/64' };
  const { netns } = await underlay.host(1).attach({ taskId: CLIENT, attachments: [client] });
  containers.set('client', netns);
});

test.after.always(() => underlay.down());

test.serial('tasks reach each other by IPv6 across hosts, with their own addresses', async (t) => {
  for (const protocol of PROTOCOLS) {
    for (const i of [1, 2]) {
      const answers = await ask(at('client'), protocol, `fd01::1${i}`, 8000);
      t.deepEqual(answers, [`web${i} fd01::20`]);
    }
  }
});

test.serial('an IPv6 VIP balances over all tasks and preserves the source address', async (t) => {
  for (const protocol of PROTOCOLS) {
    const answers = await ask(at('client'), protocol, WEB_VIP, 8000, 40);
    t.deepEqual(names(answers), ['web1', 'web2']);
    t.deepEqual(sources(answers), ['fd01::20']);
    const own = await ask(at('web1'), protocol, WEB_VIP, 8000, 40);
    t.deepEqual(names(own), ['web1', 'web2']);
    t.deepEqual(sources(own), ['fd01::11', WEB_VIP]);
  }
});

test.serial('an IPv6 VIP or address without a task fails immediately', async (t) => {
  t.deepEqual(await ask(at('client'), 'tcp', EMPTY_VIP, 80), ['ECONNREFUSED']);
  t.deepEqual(await ask(at('client'), 'udp', EMPTY_VIP, 80), ['ECONNREFUSED']);
  const [answer = ''] = await ask(at('client'), 'tcp', 'fd01::99', 80);
  t.regex(answer, /ENETUNREACH|EHOSTUNREACH|EACCES/);
});

test.serial('names resolve to both IPv4 and IPv6 addresses', async (t) => {
  t.deepEqual(await resolve(at('client'), 'resolve4', 'web'), ['10.81.1.2']);
  t.deepEqual(await resolve(at('client'), 'resolve6', 'web'), [WEB_VIP]);
  const tasks = await resolve(at('client'), 'resolve6', 'tasks.web');
  t.deepEqual([...tasks].sort(), ['fd01::11', 'fd01::12']);
  t.deepEqual(await resolve(at('client'), 'reverse', 'fd01::12'), [`web.2.${taskId(2)}.app`]);
});

test.serial(
  'a published port serves IPv6 clients on every host and preserves their address',
  async (t) => {
    for (const i of [1, 2]) {
      for (const protocol of PROTOCOLS) {
        const answers = await ask(underlay.client, protocol, `${UNDERLAY6}::${i}`, 8080, 30);
        t.deepEqual(names(answers), ['web1', 'web2'], `${protocol} by host ${i}`);
        t.deepEqual(sources(answers), [`${UNDERLAY6}::100`], `${protocol} by host ${i}`);
      }
    }
    t.deepEqual(await ask(underlay.client, 'tcp', `${UNDERLAY6}::1`, 8090), [
      `web1 ${UNDERLAY6}::100`,
    ]);
  },
);

test.serial(
  'a published port works over IPv6 from the host itself and from containers',
  async (t) => {
    const host = `/run/netns/${underlay.host(1).netns}`;
    for (const protocol of PROTOCOLS) {
      t.deepEqual(names(await ask(host, protocol, `${UNDERLAY6}::1`, 8080, 30)), ['web1', 'web2']);
      const answers = await ask(at('web1'), protocol, `${UNDERLAY6}::1`, 8080, 30);
      t.deepEqual(names(answers), ['web1', 'web2']);
    }
    // The refusal makes clients of `localhost` fall back to 127.0.0.1.
    t.deepEqual(await ask(host, 'tcp', '::1', 8080), ['ECONNREFUSED']);
  },
);

test.serial("IPv6 egress from containers uses the host's address", async (t) => {
  await serve(underlay, underlay.client, 'outside', { port: 9000, address: '::' });
  for (const name of ['web1', 'client']) {
    const answers = await ask(at(name), 'tcp', `${UNDERLAY6}::100`, 9000);
    t.deepEqual(answers, [`outside ${UNDERLAY6}::1`]);
  }
});

test.serial(
  'a removed backend gets no new clients, and a restart preserves the IPv6 state',
  async (t) => {
    await underlay.setView(view([2]));
    t.deepEqual(names(await ask(at('client'), 'tcp', WEB_VIP, 8000, 20)), ['web2']);
    const host = underlay.host(2);
    const before = await host.run('ip', '-6', 'route', 'show');
    await host.crash();
    await host.start();
    const attachments = [
      { networkId: OLD, address: '10.81.2.12/24' },
      { networkId: APP, address: '10.81.1.12/24', address6: 'fd01::12/64' },
      { networkId: INGRESS, address: '10.81.0.12/24', address6: 'fd00::12/64' },
    ];
    const task = {
      taskId: taskId(2),
      serviceId: 'web',
      hostname: 'box2',
      attachments,
      hostPorts: [],
    };
    await host.call('adopt', [task]);
    await underlay.setView(view([1, 2]));
    t.is(await host.run('ip', '-6', 'route', 'show'), before);
    t.deepEqual(names(await ask(at('client'), 'tcp', WEB_VIP, 8000, 30)), ['web1', 'web2']);
  },
);
