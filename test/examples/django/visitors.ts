import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../shared/errors.ts';
import type { Site, Upload } from './site.ts';

const PAGE_INTERVAL_MS = 400;
/** Each upload makes the page longer. */
const UPLOAD_INTERVAL_MS = 4_000;

export type Visits = Readonly<{
  served: number;
  /** The time and the error of each failed visit. */
  failures: readonly string[];
  /** The uploads that the site has acknowledged. */
  uploads: readonly Upload[];
  longestMs: number;
  /** The longest time in which no visit was served. A waiting visit can take longer, until its next TCP retransmission. */
  gapMs: number;
}>;

/**
 * Loads the page of each site and uploads files while `action` runs. Visitors arrive at a fixed rate, also while earlier
 * ones wait, and none of them retries.
 */
export async function visitDuring(
  sites: readonly Site[],
  action: () => Promise<unknown>,
): Promise<Visits> {
  const times = { longestMs: 0, gapMs: 0 };
  const visits = { served: 0, failures: [] as string[], uploads: [] as Upload[], ...times };
  let servedAtMs = performance.now();
  const started: Promise<void>[] = [];
  const visit = async (request: () => Promise<unknown>): Promise<void> => {
    const startMs = performance.now();
    try {
      await request();
      visits.served += 1;
      visits.gapMs = Math.max(visits.gapMs, Math.round(performance.now() - servedAtMs));
      servedAtMs = performance.now();
    } catch (error) {
      const afterMs = Math.round(performance.now() - startMs);
      visits.failures.push(`${new Date().toISOString()} after ${afterMs} ms: ${messageOf(error)}`);
    }
    visits.longestMs = Math.max(visits.longestMs, Math.round(performance.now() - startMs));
  };
  const every = (intervalMs: number, request: () => Promise<unknown>) =>
    setInterval(() => started.push(visit(request)), intervalMs);
  const timers = sites.flatMap((site) => [
    every(PAGE_INTERVAL_MS, () => site.title()),
    every(UPLOAD_INTERVAL_MS, async () => visits.uploads.push(await site.upload())),
  ]);
  try {
    await sleep(PAGE_INTERVAL_MS);
    await action();
  } finally {
    for (const timer of timers) clearInterval(timer);
    await Promise.all(started);
  }
  return visits;
}
