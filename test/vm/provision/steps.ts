// The steps of the scenario, in order. Each step returns a summary of what it has verified.

import assert from 'node:assert/strict';
import { basename } from 'node:path';
import type { ReplicationNodeJson } from '../../../shared/docker/api/replication.ts';
import {
  addressOf,
  nodes,
  on,
  printed,
  type Server,
  servers,
  shoal,
  slowHeartbeats,
  startShoal,
  succeeded,
  waitFor,
  withInput,
} from '../servers.ts';
import { checkMesh, deploySite, meshKey, SERVERS } from './site.ts';

export type Scenario = Readonly<{
  /** The path of the Debian package. */
  deb: string;
  /** A temporary directory. */
  work: string;
}>;

const PACKAGES = 'shoal containerd runc crun nftables haproxy curl git wireguard-tools';
const STATUS = `dpkg-query -W -f '\${Package} \${db:Status-Status}\\n'`;

const init = ({ deb }: Scenario) => [
  'cluster',
  'init',
  `root@${addressOf('s1')}`,
  '--package',
  deb,
];
const add = ({ deb }: Scenario) => ['node', 'add', `debian@${addressOf('s2')}`, '--package', deb];

export const STEPS: Readonly<Record<string, (scenario: Scenario) => Promise<string>>> = {
  async empty() {
    for (const server of SERVERS) {
      assert.equal(
        await on(server, `${STATUS} ${PACKAGES} 2>/dev/null | grep -v not- || true`),
        '',
      );
    }
    const system = await on('s1', '. /etc/os-release; echo "$PRETTY_NAME, Linux $(uname -r)"');
    return `${system}, without ${PACKAGES.replaceAll(' ', ', ')}`;
  },

  async recommends({ deb }) {
    await withInput('s1', `cat >/tmp/${basename(deb)}`, deb);
    await on('s1', 'apt-get -qq update');
    const plan = await on('s1', `apt-get --simulate install /tmp/${basename(deb)}`);
    assert.match(plan, /^Inst shoal /m);
    assert.doesNotMatch(plan, /^Inst (linux-image|\S*dkms)/m);
    return 'a plain "apt install" installs no kernel';
  },

  async init(scenario) {
    // This apt-get holds dpkg's lock until the file is removed.
    const hook = 'touch /run/hold; while [ -e /run/hold ]; do sleep 2; done';
    await on(
      's1',
      `apt-get -qq update; systemd-run -q apt-get -y -o 'DPkg::Pre-Invoke::=${hook}' install less`,
    );
    await waitFor('apt-get to take the lock', () => on('s1', 'ls /run/hold'));
    const first = startShoal(...init(scenario));
    await printed(first, /waiting for apt-get to release the lock/);
    first.interrupt();
    assert.notEqual(await first.exited, 0);

    const second = startShoal(...init(scenario));
    await printed(second, /waiting for an earlier setup/);
    await on('s1', 'rm /run/hold');
    await printed(second, /running shoal doctor/);
    await waitFor('a longer heartbeat period', slowHeartbeats);
    assert.doesNotMatch(await succeeded(second), /uploading/);
    assert.equal(await on('s1', `${STATUS} less`), 'less installed');
    await checkInstallation('s1');
    return 'waited for the lock of apt, and continued after Ctrl-C';
  },

  async add(scenario) {
    const first = startShoal(...add(scenario));
    await printed(first, /installing the package/);
    const isUnpacking = 'test -e /usr/lib/shoal/deploy || test -e /usr/lib/shoal.dpkg-new';
    await waitFor('dpkg to unpack Shoal', () => on('s2', `{ ${isUnpacking}; } && echo yes`));
    await servers('cut', 's2');
    await servers('boot', 's2');
    assert.equal(await first.exited, 1);
    assert.match(first.output(), /is incomplete: fix the cause and repeat the command/);
    const state = await on('s2', `${STATUS} shoal`);
    assert.match(state, /half-installed|unpacked/);

    await shoal(...add(scenario));
    await checkInstallation('s2');
    return `continued with sudo after a power cut that left ${state}`;
  },

  async replication() {
    const path = '--unix-socket /run/shoal/shoal.sock http://shoal/cluster/replication';
    const found: ReplicationNodeJson[] = JSON.parse(await on('s1', `curl -sSf ${path}`));
    assert.deepEqual(
      found.map(({ Problem, UsesFiles }) => [Problem, UsesFiles]),
      SERVERS.map(() => ['', true]),
    );
    for (const server of SERVERS) await checkUnused(server);
    assert.equal((await shoal('cluster', 'prepare')).match(/is ready to hold copies/g)?.length, 2);
    return 'both servers can hold copies in files, and have loaded no module';
  },

  async lvm() {
    const disk = await on('s2', 'truncate -s 1G /root/disk && losetup --find --show /root/disk');
    const prepare = ['cluster', 'prepare', 's2', '--replication-disk', disk];
    await on('s2', `mkswap -q ${disk}`);
    await assert.rejects(shoal(...prepare), /has data of the type swap/);
    await on('s2', `wipefs -qa ${disk}`);
    assert.match(
      await shoal(...prepare),
      /s2 is ready to hold copies of replicated volumes, on LVM/,
    );
    return 'a disk with data was refused, and an empty one became the volume group';
  },

  async mesh({ work }) {
    await deploySite(work);
    await checkMesh();
    return "each server reaches the other's task through the kernel's WireGuard";
  },

  async repeat(scenario) {
    const script = 'systemctl show -p MainPID shoald; cksum /var/log/dpkg.log';
    const state = async () => [
      (await nodes()).map(({ ID }) => ID).sort(),
      ...(await Promise.all(SERVERS.flatMap((server) => [on(server, script), meshKey(server)]))),
    ];
    const before = await state();
    assert.match(await shoal(...init(scenario)), /the cluster already exists/);
    assert.match(await shoal(...add(scenario)), /already in the cluster/);
    assert.deepEqual(await state(), before);
    return 'both commands changed nothing';
  },

  'reboot-worker': () => reboot('s2'),
  'reboot-manager': () => reboot('s1'),

  async preinstalled(scenario) {
    await shoal('service', 'scale', '--detach', 'site_s2=0');
    await shoal('node', 'rm', 's2');
    // This is the state after a plain `apt install`.
    await on('s2', 'dpkg --purge wireguard-tools');
    await shoal(...add(scenario));
    await shoal('service', 'scale', '--detach', 'site_s2=1');
    await checkMesh();
    return 'a removed server that has Shoal but no wireguard-tools joined the mesh';
  },
};

async function checkInstallation(server: Server): Promise<void> {
  assert.equal(await on(server, 'dpkg --audit; dpkg --verify shoal'), '');
  assert.doesNotMatch(await on(server, `${STATUS} ${PACKAGES}`), /^\S+ (?!installed$)/m);
  assert.doesNotMatch(await on(server, 'cat /var/log/apt/history.log'), /linux-image/);
  const units = 'systemctl is-enabled shoald haproxy; systemctl is-active shoald haproxy; true';
  assert.equal(await on(server, units), 'enabled\ndisabled\nactive\ninactive');
  await on(server, '[ ! -e /var/cache/shoal-setup ] && [ ! -e /var/lib/shoal-installs-haproxy ]');
}

async function checkUnused(server: Server): Promise<void> {
  assert.equal(await on(server, 'lsmod | grep drbd; ls -A /var/lib/shoal/replicated-files'), '');
}

async function reboot(server: Server): Promise<string> {
  const key = await meshKey(server);
  await servers('reboot', server);
  await checkMesh();
  assert.notEqual(await meshKey(server), key);
  await checkUnused(server);
  await waitFor('both nodes to be ready', async () => {
    return (await nodes()).filter(({ Status }) => Status.State === 'ready').length === 2;
  });
  return `the mesh is back, with a new key for ${server}`;
}
