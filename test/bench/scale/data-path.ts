// Usage: data-path.ts [--only-hosts] [HOSTS...]
// Measures the CPU time per byte and per request between two test hosts with the real data plane, and over a bare veth
// pair. It then compares ingress with and without HOSTS additional hosts in the view. Requires root, iperf3 and wrk.
import { parseArgs } from 'node:util';
import { sh, UNDERLAY, Underlay } from '../../agent/network/support/underlay.ts';
import { median } from './measure.ts';
import { createTasks, load, requests, SERVER_VIP, serveHttp } from './two-hosts.ts';

const BYTES = 400e6;
const SECONDS = 2;
const REPETITIONS = 3;
/** Number of alternating measurements with few and with many hosts. Short pairs cancel out the machine's other load. */
const PAIRS = 15;
const WARM_UPS = 2;
const { values: flags, positionals: hostCounts } = parseArgs({
  options: { 'only-hosts': { type: 'boolean', default: false } },
  allowPositionals: true,
});
const HEADERS = ['', "-H 'Connection: close'"];
const underlays: Underlay[] = [];

async function serve(underlay: Underlay, netns: string): Promise<number[]> {
  const iperf = flags['only-hosts']
    ? []
    : [underlay.start(netns, 'iperf3', '--server', '--logfile', '/dev/null').pid ?? 0];
  return [await serveHttp(underlay, netns), ...iperf];
}

async function createSite(others: number) {
  const underlay = new Underlay();
  underlays.push(underlay);
  const { client, server, setupMs } = await createTasks(underlay, others);
  return { underlay, client, servers: await serve(underlay, server), setupMs };
}

/** Prints the cost of a request through another host with `others` additional hosts, relative to two hosts. */
async function compareHosts(others: number): Promise<void> {
  const sites = [await createSite(0), await createSite(others)];
  const texts: string[] = [];
  for (const header of HEADERS) {
    const ratios: number[] = [];
    for (let i = 0; i < WARM_UPS + PAIRS; i++) {
      const costs: number[] = [];
      for (const site of i % 2 === 0 ? sites : sites.toReversed()) {
        const [cost] = await requests(
          site.underlay.client,
          `${UNDERLAY}.1`,
          site.servers,
          header,
          1,
        );
        costs[sites.indexOf(site)] = cost;
      }
      if (i >= WARM_UPS) ratios.push((costs[1] ?? 0) / (costs[0] ?? 0));
    }
    const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
    texts.push(`${median(ratios).toFixed(2)} times (${range})`);
  }
  console.log(
    `ingress with ${others} more hosts: kept connections ${texts[0]} | new ones ${texts[1]} |`,
    `first view ${sites[1]?.setupMs.toFixed(0)} ms`,
  );
}

async function measure(title: string, from: string, to: string, servers: number[]): Promise<void> {
  const figures: number[][] = [];
  for (let i = 0; i < REPETITIONS; i++) {
    const stream = await load(from, servers, `iperf3 -c ${to} -n ${BYTES}`);
    const row = [stream.cpu / (BYTES / 1e9), (8 * BYTES) / 1e9 / stream.wall];
    for (const header of HEADERS) row.push(...(await requests(from, to, servers, header, SECONDS)));
    figures.push(row);
  }
  const of = (column: number, digits = 0) =>
    median(figures.map((row) => row[column] ?? 0)).toFixed(digits);
  console.log(
    `${title.padEnd(36)} ${of(0, 2)} s/GB, ${of(1, 1)} Gbit/s | kept connections ${of(2)} µs, ${of(3)}/s |`,
    `new ones ${of(4)} µs, ${of(5)}/s`,
  );
}

async function measurePaths(): Promise<void> {
  const { underlay, client, servers } = await createSite(0);
  const [a, b] = [`${underlay.prefix}-a`, `${underlay.prefix}-b`];
  for (const name of [a, b]) await sh('ip', 'netns', 'add', name);
  await sh('ip', ...`link add eth0 netns ${a} type veth peer name eth0 netns ${b}`.split(' '));
  for (const [i, name] of [a, b].entries()) {
    await sh('ip', '-n', name, 'addr', 'add', `192.0.2.${i + 1}/24`, 'dev', 'eth0');
    await sh('ip', '-n', name, 'link', 'set', 'eth0', 'up');
  }
  await measure(
    'bare veth',
    `/run/netns/${a}`,
    '192.0.2.2',
    await serve(underlay, `/run/netns/${b}`),
  );
  await measure('overlay, by VIP', client, SERVER_VIP, servers);
  await measure("ingress, at the task's host", underlay.client, `${UNDERLAY}.2`, servers);
  await measure('ingress, at the other host', underlay.client, `${UNDERLAY}.1`, servers);
}

try {
  if (!flags['only-hosts']) await measurePaths();
  for (const others of hostCounts) await compareHosts(Number(others));
} finally {
  for (const underlay of underlays) await underlay.down();
}
