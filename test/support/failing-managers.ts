// Two managers for a client, as proxies in front of one Engine API. They make each kind of request fail once.
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { VERSION_HEADER } from '../../shared/docker/api/identity.ts';
import { sendRequest } from '../../shared/io/http-request.ts';
import { SHOAL_VERSION } from '../../shared/version.ts';
import type { EngineHost } from './engine-host.ts';

/**
 * - `election`: the request is refused, because there is no leader.
 * - `lost-leader`: the request is applied, but the leader's response is lost.
 * - `lost-manager`: the request is applied, but the connection closes. The first write also kills the manager.
 * - `restarted-manager`: like `lost-manager`, but the manager returns after a moment.
 * - `isolated-manager`: from its first write on, the first manager has no leader.
 * - `silent-manager`: the first write is applied, and the manager never responds again.
 */
export type Fault =
  | 'election'
  | 'lost-leader'
  | 'lost-manager'
  | 'restarted-manager'
  | 'isolated-manager'
  | 'silent-manager';

/** Returns the response to a call such as `GET /nodes`, or undefined to let the host respond. It can be async. */
export type Script = (call: string, body: Record<string, unknown>) => object | undefined;

const RESTART_MS = 300;
const NO_LEADER = 'rpc error: code = Unavailable desc = the swarm does not have a leader';
const LOST = 'rpc error: code = Unknown desc = the response was lost (the connection was closed)';

export class FailingManagers {
  readonly addresses: string[] = [];
  /** The writes that were applied, such as `POST /services/create`. */
  readonly writes: string[] = [];
  /** Number of requests that were made to fail. */
  failures = 0;
  readonly #servers: Server[] = [];
  readonly #failedReads = new Set<string>();
  readonly #failedWrites = new Set<string>();
  readonly #host: EngineHost;
  readonly #fault: Fault;
  readonly #script: Script | undefined;
  #broken: Server | undefined;
  #restart: NodeJS.Timeout | undefined;

  static async start(host: EngineHost, fault: Fault, script?: Script): Promise<FailingManagers> {
    const managers = new FailingManagers(host, fault, script);
    for (const name of ['first', 'second']) {
      const server: Server = createServer((request, response) => {
        managers.#serve(server, request, response).catch(() => response.destroy());
      });
      const path = join(host.folder, `${name}.sock`);
      await once(server.listen(path), 'listening');
      managers.#servers.push(server);
      managers.addresses.push(`unix://${path}`);
    }
    return managers;
  }

  private constructor(host: EngineHost, fault: Fault, script: Script | undefined) {
    this.#host = host;
    this.#fault = fault;
    this.#script = script;
  }

  close(): void {
    clearTimeout(this.#restart);
    for (const server of this.#servers) server.close().closeAllConnections();
  }

  async #serve(server: Server, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method = '', url = '', headers } = request;
    const fault = this.#fault;
    const reply = (status: number, body: string | Buffer, type = 'application/json') =>
      void response
        .writeHead(status, {
          swarm: 'active/manager',
          [VERSION_HEADER]: SHOAL_VERSION,
          'content-type': type,
        })
        .end(body);
    const refuse = (status: number, message: string) => reply(status, JSON.stringify({ message }));
    if (server === this.#broken && fault === 'silent-manager') return;
    if (url === '/_ping') return reply(200, 'OK');
    const sent = await buffer(request);
    const body = headers['content-type'] === 'application/json' ? JSON.parse(`${sent}`) : {};
    const call = `${method} ${url.replace(/^\/v[\d.]+|\?.*/g, '')}`;
    const isQuery = call.endsWith('/check') || body.Action === 'preview' || body.DryRun === true;
    const isWrite = method !== 'GET' && !isQuery;
    if (isWrite) this.#broken ??= server;
    const fails = this.#fails(
      server,
      `${call} ${body.Action ?? body.Name ?? /step=\w+/.exec(url)}`,
      isWrite,
    );
    if (fails) this.failures += 1;
    if (fails && (fault === 'election' || fault === 'isolated-manager'))
      return refuse(503, NO_LEADER);

    const scripted = await this.#script?.(call, body);
    const forwarded = { socketPath: this.#host.socketPath, method, path: url, headers, body: sent };
    const answer = scripted
      ? { status: 200, body: JSON.stringify(scripted), type: undefined }
      : await sendRequest({ ...forwarded, agent: false }).then(async (got) => ({
          status: got.status,
          body: await buffer(got.body),
          type: got.headers['content-type'],
        }));
    if (isWrite && answer.status < 400) {
      this.writes.push(call);
      // The reads that follow an operation must fail even if the command has used them before.
      this.#failedReads.clear();
    }
    if (!fails) return reply(answer.status, answer.body, answer.type);
    if (fault === 'lost-leader') return isWrite ? refuse(500, LOST) : refuse(503, NO_LEADER);
    if (fault === 'silent-manager') return;
    response.destroy();
    if (server !== this.#broken || (fault === 'restarted-manager' && !isWrite)) return;
    const path = server.address();
    server.close().closeAllConnections();
    if (fault === 'restarted-manager')
      this.#restart = setTimeout(() => server.listen(path), RESTART_MS);
  }

  #fails(server: Server, key: string, isWrite: boolean): boolean {
    if (this.#fault === 'isolated-manager' || this.#fault === 'silent-manager')
      return server === this.#broken;
    const failed = isWrite ? this.#failedWrites : this.#failedReads;
    const isFirst = !failed.has(key);
    failed.add(key);
    return isFirst;
  }
}
