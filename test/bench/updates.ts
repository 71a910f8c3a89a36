// Counts the requests that are lost while a service changes under load, by cause. It runs with new and with kept-alive
// connections, on a quiet machine and with every core busy. Requires root and takes several minutes.
import { type ChildProcess, spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { askHosts } from '../e2e/support/ask-hosts.ts';
import { type Host, IMAGE, TestCluster, until } from '../e2e/support/cluster.ts';

const SERVER = fileURLToPath(new URL('../support/fixtures/kept-connections.ts', import.meta.url));
const HOGS_PER_CORE = 2;
const cluster = new TestCluster('b-upd');

type Lost = Readonly<{ error: string; reached: string }>;

async function main(): Promise<void> {
  await cluster.up(3, 3);
  const manager = cluster.host(1);
  // The image has no keep-alive server, so run one from a bind mount of the machine's files.
  const program = ['chroot', '/machine', process.execPath, SERVER, '80'];
  await cluster.ok(
    manager,
    'service create -d --name web --no-resolve-image --replicas 6 -p 8090:80 --mount type=bind,source=/,target=/machine,readonly',
    ...['--update-parallelism', '2', '--update-monitor', '500ms', '--rollback-parallelism', '2'],
    ...[IMAGE, ...program],
  );
  await cluster.running(manager, 'web', 6);
  for (const { address } of cluster.hosts) {
    await until('the service to answer', () =>
      cluster.fetchFrom(manager, `http://${address}:8090/`),
    );
  }
  const table: Record<string, Record<string, string>> = {};
  for (const isBusy of [false, true]) {
    const hogs = isBusy ? startHogs() : [];
    for (const keepAlive of [false, true]) {
      const column = `${isBusy ? 'busy' : 'quiet'}, ${keepAlive ? 'kept' : 'new'} connections`;
      for (const [what, change] of Object.entries(CHANGES)) {
        const end = await askHosts(cluster, manager, cluster.hosts, '8090/', { keepAlive });
        await change(manager);
        const { asked, failed } = await end();
        const row = table[what] ?? {};
        table[what] = row;
        row[column] = `${failed.length} of ${asked} ${causes(failed as readonly Lost[])}`;
        console.error(column, what, row[column]);
      }
    }
    for (const hog of hogs) hog.kill('SIGKILL');
  }
  console.table(table);
}

let round = 0;
const update = async (manager: Host, ...flags: string[]) => {
  round += 1;
  await cluster.ok(manager, `service update -q --env-add ROUND=${round}`, ...flags, 'web');
};

const CHANGES: Readonly<Record<string, (manager: Host) => Promise<unknown>>> = {
  'start-first': (manager) => update(manager, '--update-order', 'start-first'),
  'stop-first': (manager) => update(manager, '--update-order', 'stop-first'),
  rollback: (manager) => cluster.ok(manager, 'service update -q --rollback web'),
  canary: async (manager) => {
    await update(manager, '-d', '--label-add', 'shoal.update-canary=1');
    await until('the canary to wait', async () => {
      const format = '{{.UpdateStatus.State}}';
      return (await cluster.ok(manager, 'service inspect web -f', format)) === 'paused';
    });
    await cluster.shoal(manager, 'rollout', 'promote', 'web');
    await until('the others to follow', async () => {
      const format = '{{.UpdateStatus.State}}';
      return (await cluster.ok(manager, 'service inspect web -f', format)) === 'completed';
    });
    await cluster.ok(manager, 'service update -q --label-rm shoal.update-canary web');
  },
  drain: async (manager) => {
    await cluster.shoal(manager, 'node', 'drain', 'h3', '--wait');
    await cluster.ok(manager, 'node update --availability active h3');
  },
};

function startHogs(): readonly ChildProcess[] {
  return Array.from({ length: HOGS_PER_CORE * availableParallelism() }, () =>
    spawn('sh', ['-c', 'while :; do :; done'], { stdio: 'ignore' }),
  );
}

function causes(failed: readonly Lost[]): string {
  const counts = new Map<string, number>();
  for (const { error, reached } of failed) {
    const cause = `${reached}: ${error}`;
    counts.set(cause, (counts.get(cause) ?? 0) + 1);
  }
  return [...counts].map(([cause, count]) => `${count} ${cause}`).join('; ');
}

try {
  await main();
} finally {
  await cluster.down();
}
