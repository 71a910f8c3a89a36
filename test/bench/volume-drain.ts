// Measures how long a drain stops a task with a 2 GiB volume that changes little, beside the time of the full copy.
// Requires root, 5 GiB of free space and about three minutes.
// Arguments: the number of drains (default 3), and the size of each of the four tables in MiB (default 480).
import { setTimeout } from 'node:timers/promises';
import { type Host, type TaskView, TestCluster, until } from '../e2e/support/cluster.ts';

const DRAINS = Number(process.argv[2] ?? 3);
const TABLE_BYTES = Number(process.argv[3] ?? 480) << 20;
/** A pass relies only on timestamps that are older than 30 s, as those of most files in a real volume are. */
const SETTLE_MS = 31_000;

/** Creates the tables, and 8,192 files of 16 KiB. */
const FILL = `cd /data
for n in 1 2 3 4; do head -c ${TABLE_BYTES} /dev/urandom >table$n.new; done
for n in $(seq 32); do
  mkdir small$n
  for file in $(seq 256); do printf %16384s $RANDOM >small$n/$file; done
done
for n in 1 2 3 4; do mv table$n.new table$n; done
sync -f .`;

/** Rewrites a random page of every table and appends to a log, about five times a second. */
const WRITE = `trap exit TERM
cd /data
while :; do
  for table in table?; do
    [ -f $table ] && dd if=/dev/urandom of=$table bs=8192 count=1 seek=$((RANDOM * ${TABLE_BYTES / 8192} / 32768)) conv=notrunc 2>/dev/null
  done
  date >>log
  sleep 0.2 & wait
done`;

const cluster = new TestCluster('b-vol');

async function main(): Promise<void> {
  await cluster.up(2, 1);
  const manager = cluster.host(1);
  await cluster.ok(manager, 'swarm update --dispatcher-heartbeat 5s');
  await cluster.create(
    manager,
    'db',
    '-d --no-resolve-image --mount source=data,target=/data',
    'sh',
    '-c',
    WRITE,
  );
  let task = await runningTask(manager);
  const filled = await cluster.execIn(task, 'sh -ec', FILL);
  if (filled.code !== 0) throw new Error(filled.stderr);
  const rows = [];
  for (let round = 0; round < DRAINS; round++) {
    await setTimeout(SETTLE_MS);
    const source = await hostOf(task);
    const drainedAtMs = Date.now();
    await cluster.ok(manager, `node update --availability drain ${source.name}`);
    // Waiting on the container, instead of polling, keeps the client from competing for the cores.
    await cluster.ok(source, `wait ${task.Status.ContainerStatus?.ContainerID}`);
    const stoppedAtMs = await timeOf(task, 'FinishedAt');
    task = await runningTask(manager, task.ID);
    const stopMs = (await timeOf(task, 'StartedAt')) - stoppedAtMs;
    const copyMs = stoppedAtMs - drainedAtMs;
    const files = (await cluster.execIn(task, 'sh -c', 'find /data -type f | wc -l')).stdout.trim();
    rows.push({
      files,
      'full copy (ms)': copyMs,
      'stop (ms)': stopMs,
      ratio: (stopMs / copyMs).toFixed(2),
    });
    await until('the source to be removed', () => cluster.ok(source, 'volume rm data'));
    await cluster.ok(manager, `node update --availability active ${source.name}`);
  }
  console.table(rows);
}

function runningTask(manager: Host, except = ''): Promise<TaskView> {
  return until('a running task', async () =>
    (await cluster.tasks(manager, 'db')).find(
      ({ ID, Status }) => ID !== except && Status.State === 'running',
    ),
  );
}

async function hostOf({ NodeID }: TaskView): Promise<Host> {
  const node = (await cluster.nodes(cluster.host(1))).find(({ ID }) => ID === NodeID);
  return cluster.host(node?.Description.Hostname === cluster.host(1).name ? 1 : 2);
}

async function timeOf(task: TaskView, field: 'StartedAt' | 'FinishedAt'): Promise<number> {
  const id = task.Status.ContainerStatus?.ContainerID;
  return Date.parse(await cluster.ok(await hostOf(task), `inspect -f {{.State.${field}}} ${id}`));
}

try {
  await main();
} finally {
  await cluster.down();
}
