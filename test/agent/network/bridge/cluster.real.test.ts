import { fileURLToPath } from 'node:url';
import test from 'ava';
import { sh, UNDERLAY, Underlay } from '../support/underlay.ts';
import type { PlainView } from '../support/views.ts';

// Two hosts of a cluster with a service that publishes port 8080. The first host also runs a standalone container.

const underlay = new Underlay();
const NODE = process.execPath;
const support = (name: string) => fileURLToPath(new URL(`../support/${name}`, import.meta.url));
const INGRESS = 'netingress000000000000001';
const task = (i: number) => `web${i}0000000000000000000000`;
const HOST = `${UNDERLAY}.1`;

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

async function ask(netns: string, address: string, port: number, count = 1): Promise<string[]> {
  const words = ['tcp', address, String(port), String(count)];
  return JSON.parse(await sh('nsenter', `--net=${netns}`, NODE, support('ask.mjs'), ...words));
}

async function serve(netns: string, name: string) {
  const child = underlay.start(netns, NODE, support('echo.mjs'), name, '8000');
  await new Promise((resolve) => child.stdout?.once('data', resolve));
}

test.before(() => underlay.up(2));
test.after.always(() => underlay.down());

test('standalone containers and cluster tasks reach each other through published ports', async (t) => {
  const host = underlay.host(1);
  await host.call('networks.adopt', []);
  const pools = [{ subnet: '10.80.0.0/16', gateway: '', range: '', auxAddresses: {} }];
  const spec = { driver: 'bridge', labels: {}, options: {}, internal: false, ipv6: false, pools };
  await host.call('networks.create', { ...spec, name: 'early' });
  await Promise.all(underlay.hosts.map((each) => each.call('adopt', [])));
  await underlay.setView(VIEW);
  const tasks = await Promise.all(
    [1, 2].map((i) =>
      underlay.host(i).attach({
        taskId: task(i),
        serviceId: 'web',
        hostname: `web${i}`,
        attachments: [{ networkId: INGRESS, address: `10.80.0.1${i}/24` }],
        hostPorts: [],
      }),
    ),
  );
  for (const [index, { netns }] of tasks.entries()) await serve(netns, `task${index + 1}`);
  const publish = (port: number) =>
    [{ protocol: 'tcp', target: 8000, hostAddress: '', first: port, last: port }] as const;
  const own = await host.attachHere({ name: 'own', ports: publish(9090) });
  await serve(own.netns, 'own');

  const seen = await ask(own.netns, HOST, 8080, 20);
  t.deepEqual([...new Set(seen.map((answer) => answer.split(' ')[0]))].sort(), ['task1', 'task2']);
  for (const { netns } of tasks) t.regex(String(await ask(netns, HOST, 9090)), /^own /);
  t.deepEqual(await ask(underlay.client, HOST, 9090), [`own ${UNDERLAY}.100`]);
  await t.throwsAsync(host.attachHere({ name: 'late', ports: publish(8080) }), {
    message: /failed to bind host port 0\.0\.0\.0:8080\/tcp: address already in use$/,
  });

  await host.call('networks.adopt', []);
  t.regex(await host.run('nft', 'list', 'set', 'inet', 'shoal_bridge', 'subnets'), /10\.80\.0\.0/);
  // The bridge `early` overlaps the ingress subnet. Neither affects the other.
  t.deepEqual(await host.call('networks.warnings'), []);
  const early = await host.attachHere({ name: 'early', endpoints: [{ network: 'early' }] });
  await serve(early.netns, 'early');
  t.deepEqual(await ask(`/run/netns/${host.netns}`, '10.80.0.2', 8000), ['early 10.80.0.1']);
  t.regex(String(await ask(early.netns, HOST, 8080)), /^task\d /);

  await host.call('removeAll');
  t.deepEqual(
    await ask(underlay.client, HOST, 9090),
    [`own ${UNDERLAY}.100`],
    'out of the cluster',
  );
  await host.attachHere({ name: 'late', ports: publish(8080) });
});
