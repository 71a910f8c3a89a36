import { settleWithin } from '../../../../shared/async/settle-within.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { type Call, HttpError } from '../../http/http.ts';

/**
 * Returns the `version` parameter that an update requires. Throws HttpError 400 with Docker's message if it is invalid.
 */
export function versionOf(call: Call, kind: string): number {
  const raw = call.query.get('version') ?? '';
  const version = /^\d+$/.test(raw) ? Number(raw) : Number.NaN;
  if (!Number.isSafeInteger(version)) {
    const reason = /^\d+$/.test(raw) ? 'value out of range' : 'invalid syntax';
    throw new HttpError(
      400,
      `invalid ${kind} version '${raw}': strconv.ParseUint: parsing "${raw}": ${reason}`,
    );
  }
  return version;
}

/** Runs `work` with a signal that aborts after `limitMs`, or when `signal` does. */
export async function withDeadline<T>(
  clock: Clock,
  limitMs: number,
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const controller = new AbortController();
  const timeoutError = () => {
    controller.abort(new Error(`no response within ${limitMs / 1000} s`));
    return controller.signal.reason;
  };
  try {
    const working = work(AbortSignal.any([signal, controller.signal]));
    return await settleWithin(clock, limitMs, working, timeoutError, signal);
  } finally {
    // Abort so that a longer-lived `signal` does not retain the listeners of the derived signal.
    controller.abort();
  }
}

/** Returns the parameters `h` and `w` of a resize. Throws HttpError 400. */
export function terminalSize(query: URLSearchParams): { width: number; height: number } {
  const read = (name: string, raw: string | null) => {
    if (/^\d{0,9}$/.test(raw ?? '')) return Number(raw);
    throw new HttpError(400, `invalid resize ${name} "${raw}": invalid syntax`);
  };
  return { height: read('height', query.get('h')), width: read('width', query.get('w')) };
}
