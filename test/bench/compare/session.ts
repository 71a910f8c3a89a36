import { setTimeout as sleep } from 'node:timers/promises';
import type { Host, TestCluster } from '../../e2e/support/cluster.ts';
import { pssMiB, sum } from '../scale/measure.ts';

const POLL_MS = 20;
const TIMEOUT_MS = 120_000;
const WRITE_INTERVAL_MS = 100;
const WRITE_TIMEOUT_MS = 2_000;

/** Polls more often than the tests' `until`, because the interval is part of the measured time. */
export async function poll(what: string, isDone: () => Promise<boolean>): Promise<void> {
  const endMs = performance.now() + TIMEOUT_MS;
  while (!(await isDone())) {
    if (performance.now() > endMs) throw new Error(`timed out waiting for ${what}`);
    await sleep(POLL_MS);
  }
}

export async function elapsedMs(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

/** Runs `count` calls with `clients` at a time, and returns the duration of each call. */
export async function repeat(
  count: number,
  clients: number,
  call: (index: number) => Promise<unknown>,
): Promise<number[]> {
  const durationsMs: number[] = [];
  let next = 0;
  const client = async () => {
    while (next < count) durationsMs.push(await elapsedMs(() => call(next++)));
  };
  await Promise.all(Array.from({ length: clients }, client));
  return durationsMs;
}

/** The Engine API of one cluster that is being measured. */
export class Session {
  readonly cluster: TestCluster;
  /** The `--root` option of the cluster's hosts. */
  readonly root: string;
  /** The ID of an image that every host has. With a tag, the engines would query a registry. */
  readonly image: string;
  #names = 0;

  constructor(cluster: TestCluster, root: string, image: string) {
    this.cluster = cluster;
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
    await poll('a write to succeed', async () => {
      for (const host of hosts) void attempt(host);
      await sleep(WRITE_INTERVAL_MS - POLL_MS);
      return acceptedAtMs.length > 0;
    });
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

  /** Returns the CPU time that all hosts have used, including their containers. */
  async cpuSeconds(): Promise<number> {
    const read = async ({ name }: Host) => Number(await this.cluster.local('cpu', '--host', name));
    return sum(await Promise.all(this.cluster.hosts.map(read)));
  }

  /** Removes a service, and waits until no host has a container. */
  async removeService(service: string): Promise<void> {
    await this.call('DELETE', `/services/${service}`);
    for (const host of this.cluster.hosts) {
      await poll('the containers to be removed', async () => {
        return (
          (await this.call<unknown[]>('GET', '/containers/json?all=1', undefined, host)).length ===
          0
        );
      });
    }
  }

  /** Returns the proportional set size of the processes of a host whose kind matches. */
  async memoryMiB(host: Host, kinds: RegExp): Promise<number> {
    const rows = (await this.cluster.local('pids', '--host', host.name)).trim().split('\n');
    return sum(
      rows.filter((row) => kinds.test(row)).map((row) => pssMiB(Number(row.split(' ').at(-1)))),
    );
  }
}
