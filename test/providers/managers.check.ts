// Runs the systemd-networkd and NetworkManager of two Debian releases, each on one node of a cluster with the mesh.

import { join } from 'node:path';
import test from 'ava';
import { NETWORK_MANAGER_FILE, NETWORKD_FILE } from '../../agent/network/host-managers/settings.ts';
import { type Host, IMAGE, PAGE, TestCluster, until } from '../e2e/support/cluster.ts';
import { TEST_CACHE } from '../support/programs.ts';

const CACHE = TEST_CACHE;
const RELEASES = ['bookworm', 'trixie'];
/** Prints the state that the two programs could change. */
const STATE = `ip -4 -brief address | grep -v ^eth0 | sort; ip -4 route | grep -v 'dev eth0'; ip -4 neigh show nud permanent | sort`;

const cluster = new TestCluster('managers');

const addLinks = (prefix: string) =>
  `ip link add ${prefix}0 up type veth peer name ${prefix}1; ip link set ${prefix}1 up`;

async function sh(host: Host, script: string): Promise<string> {
  const { code, stdout, stderr } = await cluster.exec(host, 'sh', '-ec', script);
  if (code !== 0) throw new Error(`${script} on ${host.name}: ${stdout}${stderr}`);
  return stdout.trim();
}

/** Returns the links that each program manages, without those of the host itself. */
async function managedLinks(host: Host): Promise<string[][]> {
  const lists = [
    `networkctl list --no-legend | awk '$5 != "unmanaged" {print $2}'`,
    `nmcli -t -f DEVICE,STATE device | awk -F: '$2 != "unmanaged" {print $1}'`,
  ];
  const names = await Promise.all(lists.map((list) => sh(host, list)));
  return names.map((text) => text.split('\n').filter((name) => !/^(lo|eth0|)$/.test(name)));
}

/** Waits until both programs manage only the test's own two links, which shows that they have read the list of links. */
const untilIgnored = (host: Host) =>
  until("Shoal's links to be unmanaged", async () => {
    const links = await managedLinks(host);
    if (links.some((names) => names.sort().join() !== 'other0,other1'))
      throw new Error(links.join(' and '));
    return true;
  });

async function reachBothTasks(host: Host): Promise<void> {
  const nodes = new Set<string>();
  await until(`both tasks to answer ${host.name}`, async () => {
    const answer = await cluster.fetchFrom(host, `http://127.0.0.1:8080${PAGE}`);
    for (const node of answer?.match(/ on h\d/) ?? []) nodes.add(node);
    return nodes.size === 2;
  });
}

test.after.always(() => cluster.down());

test.serial(
  "managers: networkd and NetworkManager leave Shoal's links and routes alone",
  async (t) => {
    await cluster.up(2, 1, '--mesh');
    const flags = '-d --no-resolve-image --mode global -p 8080:80 -e NODE={{.Node.Hostname}}';
    await cluster.create(cluster.host(1), 'web', flags);
    for (const [index, release] of RELEASES.entries()) {
      const host = cluster.host(index + 1);
      await cluster.ok(host, `run -d ${IMAGE}`);
      await reachBothTasks(host);
      await sh(host, addLinks('other'));
      const before = await sh(host, STATE);
      const start = join(import.meta.dirname, 'start-managers.sh');
      await sh(host, `bash ${start} ${CACHE}/network-${release} ${host.address}`);
      await untilIgnored(host);
      // networkd deletes this route together with all others that it considers foreign.
      await sh(host, 'ip route add blackhole 192.0.2.0/24');
      await until('networkd to delete foreign routes', async () => {
        return (await sh(host, 'networkctl reconfigure eth0; ip route show 192.0.2.0/24')) === '';
      });
      t.is(await sh(host, STATE), before, release);
      await reachBothTasks(host);

      // Without the files, both programs take the links, as they would before Shoal's first start.
      await sh(host, `rm ${NETWORKD_FILE.path} ${NETWORK_MANAGER_FILE.path}`);
      await sh(host, `networkctl reload; nmcli general reload conf; ${addLinks('wg-drbd')}`);
      await until('both programs to manage a new link', async () =>
        (await managedLinks(host)).every((links) => links.includes('wg-drbd0')),
      );
      await sh(host, 'ip link delete wg-drbd0');
      await cluster.local('restart', '--host', host.name);
      await cluster.ok(host, `network create after-reload`);
      await cluster.ok(host, `run -d --network after-reload ${IMAGE}`);
      await untilIgnored(host);
      await reachBothTasks(host);
    }
  },
);
