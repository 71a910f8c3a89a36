// Formats the state of an HTTP route for the dashboard and for `shoal route ls`.

import type { ProblemJson } from '../docker/api/problems.ts';
import type { RouteHostJson, RouteJson, RouteTrafficJson } from '../docker/api/routes.ts';

const DAY_MS = 86_400_000;
const UNKNOWN = '-';

export function addressText({ Host }: RouteHostJson, { Path }: RouteJson): string {
  return Path === '/' ? Host : `${Host}${Path}`;
}

export function routeUrl(host: string, path: string, httpsPort: number): string {
  return `https://${host}${httpsPort === 443 ? '' : `:${httpsPort}`}${path === '/' ? '' : path}`;
}

/** Returns the problems with the routes of this route's service, and with the certificates of its host names. */
export function problemsOfRoute(
  { ServiceID, Hosts }: RouteJson,
  problems: readonly ProblemJson[],
): ProblemJson[] {
  return problems.filter(({ Kind, Object: { Type, ID } }) =>
    Type === 'certificate'
      ? Hosts.some(({ Host }) => Host === ID)
      : ID === ServiceID && Kind.startsWith('route-'),
  );
}

export function isProxyProblem({ Kind }: ProblemJson): boolean {
  return Kind.startsWith('proxy-');
}

export function isExpired({ Certificate }: RouteHostJson, nowMs: number): boolean {
  return Certificate !== undefined && Date.parse(Certificate.NotAfter) <= nowMs;
}

/** Returns a certificate's source and remaining lifetime, such as `acme, 61 days left`. */
export function certificateText(host: RouteHostJson, nowMs: number): string {
  const { Certificate, CertificatePending, CertificateError } = host;
  const notes = CertificateError ? ['error'] : CertificatePending ? ['ordering'] : [];
  if (Certificate === undefined) return ['none', ...notes].join(', ');
  const days = Math.floor((Date.parse(Certificate.NotAfter) - nowMs) / DAY_MS);
  const left = days < 1 ? 'under a day left' : `${days} ${days === 1 ? 'day' : 'days'} left`;
  return [Certificate.Source, isExpired(host, nowMs) ? 'expired' : left, ...notes].join(', ');
}

/** Returns the fraction of the requests that failed, or 0 without requests. */
function errorRate(traffic: RouteTrafficJson | undefined): number {
  return traffic?.RequestsPerSecond ? traffic.ErrorsPerSecond / traffic.RequestsPerSecond : 0;
}

/** Returns the rate of all requests that have ended, with or without a response. */
function endedRate({ RequestsPerSecond, AbandonedPerSecond = 0 }: RouteTrafficJson): number {
  return RequestsPerSecond + AbandonedPerSecond;
}

/** Returns a rate as a share of all requests that have ended. */
function shareText(traffic: RouteTrafficJson | undefined, perSecond: number | undefined): string {
  const ended = traffic ? endedRate(traffic) : 0;
  return perSecond !== undefined && ended > 0 ? percentText(perSecond / ended) : UNKNOWN;
}

/** Returns the rates, the number of waiting requests and the latency percentiles as text. An unknown value is a dash. */
export function trafficTexts(traffic: RouteTrafficJson | undefined) {
  const latency = (ns: number | undefined) =>
    ns === undefined ? UNKNOWN : `${figure(ns / 1e6)} ms`;
  return {
    requests: traffic === undefined ? UNKNOWN : figure(endedRate(traffic)),
    errors: traffic?.RequestsPerSecond ? percentText(errorRate(traffic)) : UNKNOWN,
    abandoned: shareText(traffic, traffic?.AbandonedPerSecond),
    waiting: String(traffic?.Waiting ?? UNKNOWN),
    rejected: shareText(traffic, traffic?.RejectedPerSecond),
    p50: latency(traffic?.Latency?.P50),
    p95: latency(traffic?.Latency?.P95),
  };
}

export function percentText(fraction: number): string {
  return `${figure(fraction * 100)}%`;
}

/** Rounds to a whole number, but keeps two significant digits of a small value. */
function figure(value: number): string {
  return String(value >= 10 ? Math.round(value) : Number(value.toPrecision(2)));
}
