// Serves a site on floating addresses, with a certificate from Pebble, through a restart, a drain, a lost host and a lost quorum.
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import test from 'ava';
import { type Pebble, startPebble } from '../support/pebble.ts';
import { type Host, TestCluster, until } from './support/cluster.ts';
import { floatingAddressOf, holderOf, hostsWith } from './support/floating.ts';
import { createApp } from './support/http-service.ts';
import { post, type Site, startLoad } from './support/https-clients.ts';

const HOST_NAME = 'shop.example.com';
const IPV6 = 'fd00:88::200';
/** Longer than the lifetime of an address that is not renewed. */
const EXPIRY_MS = 4_000;

const cluster = new TestCluster('e2e-addr', {
  HTTPS_PROXY: 'http://127.0.0.1:9',
  NO_PROXY: '10.0.0.0/8',
});
let [address, directory] = ['', ''];
let pebble: Pebble;
let site: Site;

/** The switch is the client for IPv6, because this machine has no such address on the link. */
const inSwitch = (...command: string[]) =>
  promisify(execFile)('nsenter', [`--net=/run/netns/shoal-${cluster.name}-sw`, ...command]);
const shoal = (line: string, by = cluster.host(1)) => cluster.shoal(by, ...line.split(' '));
const otherThan = (...hosts: Host[]) => cluster.hosts.find((one) => !hosts.includes(one)) as Host;

function served(): Promise<unknown> {
  const portOf = async () =>
    (await fetch(`http://${address}:8081/`, { signal: AbortSignal.timeout(5_000) })).ok;
  return until('the route and the port', async () => (await post(site)).status === 200 && portOf());
}

test.before(async () => {
  directory = await mkdtemp(join(tmpdir(), 'shoal-address-'));
  await cluster.up();
  address = floatingAddressOf(cluster);
  const machine = address.replace(/\d+$/, '254');
  pebble = await startPebble({ httpPort: 80, address: machine, resolvesTo: address });
  site = { address, hostName: HOST_NAME, ca: pebble.issuerRootPem };
  await writeFile(join(directory, 'acme.pem'), pebble.caPem);
  await inSwitch('ip', 'address', 'add', 'fd00:88::100/64', 'dev', 'br0', 'nodad');
  await inSwitch('ip', 'address', 'add', address.replace(/\d+$/, '100/24'), 'dev', 'br0');
  for (const host of cluster.hosts)
    await cluster.exec(
      host,
      'ip',
      'address',
      'add',
      `fd00:88::${host.name.slice(1)}/64`,
      'dev',
      'eth0',
      'nodad',
    );
  await createApp(cluster, cluster.host(1), 'shop', HOST_NAME, '--replicas 3 --publish 8081:8080');
});
test.after.always(async () => {
  await pebble?.stop();
  await cluster.down();
  await rm(directory, { recursive: true, force: true });
});

test.serial('an address that is in use, or outside the network, is refused', async (t) => {
  const refused = (given: string, message: RegExp) =>
    t.throwsAsync(shoal(`address add ${given}`), { message });
  await Promise.all([
    refused(cluster.host(2).address, /is an address of node h2/),
    refused(address.replace(/\d+$/, '100'), /another machine answers for the address/),
    refused(address.replace(/\d+$/, '255'), /is the broadcast address of/),
    refused('192.0.2.1', /no node can hold the address \(h\d: none of its links is in the network/),
  ]);
  t.is(await shoal('address ls --format json'), '[]\n');
});

test.serial('routes, certificates and published ports work on the addresses', async (t) => {
  const [added] = await Promise.all([
    shoal(`address add ${address}`),
    shoal(`address add ${IPV6}`),
  ]);
  const holder = await holderOf(cluster, cluster.host(1), address);
  t.is(added, `The address ${address} is on ${holder.name}.\n`);
  t.deepEqual(await hostsWith(cluster, address), [holder.name]);
  await shoal(
    `cert acme enable --directory ${pebble.directory} --ca-root ${directory}/acme.pem --email ops@example.com --accept-terms`,
  );
  await served();
  const curl = [
    'curl',
    '-fsk',
    '--noproxy',
    '*',
    '-m',
    '5',
    '--resolve',
    `${HOST_NAME}:443:[${IPV6}]`,
  ];
  await until('the route over IPv6', () => inSwitch(...curl, `https://${HOST_NAME}/`));
  await shoal(`address rm ${IPV6}`);
  await until('the release', async () => (await hostsWith(cluster, IPV6)).length === 0);
});

test.serial('new settings that do not work are reported', async (t) => {
  await t.throwsAsync(shoal(`address add ${address} --provider program`), {
    message: /are stored, but address-program is not configured/,
  });
  await shoal(`address add ${address} --provider=`);
  await served();
});

test.serial('a restart of shoald moves nothing, and a drain loses no request', async (t) => {
  const holder = await holderOf(cluster, cluster.host(1), address);
  const manager = otherThan(holder);
  await cluster.running(manager, 'shop', 3);
  const stop = startLoad([site], '/?wait=50');
  // As for an upgrade, the heartbeat timeout must outlast the restart. Otherwise the node is marked as down.
  await cluster.ok(manager, 'swarm update --dispatcher-heartbeat 20s');
  await cluster.local('restart', '--host', holder.name);
  await cluster.ready(manager, 3);
  await cluster.ok(manager, 'swarm update --dispatcher-heartbeat 1s');
  t.is(await holderOf(cluster, manager, address), holder);
  await shoal(`node drain ${holder.name} --wait`, manager);
  const next = await holderOf(cluster, manager, address);
  t.not(next, holder);
  await until('the release', async () => (await hostsWith(cluster, address)).join() === next.name);
  const { sent, failures } = await stop();
  t.log(`${sent} requests`);
  t.deepEqual(failures, []);
  await shoal(`node activate ${holder.name}`, manager);
});

test.serial('the address leaves a lost host, and stays without a quorum', async (t) => {
  const lost = await holderOf(cluster, cluster.host(1), address);
  await cluster.local('kill', '--host', lost.name);
  const holder = await holderOf(cluster, otherThan(lost), address, (host) => host !== lost);
  await served();
  await cluster.local('kill', '--host', otherThan(lost, holder).name);
  await cluster.local('restart', '--host', holder.name);
  await sleep(EXPIRY_MS);
  t.deepEqual(await hostsWith(cluster, address), [holder.name]);
});
