// The CPU time of a request to a task on another host, through a VIP and through the ingress. The baseline is a pair of
// hosts that each have a veth pair, a bridge and a VXLAN device with the kernel's default settings, and no firewall.
// The scenario creates its own hosts on one switch and ignores the session's cluster, so no path includes the mesh.
// Requires cc and wrk.
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { sh, UNDERLAY, Underlay } from '../../agent/network/support/underlay.ts';
import { createTasks, requests, SERVER_VIP, serveHttp } from '../scale/two-hosts.ts';
import type { Recorder, Scenario } from './scenario.ts';
import type { Session } from './session.ts';

const ROUND_TRIPS_SOURCE = fileURLToPath(new URL('round-trips.c', import.meta.url));
/** A published port of the server task on which nothing else listens. */
const ROUND_TRIPS_PORT = '5201';

/** `client` and `server` are network namespaces, and `serverPid` is the HTTP server. */
type Path = Readonly<{
  title: string;
  client: string;
  server: string;
  address: string;
  serverPid: number;
}>;
/** The first path is the baseline. */
type Site = Readonly<{ underlay: Underlay; paths: readonly Path[] }>;

const sites = new Map<Session, Site>();

export const dataPath: Scenario = {
  rounds: 3,
  only: 'shoal',
  async setUp(session) {
    const underlay = new Underlay();
    await removingOnFailure(underlay, async () => {
      const paths = await createPaths(underlay, session.checkout);
      await sh('cc', '-O2', '-o', roundTripsProgram(underlay), ROUND_TRIPS_SOURCE);
      // Warm up both HTTP servers.
      for (const path of paths.slice(0, 2)) await httpMicros(path);
      sites.set(session, { underlay, paths });
    });
  },
  async round(session, record) {
    const site = sites.get(session);
    if (site === undefined) throw new Error('the scenario data-path is not set up');
    const { underlay, paths } = site;
    await removingOnFailure(underlay, async () => {
      recordPaths(record, 'TCP request', paths, await roundTripMicros(site));
      const micros: number[] = [];
      for (const path of paths) micros.push(await httpMicros(path));
      recordPaths(record, 'HTTP request to Node', paths, micros);
    });
  },
  async tearDown(session) {
    await sites.get(session)?.underlay.down();
    sites.delete(session);
  },
};

/** Removes the hosts of all systems if `work` fails, because the benchmark then exits without calling `tearDown`. */
async function removingOnFailure(underlay: Underlay, work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    const all = new Set([underlay, ...sites.values().map((site) => site.underlay)]);
    for (const each of all) await each.down();
    throw error;
  }
}

async function createPaths(underlay: Underlay, checkout: string): Promise<Path[]> {
  const program = `${checkout}test/agent/network/support/host-process.ts`;
  const { client, server } = await createTasks(underlay, 0, program);
  const task = { server, serverPid: await serveHttp(underlay, server) };
  const manualClient = await createManualHost(underlay, 3, 4);
  const manualServer = await createManualHost(underlay, 4, 3);
  return [
    {
      title: 'over manually configured VXLAN',
      client: manualClient,
      server: manualServer,
      address: manualAddress(4),
      serverPid: await serveHttp(underlay, manualServer),
    },
    { title: 'through a VIP', client, address: SERVER_VIP, ...task },
    // Host 1 has no task of the service, so it forwards the request to host 2.
    { title: 'through the ingress', client: underlay.client, address: `${UNDERLAY}.1`, ...task },
  ];
}

function manualAddress(host: number): string {
  return `10.0.2.${host}`;
}

/** Creates a host of the baseline with one container, and returns the container's network namespace. */
async function createManualHost(underlay: Underlay, number: number, peer: number): Promise<string> {
  const [host, container] = [`${underlay.prefix}-h${number}`, `${underlay.prefix}-c${number}`];
  await underlay.plug(`h${number}`, `${UNDERLAY}.${number}`);
  const port = 'master br0 mtu 1450 up';
  for (const command of [
    `netns add ${container}`,
    `-n ${host} link add br0 up type bridge`,
    `-n ${host} link add vx ${port} type vxlan id 1 dstport 4789 remote ${UNDERLAY}.${peer} noudpcsum`,
    `-n ${host} link add veth0 ${port} type veth peer name eth0 mtu 1450 netns ${container}`,
    `-n ${container} addr add ${manualAddress(number)}/24 dev eth0`,
    `-n ${container} link set eth0 up`,
  ]) {
    await sh('ip', ...command.split(' '));
  }
  return `/run/netns/${container}`;
}

/** Returns a path in the directory that `Underlay.down` removes. */
function roundTripsProgram({ prefix }: Underlay): string {
  return join(tmpdir(), prefix, 'round-trips');
}

/** Returns the CPU time of a request on each path, without any work in the client or the server. */
async function roundTripMicros({ underlay, paths }: Site): Promise<number[]> {
  const ends = paths.flatMap(({ client, server, address }) => [client, server, address]);
  const output = await sh('timeout', '120', roundTripsProgram(underlay), ROUND_TRIPS_PORT, ...ends);
  return output.trim().split('\n').map(Number);
}

async function httpMicros({ client, address, serverPid }: Path): Promise<number> {
  const [micros] = await requests(client, address, [serverPid], '', 1);
  return micros;
}

function recordPaths(
  record: Recorder,
  request: string,
  paths: readonly Path[],
  micros: readonly number[],
): void {
  for (const [index, { title }] of paths.entries()) {
    const own = Number(micros[index]);
    record(`${request} ${title}, µs of CPU time`, own);
    if (index > 0) record(`${request} ${title}, relative to manual VXLAN`, own / Number(micros[0]));
  }
}
