import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { ask, serve } from '../support/clients.ts';
import { UNDERLAY, Underlay } from '../support/underlay.ts';
import type { PlainView } from '../support/views.ts';

// Two hosts with one unencrypted and one encrypted network. The tests capture the traffic between the hosts.

const underlay = new Underlay();
const PLAIN = 'netplain00000000000000001';
const SECRET = 'netsecret0000000000000001';
const [IN_CLEAR, HIDDEN] = ['SEEN-ON-THE-WIRE', 'NEVER-ON-THE-WIRE'];
const containers = new Map<string, string>();
let keys: string[] = [];
let revision = 0;

const addressOf = (network: string, i: number) => `10.${network === PLAIN ? 82 : 83}.0.1${i}`;
const view = (): PlainView => {
  revision += 1;
  return {
    revision,
    networks: [
      { id: PLAIN, name: 'plain', vni: 4097, subnet: '10.82.0.0/24' },
      { id: SECRET, name: 'secret', vni: 4098, subnet: '10.83.0.0/24', options: { encrypted: '' } },
    ],
    hosts: [1, 2].map((i) => ({
      id: `node${i}`,
      address: `${UNDERLAY}.${i}`,
      ...(keys[i - 1] && { key: keys[i - 1] }),
    })),
    services: [PLAIN, SECRET].map((network) => ({
      id: network,
      name: network,
      network,
      tasks: [1, 2].map((i) => ({
        id: `${network.slice(3, 8)}${i}000000000000000000`,
        node: `node${i}`,
        address: addressOf(network, i),
      })),
    })),
  };
};
const announced = () => Promise.all(underlay.hosts.map((host) => host.call<string>('key')));
const at = (network: string, i: number) => containers.get(`${network} ${i}`) ?? '';

async function capture() {
  const program = fileURLToPath(new URL('../support/capture.pl', import.meta.url));
  const child = underlay.start(
    `/run/netns/${underlay.prefix}-ul`,
    'perl',
    program,
    IN_CLEAR,
    HIDDEN,
  );
  await once(child.stdout as NodeJS.ReadableStream, 'data');
  return async () => {
    child.stdin?.write('\n');
    const [line] = await once(child.stdout as NodeJS.ReadableStream, 'data');
    const [encrypted = 0, clear = 0, hidden = 0] = String(line).split(' ').map(Number);
    return { encrypted, clear, hidden };
  };
}

test.before(async () => {
  await underlay.up(2);
  await Promise.all(underlay.hosts.map((host) => host.call('adopt', [])));
  keys = await announced();
  await underlay.setView(view());
  for (const network of [PLAIN, SECRET]) {
    for (const i of [1, 2]) {
      const { netns } = await underlay.host(i).attach({
        taskId: `${network.slice(3, 8)}${i}000000000000000000`,
        attachments: [{ networkId: network, address: `${addressOf(network, i)}/24` }],
      });
      containers.set(`${network} ${i}`, netns);
      await serve(underlay, netns, network === PLAIN ? IN_CLEAR : HIDDEN);
    }
  }
});

test.after.always(() => underlay.down());

const reaches = async (t: ExecutionContext, network: string, from = 1) => {
  const name = network === PLAIN ? IN_CLEAR : HIDDEN;
  const answers = await ask(at(network, from), 'tcp', addressOf(network, 3 - from), 8000, 5);
  t.deepEqual([...new Set(answers)], [`${name} ${addressOf(network, from)}`]);
};

test.serial('an encrypted network sends no plaintext, even during key rotation', async (t) => {
  const counts = await capture();
  await reaches(t, PLAIN);
  await reaches(t, SECRET);
  const before = await counts();
  t.true(before.clear > 0);
  t.true(before.encrypted > 0);
  for (const round of [1, 2, 3]) {
    const former = keys;
    await Promise.all(underlay.hosts.map((host) => host.call('rotate')));
    keys = await announced();
    t.true(keys.every((key) => !former.includes(key)));
    // One host receives the new keys before the other.
    const first = underlay.host(1 + (round % 2)).call('setView', view());
    const asked = reaches(t, SECRET, 1 + (round % 2));
    await first;
    await underlay.setView(view());
    await asked;
    await reaches(t, SECRET, 1);
    await reaches(t, SECRET, 2);
  }
  const after = await counts();
  t.is(after.hidden, 0);
  t.true(after.encrypted > before.encrypted);
});

test.serial('nothing is sent to a host whose key is unknown', async (t) => {
  const counts = await capture();
  const known = keys;
  keys = known.slice(0, 1);
  await underlay.setView(view());
  const answers = await ask(at(SECRET, 1), 'tcp', addressOf(SECRET, 2), 8000, 1, 1500);
  t.regex(answers.join(), /TIMEOUT|UNREACH|ENOKEY|EDESTADDRREQ/);
  await reaches(t, PLAIN);
  keys = known;
  await underlay.setView(view());
  await reaches(t, SECRET);
  t.is((await counts()).hidden, 0);
});

test.serial(
  'a restart keeps the current key, and removing the last network removes the tunnel',
  async (t) => {
    const host = underlay.host(1);
    await host.crash();
    await host.start();
    await host.call(
      'adopt',
      [PLAIN, SECRET].map((network) => ({
        taskId: `${network.slice(3, 8)}1000000000000000000`,
        serviceId: '',
        hostname: 'x',
        hostPorts: [],
        attachments: [{ networkId: network, address: `${addressOf(network, 1)}/24` }],
      })),
    );
    t.is(await host.call('key'), keys[0]);
    await underlay.setView(view());
    await reaches(t, SECRET);
    await host.call('removeAll');
    t.false((await host.run('ls', '/run/netns')).includes('sw-wireguard'));
    // Immediately set everything up again, in a new namespace with the same name.
    keys = await announced();
    await host.call('adopt', []);
    await underlay.setView(view());
    const { netns } = await host.attach({
      taskId: 'again0000000000000000000',
      attachments: [{ networkId: SECRET, address: `${addressOf(SECRET, 1)}/24` }],
    });
    const answers = await ask(netns, 'tcp', addressOf(SECRET, 2), 8000, 3);
    t.deepEqual([...new Set(answers)], [`${HIDDEN} ${addressOf(SECRET, 1)}`]);
  },
);

test.serial('a tunnel that a crash left partially created is removed or completed', async (t) => {
  const host = underlay.host(1);
  await host.call('removeAll');
  await host.run('touch', '/run/netns/sw-wireguard');
  keys = await announced();
  await host.call('adopt', []);
  await underlay.setView(view());
  const device = ['--net=/run/netns/sw-wireguard', 'wg', 'show', 'wg-shoal', 'public-key'];
  t.is((await host.run('nsenter', ...device)).trim(), keys[0] ?? '');
  await host.crash();
  await host.run('ip', 'link', 'add', 'wg-shoal', 'type', 'veth', 'peer', 'name', 'other');
  await host.start();
  await host.call('adopt', []);
  const { networks, ...rest } = view();
  await host.call('setView', { ...rest, networks: networks.slice(0, 1) });
  t.false((await host.run('ls', '/run/netns')).includes('sw-wireguard'));
  t.false((await host.run('ip', 'link')).includes('wg-shoal'));
});
