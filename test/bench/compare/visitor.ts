import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

const PAUSE_MS = 40;

/** Requests a page repeatedly, and records how long after its own start each content first appeared. */
export class Visitor {
  readonly #seen = { firstSeenMs: new Map<string, number>(), failures: 0 };
  readonly #ended: Promise<void>;
  #isStopped = false;

  constructor(url: string, host: string) {
    this.#ended = this.#visit(url, host);
  }

  async stop() {
    this.#isStopped = true;
    await this.#ended;
    return this.#seen;
  }

  async #visit(url: string, host: string): Promise<void> {
    const startMs = performance.now();
    const { firstSeenMs } = this.#seen;
    while (!this.#isStopped) {
      const page = await pageOf(url, host);
      if (page === undefined) this.#seen.failures += 1;
      else if (!firstSeenMs.has(page)) firstSeenMs.set(page, performance.now() - startMs);
      await sleep(PAUSE_MS);
    }
  }
}

/** Returns the body of a response with status 200, or else undefined. */
export function pageOf(url: string, host: string): Promise<string | undefined> {
  return new Promise<string | undefined>((resolve) => {
    get(url, { headers: { host }, agent: false }, (response) =>
      text(response).then(
        (body) => resolve(response.statusCode === 200 ? body : undefined),
        () => resolve(undefined),
      ),
    ).on('error', () => resolve(undefined));
  });
}
