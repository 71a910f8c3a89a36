import { setTimeout as sleep } from 'node:timers/promises';
import { type Host, IMAGE, type TestCluster } from '../../e2e/support/cluster.ts';
import { pssMiB, sum } from '../scale/measure.ts';

const POLL_MS = 20;
const TIMEOUT_MS = 120_000;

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
  /** The checkout that the cluster's hosts run. */
  readonly root: string;
  #names = 0;

  constructor(cluster: TestCluster, root: string) {
    this.cluster = cluster;
    this.root = root;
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
  serviceSpec(name: string, replicas: number, env = 'V=1') {
    const Command = ['sh', '-c', 'trap "exit 0" TERM; sleep 1000000 & wait'];
    return {
      Name: name,
      TaskTemplate: { ContainerSpec: { Image: IMAGE, Command, Env: [env] } },
      Mode: { Replicated: { Replicas: replicas } },
      UpdateConfig: { Parallelism: 2, Order: 'stop-first' },
    };
  }

  /** Creates a service and returns its name. */
  async createService(replicas: number): Promise<string> {
    const name = this.newName();
    await this.call('POST', '/services/create', this.serviceSpec(name, replicas));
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
