import { Agent, request as httpRequest, type RequestOptions } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '../../support/seeded-random.ts';
import { type ExtraPage, rateOf, type Scenario, STATIC_FILES_PER_PAGE } from './scenarios.ts';

const UNEVEN_SHARE = 0.9;

/** `rejected` is a response with status 503. `failed` is any other error. */
export type Outcome = 'served' | 'abandoned' | 'rejected' | 'failed';
/** A planned request. `proxy` is an index into the site's proxies. */
export type Arrival = Readonly<{ atMs: number; isPage: boolean; proxy: number; extra?: ExtraPage }>;
/** `lateMs` is the time by which the load generator missed the arrival. `tookMs` does not include it. */
export type Visit = Arrival & Readonly<{ tookMs: number; lateMs: number; outcome: Outcome }>;
/** The host name of a site, its proxies, and the addresses from which visitors connect. */
export type Site = Readonly<{
  name: string;
  proxies: readonly Readonly<{ host: string; port: number }>[];
  clients: readonly string[];
}>;

/** Returns the requests of a Poisson process, in the order of their arrival. */
export function arrivalsOf(
  scenario: Scenario,
  capacity: number,
  proxies: number,
  seed: number,
): Arrival[] {
  const { before, during, after, groupSize = 1 } = scenario;
  const random = new SeededRandom(seed);
  const arrivals: Arrival[] = [];
  let fromMs = -before.seconds * 1_000;
  for (const phase of [before, during, after]) {
    const toMs = fromMs + phase.seconds * 1_000;
    const groupsPerSecond = (rateOf(phase, capacity) * (1 + STATIC_FILES_PER_PAGE)) / groupSize;
    const gapMs = () => (-Math.log(1 - random.next()) * 1_000) / groupsPerSecond;
    for (let atMs = fromMs + gapMs(); atMs < toMs; atMs += gapMs()) {
      for (let member = 0; member < groupSize; member++) {
        const isPage = random.next() * (1 + STATIC_FILES_PER_PAGE) < 1;
        arrivals.push({ atMs, isPage, proxy: chooseProxy(scenario, proxies, random) });
      }
    }
    fromMs = toMs;
  }
  for (const extra of scenario.extras ?? []) {
    const { perSecond, groupSize: size = 1 } = extra;
    const gapMs = () => (-Math.log(1 - random.next()) * 1_000 * size) / perSecond;
    for (let atMs = gapMs(); atMs < during.seconds * 1_000; atMs += gapMs()) {
      for (let member = 0; member < size; member++)
        arrivals.push({ atMs, isPage: true, proxy: chooseProxy(scenario, proxies, random), extra });
    }
  }
  return arrivals.sort((a, b) => a.atMs - b.atMs);
}

export function chooseProxy({ isUneven }: Scenario, proxies: number, random: SeededRandom): number {
  if (!isUneven || proxies === 1) return Math.floor(random.next() * proxies);
  return random.next() < UNEVEN_SHARE ? 0 : 1 + Math.floor(random.next() * (proxies - 1));
}

/** Returns the options of a request to one of the site's proxies. `client` is any whole number. */
export function targetOf(site: Site, proxy: number, client: number): RequestOptions {
  const localAddress = site.clients[client % site.clients.length];
  const headers = { host: site.name, 'x-proxy': site.proxies[proxy]?.host };
  return { ...site.proxies[proxy], localAddress, headers };
}

/** Sends one request, and closes its connection unless the response is complete within the patience. */
export function send(
  options: RequestOptions,
  patienceMs: number,
  uploadBytes = 0,
): Promise<Outcome> {
  return new Promise((resolve) => {
    const finish = (outcome: Outcome) => {
      clearTimeout(timer);
      resolve(outcome);
    };
    const request = httpRequest(
      { ...options, method: uploadBytes ? 'POST' : 'GET' },
      (response) => {
        const { statusCode } = response;
        const outcome = statusCode === 200 ? 'served' : statusCode === 503 ? 'rejected' : 'failed';
        response.on('error', () => finish('failed')).on('end', () => finish(outcome));
        response.resume();
      },
    ).on('error', () => finish('failed'));
    request.end(uploadBytes ? Buffer.alloc(uploadBytes) : undefined);
    const timer = setTimeout(() => {
      finish('abandoned');
      request.destroy();
    }, patienceMs);
  });
}

/** Sends each request at its time, without waiting for earlier ones. `nowMs` is the clock of the arrivals. */
export async function sendVisitors(
  site: Site,
  { patienceS, slowWaitMs, during }: Scenario,
  arrivals: readonly Arrival[],
  nowMs: () => number,
): Promise<Visit[]> {
  const agent = new Agent({ keepAlive: true });
  const visit = async (arrival: Arrival, index: number): Promise<Visit> => {
    const { atMs, isPage, proxy, extra } = arrival;
    const isSlow = slowWaitMs !== undefined && atMs >= 0 && atMs < during.seconds * 1_000;
    const path = extra?.path ?? (isPage ? `/page${isSlow ? `?${slowWaitMs}` : ''}` : '/site.css');
    const options = { ...targetOf(site, proxy, index), path, agent };
    const sentMs = nowMs();
    const outcome = await send(options, patienceS * 1_000, extra?.uploadBytes);
    return { ...arrival, outcome, tookMs: nowMs() - sentMs, lateMs: sentMs - atMs };
  };
  const visits: Promise<Visit>[] = [];
  for (const [index, arrival] of arrivals.entries()) {
    const waitMs = arrival.atMs - nowMs();
    if (waitMs > 0) await sleep(waitMs);
    visits.push(visit(arrival, index));
  }
  return Promise.all(visits).finally(() => agent.destroy());
}
