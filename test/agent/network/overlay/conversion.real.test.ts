import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { releasedVersion } from '../../../support/released-version.ts';
import { ask, names, serve } from '../support/clients.ts';
import { sh, UNDERLAY, UNDERLAY6, Underlay } from '../support/underlay.ts';
import type { PlainView } from '../support/views.ts';

// Two hosts are set up by a version that routed overlay subnets in the main table, and are upgraded one after the other while
// clients send requests. test/support/released-version.sh unpacks that version.

const OLD_HOST = `${releasedVersion('b03e9246')}/test/agent/network/support/host-process.ts`;
const KEEP_ASKING = fileURLToPath(new URL('../support/keep-asking.mjs', import.meta.url));
const APP = 'netapp0000000000000000001';
const INGRESS = 'netingress000000000000001';
const WIDE = 'netwide000000000000000001';
const underlay = new Underlay();
let revision = 0;

const taskId = (i: number) => `web${i}0000000000000000000000`;
const hostPort = (protocol: string, publishedPort: number) => ({
  name: '',
  protocol,
  targetPort: 8000,
  publishMode: 'host',
  publishedPort,
});
const taskOf = (i: number) => ({
  taskId: taskId(i),
  serviceId: 'web',
  hostname: `web${i}`,
  attachments: [
    { networkId: APP, address: `10.84.1.1${i}/24` },
    { networkId: INGRESS, address: `10.84.0.1${i}/24`, address6: `fd84::1${i}/64` },
  ],
  hostPorts: [hostPort('tcp', 0), hostPort('udp', 8090), hostPort('tcp', 8090)],
});
const view = (ready = [1, 2]): PlainView => {
  const tasks = (prefix: string, hasIpv6: boolean) =>
    [1, 2].map((i) => ({
      id: taskId(i),
      node: `node${i}`,
      address: `${prefix}.1${i}`,
      ...(hasIpv6 && { address6: `fd84::1${i}` }),
      ready: ready.includes(i),
    }));
  return {
    revision: ++revision,
    networks: [
      { id: APP, name: 'app', vni: 4097, subnet: '10.84.1.0/24' },
      {
        id: INGRESS,
        name: 'ingress',
        vni: 4096,
        subnet: '10.84.0.0/24',
        subnet6: 'fd84::/64',
        ingress: true,
      },
      // The hosts' own, narrower route took precedence over this subnet.
      { id: WIDE, name: 'wide', vni: 4098, subnet: '172.29.0.0/16' },
    ],
    hosts: [1, 2].map((i) => ({ id: `node${i}`, address: `${UNDERLAY}.${i}` })),
    services: [
      { id: 'web', name: 'web', network: APP, vip: '10.84.1.2', tasks: tasks('10.84.1', false) },
      {
        id: 'web',
        name: 'web',
        network: INGRESS,
        vip: '10.84.0.2',
        ports: [
          [8080, 8000, 'tcp'],
          [8080, 8000, 'udp'],
        ],
        tasks: tasks('10.84.0', true),
      },
    ],
  };
};

/** Starts a client. The returned function reports its failed requests. */
async function keepAsking(netns: string, ...targets: string[]): Promise<() => Promise<string[]>> {
  const child = underlay.start(netns, process.execPath, KEEP_ASKING, ...targets);
  const lines = createInterface({ input: child.stdout as NodeJS.ReadableStream })[
    Symbol.asyncIterator
  ]();
  const line = async (): Promise<string> => {
    const { done, value } = await lines.next();
    if (done) throw new Error(`the client of ${targets.join(', ')} exited`);
    return value;
  };
  await line();
  return async () => {
    child.stdin?.write('\n');
    return JSON.parse(await line());
  };
}

test.after.always(() => (underlay.hosts.length > 0 ? underlay.down() : undefined));

test('hosts that routed overlay subnets are converted without an outage', async (t) => {
  await underlay.up(2, OLD_HOST);
  for (const host of underlay.hosts) {
    await host.run('ip', 'route', 'add', 'default', 'via', `${UNDERLAY}.100`);
    await host.run('sysctl', '-qw', 'net.ipv4.conf.all.rp_filter=1');
    await host.call('adopt', []);
  }
  await underlay.setView(view());
  const first = await underlay.host(1).attach(taskOf(1));
  const second = await underlay.host(2).attach(taskOf(2));
  const hostNetns = `/run/netns/${underlay.host(1).netns}`;
  await Promise.all([
    serve(underlay, first.netns, 'web1', { address: '::' }),
    serve(underlay, second.netns, 'web2', { address: '::' }),
    serve(underlay, underlay.client, 'outside', { port: 9000, address: '::' }),
    serve(underlay, hostNetns, 'host', { port: 9001, address: `${UNDERLAY}.1` }),
  ]);
  const [one, two, outside] = [`${UNDERLAY}.1`, `${UNDERLAY}.2`, `${UNDERLAY}.100:9000`];
  const clients = await Promise.all([
    keepAsking(
      underlay.client,
      `${one}:8080`,
      `${two}:8080`,
      `${one}:8090`,
      `${UNDERLAY6}::1:8080`,
    ),
    keepAsking(
      first.netns,
      outside,
      `${UNDERLAY6}::100:9000`,
      `${one}:9001`,
      `${one}:8080`,
      '10.84.1.12:8000',
    ),
    keepAsking(hostNetns, outside, '127.0.0.1:8080', `${one}:8080`),
  ]);
  const failures = async () => (await Promise.all(clients.map((check) => check()))).flat();
  t.regex(await underlay.host(1).run('ip', 'route'), /10\.84\.1\.0\/24/);

  for (const [index, { networking }] of [first, second].entries()) {
    const host = underlay.host(index + 1);
    await host.crash();
    await host.start();
    await host.call('adopt', [taskOf(index + 1)]);
    await host.call('setView', view());
    t.deepEqual(await failures(), []);
    t.notRegex(await host.run('ip', 'route'), /^(10\.84\.|172\.29\.0\.)/m);
    t.notRegex(await host.run('ip', '-6', 'route'), /^fd84:/m);
    t.deepEqual((await host.attach(taskOf(index + 1))).networking.hostPorts, networking.hostPorts);
  }

  // Another restart keeps the converted connections and the dynamic port.
  const host = underlay.host(1);
  await host.crash();
  await host.start();
  await host.call('adopt', [taskOf(1)]);
  await host.call('setView', view());
  t.deepEqual(await failures(), []);
  t.deepEqual((await host.attach(taskOf(1))).networking.hostPorts, first.networking.hostPorts);

  // UDP flows from before the conversion leave a backend that is removed.
  const legacyFlows = () => host.run('conntrack', '-L', '-p', 'udp', '--orig-port-dst', '8080');
  const used = Number(/src=10\.84\.0\.1(\d) dst=\S+ sport=8000/.exec(await legacyFlows())?.[1]);
  t.true([1, 2].includes(used));
  await underlay.setView(view([3 - used]));
  t.notRegex(await legacyFlows(), new RegExp(`src=10.84.0.1${used} dst=\\S+ sport=8000`));
  t.deepEqual(names(await ask(underlay.client, 'udp', one, 8080, 10)), [`web${3 - used}`]);

  await host.call('removeAll');
  t.notRegex(await sh('ip', '-n', host.netns, 'route', 'show', 'table', 'all'), /21335/);
  t.notRegex(await host.run('sh', '-c', 'ip rule; ip -6 rule'), /21335/);
});
