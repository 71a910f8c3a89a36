// Clients that hold a WebSocket or a long poll beside the visitors, and reconnect when it fails.
import { randomBytes } from 'node:crypto';
import { Agent, get, type RequestOptions } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '../../support/seeded-random.ts';
import type { Scenario } from './scenarios.ts';
import { chooseProxy, type Site, send, targetOf } from './visitors.ts';

const CLIENTS = { sockets: 100, polls: 100, calls: 150 };
const POLL_PATIENCE_MS = 60_000;
const RECONNECT_MS = 1_000;

/** Holds one poll or WebSocket. Resolves when it ends, and reports whether that end was regular. */
type Hold = (options: RequestOptions & { signal: AbortSignal }) => Promise<boolean>;

const poll =
  (waitMs: number): Hold =>
  async (options) =>
    (await send({ ...options, path: `/poll?${waitMs}` }, POLL_PATIENCE_MS)) === 'served';

const HOLDS: Readonly<Record<keyof typeof CLIENTS, Hold>> = {
  polls: poll(20_000),
  calls: poll(6_000),
  sockets: (options) =>
    new Promise((resolve) => {
      const headers = {
        ...options.headers,
        connection: 'upgrade',
        upgrade: 'websocket',
        'sec-websocket-version': '13',
        'sec-websocket-key': randomBytes(16).toString('base64'),
      };
      const end = () => resolve(false);
      get({ ...options, headers }, (response) => response.resume().on('close', end))
        .on('error', end)
        .on('upgrade', (_, socket) => {
          socket.on('error', end).on('close', end).resume();
          options.signal.addEventListener('abort', () => socket.destroy());
        });
    }),
};

/** Opens the scenario's streams evenly during its first phase, or its calls at once after it, and holds them until `stop`. Returns how many failed. */
export async function holdStreams(
  site: Site,
  scenario: Scenario,
  stop: Promise<unknown>,
): Promise<number> {
  if (scenario.streams === undefined) return 0;
  const hold = HOLDS[scenario.streams];
  const count = CLIENTS[scenario.streams];
  const beforeMs = scenario.before.seconds * 1_000;
  const random = new SeededRandom(1);
  let failures = 0;
  const client = async (index: number) => {
    const target = targetOf(site, chooseProxy(scenario, site.proxies.length, random), index);
    const agent = new Agent({ keepAlive: true });
    const controller = new AbortController();
    const { signal } = controller;
    const abort = () => controller.abort();
    stop.then(abort, abort);
    await sleep(scenario.streams === 'calls' ? beforeMs : (index / count) * beforeMs);
    while (!signal.aborted) {
      if ((await hold({ ...target, agent, signal })) || signal.aborted) continue;
      failures++;
      await sleep(RECONNECT_MS);
    }
    agent.destroy();
  };
  await Promise.all(Array.from({ length: count }, (_, index) => client(index)));
  return failures;
}
