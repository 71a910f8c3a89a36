// Sends bursts of impatient visitors to the Compose file of the project's README. See README.md in this directory.
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { networkInterfaces, tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs, promisify } from 'node:util';
import { BOUNDS, until } from '../../e2e/support/cluster.ts';
import { COMPOSE } from '../../support/readme.ts';
import { LAUNCHER, systemsOf } from '../compare/systems.ts';
import { type Reading, type Run, summaryOf, timelineOf } from './report.ts';
import { SCENARIOS, type Scenario, START_MS, STEADY_S, WORK_MS } from './scenarios.ts';
import { type Site, sendVisitors } from './visitors.ts';

const run = promisify(execFile);

const IMAGE = 'burst-server:1';
const CLIENTS = 16;
/** Minimum time between the starts of two bursts, so that their first tasks do not compete for the CPU. */
const STAGGER_MS = 15_000;

const { values } = parseArgs({
  options: {
    release: { type: 'string' },
    only: { type: 'string' },
    parallel: { type: 'string', default: '1' },
    seconds: { type: 'string' },
    replicas: { type: 'string' },
    hosts: { type: 'string', default: '3' },
    timeline: { type: 'boolean', default: false },
  },
});

function wholeNumber(flag: string, text: string, min: number): number {
  if (/^\d+$/.test(text) && Number(text) >= min) return Number(text);
  throw new Error(`--${flag} must be a whole number of at least ${min}, not "${text}"`);
}

function scenarioNamed(name: string): Scenario {
  const names = SCENARIOS.map((one) => one.name).join(', ');
  const scenario = SCENARIOS.find((one) => one.name === name);
  if (scenario === undefined) throw new Error(`unknown scenario "${name}": choose from ${names}`);
  return scenario;
}

const parallel = wholeNumber('parallel', values.parallel, 1);
const hosts = wholeNumber('hosts', values.hosts, 1);
const fixed = values.replicas && wholeNumber('replicas', values.replicas, 1);
const duration = values.seconds && { seconds: wholeNumber('seconds', values.seconds, 25) };
const scenarios = [...new Set(values.only?.split(',').map(scenarioNamed) ?? SCENARIOS)].map(
  (scenario) => ({ ...scenario, ...duration }),
);
const targetMs = Number(/latency: (\d+)ms/.exec(COMPOSE)?.[1]);
if (Number.isNaN(targetMs)) throw new Error("the README's file has no latency target");
const system = systemsOf(values.release === undefined ? [] : [values.release]).at(-1);
if (system === undefined || system.kind === 'swarm') throw new Error('--release needs a commit');
const { cluster, checkout } = system;
const directory = await mkdtemp(`${tmpdir()}/shoal-burst-`);

/** Returns the README's file with the benchmark's server, and with a host name that is served over HTTP. */
function composeFile({ name, steadyRate, backlog }: Scenario): string {
  const command = ['/server', WORK_MS, START_MS, backlog ?? []].flat().map(String);
  const server = [
    `image: ${IMAGE}`,
    `command: ${JSON.stringify(command)}`,
    // Otherwise, the service would reach zero only after its cooldown.
    ...(steadyRate === 0 && !fixed ? ['deploy: {replicas: 0}'] : []),
  ];
  const file = COMPOSE.replace('build: .', server.join('\n    ')).replace(
    'host: shop.example.com',
    `host: ${name}.test, redirect: false`,
  );
  if (file.includes(IMAGE) && file.includes(`${name}.test`))
    return fixed ? file.replace(/min: \d+, max: \d+/, `min: ${fixed}, max: ${fixed}`) : file;
  throw new Error("the README's file has changed: update composeFile()");
}

async function loadServerImage(): Promise<void> {
  const source = `${import.meta.dirname}/server.c`;
  await run('cc', ['-O2', '-static', '-s', '-o', `${directory}/server`, source]);
  await run('tar', ['-C', directory, '-cf', `${directory}/files.tar`, 'server']);
  await cluster.ok(cluster.host(1), 'import', `${directory}/files.tar`, IMAGE);
  await cluster.ok(cluster.host(1), 'save -o', `${directory}/image.tar`, IMAGE);
  for (const host of cluster.hosts.slice(1))
    await cluster.ok(host, 'load -q -i', `${directory}/image.tar`);
}

/** Adds addresses to the machine's link to the cluster, and returns them. The link is deleted with the cluster. */
async function addClientAddresses(): Promise<string[]> {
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

function shoal(...args: string[]): Promise<unknown> {
  const host = ['-H', `unix://${cluster.host(1).socket}`];
  return run(`${checkout}deploy/shoal`, [...host, ...args], { ...BOUNDS, cwd: directory });
}

async function deploy(scenario: Scenario): Promise<void> {
  const file = `${directory}/${scenario.name}.yaml`;
  await writeFile(file, composeFile(scenario));
  await shoal('stack', 'deploy', '-c', file, scenario.name);
}

async function read({ name }: Scenario): Promise<Omit<Reading, 'atMs'>> {
  const path = `/services/${name}_web/autoscale`;
  const { status, body, text } = await cluster.api(cluster.host(1), 'GET', path);
  if (status !== 200) throw new Error(`GET ${path}: ${status} ${text}`);
  type Decision = Readonly<{ Reason: string; Message: string }>;
  const state = body as { Replicas: number; ReadyTasks: number; Last?: Decision };
  const reason = state.Last === undefined ? '' : `${state.Last.Reason}: ${state.Last.Message}`;
  return { replicas: state.Replicas, ready: state.ReadyTasks, reason };
}

/** The times at which the bursts begin. */
const burstsAtMs: number[] = [];

function reserveBurst(earliestMs: number): number {
  let atMs = earliestMs;
  for (const otherMs of burstsAtMs.toSorted((a, b) => a - b))
    if (Math.abs(otherMs - atMs) < STAGGER_MS) atMs = otherMs + STAGGER_MS;
  burstsAtMs.push(atMs);
  return atMs;
}

async function measure(scenario: Scenario, site: Site): Promise<Run> {
  const steadyMs = scenario.steadyRate > 0 ? STEADY_S * 1_000 : 0;
  const burstAtMs = reserveBurst(performance.now() + steadyMs);
  const sinceBurstMs = () => performance.now() - burstAtMs;
  const readings: Reading[] = [];
  const observe = async () => {
    while (sinceBurstMs() < scenario.seconds * 1_000) {
      readings.push({ ...(await read(scenario)), atMs: sinceBurstMs() });
      await sleep(1_000 - (performance.now() % 1_000));
    }
  };
  const [visits] = await Promise.all([sendVisitors(site, scenario, sinceBurstMs), observe()]);
  return { scenario, visits, readings };
}

/** Waits until every proxy responds. The request names no route, so that it wakes no service. */
async function awaitProxies(): Promise<void> {
  for (const host of cluster.hosts) {
    const curl = ['curl', '-s', '--noproxy', '*', '-m', '3', `http://${host.address}/`];
    await until(`the proxy of ${host.name}`, async () => {
      return (await cluster.exec(host, ...curl)).code === 0;
    });
  }
}

async function measureAll(): Promise<Run[]> {
  await cluster.up(hosts, hosts < 3 ? 1 : 3, '--root', LAUNCHER);
  await cluster.ready(cluster.host(1), hosts);
  await loadServerImage();
  const proxies = cluster.hosts.map(({ address }) => address);
  const clients = await addClientAddresses();
  const runs: Run[] = [];
  const waiting = [...scenarios.entries()];
  const work = async () => {
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      const [index, scenario] = next;
      await deploy(scenario);
      await awaitProxies();
      console.error(`${scenario.name} is deployed`);
      const result = await measure(scenario, { name: `${scenario.name}.test`, proxies, clients });
      runs[index] = result;
      if (values.timeline) console.log([scenario.name, ...timelineOf(result), ''].join('\n'));
      await cluster.ok(cluster.host(1), `service rm ${scenario.name}_web`);
    }
  };
  await Promise.all(Array.from({ length: parallel }, work));
  return runs;
}

async function cleanUp(): Promise<void> {
  await rm(directory, { recursive: true, force: true });
  await cluster.down();
}

for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => void cleanUp().finally(() => process.exit(1)));
try {
  const summary = summaryOf(await measureAll(), targetMs);
  console.log(
    [`${system.name}, hosts: ${hosts}, parallel: ${parallel}`, '', ...summary].join('\n'),
  );
} finally {
  await cleanUp();
}
