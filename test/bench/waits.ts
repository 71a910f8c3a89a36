// Measures how long updates, a restart and a scale-up take with default settings, relative to the update of one service.
// Requires root and about two minutes. Exits with 1 if a ratio exceeds its limit.
// Argument: the number of rounds, whose median is printed (default 1).
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { IMAGE, TestCluster } from '../e2e/support/cluster.ts';
import { configureHosts } from '../edits/hosts.ts';

const ROUNDS = Number(process.argv[2] ?? 1);
/** The default monitor period. A version counts as proven once a task has run for this long. */
const MONITOR_MS = 5_000;

type Services = Readonly<Record<string, object>>;
type Case = Readonly<{
  title: string;
  services: Services;
  /** The maximum ratio to the first case. */
  limit?: number;
  /** Performs the measured command on the deployed stack. The default is an update of all services. */
  run?(stack: string, round: number): Promise<unknown>;
}>;

const SERVER = {
  image: IMAGE,
  healthcheck: { test: 'wget -qO /dev/null http://127.0.0.1/', interval: '10s' },
};
const ROUTE = { 'x-http': { host: 'shop.test', port: 80, redirect: false } };
const site = (deploy: object): Services => ({ web: { ...SERVER, ...ROUTE, deploy } });

/** Returns services in chains of `depth`, in which each waits until the one before it is healthy. */
function chains(count: number, depth: number): Services {
  const services = Array.from({ length: count }, (_, index) => {
    const needs = index % depth > 0 && { [`app${index - 1}`]: { condition: 'service_healthy' } };
    return [`app${index}`, { ...SERVER, ...(needs && { depends_on: needs }) }];
  });
  return Object.fromEntries(services);
}

const CASES: readonly Case[] = [
  { title: 'update of one service with a route and two replicas', services: site({ replicas: 2 }) },
  { title: 'update of a chain of ten services', services: chains(10, 10), limit: 2 },
  { title: 'update of four replicas', services: site({ replicas: 4 }), limit: 1.3 },
  {
    title: 'update with a reservation',
    services: site({ replicas: 2, resources: { reservations: { memory: '16M' } } }),
    limit: 1.3,
  },
  {
    title: 'update without a route',
    services: { web: { ...SERVER, deploy: { replicas: 2 } } },
    limit: 1.3,
  },
  {
    title: 'restart of 30 services in chains of three',
    services: chains(30, 3),
    limit: 3,
    run: (stack) => shoal('restart', '--stack', stack),
  },
  {
    title: 'scale by one task',
    services: site({ replicas: 2 }),
    limit: 1 / 3,
    run: (stack, round) => shoal('scale', '--stack', stack, `web=${2 + round}`),
  },
];

const cluster = new TestCluster(`bw${process.pid.toString(36)}`, {
  SHOAL_LOCAL_RESOLVER: '127.0.0.1',
});
const directory = mkdtempSync(join(tmpdir(), 'shoal-waits-'));
const shoal = (...args: string[]) => cluster.shoal(cluster.host(1), ...args, '--yes');

function deploy(stack: string, services: Services, version: number): Promise<string> {
  const entries = Object.entries(services).map(([name, service]) => [
    name,
    { ...service, environment: { VERSION: String(version) } },
  ]);
  const file = join(directory, 'compose.yaml');
  writeFileSync(file, JSON.stringify({ services: Object.fromEntries(entries) }));
  return shoal('stack', 'deploy', '--resolve-image=never', '-c', file, stack);
}

/** Deploys a case as the only stack, and returns the median time of its command in seconds. */
async function measure({ services, run }: Case, stack: string): Promise<number> {
  await deploy(stack, services, 0);
  const seconds: number[] = [];
  for (let round = 1; round <= ROUNDS; round++) {
    if (run !== undefined && round > 1) await setTimeout(MONITOR_MS);
    const startMs = performance.now();
    await (run?.(stack, round) ?? deploy(stack, services, round));
    seconds.push((performance.now() - startMs) / 1000);
  }
  await shoal('stack', 'rm', stack);
  return seconds.toSorted((a, b) => a - b)[ROUNDS >> 1] ?? Number.NaN;
}

try {
  configureHosts(cluster);
  await cluster.up(3, 3);
  let baseline: number | undefined;
  for (const [index, each] of CASES.entries()) {
    const seconds = await measure(each, `case${index}`);
    baseline ??= seconds;
    const [ratio, { title, limit }] = [seconds / baseline, each];
    const isMet = limit === undefined || ratio <= limit;
    const verdict = limit ? `, ${isMet ? 'within' : 'ABOVE'} the limit of ${limit.toFixed(2)}` : '';
    console.log(`${title}: ${seconds.toFixed(1)} s, ratio ${ratio.toFixed(2)}${verdict}`);
    if (!isMet) process.exitCode = 1;
  }
} finally {
  await cluster.down();
  rmSync(directory, { recursive: true, force: true });
}
