import type { IncomingMessage } from 'node:http';
import { ConnectionLostError } from '../../engine/io/connection.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { follow, OUTAGE_MS } from './follow.ts';
import { isOutage, repeat } from './repeat.ts';

/** A stream that ends sooner does not show that the outage is over. */
const STABLE_MS = 10_000;

export type EndlessStream = Readonly<{
  /** Completes "waiting for ...". */
  subject: string;
  /** Returns the path to request. `startMs` is the daemon's time at its first response, once there was one. */
  path(startMs: number | undefined): string;
  /** Consumes a response. Throws a ConnectionLostError if the stream breaks. */
  read(response: IncomingMessage): Promise<void>;
}>;

/** Reads a stream that has no end, and requests it again from the next manager whenever it breaks. */
export function followStream(
  engine: Engine,
  { subject, path, read }: EndlessStream,
): Promise<never> {
  const { signal } = engine;
  const operation = { subject, check: 'shoal status', signal, isTransient: isOutage };
  let startMs: number | undefined;
  return follow<never>(operation, async () => {
    const open = () => engine.stream(path(startMs));
    const response = await repeat(open, { ...operation, outageMs: OUTAGE_MS });
    startMs ??= Date.parse(response.headers.date ?? '') || Date.now();
    const stableAtMs = performance.now() + STABLE_MS;
    try {
      await read(response);
      throw new ConnectionLostError(`the daemon at ${engine.url} has closed the stream`);
    } catch (error) {
      if (!isOutage(error) || performance.now() < stableAtMs) throw error;
      return undefined;
    }
  });
}
