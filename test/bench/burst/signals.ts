/** Prints the backlog and the CPU throttling of each server under normal load and in an overload. See README.md. Requires root. */
import { readdirSync, readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { Agent } from 'node:http';
import { tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { keyedNumber } from '../../../agent/cluster/load-metrics/cgroup-text.ts';
import {
  cgroupFile,
  cgroupMounts,
} from '../../../agent/containers/runtime/cgroups/io/cgroup-files.ts';
import { readTextOrEmpty } from '../../../agent/host/process/io/processes.ts';
import { readBacklog } from '../../../agent/network/proxy/backlog/io/read-backlog.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { LAUNCHER, systemsOf } from '../compare/systems.ts';
import { APPS, type AppName } from './apps.ts';
import { awaitResponse, calibrate } from './capacity.ts';
import { Containers, loadImage } from './containers.ts';
import { percentile } from './figures.ts';
import { rateOf } from './scenarios.ts';
import { send } from './visitors.ts';

const LOADS = [0.5, 3];
const SECONDS = 6;
const SAMPLE_MS = 250;
/** With these headers, a request is about as long as one from the proxy. */
const HEADERS = { 'x-padding': 'x'.repeat(120) };
/** An overload is recognized at about this backlog. */
const VISIBLE = 8;

/** Returns a process of a container. The PID in the API is that of the host's own PID namespace. */
function pidIn(containerId: string): number {
  const isInside = (name: string) => readTextOrEmpty(`/proc/${name}/cgroup`).includes(containerId);
  return Number(readdirSync('/proc').find(isInside));
}

function throttledPeriods(pid: number): number {
  const groups = readFileSync(`/proc/${pid}/cgroup`, 'utf8');
  const [, path = ''] = /:cpu(?:,cpuacct)?:(.*)/.exec(groups) ?? /^0::(.*)/m.exec(groups) ?? [];
  const stat = readFileSync(cgroupFile(cgroupMounts(), 'cpu', path, 'cpu.stat'), 'utf8');
  return keyedNumber(stat, 'nr_throttled') ?? 0;
}

/** Sends pages at random times over keep-alive connections, and returns the cells for the second half of that time. */
async function record(containers: Containers, app: AppName, rate: number): Promise<string[]> {
  const container = await containers.start(app, 0);
  await awaitResponse(container, 30_000);
  const pid = pidIn(container.id);
  const agent = new Agent({ keepAlive: true });
  const random = new SeededRandom(1);
  const startMs = performance.now();
  const sleepUntil = (atMs: number) => sleep(Math.max(0, startMs + atMs - performance.now()));
  let open = 0;
  const visit = async (atMs: number) => {
    await sleepUntil(atMs);
    open++;
    await send({ ...container, path: '/page', headers: HEADERS, agent }, 60_000);
    open--;
  };
  const gapMs = () => (-Math.log(1 - random.next()) * 1_000) / rate;
  for (let atMs = 0; atMs < SECONDS * 1_000; atMs += gapMs()) void visit(atMs);
  const samples = [];
  for (let atMs = SAMPLE_MS; atMs <= SECONDS * 1_000; atMs += SAMPLE_MS) {
    await sleepUntil(atMs);
    const backlog = readBacklog(`/proc/${pid}/ns/net`, 8080);
    samples.push({ atMs, open, backlog, throttled: throttledPeriods(pid) });
  }
  agent.destroy();
  await containers.remove(container);
  const late = samples.slice(samples.length / 2 - 1);
  const median = (of: 'open' | 'backlog') =>
    percentile(
      late.map((each) => each[of]),
      0.5,
    );
  // The kernel's period is 100 ms.
  const throttled = ((late.at(-1)?.throttled ?? 0) - (late[0]?.throttled ?? 0)) / (5 * SECONDS);
  return [
    `${median('open')}`,
    `${median('backlog')} / ${Math.max(...late.map(({ backlog }) => backlog))}`,
    `${samples.find(({ backlog }) => backlog >= VISIBLE)?.atMs ?? 'never'}`,
    `${Math.round(100 * throttled)}%`,
  ];
}

const apps = (process.argv.length > 2 ? process.argv.slice(2) : Object.keys(APPS)) as AppName[];
const unknown = apps.find((app) => !(app in APPS));
if (unknown)
  throw new Error(`unknown app "${unknown}": choose from ${Object.keys(APPS).join(', ')}`);
const directory = await mkdtemp(`${tmpdir()}/shoal-signals-`);
for (const { cluster } of systemsOf([])) {
  try {
    await cluster.up(1, 1, '--root', LAUNCHER);
    const containers = new Containers(cluster, await loadImage(cluster, directory));
    console.log(
      `| app | pages per second | open requests | backlog, median / highest | ms until a backlog of ${VISIBLE} | throttled periods |`,
    );
    console.log('|---|---|---|---|---|---|');
    for (const [app, { capacity }] of await calibrate(containers, apps)) {
      const rows = LOADS.map(async (load) => {
        const rate = rateOf({ load, seconds: SECONDS }, capacity);
        return `| ${[app, rate.toFixed(1), ...(await record(containers, app, rate))].join(' | ')} |`;
      });
      console.log((await Promise.all(rows)).join('\n'));
    }
  } finally {
    await cluster.down();
    await rm(directory, { recursive: true, force: true });
  }
}
