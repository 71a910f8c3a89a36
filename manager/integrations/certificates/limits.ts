// When to renew and when to retry. The limits stay below those of Let's Encrypt, which allows 300 orders per account in
// 3 hours, 5 certificates per name in 7 days, and 5 failed validations per name in an hour.
import type { OrderAttempt } from '../../../shared/gen/shoal/v1/certificates.ts';
import { isLetsEncrypt } from '../../../shared/model/http/acme.ts';
import type { Random } from '../../../shared/random.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;
const WEEK_MS = 7 * DAY_MS;

export const ACCOUNT_WINDOW_MS = 3 * HOUR_MS;
export const ACCOUNT_ORDERS = 250;
/** Hosts whose last order failed share this part of ACCOUNT_ORDERS, which leaves the rest to the other hosts. */
export const ACCOUNT_RETRIES = 125;
const CERTIFICATES_PER_WEEK = 5;
const FAILURES_PER_HOUR = 4;
/** Number of unsuccessful attempts that are stored per host. It covers ACCOUNT_WINDOW_MS at FAILURES_PER_HOUR. */
const STORED_FAILURES = 16;
const BACKOFF_MINUTES = [2, 8, 30, 60, 180, 360, 720, 1440];
const MIN_RENEWAL_DELAY_MS = 1_000;
const SHORT_LIFETIME_MS = 10 * DAY_MS;

type Validity = Readonly<{ notBeforeMs: number; notAfterMs: number }>;

/**
 * Returns a time shortly before two thirds of the lifetime, or shortly after half of a short lifetime, which leaves more
 * time for retries. A certificate that is backdated by most of its lifetime is used for half of its remaining time
 * instead, so that it is not renewed in a loop.
 */
export function renewalTime(
  { notBeforeMs, notAfterMs }: Validity,
  nowMs: number,
  random: Random,
): number {
  const lifetimeMs = notAfterMs - notBeforeMs;
  const part = lifetimeMs < SHORT_LIFETIME_MS ? 0.55 : 2 / 3;
  const dueMs = notBeforeMs + lifetimeMs * (part - random.next() / 20);
  return Math.round(Math.max(dueMs, (nowMs + notAfterMs) / 2, nowMs + MIN_RENEWAL_DELAY_MS));
}

/** Returns when the alert for a user's certificate starts: 30 days before it expires, or at two thirds of a short lifetime. */
export function expiryAlertTime({ notBeforeMs, notAfterMs }: Validity): number {
  return notAfterMs - Math.min(30 * DAY_MS, Math.round((notAfterMs - notBeforeMs) / 3));
}

/** Returns the delay after `count` consecutive failed orders. It is shorter if the current certificate is short-lived. */
export function orderBackoffMs(
  count: number,
  current: Validity | undefined,
  random: Random,
): number {
  const delayMs = (BACKOFF_MINUTES[count - 1] ?? 1440) * MINUTE_MS;
  const lifetimeMs =
    current === undefined ? delayMs * 20 : current.notAfterMs - current.notBeforeMs;
  return Math.ceil(Math.min(delayMs, lifetimeMs / 20) * (1 + random.next() / 10));
}

/** Returns the limit that forbids another order for a host at `nowMs`, if there is one. */
export function nameLimit(
  attempts: readonly OrderAttempt[],
  directory: string,
  nowMs: number,
): Readonly<{ reason: string; untilMs: number }> | undefined {
  const freeAtMs = (issued: boolean, count: number, windowMs: number) => {
    const same = attempts.filter((one) => one.directory === directory && one.issued === issued);
    const oldest = same.at(-count);
    return oldest === undefined ? 0 : oldest.endedAtMs + windowMs;
  };
  const weeklyMs = freeAtMs(true, CERTIFICATES_PER_WEEK, WEEK_MS);
  if (weeklyMs > nowMs && isLetsEncrypt(directory)) {
    const reason = `rate limit: ${CERTIFICATES_PER_WEEK} certificates were issued for this name within a week`;
    return { reason, untilMs: weeklyMs };
  }
  const hourlyMs = freeAtMs(false, FAILURES_PER_HOUR, HOUR_MS);
  if (hourlyMs <= nowMs) return undefined;
  const reason = `rate limit: ${FAILURES_PER_HOUR} orders for this name failed within an hour`;
  return { reason, untilMs: hourlyMs };
}

/** Ends the attempt that is in progress, and drops the attempts that no limit needs any longer. */
export function endAttempt(
  attempts: readonly OrderAttempt[],
  issued: boolean,
  nowMs: number,
): OrderAttempt[] {
  const recent = attempts
    .map((one) => (one.endedAtMs === 0 ? { ...one, endedAtMs: nowMs, issued } : one))
    .filter(({ endedAtMs }) => endedAtMs > nowMs - WEEK_MS);
  return recent.filter((one, at) => {
    const later = recent
      .slice(at + 1)
      .filter((other) => other.issued === one.issued && other.directory === one.directory);
    return later.length < (one.issued ? CERTIFICATES_PER_WEEK : STORED_FAILURES);
  });
}
