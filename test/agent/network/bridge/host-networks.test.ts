import test from 'ava';
import type { NamedContainer } from '../../../../agent/network/bridge/container-names.ts';
import { HostNetworkController } from '../../../../agent/network/bridge/host-networks.ts';
import { parseHostState } from '../../../../agent/network/bridge/state.ts';
import type { HostNetworkSpec } from '../../../../agent/network/bridge/types.ts';
import { systemClock, systemRandom } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { FakeBridgeKernel } from '../../../support/fake-bridge-kernel.ts';

const attachment = (name: string, network = 'bridge') => ({
  containerId: name.padEnd(64, '0'),
  name,
  hostname: name,
  endpoints: [{ network }],
  ports: [],
});
const soon = () => AbortSignal.timeout(100_000);

function controller(
  load: () => Promise<readonly never[]> = async () => [],
  onNames: (names: readonly NamedContainer[]) => Promise<void> = async () => undefined,
) {
  const kernel = new FakeBridgeKernel();
  const networks = new HostNetworkController({
    kernel,
    ports: { hold: async (_, port) => ({ port, release: async () => undefined }) },
    store: { load, save: async () => undefined },
    clock: systemClock,
    random: systemRandom,
    log: silentLog,
    overlaySubnets: () => ['172.18.0.0/24'],
    onNames,
    onChange: () => undefined,
  });
  return { kernel, networks };
}

test('a corrupt networks file fails only network requests, until it is repaired', async (t) => {
  let isDamaged = true;
  const { kernel, networks } = controller(async () => {
    if (isDamaged) throw new Error('networks.json is damaged');
    return [];
  });
  await networks.adopt([]);
  t.is(networks.list().length, 3);
  await t.throwsAsync(networks.attach(attachment('one'), soon()), { message: /is damaged/ });
  t.deepEqual(kernel.commands, [], 'nothing of what runs was touched');
  isDamaged = false;
  const { endpoints } = await networks.attach(attachment('one'), soon());
  t.is(endpoints[0]?.address, '172.17.0.2/16');
  await networks.close();
});

test('a bridge gets the MTU of the default route, up to 1500, unless it has containers', async (t) => {
  const mtusAfterAttach = async (eth0: number, links: object[] = [], metrics: object[] = []) => {
    const { kernel, networks } = controller();
    kernel.state = parseHostState({
      links: JSON.stringify([
        { ifname: 'eth0', mtu: eth0 },
        { ifname: 'vpn', mtu: 1200 },
        ...links,
      ]),
      routes: JSON.stringify([
        { dst: 'default', dev: 'eth0', metrics },
        { dst: 'default', dev: 'vpn', table: '52' },
      ]),
      ...{ addresses: '', routes6: '', table: '' },
    });
    await networks.adopt([]);
    await networks.attach(attachment('one'), soon());
    await networks.close();
    const set = kernel.commands.flatMap((line) => /^link .* mtu (\d+)/.exec(line)?.[1] ?? []);
    return [...set, networks.get('bridge').options['com.docker.network.driver.mtu']].join();
  };
  t.is(await mtusAfterAttach(1460), '1460,1460,1460');
  t.is(await mtusAfterAttach(9001), '1500,1500,1500');
  t.is(await mtusAfterAttach(9001, [], [{ mtu: 1400 }]), '1400,1400,1400');
  const bridge = {
    ...{ ifname: 'shoal0', mtu: 1500, linkinfo: { info_kind: 'bridge' } },
    ifalias: `shoal,network,${'b1'.repeat(32)}`,
  };
  t.is(await mtusAfterAttach(1460, [bridge]), '1460,1460,1460');
  const port = { ifname: 'veth0', master: 'shoal0', ifalias: 'shoal,endpoint,c,b1b1b1b1b1b1' };
  t.is(await mtusAfterAttach(1460, [bridge, port]), '1500,1500');
});

test('attaching is idempotent, and changes are serialized', async (t) => {
  const { kernel, networks } = controller();
  await networks.adopt([]);
  const names = ['one', 'two', 'one', 'three'];
  const wirings = await Promise.all(names.map((name) => networks.attach(attachment(name), soon())));
  t.deepEqual(
    wirings.map(({ endpoints }) => endpoints[0]?.address),
    ['172.17.0.2/16', '172.17.0.3/16', '172.17.0.2/16', '172.17.0.4/16'],
  );
  t.is(kernel.commands.filter((line) => line.startsWith('netns add')).length, 3);
  await t.throwsAsync(networks.attach(attachment('four', 'nope'), soon()), {
    message: 'failed to set up container networking: network nope not found',
  });
  await networks.detach(attachment('one').containerId);
  await networks.detach(attachment('one').containerId);
  const { endpoints } = await networks.attach(attachment('five'), soon());
  t.is(endpoints[0]?.address, '172.17.0.2/16', 'the first free address');
  await networks.close();
});

test('unlink() removes a link alias from a container', async (t) => {
  let links: unknown;
  const { networks } = controller(undefined, async (names) => {
    links = names.find(({ name }) => name === 'web')?.endpoints[0]?.links;
  });
  await networks.adopt([]);
  const web = attachment('web');
  const endpoints = [{ network: 'bridge', links: { db: 'one', store: 'one' } }];
  await networks.attach({ ...web, endpoints }, soon());
  t.deepEqual(links, { db: 'one', store: 'one' });
  await networks.unlink(web.containerId, 'store');
  t.deepEqual(links, { db: 'one' });
  await networks.unlink('of no container', 'db');
  await networks.close();
});

test('a cancelled start leaves no network state', async (t) => {
  const { kernel, networks } = controller();
  await networks.adopt([]);
  const abort = new AbortController();
  kernel.configureContainer = async () => abort.abort(new Error('gone'));
  await t.throwsAsync(networks.attach(attachment('one'), abort.signal), { message: 'gone' });
  t.is(networks.statusOf(attachment('one').containerId), undefined);
  t.true(kernel.commands.some((line) => line.startsWith('netns del')));
  await networks.close();
});

test('a failed connect is rolled back and reports the original error', async (t) => {
  const { kernel, networks } = controller();
  await networks.adopt([]);
  const one = attachment('one');
  await networks.attach(one, soon());
  const { id } = await networks.create({
    name: 'back',
    driver: 'bridge',
    labels: {},
    options: {},
    internal: false,
    ipv6: false,
    pools: [],
  });
  const reasons = ['no memory', 'no such link'];
  kernel.configureContainer = async () => {
    throw new Error(reasons.shift());
  };
  await t.throwsAsync(networks.connect(one.containerId, { network: id }), { message: 'no memory' });
  t.is(networks.statusOf(one.containerId)?.endpoints.length, 1);
  await networks.close();
});

const spec = (name: string, driver: 'macvlan' | 'ipvlan', options: Record<string, string>) => ({
  name,
  driver,
  options,
  labels: {},
  internal: false,
  ipv6: false,
  pools: [{ subnet: '10.5.0.0/24', gateway: '', range: '', auxAddresses: {} }],
});

for (const { mode, words, route } of [
  { mode: 'l2', words: 'l2 bridge', route: 'default via 10.5.0.1 dev eth0' },
  { mode: 'l3', words: 'l3 bridge', route: 'default dev eth0' },
  { mode: 'l3s', words: 'l3s bridge', route: 'default dev eth0' },
]) {
  test(`containers of an ipvlan network have links of mode ${mode}`, async (t) => {
    const { kernel, networks } = controller();
    await networks.adopt([]);
    await networks.create(spec('lan', 'ipvlan', { parent: 'eth0', ipvlan_mode: mode }));
    const web = attachment('web', 'lan');
    const endpoints = [{ network: 'lan', linkLocal: ['169.254.9.9', 'fe80::9'] }];
    const { interfaces } = await networks.attach({ ...web, endpoints }, soon());
    t.like(interfaces[0], { address: '10.5.0.2/24', macAddress: '', name: 'eth0' });
    const link = `link add link eth0 name eth0 netns sw-c-web000000000 type ipvlan mode ${words}`;
    for (const line of [
      link,
      `route replace ${route}`,
      'addr replace 10.5.0.2/24 brd + dev eth0',
      'addr replace 169.254.9.9/16 brd + dev eth0',
      'addr replace fe80::9/64 nodad dev eth0',
    ]) {
      t.true(kernel.commands.includes(line), line);
    }
    const own = [{ network: 'lan', macAddress: '02:00:00:00:00:01' }];
    await t.throwsAsync(networks.attach({ ...attachment('two'), endpoints: own }, soon()), {
      message: /ipvlan interfaces do not support custom mac address assignment/,
    });
    await networks.close();
  });
}

test('a parent VLAN link is created on demand and removed with its last network', async (t) => {
  const { kernel, networks } = controller();
  await networks.adopt([]);
  const { id } = await networks.create(spec('lan', 'macvlan', { parent: 'eth0.10' }));
  t.deepEqual(kernel.commands.slice(0, 2), [
    'link add link eth0 name eth0.10 type vlan id 10',
    `link set eth0.10 alias shoal,network,${id} up`,
  ]);
  const { state } = kernel;
  kernel.state = {
    ...state,
    devices: new Set([...state.devices, 'eth0.10', 'eth0.20']),
    vlans: new Map([['eth0.10', id]]),
  };
  await networks.create({
    ...spec('other', 'ipvlan', { parent: 'eth0.10' }),
    pools: [{ subnet: '10.6.0.0/24', gateway: '', range: '', auxAddresses: {} }],
  });
  const removals = () => kernel.commands.filter((line) => line.startsWith('link del'));
  await networks.remove('lan');
  t.deepEqual(removals(), []);
  await networks.remove('other');
  t.deepEqual(removals(), ['link del eth0.10']);
  await t.throwsAsync(networks.create(spec('x', 'macvlan', { parent: 'eth7.10' })), {
    message: 'parent interface eth7 does not exist on this host: create it first',
  });
  await networks.close();
});

test('a node-local network is created with its first task and removed with its last', async (t) => {
  const { kernel, networks } = controller();
  const plain = { labels: {}, options: {}, internal: false, ipv6: false, pools: [] };
  const definition = { ...plain, name: 'lan', driver: 'macvlan', configFrom: 'conf' } as const;
  const task = (name: string) => ({
    ...attachment(name),
    endpoints: [{ network: 'z'.repeat(25), definition }],
    sharedNamespace: `task-${name}`,
  });
  await t.throwsAsync(networks.attach(task('one'), soon()), {
    message: /"conf" does not exist on this host/,
  });
  const pools = [{ subnet: '10.8.0.0/24', range: '10.8.0.16/31', gateway: '', auxAddresses: {} }];
  await networks.create({
    ...plain,
    name: 'conf',
    driver: 'null',
    configOnly: true,
    options: { parent: 'eth0' },
    pools,
  });
  for (const [name, address] of [
    ['one', '10.8.0.16/24'],
    ['two', '10.8.0.17/24'],
  ] as const) {
    t.is((await networks.attach(task(name), soon())).endpoints[0]?.address, address);
  }
  await t.throwsAsync(networks.attach(task('three'), soon()), {
    message: /no available IPv4 addresses/,
  });
  await networks.detach(task('one').containerId);
  await t.throwsAsync(networks.remove('conf'), { message: /in use by network lan/ });
  await networks.detach(task('two').containerId);
  await networks.remove('conf');
  t.is(networks.list().length, 3);
  t.deepEqual(
    kernel.commands.filter((line) => line.startsWith('netns ')),
    [],
    'the data plane owns the namespace',
  );
  await networks.close();
});

test("a new bridge avoids an overlay's subnet unless the user asks for it", async (t) => {
  const { networks } = controller();
  await networks.adopt([]);
  const subnetOf = async (name: string, pools: HostNetworkSpec['pools']) => {
    const spec = { name, labels: {}, options: {}, internal: false, ipv6: false, pools };
    return (await networks.create({ ...spec, driver: 'bridge' })).pools[0]?.subnet;
  };
  t.is(await subnetOf('chosen', []), '172.19.0.0/16');
  t.is(
    await subnetOf('asked', [
      { subnet: '172.18.0.0/16', gateway: '', range: '', auxAddresses: {} },
    ]),
    '172.18.0.0/16',
  );
  await networks.close();
});

test('a container on a layer 3 ipvlan network gets an IPv6 default route without a gateway', async (t) => {
  const { kernel, networks } = controller();
  await networks.adopt([]);
  const lan = spec('lan', 'ipvlan', { parent: 'eth0', ipvlan_mode: 'l3' });
  const pools = [...lan.pools, { subnet: 'fd00:5::/64', gateway: '', range: '', auxAddresses: {} }];
  await networks.create({ ...lan, ipv6: true, pools });
  await networks.attach(attachment('web', 'lan'), soon());
  t.true(kernel.commands.includes('route replace ::/0 dev eth0'));
  await networks.close();
});
