// Usage: data-path.ts [--only-hosts] [HOSTS...]
// Measures the CPU time per byte and per request between two test hosts with the real data plane, and over a bare veth
// pair. It then compares ingress with and without HOSTS additional hosts in the view. Requires root, iperf3 and wrk.
// The CPU time is that of the client and the server, because the kernel forwards a packet in its sender's time.
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { sh, UNDERLAY, Underlay } from '../../agent/network/support/underlay.ts';
import type { PlainView } from '../../agent/network/support/views.ts';
import { cpuSeconds, hostAddress, median, sum } from './measure.ts';

const HTTP_SERVER = fileURLToPath(
  new URL('../../agent/network/support/http-server.mjs', import.meta.url),
);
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
let revision = 0;

/** Returns a view with `others` additional hosts. They come first, so that the rules for host 1 are added last. */
function view(others: number, withFirst = true): PlainView {
  const ports: [number, number, string][] = [
    [8080, 8080, 'tcp'],
    [5201, 5201, 'tcp'],
  ];
  const service = (network: string, prefix: string) => ({
    id: 'server',
    name: 'server',
    network,
    vip: `${prefix}.2`,
    tasks: [{ id: 'server', node: 'node2', address: `${prefix}.12` }],
  });
  const clientTasks = [{ id: 'client', node: 'node1', address: '10.0.1.11' }];
  return {
    revision: ++revision,
    networks: [
      { id: 'ingress', name: 'ingress', vni: 4096, subnet: '10.0.0.0/24', ingress: true },
      { id: 'overlay', name: 'overlay', vni: 4097, subnet: '10.0.1.0/24' },
    ],
    hosts: [
      ...Array.from({ length: others }, (_, i) => ({ id: `other${i}`, address: hostAddress(i) })),
      ...(withFirst ? [{ id: 'node1', address: `${UNDERLAY}.1` }] : []),
      { id: 'node2', address: `${UNDERLAY}.2` },
    ],
    services: [
      service('overlay', '10.0.1'),
      { ...service('ingress', '10.0.0'), ports },
      { id: 'client', name: 'client', network: 'overlay', vip: '10.0.1.3', tasks: clientTasks },
    ],
  };
}

async function serve(underlay: Underlay, netns: string): Promise<number[]> {
  const servers = [
    underlay.start(netns, process.execPath, HTTP_SERVER, '8080'),
    ...(flags['only-hosts']
      ? []
      : [underlay.start(netns, 'iperf3', '--server', '--logfile', '/dev/null')]),
  ];
  await new Promise((resolve) => servers[0]?.stdout?.once('data', resolve));
  return servers.map(({ pid = 0 }) => pid);
}

/** Runs a client, and returns its output and the CPU time of both ends. */
async function load(netns: string, servers: number[], command: string) {
  const before = sum(servers.map(cpuSeconds));
  const script = `TIMEFORMAT='cpu %3U %3S %3R'; { time timeout 60 ${command}; } 2>&1`;
  const output = await sh('nsenter', `--net=${netns}`, 'bash', '-c', script);
  const [user = 0, system = 0, wall = 0] = (/cpu (.*)/.exec(output)?.[1] ?? '')
    .split(' ')
    .map(Number);
  await sleep(100);
  return { output, wall, cpu: user + system + sum(servers.map(cpuSeconds)) - before };
}

/** Returns the CPU time per request in microseconds, and the number of requests per second. */
async function requests(
  from: string,
  to: string,
  servers: number[],
  header: string,
  seconds: number,
): Promise<[number, number]> {
  const { output, cpu } = await load(
    from,
    servers,
    `wrk -t1 -c16 -d${seconds}s ${header} http://${to}:8080/`,
  );
  const count = Number(/(\d+) requests in/.exec(output)?.[1]);
  return [(cpu * 1e6) / count, count / seconds];
}

/** Creates two hosts with a client task on host 1 and a server task on host 2, which also knows `others` more hosts. */
async function createSite(others: number) {
  const underlay = new Underlay();
  underlays.push(underlay);
  await underlay.up(2);
  for (const host of underlay.hosts) await host.call('adopt', []);
  await underlay.host(1).call('setView', view(0));
  const startMs = performance.now();
  for (const withFirst of [false, true])
    await underlay.host(2).call('setView', view(others, withFirst));
  const setupMs = performance.now() - startMs;
  const on = (networkId: string, address: string) => ({ networkId, address: `${address}/24` });
  const client = await underlay
    .host(1)
    .attach({ taskId: 'client', attachments: [on('overlay', '10.0.1.11')] });
  const server = await underlay.host(2).attach({
    taskId: 'server',
    attachments: [on('ingress', '10.0.0.12'), on('overlay', '10.0.1.12')],
  });
  return { underlay, client, servers: await serve(underlay, server.netns), setupMs };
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
  await measure('overlay, by VIP', client.netns, '10.0.1.2', servers);
  await measure("ingress, at the task's host", underlay.client, `${UNDERLAY}.2`, servers);
  await measure('ingress, at the other host', underlay.client, `${UNDERLAY}.1`, servers);
}

try {
  if (!flags['only-hosts']) await measurePaths();
  for (const others of hostCounts) await compareHosts(Number(others));
} finally {
  for (const underlay of underlays) await underlay.down();
}
