import test from 'ava';
import { ask, names, serve, sources, transfer } from '../support/clients.ts';
import { sh, UNDERLAY, Underlay } from '../support/underlay.ts';
import type { PlainView } from '../support/views.ts';

// Two hosts on an unfriendly network. The ingress subnet is the hosts' own subnet, its tasks have the addresses of the hosts,
// and its VIP is the address of the outside machine. Host 2 is behind one-to-one NAT.

const underlay = new Underlay();
const INGRESS = 'netingress000000000000001';
const SECRET = 'netsecret0000000000000001';
const [ONE, TWO, OUTSIDE] = [`${UNDERLAY}.1`, `${UNDERLAY}.2`, `${UNDERLAY}.100`];
const PRIVATE = `${UNDERLAY}.202`;
const MANY_PACKETS_BYTES = 100_000;
const containers = new Map<string, string>();
let keys: string[] = [];
let revision = 0;

const taskId = (name: string) => name.padEnd(25, '0');
const at = (name: string) => containers.get(name) ?? '';
const hostNetns = (i: number) => `/run/netns/${underlay.host(i).netns}`;
const shell = (netns: string, script: string) =>
  sh('nsenter', `--net=${netns}`, 'sh', '-ec', script);
const view = (mtu = 1450): PlainView => ({
  revision: ++revision,
  networks: [
    { id: INGRESS, name: 'ingress', vni: 4096, subnet: `${UNDERLAY}.0/24`, ingress: true },
    {
      id: SECRET,
      name: 'secret',
      vni: 4097,
      subnet: '10.85.0.0/24',
      subnet6: 'fd85::/64',
      options: { encrypted: '' },
    },
  ],
  hosts: [ONE, TWO].map((address, i) => ({ id: `node${i + 1}`, address, mtu, key: keys[i] ?? '' })),
  services: [
    {
      id: 'web',
      name: 'web',
      network: INGRESS,
      vip: OUTSIDE,
      ports: [
        [8080, 8000, 'tcp'],
        [8080, 8000, 'udp'],
      ],
      tasks: [1, 2].map((i) => ({
        id: taskId(`web${i}`),
        node: `node${i}`,
        address: `${UNDERLAY}.${i}`,
      })),
    },
    {
      id: 'db',
      name: 'db',
      network: SECRET,
      tasks: [1, 2].map((i) => ({
        id: taskId(`db${i}`),
        node: `node${i}`,
        address: `10.85.0.1${i}`,
        address6: `fd85::1${i}`,
      })),
    },
  ],
});

async function start(host: number, name: string, task: object): Promise<void> {
  const { netns } = await underlay.host(host).attach({ taskId: taskId(name), ...task });
  containers.set(name, netns);
  await serve(underlay, netns, name, { address: '::' });
}

/** Replaces the address of host 2, and translates it on the wire as a cloud provider does. */
async function putBehindNat(): Promise<void> {
  const mac = (netns: string) => shell(netns, "ip -br link show eth0 | awk '{printf $3}'");
  for (const netns of [hostNetns(1), underlay.client]) {
    await shell(netns, `ip neigh replace ${TWO} lladdr ${await mac(hostNetns(2))} dev eth0`);
  }
  await shell(
    hostNetns(2),
    `ip addr del ${TWO}/24 dev eth0; ip addr add ${PRIVATE}/24 dev eth0
    nft -f - <<END
    table netdev provider {
      chain in { type filter hook ingress device eth0 priority -500; ip daddr ${TWO} ip daddr set ${PRIVATE}; }
      chain out { type filter hook egress device eth0 priority 500; ip saddr ${PRIVATE} ip saddr set ${TWO}; }
    }
END`,
  );
}

test.before(async () => {
  await underlay.up(2);
  await putBehindNat();
  await underlay.host(1).run('sysctl', '-qw', 'net.ipv4.conf.all.rp_filter=1');
  await Promise.all(underlay.hosts.map((host) => host.call('adopt', [])));
  keys = await Promise.all(underlay.hosts.map((host) => host.call<string>('key')));
  await underlay.setView(view());
  await Promise.all([
    serve(underlay, underlay.client, 'outside', { port: 9000 }),
    ...[1, 2].flatMap((i) => [
      start(i, `web${i}`, {
        attachments: [{ networkId: INGRESS, address: `${UNDERLAY}.${i}/24` }],
      }),
      start(i, `db${i}`, {
        attachments: [
          { networkId: SECRET, address: `10.85.0.1${i}/24`, address6: `fd85::1${i}/64` },
        ],
      }),
    ]),
  ]);
});

test.after.always(() => underlay.down());

test.serial('the host has no route to an overlay subnet, and reaches its network', async (t) => {
  const routes = await underlay.host(1).run('ip', 'route', 'show', 'table', 'all');
  t.notRegex(routes, /^(10\.85\.|fd85:|172\.29\.\S+ .*dev sw-)/m);
  t.notRegex(await underlay.host(1).run('ip', 'rule'), /fwmark/);
  t.deepEqual(await ask(hostNetns(1), 'tcp', OUTSIDE, 9000), [`outside ${ONE}`]);
});

test.serial('tasks reach a server whose address lies in the ingress subnet', async (t) => {
  t.deepEqual(await ask(at('db1'), 'tcp', OUTSIDE, 9000), [`outside ${ONE}`]);
  t.deepEqual(await ask(at('web1'), 'udp', OUTSIDE, 9000), [`outside ${ONE}`]);
  t.deepEqual(await ask(at('web2'), 'tcp', OUTSIDE, 9000), [`outside ${TWO}`]);
});

test.serial('tasks reach each other on the ingress network at their target ports', async (t) => {
  t.deepEqual(await ask(at('web1'), 'tcp', TWO, 8000), [`web2 ${ONE}`]);
});

test.serial('published ports keep the address of a client in the ingress subnet', async (t) => {
  for (const [protocol, address] of [
    ['tcp', ONE],
    ['udp', TWO],
  ] as const) {
    const answers = await ask(underlay.client, protocol, address, 8080, 40);
    t.deepEqual(names(answers), ['web1', 'web2']);
    t.deepEqual(sources(answers), [OUTSIDE]);
  }
});

test.serial('published ports answer a client that has the address of the task', async (t) => {
  const answers = await ask(hostNetns(1), 'tcp', TWO, 8080, 40);
  t.deepEqual([...new Set(answers)].sort(), ['web1 169.254.64.1', `web2 ${ONE}`]);
});

test.serial('an interface has the prefix of its subnet', async (t) => {
  t.regex(await shell(at('db1'), 'ip -br addr show eth0'), /10\.85\.0\.11\/24 fd85::11\/64/);
});

test.serial('a UDP flow to a host-mode port moves to the next task', async (t) => {
  const port = { name: '', protocol: 'udp', targetPort: 8000, publishMode: 'host' };
  const code = `const socket = require('dgram').createSocket('udp4');
    socket.on('message', (data) => { console.log(String(data).trim()); process.exit(); });
    socket.bind(30000, () => socket.send('x', 8090, '${ONE}'));
    setTimeout(process.exit, 20000);`;
  for (const i of [3, 4]) {
    await start(1, `log${i}`, {
      attachments: [{ networkId: SECRET, address: `10.85.0.1${i}/24` }],
      hostPorts: [{ ...port, publishedPort: 8090 }],
    });
    const answer = await sh('nsenter', `--net=${underlay.client}`, process.execPath, '-e', code);
    t.is(answer.trim(), `log${i} ${OUTSIDE}`);
    await underlay.host(1).call('detach', taskId(`log${i}`));
  }
});

test.serial('a neighbor that routes through the host reaches no task', async (t) => {
  const nat = /^169\.254\.\S+/m.exec(await underlay.host(1).run('ip', 'route'))?.[0] ?? '';
  await start(1, 'plain', {});
  const targets = [
    [nat, 8080],
    ['172.26.0.2', 8000],
    ['10.85.0.11', 8000],
    ['127.0.0.9', 8080],
  ] as const;
  await shell(
    underlay.client,
    `sysctl -qw net.ipv4.conf.all.route_localnet=1
    for to in ${targets.map(([address]) => address).join(' ')}; do ip route add $to via ${ONE} table local; done`,
  );
  const answers = await Promise.all(
    targets.map(([address, port]) => ask(underlay.client, 'tcp', address, port, 1, 1_000)),
  );
  for (const [answer = ''] of answers) t.regex(answer, /^(TIMEOUT|ENETUNREACH)$/);
});

test.serial('large transfers pass when the hosts have learned a path MTU of 1280', async (t) => {
  await underlay.host(1).run('ip', 'route', 'add', TWO, 'dev', 'eth0', 'mtu', '1280');
  await underlay.host(2).run('ip', 'route', 'add', ONE, 'dev', 'eth0', 'mtu', '1280');
  t.true(await transfer(at('web1'), TWO, 8000, MANY_PACKETS_BYTES));
  t.true(await transfer(at('db1'), 'fd85::12', 8000, MANY_PACKETS_BYTES));
  await underlay.setView({ ...view(), services: view().services.map(onlyOnHost2) });
  t.true(await transfer(underlay.client, ONE, 8080, MANY_PACKETS_BYTES));
});

test.serial('IPv6 and encryption work when the hosts report an MTU of 1280', async (t) => {
  await underlay.setView(view(1230));
  t.true(await transfer(at('db2'), 'fd85::11', 8000, MANY_PACKETS_BYTES));
  t.true(await transfer(at('db2'), '10.85.0.11', 8000, MANY_PACKETS_BYTES));
});

function onlyOnHost2(service: PlainView['services'][number]): PlainView['services'][number] {
  const tasks = service.tasks.map((task) => ({ ...task, ready: task.node === 'node2' }));
  return { ...service, tasks };
}
