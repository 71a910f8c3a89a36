// Reads everything that could grow on the hosts of a cluster.
import { readdirSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { MIB } from '../../../shared/docker/units.ts';
import type { Host, TestCluster } from '../../e2e/support/cluster.ts';
import { stateDirectory } from '../../e2e/support/disks.ts';
import { descendantsOf, sum } from '../scale/measure.ts';
import type { Gauges } from './report.ts';

const COUNT_OBJECTS = fileURLToPath(new URL('count-objects.sh', import.meta.url));
const CGROUPS = '/sys/fs/cgroup';
const THREADS = ['shoald', 'manager', 'raft'] as const;
/** Kinds of processes, as `local-cluster pids` names them, that must run for the whole benchmark. */
const DAEMONS = ['shoald', 'shoal-manager', 'containerd'];
const HELPERS = ['containerd-shim', 'shoal-logger', 'haproxy'];
/** Measurements that a failure to find their source would silently omit. */
const REQUIRED = ['processes: haproxy', 'kernel: nftables elements', 'kernel: cgroups'];

type Add = (name: string, value: number) => void;

/** Samples a cluster. Memory is reported for each host, and objects for the whole cluster, because tasks change hosts. */
export class Sampler {
  readonly #cluster: TestCluster;
  readonly #probes: string;
  readonly #daemonPids = new Map<string, number>();

  /** `probes` is the directory with the sockets of probe.mjs. */
  constructor(cluster: TestCluster, probes: string) {
    this.#cluster = cluster;
    this.#probes = probes;
  }

  /** With `snapshotPrefix`, each thread also writes a heap snapshot to a path that starts with it. */
  async sample(snapshotPrefix?: string): Promise<Gauges> {
    const gauges: Gauges = {};
    const add: Add = (name, value) => {
      gauges[name] = (gauges[name] ?? 0) + value;
    };
    for (const host of this.#cluster.hosts) {
      await this.#heaps(host, add, snapshotPrefix);
      await this.#processes(host, add);
      await this.#objects(host, add);
    }
    await this.#store(add);
    countCgroups(`shoal-${this.#cluster.name}`, add);
    const missing = REQUIRED.filter((name) => !gauges[name]);
    if (missing.length > 0) throw new Error(`cannot measure ${missing.join(', ')}`);
    return gauges;
  }

  async #heaps(host: Host, add: Add, snapshotPrefix?: string): Promise<void> {
    for (const thread of THREADS) {
      const name = `${host.name}-${thread}`;
      const socket = connect(join(this.#probes, `${name}.sock`));
      socket.end(snapshotPrefix === undefined ? '' : `${snapshotPrefix}${name}.heapsnapshot`);
      const memory = JSON.parse(await text(socket)) as { heapBytes: number; externalBytes: number };
      add(`heap bytes: ${thread} on ${host.name}`, memory.heapBytes);
      add(`buffer bytes: ${thread} on ${host.name}`, memory.externalBytes);
    }
  }

  async #processes(host: Host, add: Add): Promise<void> {
    const rows = (await this.#cluster.local('pids', '--host', host.name)).trim().split('\n');
    // HAProxy has its own PID namespace, so `pids` lists only its launcher.
    const proxies = pidsOf(rows, 'shoal-proxy').flatMap(descendantsOf);
    for (const row of [...rows, ...proxies.map((pid) => `haproxy ${pid}`)]) {
      const [kind = '', pid] = row.split(' ');
      const usage = processUsage(Number(pid));
      if (usage === undefined) continue;
      const isDaemon = DAEMONS.includes(kind);
      const group = isDaemon || HELPERS.includes(kind) ? kind : 'others';
      const owner = isDaemon ? `${kind} on ${host.name}` : group;
      add(`processes: ${group}`, 1);
      add(`resident bytes: ${owner}`, usage.anonymousBytes);
      add(`descriptors: ${owner}`, usage.descriptors);
      add(`threads: ${owner}`, usage.threads);
      if (kind === 'shoald') add('kernel: inotify watches', inotifyWatches(Number(pid)));
    }
    // A child of a daemon has the daemon's name until it executes its program, so the daemon is one of the matches.
    for (const kind of DAEMONS) {
      const owner = `${kind} on ${host.name}`;
      const pids = pidsOf(rows, kind);
      const first = this.#daemonPids.get(owner) ?? Math.min(...pids);
      if (!pids.includes(first)) throw new Error(`${owner} has exited, which would hide a leak`);
      this.#daemonPids.set(owner, first);
    }
  }

  async #objects(host: Host, add: Add): Promise<void> {
    const state = stateDirectory(this.#cluster, host.name);
    const { code, stdout, stderr } = await this.#cluster.exec(host, 'bash', COUNT_OBJECTS, state);
    if (code !== 0) throw new Error(`cannot count the objects of ${host.name}: ${stderr}`);
    for (const line of stdout.trim().split('\n')) {
      if (line.startsWith('{')) countRuleset(line, add);
      else add(line.slice(line.indexOf(' ') + 1), Number.parseInt(line, 10));
    }
  }

  async #store(add: Add): Promise<void> {
    const cluster = this.#cluster;
    for (const table of ['services', 'tasks', 'networks', 'secrets', 'configs']) {
      const { status, body, text } = await cluster.api(cluster.host(1), 'GET', `/${table}`);
      if (status !== 200) throw new Error(`cannot list the ${table}: ${text}`);
      add(`store: ${table}`, (body as unknown[]).length);
    }
  }
}

function pidsOf(rows: readonly string[], kind: string): number[] {
  return rows.filter((row) => row.startsWith(`${kind} `)).map((row) => Number(row.split(' ')[1]));
}

/** Returns undefined if the process has exited. The memory excludes files, which the kernel can reclaim. */
function processUsage(pid: number) {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    const field = (key: string) =>
      Number(new RegExp(`^${key}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? 0);
    return {
      anonymousBytes: (field('RssAnon') * MIB) / 1024,
      threads: field('Threads'),
      descriptors: readdirSync(`/proc/${pid}/fd`).length,
    };
  } catch {
    return undefined;
  }
}

function inotifyWatches(pid: number): number {
  const watches = (fd: string) =>
    readOptional(`/proc/${pid}/fdinfo/${fd}`).match(/^inotify /gm)?.length ?? 0;
  return sum(readdirSync(`/proc/${pid}/fdinfo`).map(watches));
}

function countRuleset(json: string, add: Add): void {
  type Entry = Partial<Record<'set' | 'map', { elem?: unknown[] }>>;
  const { nftables } = JSON.parse(json) as { nftables: Entry[] };
  add(
    'kernel: nftables rules, chains and sets',
    nftables.filter((entry) => !('metainfo' in entry)).length,
  );
  add(
    'kernel: nftables elements',
    sum(nftables.map(({ set, map }) => (set ?? map)?.elem?.length ?? 0)),
  );
}

/** Counts the cgroups of a cluster in all hierarchies. A dying cgroup was removed, but memory is still charged to it. */
function countCgroups(group: string, add: Add): void {
  const isV2 = readOptional(`${CGROUPS}/cgroup.controllers`) !== '';
  const hierarchies = isV2 ? [CGROUPS] : subdirectories(CGROUPS);
  add('kernel: cgroups', sum(hierarchies.map((root) => countDescendants(join(root, group)))));
  if (isV2) {
    const stat = readOptional(`${CGROUPS}/${group}/cgroup.stat`);
    add('kernel: dying cgroups', Number(/^nr_dying_descendants (\d+)/m.exec(stat)?.[1]));
  } else {
    // Version 1 counts them only for the whole machine.
    const all = Number(/^memory\s+\d+\s+(\d+)/m.exec(readOptional('/proc/cgroups'))?.[1]);
    add('kernel: dying cgroups', all - 1 - countDescendants(`${CGROUPS}/memory`));
  }
}

function countDescendants(directory: string): number {
  return sum(subdirectories(directory).map((child) => 1 + countDescendants(child)));
}

/** Returns no entries if the directory does not exist. */
function subdirectories(directory: string): string[] {
  try {
    const entries = readdirSync(directory, { withFileTypes: true });
    return entries.filter((entry) => entry.isDirectory()).map(({ name }) => join(directory, name));
  } catch {
    return [];
  }
}

/** Returns an empty string if the file does not exist. */
function readOptional(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
