// The parsers of the route options that select, guard and redirect requests. Every value is reduced to a small alphabet or to a
// number here, because the proxies write it into their configuration.

import { parseLabelDuration } from '../../docker/duration.ts';
import { parseSize } from '../../docker/size.ts';
import { bitsOf, formatCidr, parseCidr, parseIp } from '../network/cidr.ts';
import { isWildcard, normalizeHost } from './host-name.ts';
import type { HttpRoute, Parsed } from './http-route.ts';

const MAX_HOSTS = 100;
export const MAX_ADDRESS_RANGES = 256;
const MAX_PATH_LENGTH = 256;
const MAX_BODY_BYTES = 2 ** 40;
const MAX_TIMEOUT_MS = 24 * 3_600_000;
const ACME_PATH = '/.well-known/acme-challenge';
const PATH_SEGMENT = /^(?!\.\.?$)[\w.~@:+-]+$/;
const PROBE_PATH = /^\/[\w.~@:+/?=&%-]*$/;
const REDIRECT = /^(https?):\/\/([^\s:/]+)(:[1-9]\d{0,4})?(\/\S*)?( +temporary)?$/i;
const RATE_LIMIT = /^(\d+)\/([\w.]{1,20})(?: +burst +(\d+))?$/;
const MAX_RATE_REQUESTS = 100_000;
const MAX_RATE_PERIOD_MS = 24 * 3_600_000;
const SECRET_NAME = /^[a-zA-Z0-9]([\w.-]{0,253}[a-zA-Z0-9])?$/;

export function parseHosts(text: string): Parsed<'hosts'> {
  const given = listOf(text);
  if (given.length > MAX_HOSTS) return `use at most ${MAX_HOSTS} host names`;
  const hosts = given.flatMap((each) => normalizeHost(each) ?? []);
  return hosts.length > 0 && hosts.length === given.length
    ? { hosts: [...new Set(hosts)] }
    : 'use host names such as shop.example.com or *.example.com, without a scheme, port or path, separated by commas';
}

export const parsePort = (text: string): Parsed<'port'> =>
  /^[1-9]\d{0,4}$/.test(text) && Number(text) <= 65_535
    ? { port: Number(text) }
    : 'use the port that the tasks listen on, from 1 to 65535';

export function parsePath(text: string): Parsed<'path'> {
  if (text === '/') return { path: text };
  const path = text.replace(/\/$/, '');
  const [root, ...segments] = path.split('/');
  if (root !== '' || segments.length === 0 || !segments.every((each) => PATH_SEGMENT.test(each))) {
    return 'use a prefix such as /api, with letters, digits and the characters - . _ ~ @ : +';
  }
  if (path.length > MAX_PATH_LENGTH) return `use at most ${MAX_PATH_LENGTH} characters`;
  return `${path}/`.startsWith(`${ACME_PATH}/`)
    ? `${ACME_PATH} is reserved for certificate challenges`
    : { path };
}

export function parseProbe(text: string): Parsed<'probe'> {
  const word = text.toLowerCase();
  if (word === 'true' || word === 'false') return { probe: word === 'true' ? '' : word };
  return PROBE_PATH.test(text) && text.length <= MAX_PATH_LENGTH
    ? { probe: text }
    : 'use a path such as /health, or false';
}

const MAX_QUEUE_LIMIT = 10_000;

export function parseQueue(text: string): Parsed<'queue'> {
  const queue = text.toLowerCase();
  const isLimit = /^[1-9]\d*$/.test(queue) && Number(queue) <= MAX_QUEUE_LIMIT;
  return isLimit || queue === 'true' || queue === 'false'
    ? { queue }
    : `use true, false, or the number of requests per task from 1 to ${MAX_QUEUE_LIMIT}`;
}

export function parseProtocol(text: string): Parsed<'protocol'> {
  const protocol = text.toLowerCase();
  if (protocol === 'http') return { protocol };
  return protocol === 'h2c' || protocol === 'grpc' ? { protocol: 'h2c' } : 'use http, h2c or grpc';
}

export function parseAllow(text: string): Parsed<'allow'> {
  const given = listOf(text);
  if (given.length > MAX_ADDRESS_RANGES) return `use at most ${MAX_ADDRESS_RANGES} ranges`;
  const ranges = given.flatMap((each) => normalizeRange(each) ?? []);
  return ranges.length > 0 && ranges.length === given.length
    ? { allow: [...new Set(ranges)] }
    : 'use addresses or ranges such as 192.0.2.0/24, separated by commas';
}

export const parseBasicAuth = (text: string): Parsed<'basicAuth'> =>
  SECRET_NAME.test(text)
    ? { basicAuth: { secret: text, hashes: {} } }
    : 'use the name of a secret that contains an htpasswd file';

export function parseMaxBody(text: string): Parsed<'maxBodyBytes'> {
  const bytes = parseSize(text, Math.ceil);
  return bytes !== undefined && bytes <= MAX_BODY_BYTES
    ? { maxBodyBytes: bytes }
    : 'use a size up to 1TB, for example 10MB, or 0 for no limit';
}

export function parseTimeout(text: string): Parsed<'timeoutMs'> {
  const lengthMs = parseLabelDuration(text);
  return lengthMs !== undefined && lengthMs >= 1 && lengthMs <= MAX_TIMEOUT_MS
    ? { timeoutMs: Math.round(lengthMs) }
    : 'use a duration from 1ms to 24h, for example 30s';
}

export const parseCertificate = (text: string): Parsed<'certificateSecret'> =>
  SECRET_NAME.test(text)
    ? { certificateSecret: text }
    : 'use the name of a secret that contains a certificate chain and its key';

export function parseRedirectTo(text: string): Parsed<'redirectTo'> {
  const [, scheme, name = '', port = '', given, temporary] = REDIRECT.exec(text) ?? [];
  const host = normalizeHost(name);
  const parsed = parsePath(given ?? '/');
  if (host === undefined || isWildcard(host) || Number(port.slice(1)) > 65_535) {
    return 'use a URL without a query, such as https://example.com, optionally followed by "temporary"';
  }
  if (typeof parsed === 'string') return parsed;
  const url = `${scheme?.toLowerCase()}://${host}${port}${parsed.path.replace(/\/$/, '')}`;
  return { redirectTo: { url, temporary: temporary !== undefined } };
}

export function parseStripPrefix(text: string): Parsed<'stripPrefix'> {
  const parsed = parsePath(text);
  return typeof parsed === 'string' || parsed.path === '/'
    ? 'use the path of the route or its leading segments, such as /api'
    : { stripPrefix: parsed.path };
}

export function parseRateLimit(text: string): Parsed<'rateLimit'> {
  const [, count, period = '', burst = count] = RATE_LIMIT.exec(text) ?? [];
  const periodMs = parseLabelDuration(/^\d/.test(period) ? period : `1${period}`) ?? 0;
  const rateLimit = {
    requests: Number(count),
    periodMs: Math.round(periodMs),
    burst: Number(burst),
  };
  return isRateLimit(rateLimit)
    ? { rateLimit }
    : `use up to ${MAX_RATE_REQUESTS} requests per period from 1s to 24h, such as 10/s, 100/5m or "600/m burst 20"`;
}

export function isRateLimit({
  requests,
  periodMs,
  burst,
}: NonNullable<HttpRoute['rateLimit']>): boolean {
  const isCount = (count: number) => count >= 1 && count <= MAX_RATE_REQUESTS;
  return isCount(requests) && isCount(burst) && periodMs >= 1000 && periodMs <= MAX_RATE_PERIOD_MS;
}

/** Returns an address or a range in canonical CIDR notation, or undefined if it is invalid. */
export function normalizeRange(text: string): string | undefined {
  const ip = parseIp(text);
  const range = ip ? { ...ip, prefix: bitsOf(ip.family), base: ip.value } : parseCidr(text);
  return range && formatCidr(range);
}

export function listOf(text: string): string[] {
  return text
    .split(',')
    .map((each) => each.trim())
    .filter((each) => each !== '');
}

/** Returns the parser of an option that is true or false. */
export function flagParser<T>(fields: (value: boolean) => T): (text: string) => T | string {
  return (text) => {
    const word = text.toLowerCase();
    return word === 'true' || word === 'false' ? fields(word === 'true') : 'use true or false';
  };
}
