// Deploys one stack with host addresses in ports, devices, GPUs, shared namespaces and secrets as variables on two hosts.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { type Host, IMAGE, PAGE, type TaskView, TestCluster, until } from './support/cluster.ts';

const cluster = new TestCluster('e2e-opts');
const PASSWORD = 'correct horse "battery"\nstaple';
const CDI = {
  cdiVersion: '0.6.0',
  kind: 'nvidia.com/gpu',
  devices: ['0', '1'].map((name) => ({
    name,
    containerEdits: { deviceNodes: [{ path: `/dev/gpu${name}`, hostPath: '/dev/zero' }] },
  })),
};
const COMMON = { image: IMAGE, stop_grace_period: '0s' };
const IDLE = { ...COMMON, command: 'sleep 100000', healthcheck: { disable: true } };
/** The services of the second host whose network namespace Shoal does not create. */
const WITHOUT_NAMESPACE = ['device', 'exporter'];
const on = (host: string) => ({
  placement: { constraints: [`node.hostname==${host}`] },
  restart_policy: { delay: '0s' },
});

let folder: string;
let first: Host;
let second: Host;
let runsBeforeRestart: unknown[];

async function deploy(stack: string, services: object, ...flags: string[]): Promise<string> {
  const file = join(folder, `${stack}.json`);
  await writeFile(file, JSON.stringify({ services, secrets: { password: { file: 'password' } } }));
  return cluster.shoal(
    first,
    'stack',
    'deploy',
    '--resolve-image',
    'never',
    ...flags,
    '-c',
    file,
    stack,
  );
}

async function taskOf(service: string): Promise<TaskView> {
  const [task] = await cluster.running(first, `app_${service}`, 1);
  if (task === undefined) throw new Error('no task');
  return task;
}

const printed = async (service: string, script: string) =>
  (await cluster.execIn(await taskOf(service), 'sh -c', script)).stdout.trim();
const runOf = async (service: string) => {
  const { ID, Status } = await taskOf(service);
  return [ID, Status.Restarts];
};
/** Returns the host name of the task that answers at the address, if any. */
const page = async (from: Host, address: string) =>
  (await cluster.fetchFrom(from, `http://${address}${PAGE}`))?.split(' ')[2];
const answer = (from: Host, address: string) =>
  until(`${address} to answer on ${from.name}`, () => page(from, address));

test.before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'shoal-options-'));
  await cluster.up(2, 1);
  [first, second] = [cluster.host(1), cluster.host(2)];
  // The timeout must outlast a restart of the worker's daemon on a busy machine. Otherwise its tasks are replaced.
  await cluster.ok(first, 'swarm update --dispatcher-heartbeat 1m');
  await writeFile(join(folder, 'password'), PASSWORD);
  await writeFile(join(folder, 'cdi.json'), JSON.stringify(CDI));
  await cluster.exec(second, 'install', '-D', join(folder, 'cdi.json'), '/run/cdi/gpu.json');
  await deploy('app', {
    database: { ...COMMON, ports: ['127.0.0.1:5432:80'], deploy: on('h2') },
    public: { ...COMMON, ports: ['0.0.0.0:8000:80', '[::]:8000:80'], deploy: on('h2') },
    outer: { ...COMMON, ports: [`${second.address}:8080:80`] },
    inner: {
      ...COMMON,
      ports: ['127.0.0.1:8080:80', '[::1]:8080:80', '127.0.0.4::80', '127.0.0.5::80'],
      deploy: on('h2'),
    },
    bridged: { ...COMMON, network_mode: 'bridge', ports: ['127.0.0.2:8080:80'], deploy: on('h2') },
    vpn: { ...IDLE, ports: ['8081:80'], deploy: on('h1') },
    client: { ...COMMON, network_mode: 'service:vpn', deploy: on('h1') },
    monitor: { ...IDLE, privileged: true, pid: 'host', network_mode: 'host', deploy: on('h1') },
    exporter: { ...IDLE, network_mode: 'host', deploy: on('h2') },
    device: { ...IDLE, devices: ['/dev/full:/dev/disk0:r'], network_mode: 'none', gpus: 'all' },
    training: {
      ...IDLE,
      deploy: { resources: { reservations: { devices: [{ capabilities: ['gpu'], count: 1 }] } } },
    },
    secret: {
      ...IDLE,
      user: '1000',
      read_only: true,
      secrets: [{ source: 'password', 'x-env': 'PASSWORD' }],
      healthcheck: { test: 'test -n "$$PASSWORD"', start_period: '5m', start_interval: '1s' },
      deploy: on('h1'),
    },
  });
});
test.after.always(async () => {
  await cluster.down();
  await rm(folder, { recursive: true, force: true });
});

test.serial('a port on 127.0.0.1 answers on every host, and never on the network', async (t) => {
  // The docker CLI drops the fields that it does not support.
  await cluster.ok(first, 'service update -d --publish-add 5433:81 app_database');
  await cluster.ok(first, 'service update -d --publish-rm 81 app_database');
  for (const host of cluster.hosts) {
    await answer(host, '127.0.0.1:5432');
    await answer(first, `${host.address}:8000`);
    for (const from of cluster.hosts) t.is(await page(from, `${host.address}:5432`), undefined);
  }
  // Both tasks are on the ingress network, which must not connect them.
  const database = await taskOf('database');
  const addresses = database.NetworksAttachments?.map(
    ({ Addresses }) => Addresses[0]?.split('/')[0],
  );
  const reach = `for a in ${addresses?.join(' ')}; do timeout 2 wget -qO- http://$a${PAGE} >/dev/null 2>&1 && echo $a; done`;
  // On a busy machine, the permitted request can time out too.
  const reached = await until(
    'an answer of the database',
    async () => (await printed('public', reach)) || undefined,
  );
  t.is(reached.split('\n').length, 1);
});

test.serial(
  'services share a port number on different addresses, also after a restart of the daemon',
  async (t) => {
    const fixed = [second.address, '127.0.0.1', '[::1]', '127.0.0.2'].map((each) => `${each}:8080`);
    const listed = await cluster.ok(second, 'ps --filter name=app_inner');
    const addresses = [...fixed, ...(listed.match(/127\.0\.0\.[45]:\d+/g) ?? [])];
    t.is(addresses.length, 6);
    const answers = () => Promise.all(addresses.map((address) => answer(second, address)));
    const before = await answers();
    const [outer, inner, inner6] = before;
    t.is(inner, inner6);
    t.is(new Set(before).size, 3);
    t.is(await page(first, `${second.address}:8080`), outer);
    t.is(await page(first, `${first.address}:8080`), undefined);
    t.is(await page(second, '127.0.0.3:8080'), undefined);
    t.regex(await cluster.ok(second, 'ps --filter name=app_bridged'), /127\.0\.0\.2:8080->80\/tcp/);
    runsBeforeRestart = await Promise.all(WITHOUT_NAMESPACE.map(runOf));
    await cluster.local('restart', '--host', second.name);
    t.deepEqual(await answers(), before);
  },
);

test.serial('a task shares the network of another task, and follows its replacement', async (t) => {
  const identity = 'readlink /proc/self/ns/net; hostname; cat /etc/resolv.conf';
  await printed('vpn', 'echo "# edited" >> /etc/resolv.conf');
  t.is(await printed('client', identity), await printed('vpn', identity));
  await answer(second, `${second.address}:8081`);
  const old = await taskOf('client');
  await cluster.ok(first, 'service update -d --force app_vpn');
  await until(
    'the client to restart',
    async () => (await taskOf('client')).Status.Restarts !== old.Status.Restarts,
  );
  t.is((await taskOf('client')).ID, old.ID);
  t.is(await printed('client', identity), await printed('vpn', identity));
  await answer(second, `${second.address}:8081`);
  t.regex(
    await cluster.ok(first, 'service ps --no-trunc app_client'),
    /app_vpn whose network it shares has stopped/,
  );
});

test.serial('tasks get their devices, GPUs, privileges and namespaces', async (t) => {
  const use = 'head -c 2 /dev/disk0 | wc -c; ls /dev/gpu* /sys/class/net';
  t.regex(
    await printed('device', use),
    /^2\s+\/dev\/gpu0\s+\/dev\/gpu1\s+\/sys\/class\/net:\s+lo$/,
  );
  t.regex(await printed('training', 'ls /dev/gpu*'), /^\/dev\/gpu[01]$/);
  const namespaces = 'readlink /proc/self/ns/net; readlink /proc/self/ns/pid';
  t.is(
    await printed('monitor', namespaces),
    (await cluster.exec(first, 'sh', '-c', namespaces)).stdout.trim(),
  );
  t.is(await printed('monitor', 'mount -t tmpfs none /tmp && echo mounted'), 'mounted');
});

test.serial('a task stays pending if no node has its device or address', async (t) => {
  await deploy(
    'lost',
    {
      device: { ...IDLE, devices: ['/dev/ttyUSB77'] },
      address: { ...IDLE, ports: ['192.0.2.77:8090:80'] },
    },
    '--detach',
  );
  for (const [service, reason] of [
    ['device', 'no device /dev/ttyUSB77 on 2 nodes'],
    ['address', 'no address 192.0.2.77 on 2 nodes'],
  ] as const) {
    const error = await until(
      reason,
      async () => (await cluster.tasks(first, `lost_${service}`))[0]?.Status.Err,
    );
    t.true(error.includes(reason), error);
  }
});

test.serial('a secret is a variable of the process and of execs, and is not on disk', async (t) => {
  t.is(await printed('secret', 'echo "$PASSWORD"'), PASSWORD);
  t.true((await printed('secret', 'cat /proc/1/environ')).includes(`PASSWORD=${PASSWORD}\0`));
  const id = (await taskOf('secret')).Status.ContainerStatus?.ContainerID;
  t.is(await cluster.ok(first, `exec -e PASSWORD=other ${id} sh -c`, 'echo $PASSWORD'), 'other');
  t.notRegex(await cluster.ok(first, `inspect ${id} app_secret`), /correct horse/);
  const state = await cluster.ok(first, 'info --format {{.DockerRootDir}}');
  const search = (text: string) => cluster.exec(first, 'grep', '-rlF', '-D', 'skip', text, state);
  t.not((await search('PASSWORD=/run/secrets/password')).stdout, '');
  t.is((await search('correct horse')).stdout, '');
});

test.serial(
  "the restart of the daemon has kept the tasks with the host's network or none",
  async (t) => {
    t.deepEqual(await Promise.all(WITHOUT_NAMESPACE.map(runOf)), runsBeforeRestart);
  },
);
