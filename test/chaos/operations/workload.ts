// The clients of the applications. They record every acknowledged write.
import { createHash, randomBytes } from 'node:crypto';
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../shared/errors.ts';
import type { OperatedHosts } from './hosts.ts';
import type { Journal } from './journal.ts';
import { ETCD_PORT, SITE } from './stack.ts';
import { type Contents, STORES, type Store, type Write } from './verdict.ts';

const WRITE_PAUSE_MS = 2_000;
const WRITE_LIMIT_MS = 8_000;
const READ_LIMIT_MS = 30_000;
const PROBE_PAUSE_MS = 1_000;
const PROBE_LIMIT_MS = 3_000;
const ROWS = '/cgi-bin/rows';
const UPLOADS = '/cgi-bin/uploads';

export class Workload {
  readonly acknowledged: Write[] = [];
  readonly failed: Record<Store, number> = { rows: 0, keys: 0, uploads: 0 };
  /** The times at which etcd answered a linearizable read, which needs a quorum. */
  readonly quorumTimesMs: number[] = [];
  readonly #addresses: readonly string[];
  readonly #journal: Journal;

  constructor(hosts: OperatedHosts, journal: Journal) {
    this.#addresses = hosts.hosts.map((host) => hosts.host(host).address);
    this.#journal = journal;
  }

  /** Writes and probes until `isOver` returns true. */
  async run(isOver: () => boolean): Promise<void> {
    const writers = STORES.map((store) => this.#writeUntil(store, isOver));
    await Promise.all([...writers, this.#probeUntil(isOver)]);
  }

  acknowledge(store: Store, key: string, value: string): void {
    this.acknowledged.push({ store, key, value, atMs: Date.now() });
    this.#journal.record({ acknowledged: store, key, value });
  }

  /** Reads all of a store through one host. For `keys`, the host must run a member of etcd. */
  async read(store: Store, address: string): Promise<Contents> {
    if (store !== 'keys')
      return parseListing(await site(address, store === 'rows' ? ROWS : UPLOADS, READ_LIMIT_MS));
    const everything = { key: base64('\0'), range_end: base64('\0') };
    const { kvs = [] } = await etcd(address, 'range', everything, READ_LIMIT_MS);
    const decoded = (data: string) => Buffer.from(data, 'base64').toString();
    return new Map(kvs.map(({ key, value }) => [decoded(key), decoded(value)]));
  }

  async #writeUntil(store: Store, isOver: () => boolean): Promise<void> {
    for (let n = 1; !isOver(); n++, await sleep(WRITE_PAUSE_MS)) {
      const address = this.#addresses[n % this.#addresses.length] ?? '';
      const key = `${store}-${n}`;
      try {
        this.acknowledge(store, key, await this.#write(store, address, key));
      } catch (error) {
        this.failed[store] += 1;
        this.#journal.record({ failed: store, key, address, error: messageOf(error) });
      }
    }
  }

  /** Writes random data, and returns the value that a listing must show for it. */
  async #write(store: Store, address: string, key: string): Promise<string> {
    const data = randomBytes(4_096);
    const digest = createHash('sha256').update(data).digest('hex');
    if (store === 'rows') {
      await site(address, `${ROWS}?${key}=${digest}`, WRITE_LIMIT_MS, Buffer.alloc(0));
    } else if (store === 'uploads') {
      const stored = parseListing(await site(address, `${UPLOADS}?${key}`, WRITE_LIMIT_MS, data));
      if (stored.get(key) !== digest) throw new Error('the upload was truncated');
    } else {
      const put = (member: string) =>
        etcd(member, 'put', { key: base64(key), value: base64(digest) }, WRITE_LIMIT_MS);
      // One of the hosts has no member.
      const next = this.#addresses.at(this.#addresses.indexOf(address) - 1) ?? '';
      await put(address).catch(() => put(next));
    }
    return digest;
  }

  async #probeUntil(isOver: () => boolean): Promise<void> {
    for (; !isOver(); await sleep(PROBE_PAUSE_MS)) {
      // The probes are not awaited, so that a host that does not respond cannot delay the next ones.
      const reads = this.#addresses.map((address) =>
        etcd(address, 'range', { key: base64('probe') }, PROBE_LIMIT_MS),
      );
      Promise.any(reads).then(
        () => this.quorumTimesMs.push(Date.now()),
        () => this.#journal.record({ failed: 'quorum probe' }),
      );
    }
  }
}

/** Parses lines of the form `VALUE KEY`, as `sha256sum` prints them. */
export function parseListing(listing: string): Contents {
  const lines = listing.split('\n').map((line) => line.split(/ +/));
  return new Map(lines.flatMap(([value = '', key]) => (key === undefined ? [] : [[key, value]])));
}

const base64 = (value: string) => Buffer.from(value).toString('base64');

async function site(host: string, path: string, limitMs: number, body?: Buffer): Promise<string> {
  const tls = { servername: SITE, headers: { host: SITE }, rejectUnauthorized: false };
  const answer = await send(httpsRequest, { host, path, ...tls }, limitMs, body);
  if (!/(^|\n)ok\n$/.test(answer)) throw new Error(answer.slice(0, 200));
  return answer;
}

async function etcd(host: string, call: string, body: object, limitMs: number) {
  const options = { host, port: ETCD_PORT, path: `/v3/kv/${call}` };
  const answer = await send(httpRequest, options, limitMs, Buffer.from(JSON.stringify(body)));
  return JSON.parse(answer) as { kvs?: { key: string; value: string }[] };
}

async function send(
  request: typeof httpsRequest,
  options: object,
  limitMs: number,
  body: Buffer | undefined,
): Promise<string> {
  const method = body === undefined ? 'GET' : 'POST';
  const signal = AbortSignal.timeout(limitMs);
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request({ ...options, method, signal, agent: false }, resolve)
      .on('error', reject)
      .end(body);
  });
  const answer = await text(response);
  if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}`);
  return answer;
}
