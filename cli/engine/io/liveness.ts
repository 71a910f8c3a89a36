import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type { Connection } from './connection.ts';
import { pingDaemon } from './ping.ts';

const PING_INTERVAL_MS = 5_000;

/**
 * Pings a daemon while a request is open, because a host that loses its power or its network closes no connection.
 * Resolves to true after `maxMisses` failed pings in a row, and to false when `signal` aborts.
 */
export async function untilSilent(
  connection: Connection,
  maxMisses: number,
  clock: Clock,
  signal: AbortSignal,
): Promise<boolean> {
  const hasResponded = () =>
    pingDaemon(connection.route, connection, signal).then(
      () => true,
      () => false,
    );
  for (let misses = 0; misses < maxMisses; ) {
    await sleepOrAbort(clock, PING_INTERVAL_MS, signal);
    if (signal.aborted) return false;
    const isAlive = connection.isCongested?.() || (await hasResponded());
    misses = isAlive ? 0 : misses + 1;
  }
  return !signal.aborted;
}
