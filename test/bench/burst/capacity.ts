// Measures the capacity and the start-up time of one task of each app, without a proxy.
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { APPS, type AppName } from './apps.ts';
import type { Container, Containers } from './containers.ts';
import { STATIC_FILES_PER_PAGE } from './scenarios.ts';
import { send } from './visitors.ts';

const WARM_UP_MS = 2_000;
const MEASURE_MS = 8_000;
const PATIENCE_MS = 30_000;
/** More clients would not finish a cycle on a server that shares its CPU among them. */
const MAX_CLIENTS = 8;
const PROBE_MS = 50;

/** `capacity` is in pages per second, beside their static files. It is infinite for an app without a pool or CPU limit. */
export type Calibration = Readonly<{ capacity: number; startMs: number }>;

export async function calibrate(
  containers: Containers,
  apps: readonly AppName[],
): Promise<Map<AppName, Calibration>> {
  const started: { app: AppName; container: Container; startMs: number }[] = [];
  for (const app of apps) {
    const fromMs = performance.now();
    const container = await containers.start(app, 0);
    await awaitResponse(container, PATIENCE_MS);
    started.push({ app, container, startMs: performance.now() - fromMs });
  }
  const measured = started.map(async ({ app, container, startMs }) => {
    const { workers } = APPS[app];
    const capacity = Number.isFinite(workers)
      ? await saturate(container, Math.min(workers, MAX_CLIENTS) + 2)
      : Infinity;
    await containers.remove(container);
    return [app, { capacity, startMs }] as const;
  });
  return new Map(await Promise.all(measured));
}

export async function awaitResponse({ host, port }: Container, withinMs: number): Promise<void> {
  const deadlineMs = performance.now() + withinMs;
  while ((await send({ host, port, agent: false }, withinMs)) !== 'served') {
    if (performance.now() > deadlineMs) throw new Error(`${host}:${port} does not respond`);
    await sleep(PROBE_MS);
  }
}

/** Returns the pages per second that a task serves to clients that send each request directly after the last response. */
async function saturate({ host, port }: Container, clients: number): Promise<number> {
  const agent = new Agent({ keepAlive: true });
  const paths = ['/page', ...new Array<string>(STATIC_FILES_PER_PAGE).fill('/site.css')];
  const fromMs = performance.now() + WARM_UP_MS;
  // Each client has its own rate over whole cycles, because workers that finish together would distort a common window.
  const client = async () => {
    const cycle = async () => {
      for (const path of paths) {
        const outcome = await send({ host, port, path, agent }, PATIENCE_MS);
        if (outcome !== 'served') throw new Error(`cannot measure a capacity: ${path} ${outcome}`);
      }
    };
    while (performance.now() < fromMs) await cycle();
    const firstMs = performance.now();
    let [pages, lastMs] = [0, firstMs];
    for (await cycle(); performance.now() < fromMs + MEASURE_MS; await cycle())
      [pages, lastMs] = [pages + 1, performance.now()];
    return (pages * 1_000) / (lastMs - firstMs);
  };
  const rates = await Promise.all(Array.from({ length: clients }, client));
  agent.destroy();
  return rates.reduce((total, rate) => total + rate);
}
