// Checks that an autoscaled service keeps every upload that it has acknowledged, whatever happens to its node.
import { randomUUID } from 'node:crypto';
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Host, until } from '../../e2e/support/cluster.ts';
import { Laptop } from '../../e2e/support/laptop.ts';
import { SHOP_HOST } from '../../examples/shop/deploy.ts';
import { repeat, type Session } from '../compare/session.ts';
import { duringFault } from './faults.ts';
import type { Scenario } from './scenario.ts';
import { Shop, shoal } from './shop.ts';

const MAX_TASKS = 3;
const PATIENCE_MS = 30_000;
/** The pause of each visitor between two uploads. */
const PAUSE_MS = 250;
const BURST_VISITORS = 8;
const READERS = 4;
const OUTAGE_MS = 22_000;

/** The visitors' uploads, which they send through the host that never fails. */
class Uploads {
  /** The content of each acknowledged upload, by its path. */
  readonly acknowledged = new Map<string, string>();
  readonly #host: Host;

  constructor(host: Host) {
    this.#host = host;
  }

  /** Lets visitors upload files until `work` has ended. Returns the number of uploads that were not acknowledged. */
  async during(visitors: number, work: () => Promise<unknown>): Promise<number> {
    let [isDone, failed] = [false, 0];
    const visit = async () => {
      for (; !isDone; await sleep(PAUSE_MS)) if (!(await this.add())) failed++;
    };
    const visits = Array.from({ length: visitors }, visit);
    await work().finally(() => {
      isDone = true;
    });
    await Promise.all(visits);
    return failed;
  }

  /** Uploads a file, and reports whether the shop has acknowledged it. */
  async add(): Promise<boolean> {
    const content = randomUUID().repeat(100);
    const response = await this.#send('/uploads', content);
    if (response?.status === 201) this.acknowledged.set(JSON.parse(response.body).path, content);
    return response?.status === 201;
  }

  /** Downloads every acknowledged upload once, and returns the number of those that are missing or differ. */
  async countUnreadable(): Promise<number> {
    const all = [...this.acknowledged];
    let unreadable = 0;
    await repeat(all.length, READERS, async (index) => {
      const [path = '', content] = all[index] ?? [];
      if ((await this.#send(path))?.body !== content) unreadable++;
    });
    return unreadable;
  }

  /** Returns undefined if the request fails. */
  #send(path: string, body?: string) {
    const options = {
      host: this.#host.address,
      path,
      method: body === undefined ? 'GET' : 'POST',
      headers: { host: SHOP_HOST },
      signal: AbortSignal.timeout(PATIENCE_MS),
    };
    return new Promise<Readonly<{ status: number; body: string }>>((resolve, reject) => {
      request(options, (response) => {
        text(response).then((body) => resolve({ status: response.statusCode ?? 0, body }), reject);
      })
        .on('error', reject)
        .end(body);
    }).catch(() => undefined);
  }
}

export const uploads: Scenario = {
  supportsSwarm: false,
  async *run(session, options) {
    const { cluster, manager } = session;
    const own = [manager];
    const shop = await Shop.open(
      session,
      options,
      { web: own, api: own, worker: own, cache: own },
      {
        web: { 'x-http': { redirect: false } },
        uploads: {
          deploy: { placement: { constraints: [`node.hostname!=${manager.name}`] } },
          'x-http': { port: 3000, internal: true },
          'x-autoscale': {
            min: 0,
            max: MAX_TASKS,
            requests: '4/s',
            down: { stabilize: '5s' },
            'cooldown-to-zero': '10s',
          },
        },
      },
    );
    const files = new Uploads(manager);
    const hosts = async () => (await shop.stack.hostsOf('uploads')) ?? [];
    const holder = () => until('a task for uploads', async () => (await hosts())[0]);
    const steps: Record<string, () => Promise<number>> = {
      burst: () =>
        files.during(BURST_VISITORS, async () => {
          await until(`${MAX_TASKS} tasks`, async () => (await hosts()).length === MAX_TASKS);
          const before = files.acknowledged.size;
          await until('further uploads', async () => files.acknowledged.size > before + 50);
        }),
      'scale to zero': async () => {
        await until('no task', async () => (await shop.stack.tasks('uploads')).length === 0);
        return 0;
      },
      drain: () =>
        files.during(1, async () => {
          const { name } = await holder();
          await shoal(session, 'node', 'drain', name, '--wait');
          await shoal(session, 'node', 'activate', name);
        }),
      outage: () =>
        files.during(1, async () =>
          duringFault(session, 'kill', await holder(), () => sleep(OUTAGE_MS)),
        ),
      'node replace': () => files.during(1, async () => replace(session, await holder())),
    };
    for (const [name, step] of Object.entries(steps)) {
      const failed = await step();
      await until('the shop to accept an upload', () => files.add());
      const figures = {
        'acknowledged uploads': files.acknowledged.size,
        'unreadable uploads': await files.countUnreadable(),
        'uploads that were not acknowledged': failed,
      };
      const used = new Set((await hosts()).map((host) => host.name));
      yield { name, figures, note: `on ${[...used].join(', ')} of ${cluster.hosts.length} hosts` };
    }
  },
};

/** Runs `shoal node replace` over SSH, with a new host. */
async function replace({ cluster, manager, root, checkout }: Session, old: Host): Promise<void> {
  const fresh = await cluster.add('h4', '--root', root);
  const laptop = await Laptop.create(cluster);
  try {
    await Promise.all([...cluster.hosts, fresh].map((host) => laptop.trust(host, { checkout })));
    await laptop.ok(`shoal context create live ssh://root@${manager.address}
shoal context use live
shoal node replace ${old.name} root@${fresh.address} --yes`);
  } finally {
    await laptop.close();
  }
  cluster.hosts = cluster.hosts.map((host) => (host === old ? fresh : host));
}
