/**
 * `main.ts [--heartbeat DURATION] [--keep] [--reuse]`
 * Moves a floating address between two guests with systemd. See ../README.md. Prints one line per step, and stops at the first failure.
 */
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { FloatingAddressJson } from '../../../shared/docker/api/floating-addresses.ts';
import { IMAGE, IMAGE_TAR } from '../../e2e/support/cluster.ts';
import { post, startLoad } from '../../e2e/support/https-clients.ts';
import { check } from '../replicated/check.ts';
import { Cluster, GUESTS, type Guest, guests, otherThan, run } from '../replicated/cluster.ts';
import { waitFor } from '../replicated/wait-for.ts';

const { values } = parseArgs({
  options: {
    heartbeat: { type: 'string', default: '3s' },
    keep: { type: 'boolean', default: false },
    reuse: { type: 'boolean', default: false },
  },
});
const { VM_CACHE = join(tmpdir(), 'shoal-vm'), VM_NAME = 'guests' } = process.env;
const PAGE = '/cgi-bin/index.cgi';
/** Longer than the lifetime of an address that is not renewed. */
const EXPIRY_MS = 5_000;

/** The site's task runs on the manager, and only the guests run a proxy. */
async function deploy(cluster: Cluster): Promise<void> {
  const gateway = cluster.address.replace(/\d+$/, '253/24');
  await run('ip', ['-n', `shoal-${VM_NAME}-sw`, 'address', 'add', gateway, 'dev', 'br0']);
  await cluster.docker('swarm', 'update', '--dispatcher-heartbeat', values.heartbeat);
  await run('sh', ['deploy/images/build.sh', IMAGE_TAR, IMAGE]);
  await cluster.docker('load', '--quiet', '--input', IMAGE_TAR);
  await guests('join', ...GUESTS);
  await cluster.shoal('route', 'proxy', 'update', '--constraint', 'node.role==worker');
  const flags =
    '--constraint node.role==manager --label shoal.http.host=shop.test --label shoal.http.port=8080';
  await cluster.docker(
    ...`service create -d --no-resolve-image --name web ${flags}`.split(' '),
    IMAGE,
  );
}

async function runSteps(cluster: Cluster): Promise<void> {
  const address = cluster.address.replace(/\d+$/, '200');
  const site = { address, hostName: 'shop.test', ca: await cluster.shoal('cert', 'ca') };
  const has = async (guest: Guest) =>
    (await guests('exec', guest, `ip address show to ${address}`)) !== '';
  const servedBy = (wanted: readonly Guest[]) =>
    waitFor(`${wanted.join(' or ')} to serve`, async () => {
      const [one]: FloatingAddressJson[] = JSON.parse(
        await cluster.shoal('address', 'ls', '--format', 'json'),
      );
      const holder = wanted.find((guest) => guest === one?.Holder?.Hostname);
      return one?.State === 'active' && holder && (await post(site, PAGE)).status === 200 && holder;
    });
  const allReady = () =>
    waitFor('all nodes', async () => !/Down|Unknown/.test(await cluster.docker('node', 'ls')));
  const lossless = async (action: () => Promise<unknown>) => {
    const stop = startLoad([site], PAGE);
    const error = await action().then(
      () => undefined,
      (cause: unknown) => cause,
    );
    const { sent, failures } = await stop();
    assert.ifError(error);
    assert.deepEqual(failures, []);
    return `${sent} requests, none failed`;
  };
  let holder: Guest = 'g1';

  await check('add', async () => {
    await cluster.shoal('address', 'add', address);
    holder = await servedBy(GUESTS);
    const group = await guests('exec', holder, 'cat /proc/$(pgrep -nx shoal-address)/cgroup');
    assert.match(group, /shoal-containers\.scope/);
    return `${holder} serves`;
  });
  await check('restart of shoald', () =>
    lossless(async () => {
      await guests('restart', holder);
      await sleep(EXPIRY_MS);
      assert.equal(await servedBy(GUESTS), holder);
    }),
  );
  await check('restart of systemd-networkd', async () => {
    const own = await guests('address', holder);
    const unit = `[Match]\\nName=eth0\\n[Network]\\nAddress=${own}/24\\nGateway=${own.replace(/\d+$/, '253')}\\n`;
    const script = `printf '${unit}' >/run/00-lan.network && install -D -t /run/systemd/network /run/00-lan.network
      systemctl restart systemd-networkd && networkctl reconfigure eth0`;
    await guests('exec', holder, script);
    await sleep(EXPIRY_MS);
    assert.equal(await servedBy(GUESTS), holder);
    return `${holder} still serves`;
  });
  await check('drain', async () => {
    const drained = holder;
    const result = await lossless(() => cluster.shoal('node', 'drain', drained, '--wait'));
    holder = await servedBy([otherThan(drained)]);
    await cluster.shoal('node', 'activate', drained);
    return result;
  });
  await check('stalled virtual machine', async () => {
    const stalled = holder;
    const pid = Number(
      await readFile(join(VM_CACHE, `cluster-${VM_NAME}`, stalled, 'pid'), 'utf8'),
    );
    process.kill(pid, 'SIGSTOP');
    holder = await servedBy([otherThan(stalled)]).finally(() => process.kill(pid, 'SIGCONT'));
    await waitFor(`${stalled} to yield`, async () => !(await has(stalled)));
    await allReady();
    assert.equal(await servedBy(GUESTS), holder);
    return `only ${holder} has the address`;
  });
  await check('power cut', async () => {
    const lost = holder;
    await guests('cut', lost);
    holder = await servedBy([otherThan(lost)]);
    await guests('boot', lost);
    await allReady();
    assert.equal(await has(lost), false);
    return `${holder} serves`;
  });
  await check('remove', async () => {
    await cluster.shoal('address', 'rm', address);
    await waitFor('the release', async () => !(await has(holder)));
    await waitFor('the processes to exit', () =>
      guests('exec', holder, '! pgrep -x shoal-address'),
    );
    return 'neither an address nor a process is left';
  });
}

const tearDown = async () => values.keep || (await guests('down'));
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => tearDown().finally(() => process.exit(130)));
}

try {
  if (!values.reuse) await guests('up', String(GUESTS.length));
  const cluster = await Cluster.open();
  if (!values.reuse) await deploy(cluster);
  await runSteps(cluster);
} catch (error) {
  console.error(error);
  process.exitCode = 1;
} finally {
  await tearDown();
}
