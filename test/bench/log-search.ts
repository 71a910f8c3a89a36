// Searches the logs of three nodes for one line of an ended task, beside grep on the same files. Then measures a
// deployment with and without searches. Requires root. All files are in the page cache, for both programs.
// Arguments: the total size of the logs in MB (default 1000), and the number of rounds (5).
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { globSync, statSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { IMAGE, TestCluster, until } from '../e2e/support/cluster.ts';
import { stateDirectory } from '../e2e/support/disks.ts';

const [TOTAL_MB = 1000, ROUNDS = 5] = process.argv.slice(2).map(Number);
const PATIENCE_MS = 900_000;
const NEEDLE = 'payment 7f3a9c was declined';
/** Each search, as the parameters of the API and the arguments of grep. */
const SEARCHES = [
  ['text', { grep: NEEDLE }, ['-F', NEEDLE]],
  ['text, --tail 100', { grep: NEEDLE, tail: '100' }, ['-F', NEEDLE]],
  ['text, -i', { grep: NEEDLE.toUpperCase(), ignoreCase: '1' }, ['-iF', NEEDLE.toUpperCase()]],
  ['expression', { grep: '\\w+ was (declined|refused)' }, ['-E', '\\w+ was (declined|refused)']],
  ['expression without text', { grep: '[7][f][0-9][a]' }, ['-E', '[7][f][0-9][a]']],
] as const;
/** Prints 1,000 different lines, which take about 0.15 MB in a log. */
const LINES = `awk 'BEGIN { for (i = 0; i < 1000; i++) printf "level=info method=GET path=/api/payments/%d status=200 user=%d duration=%dms msg=\\"request was completed\\"\\n", rand() * 1e9, rand() * 1e6, rand() * 900 }'`;
const LINES_MB = 0.1524;

const cluster = new TestCluster('b-logs', { SHOAL_LOCAL_RESOLVER: '127.0.0.1' });
const project = await mkdtemp(join(tmpdir(), 'shoal-log-search-'));
const shoal = (...args: string[]) => cluster.shoal(cluster.host(1), ...args);

async function search(parameters: Record<string, string>): Promise<string[]> {
  const path = `/logs?${new URLSearchParams({ stack: 'shop', ...parameters })}`;
  const { text } = await cluster.api(cluster.host(1), 'GET', path, undefined, {
    timeoutMs: PATIENCE_MS,
  });
  return text.split('\n').filter((line) => line !== '');
}

async function findNeedle(parameters: Record<string, string> = { grep: NEEDLE }): Promise<void> {
  assert.deepEqual(
    (await search(parameters)).map((line) => JSON.parse(line).Text ?? line),
    [NEEDLE],
  );
}

/** Starts one task per node, which together write half of the logs. `middle` is a command that runs halfway. */
async function writeLogs(name: string, middle: string): Promise<void> {
  const half = `for i in $(seq ${Math.ceil(TOTAL_MB / 12 / LINES_MB)}); do cat /lines; done`;
  const script = `${LINES} >/lines; ${half}; ${middle}; ${half}; echo finished; sleep 9000`;
  const flags = `-d --mode global --label ${STACK_LABEL}=shop --env NODE={{.Node.Hostname}} --stop-signal KILL --log-driver json-file --log-opt max-size=20m --log-opt max-file=1000`;
  await cluster.create(cluster.host(1), name, flags, 'sh', '-c', script);
  const isWritten = async (node: string) =>
    (await search({ service: name, node, tail: '1' })).join().includes('finished');
  for (const host of cluster.hosts)
    await until(`the log of ${name}`, () => isWritten(host.name), PATIENCE_MS);
}

function logFiles(pattern: string): string[] {
  return cluster.hosts.flatMap(({ name }) =>
    globSync(`${stateDirectory(cluster, name)}/containers/${pattern}`),
  );
}

async function seconds(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return (performance.now() - startMs) / 1000;
}

function summary(times: readonly number[]): string {
  const sorted = times.toSorted((a, b) => a - b).map((time) => time.toFixed(2));
  return `${sorted[sorted.length >> 1]} s (${sorted[0]} to ${sorted.at(-1)})`;
}

async function repeated(work: () => Promise<unknown>): Promise<string> {
  const times: number[] = [];
  for (let round = 0; round < ROUNDS; round++) times.push(await seconds(work));
  return summary(times);
}

let release = 0;

/** Replaces six tasks, and returns the time until the command has finished. */
async function deploy(): Promise<number> {
  const file = join(project, 'compose.yaml');
  const update = '{replicas: 6, update_config: {parallelism: 2, monitor: 100ms}}';
  const web = `{image: "${IMAGE}", command: sleep ${9000 + release++}, stop_signal: SIGKILL, deploy: ${update}}`;
  await writeFile(file, `services: {web: ${web}}\n`);
  return seconds(() => shoal('stack', 'deploy', '--accept-changes', '-c', file, 'site'));
}

async function deployWhileSearching(maxSearches: number): Promise<number> {
  let isDeploying = true;
  const deployment = deploy().finally(() => {
    isDeploying = false;
  });
  const searching = async () => {
    const before = (await cluster.tasks(cluster.host(1), 'site_web')).map(({ ID }) => ID);
    const hasStarted = async () =>
      (await cluster.tasks(cluster.host(1), 'site_web')).some(({ ID }) => !before.includes(ID));
    await until('the update', async () => !isDeploying || hasStarted(), PATIENCE_MS);
    for (let count = 0; count < maxSearches && isDeploying; count++) await findNeedle();
  };
  return (await Promise.all([deployment, searching()]))[0];
}

async function main(): Promise<void> {
  await cluster.up(3, 1);
  await cluster.ok(cluster.host(1), 'swarm update --dispatcher-heartbeat 5s');
  await writeLogs('shop_old', `[ $NODE != h2 ] || echo ${NEEDLE}`);
  await cluster.ok(cluster.host(1), 'service rm shop_old');
  await writeLogs('shop_web', 'true');
  await until('the kept logs', async () => logFiles('task-logs/*/log').length === 3, PATIENCE_MS);
  const files = logFiles('{*/*,*/*/*}/log{,.[0-9]*}').filter((file) => statSync(file).isFile());
  const totalBytes = files.reduce((sum, file) => sum + statSync(file).size, 0);
  console.log(
    `${Math.round(totalBytes / 1e6)} MB in ${files.length} files. Times are medians of ${ROUNDS}, with their range.`,
  );

  console.log(
    `first search, which starts the threads: ${(await seconds(findNeedle)).toFixed(2)} s`,
  );
  const command = async () =>
    assert.match(
      await shoal('logs', '--stack', 'shop', '--grep', NEEDLE),
      /^old\.\w+@h2 \| payment.*\n$/,
    );
  console.log(`shoal logs --grep, with the client's start: ${await repeated(command)}`);
  for (const [title, parameters, args] of SEARCHES) {
    const grep = () =>
      promisify(execFile)('grep', [...args, ...files], { env: { ...process.env, LC_ALL: 'C' } });
    console.log(
      `${title}: ${await repeated(() => findNeedle(parameters))}, grep ${await repeated(grep)}`,
    );
  }

  await deploy();
  const loads = [
    { title: 'alone', searches: 0, times: [] as number[] },
    { title: 'with one search', searches: 1, times: [] as number[] },
    {
      title: 'with searches all the time',
      searches: Number.POSITIVE_INFINITY,
      times: [] as number[],
    },
  ];
  for (let round = 0; round < ROUNDS; round++) {
    for (const { searches, times } of loads) times.push(await deployWhileSearching(searches));
  }
  for (const { title, times } of loads) console.log(`deployment ${title}: ${summary(times)}`);
}

try {
  await main();
} finally {
  await cluster.down();
  await rm(project, { recursive: true, force: true });
}
