// The parsers of the route options that select and guard a route. Every value is reduced to a small alphabet or to a
// number here, because the proxies write it into their configuration.

import { parseLabelDuration } from '../../docker/duration.ts';
import { parseSize } from '../../docker/size.ts';
import { bitsOf, formatCidr, parseCidr, parseIp } from '../network/cidr.ts';
import { normalizeHost } from './host-name.ts';
import type { Parsed } from './http-route.ts';

const MAX_HOSTS = 100;
export const MAX_ADDRESS_RANGES = 256;
const MAX_PATH_LENGTH = 256;
const MAX_BODY_BYTES = 2 ** 40;
const MAX_TIMEOUT_MS = 24 * 3_600_000;
const ACME_PATH = '/.well-known/acme-challenge';
const PATH_SEGMENT = /^(?!\.\.?$)[\w.~@:+-]+$/;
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
