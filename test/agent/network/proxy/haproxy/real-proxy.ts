import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs';
import { type IncomingHttpHeaders, type RequestOptions, request } from 'node:http';
import { request as secureRequest } from 'node:https';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { text } from 'node:stream/consumers';
import { descendants, killProcess } from '../../../../../agent/host/process/io/processes.ts';
import { openHaproxy } from '../../../../../agent/network/proxy/haproxy/io/open-haproxy.ts';
import { unixSockets } from '../../../../../agent/network/proxy/haproxy/io/sockets.ts';
import type { QueueRule } from '../../../../../agent/network/proxy/haproxy/queue-loop.ts';
import { parseProcesses } from '../../../../../agent/network/proxy/haproxy/runtime-api.ts';
import type { Haproxy, ProxyProcess } from '../../../../../agent/network/proxy/haproxy/types.ts';
import { InstalledHaproxy } from '../../../../../agent/network/proxy/io/installed-haproxy.ts';
import { activityOf } from '../../../../../agent/network/proxy/io/process-tree.ts';
import { systemClock } from '../../../../../shared/io/system.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { DEFAULT_HAPROXY } from '../../../../support/haproxy.ts';
import { freePort } from '../../../../support/ports.ts';
import { until } from '../../../../support/until.ts';

export type Reply = Readonly<{ status: number; headers: IncomingHttpHeaders; body: string }>;
export type Request = RequestOptions & {
  body?: string;
  ca?: string;
  headers?: Record<string, string>;
};

/** Runs HAProxy as a child process that listens on the loopback interface. */
export class RealProxy implements ProxyProcess {
  readonly directory = mkdtempSync(`${tmpdir()}/shoal-proxy-`);
  readonly socketDirectory = this.directory;
  /** Receives the lines of the access log. */
  readonly requestsFile = `${this.directory}/proxy.log.requests`;
  readonly listeners = { http: [3], https: [4], internal: '' };
  /** The port of the internal routes on 127.0.0.1. */
  readonly internalPort: number;
  readonly httpPort: number;
  readonly httpsPort: number;
  readonly binaryPath: string;
  readonly #installed = new InstalledHaproxy();
  readonly warnings: string[] = [];
  heldSignals = 0;
  waitingSignals = 0;
  /** Replaces the rule of the request queues. It takes effect with `reopen`. */
  createQueue: (() => QueueRule) | undefined;
  problem: string | undefined;
  /** Takes effect with `reopen`. */
  maxFiles: number | undefined;
  args: readonly string[] = [];
  proxy: Haproxy = this.#open();
  #child: ChildProcess | undefined;

  private constructor(httpPort: number, httpsPort: number, internalPort: number, binary: string) {
    this.internalPort = internalPort;
    this.listeners.internal = `127.0.0.1:${internalPort}`;
    this.binaryPath = binary;
    this.httpPort = httpPort;
    this.httpsPort = httpsPort;
  }

  static async create(binary = DEFAULT_HAPROXY): Promise<RealProxy> {
    return new RealProxy(await freePort(), await freePort(), await freePort(), binary);
  }

  binary() {
    return this.#installed.describe(this.binaryPath);
  }

  activity() {
    const pid = this.#child?.pid;
    return pid === undefined ? undefined : activityOf(pid);
  }

  kill(): void {
    const pid = this.#child?.pid;
    if (pid !== undefined) for (const each of [...descendants([pid]), pid]) killProcess(each);
  }

  async isRunning(): Promise<boolean> {
    return this.#child !== undefined;
  }

  async start(args: readonly string[]): Promise<void> {
    const servers = [this.httpPort, this.httpsPort].map((port) =>
      createServer().listen(port, '127.0.0.1'),
    );
    await Promise.all(servers.map((server) => once(server, 'listening')));
    const fds = servers.map((server): number => Reflect.get(server, '_handle').fd);
    const errors = process.env.SHOAL_TEST_HAPROXY_LOG ? 'inherit' : 'ignore';
    this.args = args;
    const output = openSync(this.requestsFile, 'a');
    this.#child = spawn('/usr/bin/setpriv', ['--pdeathsig', 'TERM', this.binaryPath, ...args], {
      stdio: ['ignore', output, errors, ...fds],
    }).on('exit', () => {
      this.#child = undefined;
    });
    closeSync(output);
    for (const server of servers) server.close();
  }

  async stop(): Promise<void> {
    const child = this.#child;
    if (child === undefined) return;
    child.kill();
    await once(child, 'exit');
  }

  /** Replaces the controller, as a restart of shoald does. */
  async reopen(): Promise<void> {
    await this.proxy.close();
    this.proxy = this.#open();
  }

  async remove(): Promise<void> {
    await this.proxy.close();
    // After SIGTERM, the master would wait forever for a worker that is suspended or hangs.
    this.kill();
    await this.stop();
    rmSync(this.directory, { recursive: true });
  }

  processes() {
    return until('a worker', async () =>
      parseProcesses(await unixSockets.ask(`${this.directory}/master`, 'show proc')),
    );
  }

  async command(command: string): Promise<string> {
    return (await unixSockets.run(`${this.directory}/worker`, [command])).join('');
  }

  /** Waits until the number of requests in progress is `count`. A request can end after its response has arrived. */
  async settle(count = 0): Promise<void> {
    await until(
      `${count} requests`,
      async () => (await this.command('show sess')).split(' fe=http').length === count + 1,
    );
  }

  /** Uses HTTPS if the request has a `ca`. */
  send(host: string, path = '/', { body, ...options }: Request = {}): Promise<Reply> {
    return new Promise((resolve, reject) => {
      (options.ca ? secureRequest : request)(
        {
          host: '127.0.0.1',
          port: options.ca ? this.httpsPort : this.httpPort,
          path,
          agent: false,
          ...options,
          headers: { host, ...options.headers },
        },
        (response) => {
          const { statusCode: status = 0, headers } = response;
          text(response).then((body) => resolve({ status, headers, body }), reject);
        },
      )
        .on('error', reject)
        .end(body);
    });
  }

  #open(): Haproxy {
    return openHaproxy({
      process: this,
      netnsPath: '/proc/self/ns/net',
      onHeld: () => this.heldSignals++,
      onWaiting: () => this.waitingSignals++,
      createQueue: this.createQueue,
      onProblem: (problem) => {
        this.problem = problem;
      },
      maxFiles: this.maxFiles,
      clock: systemClock,
      log: { ...silentLog, warn: (message) => this.warnings.push(message) },
    });
  }
}
