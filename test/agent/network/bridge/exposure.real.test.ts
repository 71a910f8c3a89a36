import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import type { PublishRequest } from '../../../../agent/network/bridge/types.ts';
import { sh, type TestHost, UNDERLAY, UNDERLAY6, Underlay } from '../support/underlay.ts';

// Tests what a neighbor can reach by routing packets through a host. IP forwarding was off on host 1 before Shoal
// started, but not on host 2. A connection to a closed port is refused if the packets pass, and times out if the host
// drops them.

const underlay = new Underlay();
const NODE = process.execPath;
const support = (name: string) => fileURLToPath(new URL(`../support/${name}`, import.meta.url));
const OPTION = 'com.docker.network.bridge.';
const neighbor = (script: string) => sh('nsenter', `--net=${underlay.client}`, 'sh', '-ec', script);

async function ask(netns: string, address: string, port: number, withinMs = 20_000) {
  const words = ['tcp', address, `${port}`, '1', `${withinMs}`];
  return JSON.parse(await sh('nsenter', `--net=${netns}`, NODE, support('ask.mjs'), ...words))[0];
}
const passes = async (address: string, port: number, from = underlay.client) =>
  (await ask(from, address, port)) === 'ECONNREFUSED';
const isDropped = async (address: string, port: number, from = underlay.client) =>
  (await ask(from, address, port, 500)) === 'TIMEOUT';

/** Creates the network 10.N.0.0/24 and fd00:N::/64 with one container at address 2, which publishes port 80. */
async function container(host: TestHost, n: number, options: Record<string, string>, more = {}) {
  const name = `net${n}`;
  await host.call('networks.create', {
    name,
    driver: 'bridge',
    labels: {},
    options: Object.fromEntries(Object.entries(options).map(([key, each]) => [OPTION + key, each])),
    internal: false,
    ipv6: true,
    pools: [`10.${n}.0.0/24`, `fd00:${n}::/64`].map((subnet) => ({
      subnet,
      gateway: '',
      range: '',
      auxAddresses: {},
    })),
    ...more,
  });
  await routeThrough(host, n);
  const ports: PublishRequest[] = [
    { protocol: 'tcp', target: 80, hostAddress: '', first: 8000 + n, last: 8000 + n },
  ];
  return host.attachHere({ name, endpoints: [{ network: name }], ports });
}

function routeThrough({ address }: TestHost, n: number) {
  return neighbor(`ip route add 10.${n}.0.0/24 via ${address}
    ip route add fd00:${n}::/64 via ${UNDERLAY6}::${address.split('.').pop()}`);
}

/** Adds a machine that is not a container behind the host, at 10.N.0.2 and fd00:N::2. */
async function machineBehind(host: TestHost, n: number) {
  await host.run(
    'sh',
    '-ec',
    `ip netns add behind; ip link add eth1 up type veth peer name eth0 netns behind
    ip addr add 10.${n}.0.1/24 dev eth1; ip addr add fd00:${n}::1/64 dev eth1 nodad
    ip -n behind link set eth0 up; ip -n behind addr add 10.${n}.0.2/24 dev eth0
    ip -n behind addr add fd00:${n}::2/64 dev eth0 nodad
    ip -n behind route add default via 10.${n}.0.1; ip -n behind route add default via fd00:${n}::1`,
  );
  await routeThrough(host, n);
}

let plain: Awaited<ReturnType<typeof container>>;

test.before(async () => {
  await underlay.up(2);
  for (const [index, host] of underlay.hosts.entries()) {
    const forwarding = [`net.ipv4.ip_forward=${index}`, `net.ipv6.conf.all.forwarding=${index}`];
    await host.run('sysctl', '-qw', ...forwarding);
    await machineBehind(host, 91 + index);
    await host.call('networks.adopt', []);
  }
  plain = await container(underlay.host(1), 1, {});
  await container(underlay.host(2), 2, {});
});
test.after.always(() => underlay.down());

test.serial('a port on 127.0.0.1 answers the host but not a neighbor', async (t) => {
  const host = underlay.host(1);
  const ports: PublishRequest[] = [
    { protocol: 'tcp', target: 80, hostAddress: '127.0.0.1', first: 9000, last: 9000 },
  ];
  const { netns } = await host.attachHere({ name: 'private', ports });
  const { stdout } = underlay.start(netns, NODE, support('echo.mjs'), 'private', '80');
  if (stdout !== null) await once(stdout, 'data');
  await neighbor(`sysctl -qw net.ipv4.conf.eth0.route_localnet=1; ip link set lo down
    ip addr flush dev lo; ip route add 127.0.0.1/32 via ${host.address}`);
  t.regex(await ask(`/run/netns/${host.netns}`, '127.0.0.1', 9000), /^private /);
  t.true(await isDropped('127.0.0.1', 9000));
});

test.serial('published ports are reachable only at the address of the host', async (t) => {
  t.true(await passes(`${UNDERLAY}.1`, 8001));
  t.true(await passes(`${UNDERLAY6}::1`, 8001));
  const direct = ['10.1.0.2', 'fd00:1::2', '10.2.0.2', 'fd00:2::2'];
  const dropped = await Promise.all(direct.map((address) => isDropped(address, 80)));
  t.deepEqual(dropped, [true, true, true, true]);
});

test.serial('only a host that forwarded before routes for its neighbors', async (t) => {
  t.true(await passes('10.92.0.2', 1));
  t.true(await passes('fd00:92::2', 1));
  t.true(await isDropped('10.91.0.2', 1));
  t.true(await isDropped('fd00:91::2', 1));
  await underlay.host(1).run('iptables', '-A', 'FORWARD', '-p', 'tcp', '-j', 'ACCEPT');
  t.true(await passes('10.91.0.2', 1), 'the administrator can add exceptions');
});

test.serial('the drop policy returns after a firewall reload', async (t) => {
  const host = underlay.host(1);
  await host.run('nft', 'flush ruleset');
  while (!(await host.run('ip6tables', '-S', 'FORWARD')).includes('-o shoal+ -j ACCEPT'));
  t.regex(await host.run('iptables', '-S', 'FORWARD'), /-P FORWARD DROP/);
  t.regex(await host.run('ip6tables', '-S', 'FORWARD'), /-P FORWARD DROP/);
});

test.serial('a routed network opens published ports without NAT', async (t) => {
  const { networking, netns } = await container(underlay.host(1), 3, {
    gateway_mode_ipv6: 'routed',
  });
  t.deepEqual(
    networking.ports.map(({ hostAddress, published }) => `${hostAddress} ${published}`).sort(),
    ['0.0.0.0 8003', ':: 0'],
  );
  t.true(await passes('fd00:3::2', 80));
  t.true(await passes('fd00:3::2', 80, plain.netns));
  t.true(await isDropped('fd00:3::2', 81));
  t.true(await isDropped('10.3.0.2', 80));
  const { stdout } = underlay.start(underlay.client, NODE, support('echo.mjs'), 'lan', '80', '::');
  if (stdout !== null) await once(stdout, 'data');
  t.is(await ask(netns, `${UNDERLAY6}::100`, 80), 'lan fd00:3::2');
  t.is(await ask(netns, `${UNDERLAY}.100`, 80), `lan ${UNDERLAY}.1`);
});

test.serial('an unprotected network opens all ports, but not to other networks', async (t) => {
  await container(underlay.host(1), 4, { gateway_mode_ipv4: 'nat-unprotected' });
  t.true(await passes('10.4.0.2', 81));
  t.true(await isDropped('fd00:4::2', 81));
  t.true(await isDropped('10.4.0.2', 81, plain.netns));
});

test.serial('trusted interfaces reach published ports directly', async (t) => {
  const host = underlay.host(1);
  await container(host, 5, { trusted_host_interfaces: 'eth0:wg0' });
  t.true(await passes('10.5.0.2', 80));
  t.true(await isDropped('10.5.0.2', 81));
  t.true(await isDropped('10.5.0.2', 80, host.path('/run/netns/behind')));
});

test.serial('containers of an isolated network do not reach the host', async (t) => {
  const options = { gateway_mode_ipv4: 'isolated' };
  const { netns } = await container(underlay.host(1), 6, options, { internal: true });
  t.true(await passes('fd00:6::1', 1, netns));
  t.true(await isDropped('10.6.0.1', 1, netns));
});

test.serial('a restart changes the policy of neither host', async (t) => {
  for (const [index, host] of underlay.hosts.entries()) {
    await host.crash();
    await host.start();
    await host.call('networks.adopt', []);
    const [policy] = (await host.run('iptables', '-S', 'FORWARD')).split('\n');
    t.is(policy, index === 0 ? '-P FORWARD DROP' : '-P FORWARD ACCEPT');
  }
});
