/** Measures what impatient visitors of an autoscaled service experience in bursts and overloads. See README.md. Requires root. */
import { mkdtemp, rm } from 'node:fs/promises';
import { availableParallelism, networkInterfaces, tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../shared/errors.ts';
import type { TestCluster } from '../../e2e/support/cluster.ts';
import { loadDuring, settle } from '../compare/machine.ts';
import { APPS, type AppName } from './apps.ts';
import { type Options, readArguments } from './arguments.ts';
import { type Calibration, calibrate } from './capacity.ts';
import { Containers, loadImage, run } from './containers.ts';
import { figuresOf, pagesIn, percentile, type Reading, type Run, twinFigures } from './figures.ts';
import { neededTasks } from './need.ts';
import type { Deployment, Platform, Testbed } from './platform.ts';
import { lineOf, type Result, tableOf, timelineOf } from './report.ts';
import { rateOf, type Scenario } from './scenarios.ts';
import { type Job, schedule } from './schedule.ts';
import { MAX_REPLICAS, TARGET_MS } from './shoal.ts';
import { holdStreams } from './streams.ts';
import { arrivalsOf, sendVisitors } from './visitors.ts';

const CLIENTS = 16;
/** Cores that the cluster's own daemons use. */
const CLUSTER_CORES = 0.1;

const results: Result[] = [];
/** Each app is measured once, so that all platforms receive the same requests. */
const calibrations = new Map<AppName, Calibration>();
let isInterrupted = false;

const sleepUntil = (atMs: number) => sleep(Math.max(0, atMs - performance.now()));

/** Adds addresses to the machine's link to the cluster, and returns them. The link is deleted with the cluster. */
async function addClientAddresses(cluster: TestCluster): Promise<string[]> {
  const prefix = cluster.host(1).address.replace(/\d+$/, '');
  const [link] =
    Object.entries(networkInterfaces()).find(([, all]) =>
      all?.some(({ address }) => address === `${prefix}254`),
    ) ?? [];
  if (link === undefined) throw new Error('this machine has no link to the cluster');
  const addresses = Array.from({ length: CLIENTS }, (_, index) => `${prefix}${200 + index}`);
  for (const address of addresses) await run('ip', ['addr', 'add', `${address}/24`, 'dev', link]);
  return addresses;
}

async function prepare(cluster: TestCluster, directory: string): Promise<Testbed> {
  const mount = await loadImage(cluster, directory);
  const clients = await addClientAddresses(cluster);
  return { cluster, directory, mount, clients, containers: new Containers(cluster, mount) };
}

async function calibrateApps({ containers }: Testbed, scenarios: readonly Scenario[]) {
  const apps = [...new Set(scenarios.map(({ app }) => app))].filter((it) => !calibrations.has(it));
  if (apps.length === 0) return;
  await settle();
  const { busy } = await loadDuring(async () => {
    for (const [app, measured] of await calibrate(containers, apps)) {
      calibrations.set(app, measured);
      const { capacity, startMs } = measured;
      const pages = Number.isFinite(capacity) ? capacity.toFixed(1) : 'any number of';
      console.log(`${app}: starts in ${Math.round(startMs)} ms, serves ${pages} pages per second`);
    }
  });
  console.log(`[machine ${Math.round(busy * 100)}% busy while the capacities were measured]`);
}

/** Sends a scenario's requests. Its measured phase begins at `beginMs`. */
async function measure(
  { site, begin, read }: Deployment,
  { scenario, capacity }: Job,
  seed: number,
  beginMs: number,
): Promise<Readonly<{ run: Run; busy: number }>> {
  const { app, before, during, after } = scenario;
  const nowMs = () => performance.now() - beginMs;
  const endMs = during.seconds * 1_000;
  const readings: Reading[] = [];
  const observe = async () => {
    await begin?.();
    for (let atMs = -before.seconds * 1_000; atMs < endMs + after.seconds * 1_000; atMs += 1_000) {
      await sleepUntil(beginMs + atMs + 900);
      readings.push({ ...(await read()), atMs: nowMs() });
    }
  };
  const arrivals = arrivalsOf(scenario, capacity, site.proxies.length, seed);
  await sleepUntil(beginMs - before.seconds * 1_000);
  const sending = sendVisitors(site, scenario, arrivals, nowMs);
  const [visits, streamFailures, { busy }] = await Promise.all([
    sending,
    holdStreams(site, scenario, sending),
    sleepUntil(beginMs).then(() => loadDuring(() => sleep(endMs))),
    observe(),
  ]);
  const load = { rate: rateOf(during, capacity), capacity };
  const policy = { targetMs: TARGET_MS, max: MAX_REPLICAS };
  const need = neededTasks(APPS[app], load, pagesIn({ visits }, 0, endMs), policy);
  return { run: { scenario, capacity, need, visits, readings, streamFailures }, busy };
}

async function measurePlatform(platform: Platform, options: Options, directory: string) {
  const scenarios = options.scenarios.filter(platform.supports);
  if (scenarios.length === 0) throw new Error(`${platform.name} supports none of the scenarios`);
  const deploy = await platform.up(directory);
  const testbed = await prepare(platform.cluster, directory);
  await calibrateApps(testbed, scenarios);
  const jobs = Array.from({ length: options.runs }, (_, index) => index + 1)
    .flatMap((seed) => scenarios.map((scenario) => ({ scenario, seed })))
    .map((job) => ({ ...job, capacity: calibrations.get(job.scenario.app)?.capacity ?? 0 }));
  const cores = availableParallelism() * options.cpuShare - CLUSTER_CORES;
  const slots = schedule(jobs, { cores, parallel: options.parallel });
  const seconds = Math.max(...slots.map(({ endS }) => endS));
  console.error(`${platform.name}: ${slots.length} runs will take about ${seconds} s`);
  const startMs = performance.now();
  const runSlot = async (slot: (typeof slots)[number]) => {
    const { scenario, seed } = slot;
    await sleepUntil(startMs + slot.deployS * 1_000);
    const name = `${scenario.name}-${seed}`;
    const deployment = await deploy(testbed, scenario, name);
    let twin: Deployment | undefined;
    try {
      if (scenario.hasTwin) twin = await deploy(testbed, scenario, `${name}-twin`, true);
      const earliestMs = performance.now() + (scenario.before.seconds + 1) * 1_000;
      const beginMs = Math.max(earliestMs, startMs + slot.measureS * 1_000);
      const [{ run, busy }, ofTwin] = await Promise.all([
        measure(deployment, slot, seed, beginMs),
        twin && measure(twin, slot, seed, beginMs),
      ]);
      const figures = [...figuresOf(run), ...(ofTwin ? twinFigures(run, ofTwin.run) : [])];
      const lateness = run.visits.map(({ lateMs }) => lateMs);
      const conditions = { busy, lateMs: percentile(lateness, 0.99) };
      const names = { platform: platform.name, scenario: scenario.name };
      const result = { ...names, ...conditions, figures };
      results.push(result);
      const timeline = options.hasTimeline ? [...timelineOf(run), ''] : [];
      console.log([lineOf(result), ...timeline].join('\n'));
    } finally {
      await Promise.all([deployment.remove(), twin?.remove()]);
    }
  };
  const failed = (name: string) => (error: unknown) => report(error, `${platform.name}: ${name}: `);
  await Promise.all(slots.map((slot) => runSlot(slot).catch(failed(slot.scenario.name))));
  await platform.cluster.down();
}

function report(error: unknown, prefix = ''): void {
  if (!isInterrupted) console.error(`${prefix}${messageOf(error)}`);
  process.exitCode = 1;
}

async function main(): Promise<void> {
  const options = readArguments();
  const { platforms, scenarios } = options;
  const directory = await mkdtemp(`${tmpdir()}/shoal-burst-`);
  const printAndCleanUp = async () => {
    const baseline = platforms.find(({ isBaseline }) => isBaseline)?.name;
    const names = scenarios.map(({ name }) => name);
    if (results.length > 0) console.log(['', ...tableOf(results, names, baseline)].join('\n'));
    await Promise.all(platforms.map(({ cluster }) => cluster.down()));
    await rm(directory, { recursive: true, force: true });
  };
  let finishing: Promise<void> | undefined;
  const finish = () => (finishing ??= printAndCleanUp());
  for (const signal of ['SIGINT', 'SIGTERM']) {
    // npm forwards the signal, so it can arrive twice.
    process.on(signal, () => {
      isInterrupted = true;
      void finish().finally(() => process.exit(130));
    });
  }
  try {
    for (const platform of platforms) {
      if (!isInterrupted) await measurePlatform(platform, options, await mkdtemp(`${directory}/`));
    }
  } finally {
    await finish();
  }
}

await main().catch(report);
