import * as http from 'node:http';
import * as https from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../shared/errors.ts';
import type { Host } from '../../e2e/support/cluster.ts';
import { SHOP_HOST } from './deploy.ts';
import { PATHS } from './paths.ts';
import { hasFailed, type Visit, workingForMs } from './visits.ts';

/** How long a visitor waits for each response. */
const PATIENCE_MS = 2_000;
/** Shorter than the idle timeout of the servers, so that no request meets a closing connection. */
const IDLE_MS = 4_000;
const POLL_MS = 100;

type Target = Pick<Host, 'address'>;

export type Load = Readonly<{
  /** The hosts to which the visitors connect in turn. */
  hosts: readonly Target[];
  protocol: 'http' | 'https';
  /** Visits per second to each path. */
  rate: number;
}>;

/** Visits every path of the shop at a fixed rate, without waiting for earlier visits and without retries. */
export class Visitors implements AsyncDisposable {
  readonly visits: Visit[] = [];
  readonly #load: Load;
  readonly #agent: http.Agent;
  readonly #open = new Set<Promise<void>>();
  readonly #sending: Promise<void>;
  #isStopped = false;

  constructor(load: Load) {
    this.#load = load;
    const options = { keepAlive: true, timeout: IDLE_MS };
    // The certificate is from the test cluster's own authority.
    this.#agent =
      load.protocol === 'http'
        ? new http.Agent(options)
        : new https.Agent({ ...options, servername: SHOP_HOST, rejectUnauthorized: false });
    this.#sending = this.#sendAll();
  }

  /** Waits until all visits from now on have succeeded for `forMs`. Returns false when one fails that was sent after `limitAtMs`. */
  async work(forMs: number, limitAtMs: number): Promise<boolean> {
    const sinceMs = performance.now();
    while (workingForMs(this.visits, sinceMs) < forMs) {
      if ((this.visits.findLast(hasFailed)?.sentAtMs ?? 0) > limitAtMs) return false;
      await sleep(POLL_MS);
    }
    return true;
  }

  /** Waits for the visits in progress, and returns all that have ended after `sinceMs`. */
  async stop(sinceMs = 0): Promise<Visit[]> {
    this.#isStopped = true;
    await this.#sending;
    await Promise.all(this.#open);
    this.#agent.destroy();
    return this.visits.filter(({ endedAtMs = 0 }) => endedAtMs > sinceMs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  async #sendAll(): Promise<void> {
    const { hosts, rate } = this.#load;
    const paths = Object.entries(PATHS);
    const startMs = performance.now();
    for (let turn = 0; !this.#isStopped; turn++) {
      const host = hosts[turn % hosts.length] as Target;
      for (const [path, follow] of paths) {
        const done = this.#record(path, () => follow(this.#send.bind(this, host), turn));
        this.#open.add(done);
        void done.then(() => this.#open.delete(done));
        const nextAtMs = startMs + (this.visits.length * 1_000) / (rate * paths.length);
        await sleep(Math.max(0, nextAtMs - performance.now()));
      }
    }
  }

  async #record(path: string, follow: () => Promise<void>): Promise<void> {
    const visit = { path, sentAtMs: performance.now() };
    const index = this.visits.push(visit) - 1;
    const failure = await follow().then(
      () => ({}),
      (error) => ({ error: messageOf(error) }),
    );
    this.visits[index] = { ...visit, ...failure, endedAtMs: performance.now() };
  }

  async #send({ address }: Target, path: string, body?: string | object): Promise<string> {
    const signal = AbortSignal.timeout(PATIENCE_MS);
    const isJson = typeof body === 'object';
    const options = {
      agent: this.#agent,
      signal,
      method: body === undefined ? 'GET' : 'POST',
      headers: { host: SHOP_HOST, ...(isJson && { 'content-type': 'application/json' }) },
    };
    const { protocol } = this.#load;
    try {
      const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
        (protocol === 'http' ? http : https)
          .request(`${protocol}://${address}${path}`, options, resolve)
          .on('error', reject)
          .end(isJson ? JSON.stringify(body) : body);
      });
      const [content, status = 0] = [await text(response), response.statusCode];
      if (status >= 300) throw new Error(`status ${status}`);
      return content;
    } catch (error) {
      throw signal.aborted ? new Error('timeout') : error;
    }
  }
}
