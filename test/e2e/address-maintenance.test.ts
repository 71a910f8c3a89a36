// Floating addresses through a reboot and an upgrade of all hosts, a frozen and a disconnected holder, and an operator's program.
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { SHOAL_VERSION } from '../../shared/version.ts';
import { type Host, STATE, TestCluster, until } from './support/cluster.ts';
import { floatingAddressOf, holderOf, hostsWith } from './support/floating.ts';
import { createApp } from './support/http-service.ts';
import { post, type Site, startLoad } from './support/https-clients.ts';
import { PackagedHosts } from './support/packaged-hosts.ts';

const ROUTED = '192.0.2.10';
/** Keeps the destination in a file, and fails while another file exists. */
const PROGRAM = `#!/bin/sh
case $1 in
get) echo "{\\"node\\": \\"$(cat "$0.node" 2>/dev/null)\\"}" ;;
assign) [ ! -e "$0.broken" ] || { echo 'the router is busy' >&2; exit 1; }; sed 's/.*"node":"\\([^"]*\\)".*/\\1/' >"$0.node" ;;
esac
`;

const cluster = new TestCluster('e2e-adm');
const hosts = new PackagedHosts(cluster);
const program = join(hosts.directory, 'route-address');
let site: Site;

const otherThan = (host: Host) => cluster.hosts.find((one) => one !== host) as Host;
const served = () => until('the route', async () => (await post(site)).status === 200);

test.before(async () => {
  await writeFile(program, PROGRAM, { mode: 0o700 });
  await mkdir(join(STATE, cluster.name), { recursive: true });
  await writeFile(join(STATE, cluster.name, 'shoald.args'), `--address-program=${program}\n`);
  await hosts.up(3, 3, join(import.meta.dirname, '../..'), SHOAL_VERSION);
  const [manager, address] = [cluster.host(1), floatingAddressOf(cluster)];
  await createApp(cluster, manager, 'shop', 'shop.test', '--replicas 3');
  await cluster.shoal(manager, 'address', 'add', address);
  await cluster.running(manager, 'shop', 3);
  site = { address, hostName: 'shop.test', ca: await cluster.shoal(manager, 'cert', 'ca') };
  await served();
});
test.after.always(() => hosts.down());

for (const [fault, repair] of [
  ['freeze', 'thaw'],
  ['partition', 'heal'],
] as const) {
  test.serial(
    `after a ${fault} of the holder and its return, one host has the address`,
    async (t) => {
      const lost = await holderOf(cluster, cluster.host(1), site.address);
      await cluster.local(fault, '--host', lost.name);
      const holder = await holderOf(
        cluster,
        otherThan(lost),
        site.address,
        (host) => host !== lost,
      );
      await served();
      await cluster.local(repair, '--host', lost.name);
      await cluster.ready(holder, 3);
      await until(
        'one holder',
        async () => (await hostsWith(cluster, site.address)).join() === holder.name,
      );
      t.is(await holderOf(cluster, holder, site.address), holder);
      await cluster.running(holder, 'shop', 3);
    },
  );
}

test.serial('a reboot and an upgrade move the address first, and lose no request', async (t) => {
  const { file } = await hosts.nextPackage();
  const first = await holderOf(cluster, cluster.host(1), site.address);
  const run = async (...args: string[]) => {
    const DOCKER_HOST = `unix://${otherThan(first).socket}`;
    const { code, text } = await hosts.shoal(['cluster', ...args], { DOCKER_HOST });
    t.is(code, 0, text);
  };
  const stop = startLoad([site], '/?wait=50');
  await hosts.withReboots(() => run('reboot', '--lb-delay', '0s', first.name));
  const second = await holderOf(cluster, otherThan(first), site.address);
  t.not(second, first);
  const upgrade = run('upgrade', '--no-backup', '--force', file);
  await holderOf(cluster, otherThan(first), site.address, (host) => host !== second);
  await upgrade;
  const { sent, failures } = await stop();
  t.log(`${sent} requests`);
  t.deepEqual(failures, []);
});

test.serial('a program routes an address, and status shows a move that has failed', async (t) => {
  await cluster.shoal(cluster.host(1), 'address', 'add', ROUTED, '--provider', 'program');
  const first = await holderOf(cluster, cluster.host(1), ROUTED);
  await until('all hosts', async () => (await hostsWith(cluster, ROUTED)).length === 3);
  await writeFile(`${program}.broken`, '');
  await cluster.local('kill', '--host', first.name);
  const DOCKER_HOST = `unix://${otherThan(first).socket}`;
  await until('the problem', async () =>
    /CRITICAL +cluster: address-failing.*the router is busy/s.test(
      (await hosts.shoal(['status'], { DOCKER_HOST })).text,
    ),
  );
  await rm(`${program}.broken`);
  const next = await holderOf(cluster, otherThan(first), ROUTED, (host) => host !== first);
  t.is((await readFile(`${program}.node`, 'utf8')).trim(), next.name);
});
