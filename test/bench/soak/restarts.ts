// Services whose tasks exit after a few seconds and are restarted, and the requests that they serve meanwhile.
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Host, PAGE, type TestCluster } from '../../e2e/support/cluster.ts';

const LABEL = 'soak.restarts';
const ROUTE_HOST = 'routed.example.test';
const PUBLISHED_PORT = 8080;
const POLL_MS = 250;
const REQUEST_INTERVAL_MS = 1_000;
const REQUEST_TIMEOUT_MS = 5_000;
/** Time without progress after which the run fails. */
const STALL_MS = 300_000;

type Service = Readonly<{ replicas: number; flags: string; start: string; lifetimeS: number }>;

const SERVICES: Readonly<Record<string, Service>> = {
  // A task without an overlay network costs the least, which shortens the run.
  batch: { replicas: 24, flags: '', start: 'seq 20', lifetimeS: 1 },
  worker: {
    replicas: 16,
    flags: '--network backend --secret token',
    start: 'cat /run/secrets/token; nslookup -type=a published',
    lifetimeS: 1,
  },
  published: {
    replicas: 4,
    flags: `--network backend --publish ${PUBLISHED_PORT}:80 --config settings --mount type=volume,dst=/data
      --label shoal.place-volume=ignore`,
    start: 'cp /settings /data/; httpd -v -h /www',
    lifetimeS: 8,
  },
  routed: {
    replicas: 4,
    flags: `--network backend --label shoal.http.host=${ROUTE_HOST} --label shoal.http.redirect=false
      --health-cmd true --health-interval 10s --health-start-period 30s --health-start-interval 1s`,
    start: 'httpd -v -h /www',
    lifetimeS: 12,
  },
};

/** Restarts tasks on request. Between two calls of `runUntil`, all tasks keep running. */
export class Restarts {
  /** Number of tasks that have exited, according to the hosts' event streams. */
  count = 0;
  readonly responses = { route: 0, port: 0 };

  readonly #cluster: TestCluster;
  readonly #directory: string;
  readonly #signal: AbortSignal;

  constructor(cluster: TestCluster, directory: string, signal: AbortSignal) {
    this.#cluster = cluster;
    this.#directory = directory;
    this.#signal = signal;
  }

  async create(): Promise<void> {
    const cluster = this.#cluster;
    const host = cluster.host(1);
    await mkdir(this.#directory);
    await writeFile(this.#pauseFile, '');
    await cluster.ok(host, 'network create --driver overlay backend');
    await cluster.ok(host, 'secret create token /etc/hostname');
    await cluster.ok(host, 'config create settings /etc/hostname');
    await Promise.all(cluster.hosts.map((each) => this.#countExits(each)));
    const common = `--detach --no-resolve-image --restart-delay 10ms --container-label ${LABEL}
      --mount type=bind,src=${this.#directory},dst=/control,readonly`;
    for (const [name, { replicas, flags, start, lifetimeS }] of Object.entries(SERVICES)) {
      const script = `echo started; ${start}; sleep ${lifetimeS}
        while [ -e /control/paused ]; do sleep 3; done; echo failed >&2; exit 1`;
      await cluster.create(
        host,
        name,
        `${common} --replicas ${replicas} ${flags}`,
        'sh',
        '-c',
        script,
      );
    }
    await this.#awaitRunning();
  }

  /** Lets the tasks exit until `count` has reached `target`, and waits until all of them run again. */
  async runUntil(target: number): Promise<void> {
    await rm(this.#pauseFile);
    const requests = setInterval(() => this.#sendRequests(), REQUEST_INTERVAL_MS);
    try {
      let progress = { count: this.count, atMs: performance.now() };
      while (this.count < target) {
        await sleep(POLL_MS, undefined, { signal: this.#signal });
        if (this.count > progress.count) progress = { count: this.count, atMs: performance.now() };
        if (performance.now() - progress.atMs > STALL_MS)
          throw new Error(`no task has exited for ${STALL_MS / 1000} s`);
      }
    } finally {
      clearInterval(requests);
    }
    await writeFile(this.#pauseFile, '');
    await this.#awaitRunning();
  }

  get #pauseFile(): string {
    return join(this.#directory, 'paused');
  }

  async #awaitRunning(): Promise<void> {
    for (const [name, { replicas }] of Object.entries(SERVICES)) {
      await this.#cluster.running(this.#cluster.host(1), name, replicas);
    }
  }

  /** Resolves when the host has accepted the subscription. If the stream ends, `runUntil` stalls or a sample fails. */
  async #countExits(host: Host): Promise<void> {
    const filters = JSON.stringify({ type: ['container'], event: ['die'], label: [LABEL] });
    const path = `/events?filters=${encodeURIComponent(filters)}`;
    const events = await new Promise<IncomingMessage>((resolve, reject) => {
      get({ socketPath: host.socket, path, signal: this.#signal }, resolve).on('error', reject);
    });
    createInterface({ input: events })
      .on('line', () => this.count++)
      .on('error', () => events.destroy());
  }

  /** Sends a request to the route and to the published port of each host. Many fail, because the tasks keep exiting. */
  #sendRequests(): void {
    for (const { address } of this.#cluster.hosts) {
      for (const [kind, port] of [
        ['route', 80],
        ['port', PUBLISHED_PORT],
      ] as const) {
        const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
        const options = {
          host: address,
          port,
          path: PAGE,
          headers: { host: ROUTE_HOST },
          agent: false,
          signal,
        };
        const request = get(options, (response) => {
          if (response.statusCode === 200) this.responses[kind]++;
          response.resume();
        });
        request.on('error', () => request.destroy());
      }
    }
  }
}
