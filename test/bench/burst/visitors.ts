import { Agent, get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '../../support/seeded-random.ts';
import { type Scenario, STEADY_S } from './scenarios.ts';

/** Pause before a visitor repeats a request that was rejected or has failed. */
const RETRY_MS = 1_000;

/** `rejected` is a response with status 503. `failed` is any other error. */
export type Outcome = 'served' | 'abandoned' | 'rejected' | 'failed';
/** The outcome of a visitor's last request. `atMs` is the arrival, relative to the start of the burst. */
export type Visit = Readonly<{ atMs: number; tookMs: number; outcome: Outcome; proxy: string }>;
/** The host name of a site, the addresses of its proxies, and the addresses from which visitors connect. */
export type Site = Readonly<{
  name: string;
  proxies: readonly string[];
  clients: readonly string[];
}>;

/** Returns the arrival times of a Poisson process, relative to the start of the burst. They are the same in every run. */
export function arrivalsOf({ steadyRate, rate, seconds }: Scenario): number[] {
  const random = new SeededRandom(1);
  const between = (fromMs: number, toMs: number, perSecond: number) => {
    const times: number[] = [];
    const gapMs = () => (-Math.log(1 - random.next()) * 1_000) / perSecond;
    for (let atMs = fromMs + gapMs(); atMs < toMs; atMs += gapMs()) times.push(atMs);
    return times;
  };
  return [...between(-STEADY_S * 1_000, 0, steadyRate), ...between(0, seconds * 1_000, rate)];
}

/** Sends each visitor at its time, without waiting for earlier ones. `sinceBurstMs` is the clock of the arrivals. */
export async function sendVisitors(
  site: Site,
  scenario: Scenario,
  sinceBurstMs: () => number,
): Promise<Visit[]> {
  const agent = new Agent({ keepAlive: true, timeout: 4_000 });
  const random = new SeededRandom(2);
  const anyOf = (all: readonly string[]) => all[Math.floor(random.next() * all.length)] ?? '';
  const visit = async (atMs: number): Promise<Visit> => {
    const [host, localAddress] = [anyOf(site.proxies), anyOf(site.clients)];
    for (let attempt = 1; ; attempt++) {
      const signal = AbortSignal.timeout(scenario.patienceMs);
      const outcome = await new Promise<Outcome>((resolve) => {
        get({ host, localAddress, agent, signal, headers: { host: site.name } }, (response) => {
          const { statusCode } = response.resume();
          resolve(statusCode === 200 ? 'served' : statusCode === 503 ? 'rejected' : 'failed');
        }).on('error', () => resolve(signal.aborted ? 'abandoned' : 'failed'));
      });
      if (outcome === 'served' || attempt === scenario.attempts)
        return { atMs, tookMs: sinceBurstMs() - atMs, outcome, proxy: host };
      if (outcome !== 'abandoned') await sleep(RETRY_MS);
    }
  };
  const visits: Promise<Visit>[] = [];
  for (const atMs of arrivalsOf(scenario)) {
    const waitMs = atMs - sinceBurstMs();
    if (waitMs > 0) await sleep(waitMs);
    visits.push(visit(atMs));
  }
  return Promise.all(visits).finally(() => agent.destroy());
}
