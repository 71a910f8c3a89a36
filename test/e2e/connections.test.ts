// Checks which faults end the connections between tasks. Only those of a task that is gone may end.
import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import { type Host, IMAGE, TestCluster, until } from './support/cluster.ts';
import { occupyCores } from './support/cpu-load.ts';
import { type End, idleConnection } from './support/idle-connection.ts';

const cluster = new TestCluster('e2e-conn');
test.before(async () => {
  await cluster.up(4, 3);
  await cluster.ok(cluster.host(1), 'network create -d overlay inner');
});
test.after.always(() => cluster.down());

/** Longer than the probes and a sweep need to end a connection. */
const SETTLE_MS = 6_000;

const setHeartbeat = (period: string) =>
  cluster.ok(cluster.host(1), `swarm update --dispatcher-heartbeat ${period}`);
const fault = (name: string, host: Host) => cluster.local(name, '--host', host.name);

/** Connects a new task on h1 and one on `peer` in both directions. Returns a function that lists which of the ends on h1 are open. */
async function connect(
  name: string,
  partition = 'keep',
  peer = cluster.host(2),
): Promise<() => Promise<boolean[]>> {
  const h1 = cluster.host(1);
  await cluster.ready(h1, 4);
  const start = async (service: string, host: Host): Promise<End> => {
    const placement = `--network inner --constraint node.hostname==${host.name}`;
    const create = `service create -d --name ${service} ${placement} --label`;
    await cluster.ok(h1, create, `shoal.partition=${partition}`, IMAGE, 'sleep', '3600');
    const [task] = await cluster.running(h1, service, 1);
    return { host, container: task?.Status.ContainerStatus?.ContainerID ?? '' };
  };
  const pair = async (role: 'client' | 'server') => {
    const [own, other] = [`${name}-${role}`, `${name}-${role}-peer`];
    const [local, remote] = await Promise.all([start(own, h1), start(other, peer)]);
    const isOpen = await idleConnection(
      cluster,
      role === 'client'
        ? { client: local, server: remote, name: other }
        : { client: remote, server: local, name: own },
    );
    return () => isOpen(local);
  };
  const ends = await Promise.all([pair('client'), pair('server')]);
  return () => Promise.all(ends.map((isOpen) => isOpen()));
}

async function signal(host: Host, kind: string, name: NodeJS.Signals): Promise<void> {
  const pids = await cluster.local('pids', '--host', host.name);
  for (const [, pid] of pids.matchAll(new RegExp(`^${kind} (\\d+)$`, 'gm')))
    process.kill(Number(pid), name);
}

const untilDown = (host: Host) =>
  until(`${host.name} to be down`, async () =>
    (await cluster.nodes(cluster.host(1))).some(
      ({ Description, Status }) => Description.Hostname === host.name && Status.State === 'down',
    ),
  );
const untilEnded = (open: () => Promise<boolean[]>) =>
  until('the connections to end', async () => !(await open()).includes(true));

test.serial(
  'connections survive a restart of shoald that outlasts the heartbeat timeout',
  async (t) => {
    for (const host of [cluster.host(4), cluster.host(2), cluster.host(1)]) {
      const open = await connect(
        `restarted-${host.name}`,
        'keep',
        host === cluster.host(1) ? cluster.host(2) : host,
      );
      // The host's init process would restart shoald at once.
      await signal(host, 'init', 'SIGSTOP');
      await signal(host, 'shoald', 'SIGTERM');
      await sleep(10_000);
      await signal(host, 'init', 'SIGCONT');
      await sleep(2 * SETTLE_MS);
      t.deepEqual(await open(), [true, true], host.name);
    }
  },
);

test.serial('connections survive the faults that leave their tasks running', async (t) => {
  const [h2, h3] = [cluster.host(2), cluster.host(3)];
  const open = await connect('steady');
  const loss =
    'add table inet loss; add chain inet loss in { type filter hook prerouting priority -400; }; add rule inet loss in iifname != lo numgen random mod 100 < 20 drop';
  const faults: Record<string, () => Promise<unknown>> = {
    'a restart of shoald': async () => {
      for (const host of cluster.hosts) await fault('restart', host);
    },
    'a cut of 2 s': async () => {
      await setHeartbeat('3s');
      await fault('partition', h2);
      await sleep(2_000);
      await fault('heal', h2);
    },
    '20 % packet loss': async () => {
      t.is((await cluster.exec(h2, 'nft', loss)).code, 0);
      await sleep(30_000);
      await cluster.exec(h2, 'nft', 'delete table inet loss');
    },
    'the loss of quorum': async () => {
      for (const host of [h2, h3]) await signal(host, 'shoal-manager', 'SIGSTOP');
      await sleep(20_000);
      for (const host of [h2, h3]) await signal(host, 'shoal-manager', 'SIGCONT');
    },
    'busy cores': async () => {
      await cluster.ready(cluster.host(1), 4);
      await setHeartbeat('1s');
      await occupyCores(20_000);
    },
  };
  for (const [name, inject] of Object.entries(faults)) {
    await inject();
    await sleep(SETTLE_MS);
    t.deepEqual(await open(), [true, true], name);
  }
});

test.serial(
  'connections survive a stalled shoald, and end when its whole host freezes',
  async (t) => {
    const h2 = cluster.host(2);
    const open = await connect('stalled');
    await signal(h2, '(?:shoald|shoal-manager)', 'SIGSTOP');
    await untilDown(h2);
    await sleep(SETTLE_MS);
    t.deepEqual(await open(), [true, true]);
    await fault('freeze', h2);
    await untilEnded(open);
    await fault('thaw', h2);
    await signal(h2, '(?:shoald|shoal-manager)', 'SIGCONT');
  },
);

test.serial('replace-after keeps the connections of a host that is cut off', async (t) => {
  const h2 = cluster.host(2);
  const open = await connect('awaited', 'replace-after 10m');
  await fault('partition', h2);
  await untilDown(h2);
  await sleep(SETTLE_MS);
  t.deepEqual(await open(), [true, true]);
  await fault('heal', h2);
});

test.serial('connections end if their host reboots before it is marked as down', async (t) => {
  const h2 = cluster.host(2);
  const open = await connect('rebooted');
  await setHeartbeat('5m');
  // Without a link, the host's last packets do not close the connections.
  await fault('partition', h2);
  await fault('kill', h2);
  t.deepEqual(await open(), [true, true]);
  await fault('start', h2);
  await untilEnded(open);
});
