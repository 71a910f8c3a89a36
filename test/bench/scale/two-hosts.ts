// Two test hosts with the real data plane and without the mesh, and the clients that measure the path between them.
// The CPU time is that of the client and the server, because the kernel forwards a packet in its sender's time.
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { sh, UNDERLAY, type Underlay } from '../../agent/network/support/underlay.ts';
import type { PlainView } from '../../agent/network/support/views.ts';
import { cpuSeconds, hostAddress, sum } from './measure.ts';

const HTTP_SERVER = fileURLToPath(
  new URL('../../agent/network/support/http-server.mjs', import.meta.url),
);
/** The server's VIP on the network that it shares with the client. */
export const SERVER_VIP = '10.0.1.2';
let revision = 0;

/**
 * Creates two hosts with a client task on host 1 and a server task on host 2, which also knows `others` more hosts.
 * Returns the tasks' network namespaces. `program` is the `host-process.ts` of another version.
 */
export async function createTasks(underlay: Underlay, others: number, program?: string) {
  await underlay.up(2, program);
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
  return { client: client.netns, server: server.netns, setupMs };
}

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

/** Starts an HTTP server on port 8080, and returns its process ID. */
export async function serveHttp(underlay: Underlay, netns: string): Promise<number> {
  const server = underlay.start(netns, process.execPath, HTTP_SERVER, '8080');
  await new Promise((resolve) => server.stdout?.once('data', resolve));
  return server.pid ?? 0;
}

/** Runs a client, and returns its output and the CPU time of both ends. */
export async function load(netns: string, servers: number[], command: string) {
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
export async function requests(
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
