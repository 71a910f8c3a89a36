// The steps of the scenario, in order. Each step returns a summary of what it has verified.
import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { MaintenanceJson } from '../../../shared/docker/api/maintenance.ts';
import { buildPackage } from '../scenario.ts';
import {
  addressOf,
  api,
  CURL,
  on,
  printed,
  type Server,
  shoal,
  slowHeartbeats,
  startShoal,
  succeeded,
  waitFor,
  withInput,
} from '../servers.ts';
import { type Call, deployShop, failures, type Scenario, summaryOf, underLoad } from './load.ts';

const MAINTENANCE = '/cluster/maintenance';
const SETTINGS = '/etc/shoal/shoald.yaml';
const INSTALLING = 'installing a package for a cluster upgrade';
const REBOOTING = 'rebooting the host for a maintenance plan';

const targetOf = (server: Server) => `root@${addressOf(server)}`;
const status = () => api<MaintenanceJson>('s1', MAINTENANCE);

export const STEPS: Readonly<Record<string, (scenario: Scenario) => Promise<string>>> = {
  async cluster({ managers, workers, work }) {
    const flags = ['--package', await buildPackage(work)];
    const init = startShoal('cluster', 'init', targetOf('s1'), ...flags);
    await printed(init, /running shoal doctor/);
    await waitFor('a longer heartbeat period', slowHeartbeats);
    await succeeded(init);
    // If more emulated servers join at once, the manager gets too little CPU time to accept them.
    for (let i = 0; i < workers.length; i += 2)
      await shoal('node', 'add', ...workers.slice(i, i + 2).map(targetOf), ...flags);
    if (managers.length > 1)
      await shoal('node', 'add', '--manager', ...managers.slice(1).map(targetOf), ...flags);
    return `managers ${managers.join(', ')} and workers ${workers.join(', ')}`;
  },

  async deploy(scenario) {
    await deployShop(scenario);
    await underLoad(scenario, async () => undefined);
    return 'every server serves the route and the database';
  },

  async rollback(scenario) {
    const worker = scenario.workers[0] as Server;
    const { installed, next } = await versions(worker);
    const deb = await buildPackage(scenario.work, next, '--broken');
    const [digest] = (await readFile(join(dirname(deb), 'SHA256SUMS'), 'utf8')).split(' ');
    await on(worker, `echo '# edited' >>${SETTINGS}`);
    const files = `cksum ${SETTINGS}; readlink /lib; find /usr/lib/shoal -printf '%p %y %m %l\\n' | sort | cksum`;
    const before = await on(worker, files);
    const summary = await withoutDisruption(scenario, async () => {
      // `shoal cluster upgrade` would start with the managers, which never roll back. The API can select the nodes.
      await withInput('s1', `${CURL} -X POST -T - http://shoal/cluster/packages/${digest}`, deb);
      const Plan = {
        Kind: 'upgrade',
        Version: next,
        Packages: { amd64: digest },
        Nodes: [worker],
        TimeoutMs: scenario.timeoutMs,
      };
      await api('s1', MAINTENANCE, { Action: 'start', Plan });
      const follow = startShoal('cluster', 'maintenance', 'follow');
      assert.equal(await follow.exited, 1, follow.output());
      const reason = `${worker}: shoald was not ready .*; the previous package was reinstalled$`;
      assert.match(follow.output(), new RegExp(`the upgrade has stopped: ${reason}`, 'm'));
      await shoal('cluster', 'maintenance', 'cancel');
    });
    await on(worker, `grep -F 'status installed shoal:amd64 ${next}' /var/log/dpkg.log`);
    await checkInstallation(worker, installed);
    assert.equal(await on(worker, files), before);
    return `${worker} installed a broken ${next} and returned to ${installed}; ${summary}`;
  },

  async upgrade(scenario) {
    const { all, managers, timeoutMs, work } = scenario;
    const { installed, next } = await versions('s1');
    const deb = await buildPackage(work, next);
    const passphrase = join(work, 'passphrase');
    await writeFile(passphrase, 'a passphrase for a test');
    const backup = ['--backup-file', join(work, `${next}.backup`), '--passphrase-file', passphrase];
    const settings = () => Promise.all(all.map((server) => on(server, `cksum ${SETTINGS}`)));
    const before = await settings();
    const summary = await withoutDisruption(scenario, async () => {
      const output = await shoal(
        'cluster',
        'upgrade',
        deb,
        '--timeout',
        `${timeoutMs}ms`,
        ...backup,
      );
      assert.match(output, new RegExp(`backed up .*upgraded ${all.length} nodes to ${next}$`, 's'));
    });
    const order = await orderOf(all, INSTALLING);
    const first = order.slice(0, managers.length).map(({ server }) => server);
    assert.deepEqual(first.sort(), managers);
    for (const server of all) await checkInstallation(server, next);
    assert.deepEqual(await settings(), before);
    return `${order.map(({ server }) => server).join(', ')} went from ${installed} to ${next}; ${summary}`;
  },

  async reboot(scenario) {
    const { all, workers } = scenario;
    const waiting = async () => (await status()).Nodes.filter((node) => node.NeedsReboot).length;
    for (const server of all) await on(server, 'touch /run/reboot-required');
    await waitFor('all nodes to need a reboot', async () => (await waiting()) === all.length);
    const startMs = Date.now();
    const report = await underLoad(scenario, async () => {
      const output = await shoal('cluster', 'reboot', '--lb-delay', '0s');
      assert.match(output, new RegExp(`rebooted ${all.length} nodes$`));
    });
    assert.equal(await waiting(), 0);

    const order = await orderOf(all, REBOOTING);
    const first = order.slice(0, workers.length).map(({ server }) => server);
    assert.deepEqual(first.sort(), workers);
    let previousMs = startMs;
    for (const { server, atMs } of order) {
      const bootMs = 1_000 * Number(await on(server, "sed -n 's/^btime //p' /proc/stat"));
      assert.ok(previousMs < atMs && atMs < bootMs, `${server} did not reboot in its turn`);
      previousMs = bootMs;
      // Like a load balancer, ignore a server from its reboot until it responds again.
      const calls = report.requests.filter((call) => call.server === server);
      const back = calls.find(({ sentMs, error }) => sentMs > bootMs && error === undefined);
      assert.ok(back, `${server} served no request after its reboot`);
      const isUp = ({ sentMs, endMs }: Call) => endMs < atMs || sentMs >= back.sentMs;
      assert.deepEqual(failures(calls.filter(isUp)), []);
    }
    const commits = report.commits.filter(({ error }) => error === undefined);
    assert.ok(
      commits.some(({ sentMs }) => sentMs > previousMs),
      'no commit after the last reboot',
    );
    return `${order.map(({ server }) => server).join(', ')} rebooted in turn without a lost commit; ${summaryOf(report)}`;
  },
};

/** Returns the version of a server's package, and the next patch version. */
async function versions(server: Server): Promise<{ installed: string; next: string }> {
  const installed = await on(server, `dpkg-query -W -f '\${Version}' shoal`);
  return { installed, next: installed.replace(/\d+$/, (patch) => String(Number(patch) + 1)) };
}

/** Runs `action` under load, and checks that no call fails, no container restarts and no node is marked as down. */
async function withoutDisruption(scenario: Scenario, action: () => Promise<void>): Promise<string> {
  const stateOf = async (server: Server) => {
    const containers: string[] = [];
    for (const { Id } of await api<{ Id: string }[]>(server, '/containers/json')) {
      const { State } = await api<{ State: { Pid: number } }>(server, `/containers/${Id}/json`);
      containers.push(`${Id} ${State.Pid}`);
    }
    const downs = await on(
      server,
      "journalctl -u shoald -o cat | grep 'heartbeat failure' || true",
    );
    return { server, containers: containers.sort(), downs };
  };
  let before: Awaited<ReturnType<typeof stateOf>>[] = [];
  // The load starts only after all services run.
  const report = await underLoad(scenario, async () => {
    before = await Promise.all(scenario.all.map(stateOf));
    await action();
  });
  assert.deepEqual(failures([...report.requests, ...report.commits]), []);
  assert.deepEqual(await Promise.all(scenario.all.map(stateOf)), before);
  const count = before.flatMap(({ containers }) => containers).length;
  return `${count} containers kept running, ${summaryOf(report)}`;
}

/** Returns the servers in the order in which they last logged `message`. */
async function orderOf(all: readonly Server[], message: string) {
  const script = `journalctl -u shoald -o short-unix | grep -F '${message}' | tail -n 1`;
  const entries = all.map(async (server) => {
    const atMs = 1_000 * Number.parseFloat(await on(server, script));
    assert.ok(atMs > 0, `${server} has not logged "${message}"`);
    return { server, atMs };
  });
  return (await Promise.all(entries)).sort((a, b) => a.atMs - b.atMs);
}

/** Checks that a server has the complete package and runs it, and that the files of the upgrade are removed. */
async function checkInstallation(server: Server, version: string): Promise<void> {
  assert.equal((await versions(server)).installed, version);
  const verify = `dpkg --audit; dpkg --verify shoal | grep -vF ${SETTINGS} || true`;
  assert.equal(await on(server, verify), '');
  const { Nodes } = await status();
  assert.equal(Nodes.find(({ Hostname }) => Hostname === server)?.Version, version);
  await waitFor(`${server} to remove the files of the upgrade`, async () => {
    return (await on(server, 'ls -A /var/lib/shoal/upgrade')) === '';
  });
}
