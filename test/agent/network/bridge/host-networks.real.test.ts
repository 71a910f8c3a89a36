import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { containerIdOf, sh, UNDERLAY, Underlay } from '../support/underlay.ts';

// One host with containers on host-local networks, and an external client. The containers are plain processes in the
// network namespaces that the host created.

const underlay = new Underlay();
const NODE = process.execPath;
const support = (name: string) => fileURLToPath(new URL(`../support/${name}`, import.meta.url));
const HOST = `${UNDERLAY}.1`;
const CLIENT = `${UNDERLAY}.100`;

async function ask(netns: string, protocol: 'tcp' | 'udp', address: string, port: number) {
  const args = [`--net=${netns}`, NODE, support('ask.mjs'), protocol, address, String(port), '1'];
  const [answer] = JSON.parse(await sh('nsenter', ...args)) as string[];
  return answer;
}

/** Starts a container that responds on port 8000 with its name and the client's address. */
async function serve(name: string, more: Parameters<typeof host.attachHere>[0] | object = {}) {
  const container = await host.attachHere({ name, ...more });
  const child = underlay.start(container.netns, NODE, support('echo.mjs'), name, '8000');
  await new Promise((resolve) => child.stdout?.once('data', resolve));
  return {
    ...container,
    address: container.networking.endpoints[0]?.address.replace(/\/.*/, '') ?? '',
  };
}

const hostNs = () => `/run/netns/${host.netns}`;
let host: Underlay['hosts'][number];

test.before(async () => {
  await underlay.up(1);
  host = underlay.host(1);
  await host.call('networks.adopt', []);
});
test.after.always(() => underlay.down());

const published = (port: number, more: object = {}) => [
  { protocol: 'tcp' as const, target: 8000, hostAddress: '', first: port, last: port, ...more },
];

test.serial(
  'containers on the default bridge reach each other, the host and the outside',
  async (t) => {
    const one = await serve('one');
    const two = await serve('two');
    t.is(one.networking.endpoints[0]?.address, '172.17.0.2/16');
    t.is(one.networking.endpoints[0]?.gateway, '172.17.0.1');
    t.is(await ask(one.netns, 'tcp', two.address, 8000), `two ${one.address}`);
    t.is(await ask(hostNs(), 'tcp', two.address, 8000), 'two 172.17.0.1');
    const outside = underlay.start(underlay.client, NODE, support('echo.mjs'), 'outside', '9000');
    await new Promise((resolve) => outside.stdout?.once('data', resolve));
    t.is(await ask(one.netns, 'tcp', CLIENT, 9000), `outside ${HOST}`);
    t.is(await ask(one.netns, 'udp', CLIENT, 9000), `outside ${HOST}`);
  },
);

test.serial(
  "a published port is reachable from everywhere and preserves an external client's address",
  async (t) => {
    const web = await serve('web', {
      ports: [...published(8080), ...published(8080, { protocol: 'udp' })],
    });
    t.is(await ask(hostNs(), 'tcp', '::1', 8080), 'web 172.17.0.1');
    for (const protocol of ['tcp', 'udp'] as const) {
      t.is(await ask(underlay.client, protocol, HOST, 8080), `web ${CLIENT}`);
      t.is(await ask(hostNs(), protocol, '127.0.0.1', 8080), 'web 172.17.0.1');
      t.is(await ask(hostNs(), protocol, HOST, 8080), `web ${HOST}`);
      const other = await host.attachHere({ name: 'other' });
      t.is(await ask(other.netns, protocol, HOST, 8080), 'web 172.17.0.1');
      t.is(await ask(web.netns, protocol, HOST, 8080), 'web 172.17.0.1', 'itself');
    }
  },
);

test.serial(
  "a port in use fails with Docker's message and leaves no container state behind",
  async (t) => {
    const error = await t.throwsAsync(host.attachHere({ name: 'late', ports: published(8080) }));
    t.regex(
      error?.message ?? '',
      /^failed to set up container networking: driver failed programming external connectivity on endpoint late \([0-9a-f]{64}\): Bind for 0\.0\.0\.0:8080 failed: port is already allocated$/,
    );
    t.false((await host.run('ls', '/run/netns')).includes(containerIdOf('late').slice(0, 12)));
  },
);

test.serial(
  'a reused address reaches its new container while the old one is still running',
  async (t) => {
    const asker = await host.attachHere({ name: 'asker' });
    const old = await serve('old');
    t.regex(String(await ask(asker.netns, 'tcp', old.address, 8000)), /^old /);
    await host.call('networks.detach', containerIdOf('old'));
    const next = await serve('next');
    t.is(next.address, old.address);
    t.regex(String(await ask(asker.netns, 'tcp', next.address, 8000)), /^next /);
  },
);

test.serial(
  'after a crash, running containers keep their connections and others are cleaned up',
  async (t) => {
    const before = await host.run('nft', 'list', 'table', 'inet', 'shoal_bridge');
    await host.crash();
    t.is(await ask(underlay.client, 'tcp', HOST, 8080), `web ${CLIENT}`);
    await host.start();
    const web = {
      containerId: containerIdOf('web'),
      name: 'web',
      hostname: 'web',
      endpoints: [{ network: 'bridge' }],
      ports: published(8080),
    };
    await host.call('networks.adopt', [web]);
    t.is(await ask(underlay.client, 'tcp', HOST, 8080), `web ${CLIENT}`);
    t.deepEqual((await host.run('ls', '/run/netns')).trim().split('\n'), [
      `sw-c-${containerIdOf('web').slice(0, 12)}`,
    ]);
    t.not(await host.run('nft', 'list', 'table', 'inet', 'shoal_bridge'), before);
  },
);

test.serial(
  'connections outlive shoald, and a UDP client reaches the next container on the port',
  async (t) => {
    const ports = [...published(8100), ...published(8100, { protocol: 'udp' })];
    await serve('first', { ports });
    const client = underlay.start(underlay.client, NODE, support('hold.mjs'), HOST, '8100', '5');
    const lines = createInterface({ input: client.stdout ?? process.stdin })[
      Symbol.asyncIterator
    ]();
    const said = async () => JSON.parse((await lines.next()).value ?? 'null');
    t.deepEqual(await said(), { opened: ['first'], udp: ['first'] });
    await host.crash();
    client.stdin?.write('again\n');
    t.deepEqual(await said(), { echoed: 5, udp: ['first'] });
    await host.start();
    const first = { containerId: containerIdOf('first'), name: 'first', hostname: 'first', ports };
    const web = {
      containerId: containerIdOf('web'),
      name: 'web',
      hostname: 'web',
      ports: published(8080),
    };
    const endpoints = [{ network: 'bridge' }];
    await host.call(
      'networks.adopt',
      [first, web].map((one) => ({ ...one, endpoints })),
    );
    client.stdin?.write('again\n');
    t.deepEqual(await said(), { echoed: 5, udp: ['first'] });
    await host.call('networks.detach', first.containerId);
    await host.attachHere({ name: 'spare' }); // This container takes over the address of `first`.
    await serve('second', { ports });
    client.stdin?.write('again\n');
    t.deepEqual(await said(), { echoed: 0, udp: ['second'] });
    await host.call('networks.detach', containerIdOf('second'));
    await host.call('networks.detach', containerIdOf('spare'));
  },
);

test.serial('external damage to the network is repaired while containers run', async (t) => {
  await host.run('nft', 'flush', 'ruleset');
  await host.run('ip', 'link', 'del', 'shoal0');
  await host.call('networks.adopt', []);
  await host.run('ip', 'route', 'del', '172.17.0.0/16');
  await host.call('networks.adopt', []);
  t.is(await ask(underlay.client, 'tcp', HOST, 8080), `web ${CLIENT}`);
  const netns = host.path(`/run/netns/sw-c-${containerIdOf('web').slice(0, 12)}`);
  t.is(await ask(netns, 'tcp', HOST, 8080), 'web 172.17.0.1', 'itself');
});

test.serial('a crash at any point of a start or stop does not block the next one', async (t) => {
  const web = {
    containerId: containerIdOf('web'),
    name: 'web',
    hostname: 'web',
    endpoints: [{ network: 'bridge' }],
    ports: published(8080),
  };
  const late = { name: 'late', ports: published(8090) };
  let isWhole = false;
  for (let calls = 0; !isWhole; calls++) {
    await host.call('networks.dieAfter', calls);
    const attached = await host.attachHere(late).catch(() => undefined);
    const detached =
      attached &&
      (await host.call('networks.detach', containerIdOf('late')).then(
        () => true,
        () => false,
      ));
    isWhole = detached === true;
    if (isWhole) break;
    t.is(await ask(underlay.client, 'tcp', HOST, 8080), `web ${CLIENT}`, `dead after ${calls}`);
    await host.start();
    await host.call('networks.adopt', [web]);
    t.is(await ask(underlay.client, 'tcp', HOST, 8080), `web ${CLIENT}`, `back after ${calls}`);
    const namespaces = (await host.run('ls', '/run/netns')).trim().split('\n');
    t.deepEqual(namespaces, [`sw-c-${web.containerId.slice(0, 12)}`]);
    t.false((await host.run('nft', 'list', 'ruleset')).includes('8090'));
  }
});
