// Usage: density.ts CLUSTER [TASKS...]
// Runs many sleeping tasks on one overlay network, and restarts shoald while they run. Requires root and a local
// cluster with one host that has the image busybox:latest. The CPU time is that of the host's whole cgroup.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { cpuSeconds, descendantsOf, kernelMiB, pssMiB, sum } from './measure.ts';

const [, , name = 'demo', ...counts] = process.argv;
const LOCAL_CLUSTER = fileURLToPath(new URL('../../../deploy/local-cluster', import.meta.url));
const directory = `${process.env.SHOAL_LOCAL_STATE ?? '/var/lib/shoal-local'}/${name}/h1`;
const LIMIT_MS = 600_000;
const IDLE_SECONDS = 15;

const run = (program: string, ...args: string[]) =>
  execFileSync(program, args, { encoding: 'utf8' }).trim();
const local = (command: string) => run(LOCAL_CLUSTER, command, '--name', name, '--host', 'h1');
const docker = (words: string) =>
  run('docker', '-H', `unix://${directory}/shoal.sock`, ...words.split(' '));
const api = (path: string) =>
  JSON.parse(run('curl', '-sS', '--unix-socket', `${directory}/shoal.sock`, `http://shoal${path}`));

function kindOf(pid: number): string {
  try {
    const line = readFileSync(`/proc/${pid}/cmdline`, 'utf8');
    if (/agent\/main\.[jt]s/.test(line)) return 'shoald';
    if (/manager\/main\.[jt]s/.test(line)) return 'manager';
    if (line.startsWith('sleep\u0000100000')) return 'task';
    return readFileSync(`/proc/${pid}/comm`, 'utf8').trim();
  } catch {
    return 'ended';
  }
}

function processes(): Map<string, number[]> {
  return Map.groupBy(descendantsOf(Number(readFileSync(`${directory}/init.pid`, 'utf8'))), kindOf);
}

function memory(): string {
  const parts = [...processes()].map(
    ([kind, pids]) => `${pids.length} ${kind} ${sum(pids.map(pssMiB)).toFixed(0)}`,
  );
  return `${parts.join(', ')}; the machine's kernel ${kernelMiB().toFixed(0)} MiB`;
}

/** Runs `work`, and prints its cost in total and divided by `per`. */
async function step(title: string, work: () => Promise<unknown>, per = 1): Promise<void> {
  const daemons = () =>
    ['shoald', 'manager', 'containerd'].map((kind) => processes().get(kind)?.[0]);
  const before = new Map(daemons().map((pid = 0) => [pid, cpuSeconds(pid)]));
  const [startMs, startSeconds] = [Date.now(), Number(local('cpu'))];
  const remark = await work();
  const seconds = Number(local('cpu')) - startSeconds;
  const parts = daemons().map(
    (pid = 0) => `${kindOf(pid)} ${(cpuSeconds(pid) - (before.get(pid) ?? 0)).toFixed(2)}`,
  );
  console.log(
    `${title.padEnd(24)} wall ${((Date.now() - startMs) / 1000).toFixed(1)} s | cpu ${seconds.toFixed(2)} s,`,
    `${((1000 * seconds) / per).toFixed(0)} ms each (${parts.join(', ')}) ${remark ?? ''}`,
  );
}

async function until(isDone: () => boolean): Promise<void> {
  const endMs = Date.now() + LIMIT_MS;
  while (!isDone()) {
    if (Date.now() > endMs) throw new Error('not done in time');
    await sleep(500);
  }
}

const sleepers = () => processes().get('task') ?? [];
async function scaleTo(count: number): Promise<void> {
  docker(`service scale -d dense=${count}`);
  await until(() => api('/services?status=true')[0].ServiceStatus.RunningTasks >= count);
}

docker('network create -d overlay --subnet 10.77.0.0/20 dense');
docker(
  'service create -d --no-resolve-image --name dense --replicas 0 --network dense --stop-signal KILL busybox:latest sleep 100000',
);
await sleep(10_000);
console.log(`no tasks: ${memory()}`);
let have = 0;
for (const count of (counts.length > 0 ? counts : ['50', '500']).map(Number)) {
  await step(`${have} -> ${count} tasks`, () => scaleTo(count), count - have);
  const more = async () => {
    for (have = count; have < count + 5; ) await scaleTo(++have);
  };
  await step('  one more, five times', more, 5);
  await sleep(10_000);
  await step(`  idle for ${IDLE_SECONDS} s`, () => sleep(IDLE_SECONDS * 1000), IDLE_SECONDS);
  console.log(`  ${memory()}`);
  await step('  restart of shoald', async () => {
    const [before, startMs] = [sleepers(), Date.now()];
    const [pid] = processes().get('shoald') ?? [];
    if (pid !== undefined) process.kill(pid, 'SIGTERM');
    const log = () =>
      readFileSync(`${directory}/shoald.log`, 'utf8').split('session opened').length;
    const sessions = log();
    await until(() => log() > sessions);
    const backMs = Date.now() - startMs;
    await sleep(8000);
    const after = new Set(sleepers());
    const kept = before.filter((each) => after.has(each)).length;
    return `| session after ${backMs} ms, ${kept} of ${before.length} containers untouched`;
  });
}
await step(
  'all removed',
  async () => {
    docker('service rm dense');
    await until(() => sleepers().length === 0 && api('/containers/json?all=1').length === 0);
  },
  have,
);
