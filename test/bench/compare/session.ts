import { setTimeout as sleep } from 'node:timers/promises';
import type { Host, TestCluster } from '../../e2e/support/cluster.ts';
import { cgroupCpuSeconds, readProc, sum } from '../scale/measure.ts';
import { heldMiB } from './memory.ts';

const POLL_MS = 20;
/** A long wait polls less often, so that listing tasks adds little to the measured CPU time. */
const POLL_SHARE = 0.04;
const MAX_POLL_MS = 200;
const TIMEOUT_MS = 300_000;
const WRITE_INTERVAL_MS = 100;
const WRITE_TIMEOUT_MS = 2_000;

/** A cluster system that is measured. */
export type System = Readonly<{
  name: string;
  kind: 'this checkout' | 'commit' | 'swarm';
  /** The directory with the system's `deploy/`, with a final slash. */
  checkout: string;
  cluster: TestCluster;
}>;

/** The CPU time is that of the hosts, including their containers. It excludes the client. */
export type Cost = Readonly<{ elapsedMs: number; cpuMs: number }>;

/** Records the elapsed time and the CPU time, divided by `count`. */
export function recordCost(
  record: (title: string, value: number) => void,
  title: string,
  { elapsedMs, cpuMs }: Cost,
  count = 1,
): void {
  record(`${title}, ms`, elapsedMs / count);
  record(`${title}, ms of CPU time`, cpuMs / count);
}

/** Polls more often than the tests' `until`, because the interval is part of the measured time. */
export async function poll(what: string, isDone: () => Promise<boolean>): Promise<void> {
  const startMs = performance.now();
  while (!(await isDone())) {
    const waitedMs = performance.now() - startMs;
    if (waitedMs > TIMEOUT_MS) throw new Error(`timed out waiting for ${what}`);
    await sleep(Math.min(MAX_POLL_MS, Math.max(POLL_MS, waitedMs * POLL_SHARE)));
  }
}

export async function elapsedMs(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

/** Runs `count` calls with `clients` at a time. */
export async function repeat(
  count: number,
  clients: number,
  call: (index: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const client = async () => {
    while (next < count) await call(next++);
  };
  await Promise.all(Array.from({ length: clients }, client));
}

/** The Engine API of one cluster that is being measured. */
export class Session {
  readonly system: System;
  readonly cluster: TestCluster;
  readonly checkout: string;
  /** The `--root` option of the cluster's hosts. */
  readonly root: string;
  /** The ID of an image that every host has. With a tag, the engines would query a registry. */
  readonly image: string;
  #names = 0;

  constructor(system: System, root: string, image: string) {
    this.system = system;
    this.cluster = system.cluster;
    this.checkout = system.checkout;
    this.root = root;
    this.image = image;
  }

  get manager(): Host {
    return this.cluster.host(1);
  }

  newName(): string {
    return `bench-${String(++this.#names).padStart(5, '0')}`;
  }

  async call<T>(method: string, path: string, body?: unknown, host = this.manager): Promise<T> {
    const answer = await this.cluster.api(host, method, path, body);
    if (answer.status >= 400) throw new Error(`${method} ${path}: ${answer.status} ${answer.text}`);
    return answer.body as T;
  }

  /** Returns the spec of a service whose tasks sleep and exit promptly on SIGTERM. */
  serviceSpec(name: string, replicas: number, env = 'V=1', constraints: readonly string[] = []) {
    const Command = ['sh', '-c', 'trap "exit 0" TERM; sleep 1000000 & wait'];
    return {
      Name: name,
      TaskTemplate: {
        ContainerSpec: { Image: this.image, Command, Env: [env] },
        Placement: { Constraints: constraints },
      },
      Mode: { Replicated: { Replicas: replicas } },
      UpdateConfig: { Parallelism: 2, Order: 'stop-first' },
    };
  }

  /** Creates a service and returns its name. */
  async createService(replicas: number, ...constraints: string[]): Promise<string> {
    const name = this.newName();
    await this.call(
      'POST',
      '/services/create',
      this.serviceSpec(name, replicas, 'V=1', constraints),
    );
    return name;
  }

  awaitRunning(service: string, count: number, env = 'V=1'): Promise<void> {
    return poll(`${count} running tasks`, async () => {
      const running = (await this.cluster.tasks(this.manager, service)).filter(
        ({ Status, Spec }) => Status.State === 'running' && Spec.ContainerSpec.Env?.includes(env),
      );
      return running.length === count;
    });
  }

  /** Waits until `observer` reports `count` running tasks on nodes other than `lostNode`. */
  awaitReplaced(observer: Host, service: string, count: number, lostNode: string): Promise<void> {
    return poll(`${count} tasks on the remaining nodes`, async () => {
      // Reads fail while there is no leader.
      const tasks = await this.cluster.tasks(observer, service).catch(() => []);
      const running = tasks.filter(
        ({ Status, NodeID }) => Status.State === 'running' && NodeID !== lostNode,
      );
      return running.length === count;
    });
  }

  /**
   * Sends writes to `hosts` until one succeeds, and returns the `performance.now()` of that response. The attempts
   * overlap, because a manager can hold a request for a lost leader until after the election.
   */
  async firstWriteAtMs(hosts: readonly Host[]): Promise<number> {
    const acceptedAtMs: number[] = [];
    const attempt = async (host: Host) => {
      const config = { Name: this.newName(), Data: 'eA==' };
      const answer = await this.cluster
        .api(host, 'POST', '/configs/create', config, { timeoutMs: WRITE_TIMEOUT_MS })
        .catch(() => undefined);
      if (answer?.status === 201) acceptedAtMs.push(performance.now());
    };
    const timer = setInterval(() => hosts.forEach(attempt), WRITE_INTERVAL_MS);
    try {
      await poll('a write to succeed', async () => acceptedAtMs.length > 0);
    } finally {
      clearInterval(timer);
    }
    return Math.min(...acceptedAtMs);
  }

  async nodeId(host: Host): Promise<string> {
    const info = await this.call<{ Swarm: { NodeID: string } }>('GET', '/info', undefined, host);
    return info.Swarm.NodeID;
  }

  /** Returns a manager that is neither the leader nor the host that receives the API calls. */
  async follower(): Promise<Host> {
    const leader = await this.cluster.leader(this.manager);
    return this.cluster.host(leader === this.cluster.host(3) ? 2 : 3);
  }

  /** Starts a host that was killed, and waits until all nodes are ready. */
  async revive(host: Host): Promise<void> {
    await this.cluster.local('start', '--host', host.name);
    await this.cluster.ready(this.manager, this.cluster.hosts.length);
  }

  async cost(work: () => Promise<unknown>, hosts = this.cluster.hosts): Promise<Cost> {
    const usedMs = () =>
      sum(hosts.map(({ name }) => cgroupCpuSeconds(`shoal-${this.cluster.name}/${name}`))) * 1000;
    const beforeMs = usedMs();
    return { elapsedMs: await elapsedMs(work), cpuMs: usedMs() - beforeMs };
  }

  /** Removes a service, and waits until no host has a container. */
  async removeService(service: string): Promise<void> {
    await this.call('DELETE', `/services/${service}`);
    await this.awaitNoContainers();
  }

  async awaitNoContainers(): Promise<void> {
    for (const host of this.cluster.hosts) {
      await poll('the containers to be removed', async () => {
        return (
          (await this.call<unknown[]>('GET', '/containers/json?all=1', undefined, host)).length ===
          0
        );
      });
    }
  }

  /** Returns the memory that a host holds for the processes whose kind matches. */
  async memoryMiB(host: Host, kinds: RegExp): Promise<number> {
    const rows = (await this.cluster.local('pids', '--host', host.name)).trim().split('\n');
    const pids = rows.filter((row) => kinds.test(row)).map((row) => row.split(' ').at(-1));
    return heldMiB(pids.map((pid) => readProc(`/proc/${pid}/smaps`)));
  }
}
