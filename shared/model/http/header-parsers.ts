// The parsers of the route options that set headers.

import { parseLabelDuration } from '../../docker/duration.ts';
import { normalizeHost } from './host-name.ts';
import type { HeaderChange, Parsed } from './http-route.ts';
import { listOf } from './option-parsers.ts';

const MAX_HEADERS = 32;
/** Maximum size of one option's headers. The proxy reserves this space in the buffer of every message. */
const MAX_HEADER_BYTES = 4096;
const MAX_ORIGINS = 100;
const MAX_NAME_LIST_LENGTH = 512;
const DAY_MS = 24 * 3_600_000;
const YEAR_MS = 365 * DAY_MS;
const MAX_HSTS_MS = 10 * YEAR_MS;

/** A token of RFC 9110, which is the syntax of header names and methods. */
const TOKEN = /^[\w!#$%&'*+.^`|~-]{1,128}$/;
/** Matches control characters other than a tab, and surrogates without a pair. */
const NOT_IN_VALUE = /(?!\t)[\p{Cc}\p{Cs}]/u;
const ORIGIN = /^([a-z][a-z0-9+.-]{0,31}):\/\/([^:/]+)(?::([1-9]\d{0,4}))?\/?$/i;
const DEFAULT_PORTS: Readonly<Record<string, string>> = { http: '80', https: '443' };

/** These headers delimit a message or control a connection. A wrong value could mix up the requests of two clients. */
const RESERVED_HEADERS = new Set([
  'connection',
  'content-length',
  'expect',
  'host',
  'http2-settings',
  'keep-alive',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
]);

export function isHeaderName(text: string): boolean {
  return TOKEN.test(text);
}

export function isHeaderValue(text: string): boolean {
  return !NOT_IN_VALUE.test(text);
}

/** Parses lines of the form `Name: value`. */
export function parseHeaderChanges(text: string): HeaderChange[] | string {
  if (text.length > MAX_HEADER_BYTES || new TextEncoder().encode(text).length > MAX_HEADER_BYTES) {
    return `use at most ${MAX_HEADER_BYTES} bytes`;
  }
  const changes: HeaderChange[] = [];
  for (const line of text.split('\n').map((each) => each.trim())) {
    if (line === '') continue;
    const colon = line.indexOf(':');
    const name = line.slice(0, Math.max(colon, 0));
    if (!isHeaderName(name)) {
      return 'use one line for each header, such as "X-Frame-Options: DENY", or "Server:" to remove a header';
    }
    const change = { name: name.toLowerCase(), value: line.slice(colon + 1).trim() };
    if (!isHeaderValue(change.value)) return `remove the control characters from ${name}`;
    if (RESERVED_HEADERS.has(change.name.replaceAll('_', '-'))) {
      return `the proxy manages the header ${name}, so a route cannot change it`;
    }
    if (changes.some((each) => each.name === change.name)) return `list ${name} only once`;
    changes.push(change);
  }
  return changes.length <= MAX_HEADERS ? changes : `use at most ${MAX_HEADERS} headers`;
}

export function parseHsts(text: string): Parsed<'hsts'> {
  const [age = '', ...words] = text.toLowerCase().split(/\s+/);
  if (age === 'false' && words.length === 0) return { hsts: '' };
  const ageMs = age === 'true' ? YEAR_MS : durationMs(age);
  if (
    ageMs === undefined ||
    ageMs > MAX_HSTS_MS ||
    words.some((word) => word !== 'subdomains' && word !== 'preload')
  ) {
    return 'use true, false or a duration up to 3650d, optionally followed by "subdomains" and "preload"';
  }
  const directives = [`max-age=${Math.ceil(ageMs / 1000)}`];
  if (words.includes('subdomains')) directives.push('includeSubDomains');
  if (words.includes('preload')) directives.push('preload');
  return { hsts: directives.join('; ') };
}

export function parseOrigins(text: string): Parsed<'corsOrigins'> {
  if (text === '*') return { corsOrigins: [text] };
  const given = listOf(text);
  if (given.length > MAX_ORIGINS) return `use at most ${MAX_ORIGINS} origins`;
  const origins = given.flatMap((each) => normalizeOrigin(each) ?? []);
  return origins.length > 0 && origins.length === given.length
    ? { corsOrigins: [...new Set(origins)] }
    : 'use origins such as https://app.example.com or https://*.example.com, without a path, separated by commas, or only *';
}

/** Returns an origin as browsers send it, or undefined if it is invalid. The host can be a wildcard. */
export function normalizeOrigin(text: string): string | undefined {
  const [, given = '', name = '', port] = ORIGIN.exec(text) ?? [];
  const scheme = given.toLowerCase();
  const host = /^\d{1,3}(\.\d{1,3}){3}$/.test(name) ? name : normalizeHost(name);
  if (host === undefined || Number(port) > 65_535) return undefined;
  return `${scheme}://${host}${port === undefined || port === DEFAULT_PORTS[scheme] ? '' : `:${port}`}`;
}

/** Parses a list of header names or methods. */
export function parseNames(text: string, example: string): string[] | string {
  if (text.length > MAX_NAME_LIST_LENGTH) return `use at most ${MAX_NAME_LIST_LENGTH} characters`;
  const names = listOf(text);
  return names.length > 0 && names.every((name) => TOKEN.test(name))
    ? [...new Set(names)]
    : `use names such as ${example}, separated by commas`;
}

export function parseCorsMaxAge(text: string): Parsed<'corsMaxAgeMs'> {
  const ageMs = durationMs(text);
  return ageMs !== undefined && ageMs >= 1000 && ageMs <= DAY_MS
    ? { corsMaxAgeMs: Math.round(ageMs) }
    : 'use a duration from 1s to 24h, for example 10m';
}

/** Also accepts days, and a number of seconds as in the headers. */
function durationMs(text: string): number | undefined {
  const [, count, days] = /^(\d{1,10})(d?)$/.exec(text) ?? [];
  return count === undefined ? parseLabelDuration(text) : Number(count) * (days ? DAY_MS : 1000);
}
