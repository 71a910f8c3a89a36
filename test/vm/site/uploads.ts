import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../shared/errors.ts';
import { waitFor } from '../replicated/wait-for.ts';

/** The site's only program. It stores a request's body durably, or lists the checksums of all uploads. */
export const UPLOAD_SCRIPT = `#!/bin/sh -e
cd /uploads
if [ "$REQUEST_METHOD" = POST ]; then busybox head -c "$CONTENT_LENGTH" >"$QUERY_STRING"; sync "$QUERY_STRING" .; fi
printf 'Content-Type: text/plain\\r\\n\\r\\n'
[ "$REQUEST_METHOD" = POST ] || busybox grep -r '' .
echo done
`;

const TIMEOUT_MS = 8_000;
const PAUSE_MS = 1_000;

/** Uploads one file after another, and records each that the site acknowledges. */
export class Uploads {
  readonly acknowledged: Readonly<{ name: string; sentMs: number; acknowledgedMs: number }>[] = [];
  readonly failures: string[] = [];
  readonly #url: string;
  readonly #timeoutMs: number;
  readonly #running: Promise<void>;
  #isStopped = false;

  constructor(address: string, port: number, timeoutMs = TIMEOUT_MS) {
    this.#timeoutMs = timeoutMs;
    this.#url = `http://${address}:${port}/cgi-bin/upload`;
    this.#running = this.#run();
  }

  /** Waits for an upload that was sent after `sinceMs`, and returns the seconds until it was acknowledged. */
  async resumed(sinceMs = performance.now()): Promise<number> {
    const first = await waitFor('an upload', async () =>
      this.acknowledged.find(({ sentMs }) => sentMs > sinceMs),
    );
    return (first.acknowledgedMs - sinceMs) / 1_000;
  }

  /** Returns the acknowledged uploads that the site lacks, or that have other content. */
  async missing(): Promise<string[]> {
    const names = this.acknowledged.map(({ name }) => name);
    const stored = new Set((await (await fetch(this.#url)).text()).split('\n'));
    return names.filter((name) => !stored.has(`./${name}:content of ${name}`));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  async #run(): Promise<void> {
    for (let id = Date.now(); !this.#isStopped; id++) {
      const [name, sentMs] = [`u${id}`, performance.now()];
      const request = {
        method: 'POST',
        body: `content of ${name}\n`,
        signal: AbortSignal.timeout(this.#timeoutMs),
      };
      const [reply] = await Promise.allSettled([
        fetch(`${this.#url}?${name}`, request).then((one) => one.text()),
      ]);
      if (reply.status === 'fulfilled' && reply.value === 'done\n')
        this.acknowledged.push({ name, sentMs, acknowledgedMs: performance.now() });
      else this.failures.push(reply.status === 'fulfilled' ? reply.value : messageOf(reply.reason));
      await sleep(PAUSE_MS);
    }
  }
}
