// The retry rules of the services.

import { asNumber, asString, jsonFields } from '../../../../shared/json/fields.ts';
import { retryAfterMs } from '../../../../shared/net/retry-after.ts';
import type { HttpService } from './services.ts';

/** The result of one attempt to send a message. */
export type Outcome = Readonly<{
  /**
   * - `sent`: the service accepted the message, for at least one recipient.
   * - `retry`: the failure is temporary.
   * - `rejected`: the service does not accept this message, which must not be repeated.
   * - `refused`: the service does not accept the sink's address or credentials. Its administrator can change that.
   */
  kind: 'sent' | 'retry' | 'rejected' | 'refused';
  /** Empty if all recipients got the message. */
  error: string;
  /** The pause that the service requires before the next request. */
  waitMs?: number;
  /** The mail recipients that the server rejected temporarily, although it accepted others. */
  deferred?: readonly string[];
}>;

export type Response = Readonly<{
  status: number;
  headers: Readonly<Record<string, string | string[] | undefined>>;
  text: string;
}>;

const MAX_WAIT_MS = 86_400_000;

/** Classifies a service's response. The error can contain the server's text, so the caller must redact it. */
export function httpOutcome(service: HttpService, response: Response, nowMs: number): Outcome {
  const { status, text } = response;
  const waitMs = waitMsOf(response, nowMs);
  const json = jsonFields(text);
  if (status >= 200 && status <= 299) {
    const objection = objectionTo(service, text.trim());
    if (objection === undefined) return { kind: 'sent', error: '', waitMs };
    const error = `the server returned status ${status}, but ${objection}`;
    return { kind: 'rejected', error, waitMs };
  }
  // Slack returns a code such as `no_service`. Discord, ntfy and Uptime Kuma return JSON.
  const reason = /^[a-z_]{1,64}$/.test(text)
    ? text
    : asString(json.message) || asString(json.error) || asString(json.msg);
  const error = `the server returned status ${status}${reason && `: ${reason}`}`;
  if (status === 408 || status === 429 || status >= 500) return { kind: 'retry', error, waitMs };
  if (status === 400 || status === 413) return { kind: 'rejected', error, waitMs };
  return { kind: 'refused', error, waitMs };
}

/** Returns why a 2xx response is not a success. A mistyped URL can lead to a web page, which also has the status 200. */
function objectionTo(service: HttpService, text: string): string | undefined {
  if (service === 'heartbeat') {
    // Healthchecks.io reports these two errors with the status 200.
    if (text === 'OK (not found)') return 'has no such check: check the URL';
    if (text === 'OK (rate limited)') return 'ignored the request because of its rate limit';
    const isPage = /^<(!doctype )?html/i.test(text);
    return isPage ? "with a web page: use the monitor's ping URL or push URL" : undefined;
  }
  const isConfirmed = service === 'slack' ? text === 'ok' : asString(jsonFields(text).id) !== '';
  return isConfirmed ? undefined : `not the confirmation of ${service}: check the URL`;
}

/** Classifies a failed SMTP command by its reply code, which is undefined if the connection failed. */
export function smtpFailure(replyCode: number | undefined, command: string): Outcome['kind'] {
  if (replyCode === undefined || replyCode < 500) return 'retry';
  return command === 'DATA' ? 'rejected' : 'refused';
}

function waitMsOf({ status, headers, text }: Response, nowMs: number): number {
  const standard = {
    'retry-after': asString(headers['retry-after']),
    date: asString(headers.date),
  };
  const waitsMs = [
    retryAfterMs(standard, nowMs) ?? 0,
    status === 429 ? 1000 * asNumber(jsonFields(text).retry_after) : 0,
    // Discord announces an exhausted limit before it rejects a request.
    headers['x-ratelimit-remaining'] === '0'
      ? 1000 * Number(headers['x-ratelimit-reset-after'])
      : 0,
  ];
  return Math.min(MAX_WAIT_MS, Math.ceil(Math.max(0, ...waitsMs.filter(Number.isFinite))));
}
