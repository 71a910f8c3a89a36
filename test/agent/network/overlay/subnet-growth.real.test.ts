import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { routingDigest } from '../../../../agent/network/kernel/io/change-detection.ts';
import { networkNamespace } from '../../../../agent/network/model/names.ts';
import { ask, resolve, serve } from '../support/clients.ts';
import { sh, UNDERLAY, Underlay } from '../support/underlay.ts';
import type { PlainView } from '../support/views.ts';

// Two hosts with the ingress network and an overlay that is encrypted, has IPv6 and has a network policy. Service N has one
// task, and its addresses are in the Nth subnet of both networks. The ingress network has each task's default route.

const underlay = new Underlay();
const KEEP_ASKING = fileURLToPath(new URL('../support/keep-asking.mjs', import.meta.url));
const INGRESS = 'netingress000000000000001';
const APP = 'netapp0000000000000000001';
const containers: string[] = [];
let keys: string[] = [];
let revision = 0;

const address = (network: string, n: number, last = 10) =>
  `10.${network === APP ? 86 : 85}.${n}.${last}`;
const hostOf = (n: number) => (n === 0 ? 1 : 2);
const taskOf = (n: number) => ({
  taskId: `task${n}00000000000000000000`,
  serviceId: `s${n}`,
  hostname: `s${n}`,
  attachments: [
    { networkId: INGRESS, address: `${address(INGRESS, n)}/24` },
    { networkId: APP, address: `${address(APP, n)}/24`, address6: `fd86::1${n}/64` },
  ],
  hostPorts: [],
});

function view(count: number, moreHosts: readonly string[] = []): PlainView {
  const numbers = Array.from({ length: count }, (_, n) => n);
  const subnets = (network: string) => {
    const [subnet = '', ...addedSubnets] = numbers.map((n) => `${address(network, n, 0)}/24`);
    return { subnet, addedSubnets };
  };
  const service = (network: string, n: number) => ({
    id: `s${n}`,
    name: `s${n}`,
    network,
    vip: address(network, n, 2),
    tasks: [
      {
        id: taskOf(n).taskId,
        node: `node${hostOf(n)}`,
        address: address(network, n),
        ...(network === APP && { address6: `fd86::1${n}` }),
      },
    ],
  });
  return {
    revision: ++revision,
    networks: [
      { id: INGRESS, name: 'ingress', vni: 4096, ...subnets(INGRESS), ingress: true },
      {
        id: APP,
        name: 'app',
        vni: 4097,
        ...subnets(APP),
        subnet6: 'fd86::/64',
        options: { encrypted: '' },
      },
    ],
    hosts: [
      ...keys.map((key, i) => ({ id: `node${i + 1}`, address: `${UNDERLAY}.${i + 1}`, key })),
      ...moreHosts.map((other) => ({ id: other, address: other })),
    ],
    services: numbers.flatMap((n): PlainView['services'] => [
      {
        ...service(INGRESS, n),
        ports: [
          [8080 + n, 8000, 'tcp'],
          [8080 + n, 8000, 'udp'],
        ],
      },
      { ...service(APP, n), ...(n === 0 && { allowFrom: ['s1'] }) },
    ]),
  };
}

async function start(n: number): Promise<void> {
  const { netns } = await underlay.host(hostOf(n)).attach(taskOf(n));
  containers[n] = netns;
  await serve(underlay, netns, `s${n}`, { address: '::' });
}

const answer = async (from: number, to: string) =>
  (await ask(containers[from] ?? '', 'tcp', to, 8000))[0];

test.before(async () => {
  await underlay.up(2);
  await Promise.all(underlay.hosts.map((host) => host.call('adopt', [])));
  keys = await Promise.all(underlay.hosts.map((host) => host.call<string>('key')));
  await underlay.setView(view(1));
  await start(0);
});

test.after.always(() => underlay.down());

test.serial(
  'a running task keeps its connections and communicates with an added subnet',
  async (t) => {
    const client = underlay.start(
      underlay.client,
      process.execPath,
      KEEP_ASKING,
      `${UNDERLAY}.2:8080`,
    );
    const lines = createInterface({ input: client.stdout as NodeJS.ReadableStream })[
      Symbol.asyncIterator
    ]();
    await lines.next();
    await underlay.setView(view(2));
    await start(1);
    client.stdin?.write('\n');
    t.is((await lines.next()).value, '[]');
    client.kill();

    for (const [from, to] of [
      [0, 1],
      [1, 0],
    ] as const) {
      for (const target of [address(APP, to), address(APP, to, 2)]) {
        t.is(await answer(from, target), `s${to} ${address(APP, from)}`, target);
      }
    }
    t.is(await answer(0, 'fd86::11'), 's1 fd86::10');
    t.deepEqual(await resolve(containers[0] ?? '', 'resolve4', 's1'), [address(APP, 1, 2)]);
    t.deepEqual(await ask(underlay.client, 'tcp', `${UNDERLAY}.1`, 8081), [`s1 ${UNDERLAY}.100`]);
  },
);

test.serial(
  'a task gets the route to a subnet that was added while shoald was stopped',
  async (t) => {
    const host = underlay.host(1);
    await host.crash();
    await host.start();
    keys[0] = await host.call<string>('key');
    const applied = underlay.setView(view(3));
    await host.call('adopt', [taskOf(0)]);
    await applied;
    await start(2);
    t.is(await answer(0, address(APP, 2, 2)), `s2 ${address(APP, 0)}`);
    t.is(await answer(2, address(APP, 0)), 'ECONNREFUSED', 'the policy applies to the new subnet');
  },
);

test.serial(
  'the periodic check reads a namespace again only after another program changed it',
  async (t) => {
    const host = underlay.host(1);
    const [ingress, app] = [INGRESS, APP].map(networkNamespace) as [string, string];
    const changed = () => host.call<string[]>('recheck');
    // These hosts cover the branches of the tree of routing rules that have zero bits.
    const others = [0, 1, 8, 64, 72].map((last) => `192.0.2.${last}`);
    for (const hosts of [others, others.slice(1, 3)]) {
      await host.call('setView', view(3, hosts));
      t.deepEqual(await changed(), []);
    }
    const digest = () => routingDigest(host.path(`/run/netns/${app}`));
    const before = await digest();
    t.is(await answer(0, 'fd86::11'), 's1 fd86::10');
    t.is(await digest(), before, 'traffic is not a change');

    const inside = (name: string, command: string) =>
      sh('nsenter', `--net=${host.path(`/run/netns/${name}`)}`, ...command.split(' '));
    for (const [name, command] of [
      [app, 'nft flush map ip sw svc'],
      [app, `ip route replace ${address(APP, 1)} dev gw`],
      [app, 'ip -6 route del fd86::11'],
      [ingress, `ip neigh del ${UNDERLAY}.2 dev vx`],
      [ingress, 'bridge fdb del 02:44:ac:1d:4d:02 dev vx self'],
      [ingress, 'ip rule del pref 200'],
      [ingress, 'ip link set vx mtu 1300'],
    ] as const) {
      await inside(name, command);
      t.deepEqual(await changed(), [name], command);
      t.deepEqual(await changed(), [], `repaired after ${command}`);
    }
    await inside(app, 'sysctl net.ipv4.ip_forward=0');
    await changed();
    t.is(await answer(0, address(APP, 1, 2)), `s1 ${address(APP, 0)}`);
  },
);
