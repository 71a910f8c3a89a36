// The options of an HTTP route, and the parsers of their label values. Every value is reduced to a small alphabet or to a
// number here, because the proxies write it into their configuration.

import { parseLabelDuration } from '../../docker/duration.ts';
import { parseSize } from '../../docker/size.ts';
import { bitsOf, formatCidr, parseCidr, parseIp } from '../network/cidr.ts';
import { normalizeHost } from './host-name.ts';

const MAX_HOSTS = 100;
export const MAX_ADDRESS_RANGES = 256;
const MAX_PATH_LENGTH = 256;
const MAX_BODY_BYTES = 2 ** 40;
const MAX_TIMEOUT_MS = 24 * 3_600_000;
const ACME_PATH = '/.well-known/acme-challenge';
const PATH_SEGMENT = /^(?!\.\.?$)[\w.~@:+-]+$/;
const SECRET_NAME = /^[a-zA-Z0-9]([\w.-]{0,253}[a-zA-Z0-9])?$/;

/**
 * The fields of `HttpRoute` in `ingress.proto`. The dashboard loads this file, and cannot import generated code.
 * `service-routes.ts` makes the type checker compare the two types.
 */
export type HttpRoute = {
  name: string;
  hosts: string[];
  path: string;
  port: number;
  protocol: string;
  redirect: boolean;
  sticky: boolean;
  allow: string[];
  basicAuth?: { secret: string; hashes: Record<string, string> } | undefined;
  maxBodyBytes: number;
  timeoutMs: number;
  certificateSecret: string;
};

/** The fields that an option sets, or the advice for an invalid value. */
type Parsed = Partial<HttpRoute> | string;

export const ROUTE_OPTIONS = {
  host(text: string): Parsed {
    const given = listOf(text);
    if (given.length > MAX_HOSTS) return `use at most ${MAX_HOSTS} host names`;
    const hosts = given.flatMap((each) => normalizeHost(each) ?? []);
    return hosts.length > 0 && hosts.length === given.length
      ? { hosts: [...new Set(hosts)] }
      : 'use host names such as shop.example.com or *.example.com, without a scheme, port or path, separated by commas';
  },
  port: (text: string): Parsed =>
    /^[1-9]\d{0,4}$/.test(text) && Number(text) <= 65_535
      ? { port: Number(text) }
      : 'use the port that the tasks listen on, from 1 to 65535',
  path(text: string): Parsed {
    if (text === '/') return { path: text };
    const path = text.replace(/\/$/, '');
    const [root, ...segments] = path.split('/');
    if (
      root !== '' ||
      segments.length === 0 ||
      !segments.every((each) => PATH_SEGMENT.test(each))
    ) {
      return 'use a prefix such as /api, with letters, digits and the characters - . _ ~ @ : +';
    }
    if (path.length > MAX_PATH_LENGTH) return `use at most ${MAX_PATH_LENGTH} characters`;
    return `${path}/`.startsWith(`${ACME_PATH}/`)
      ? `${ACME_PATH} is reserved for certificate challenges`
      : { path };
  },
  protocol(text: string): Parsed {
    const protocol = text.toLowerCase();
    if (protocol === 'http') return { protocol };
    return protocol === 'h2c' || protocol === 'grpc'
      ? { protocol: 'h2c' }
      : 'use http, h2c or grpc';
  },
  redirect: (text: string): Parsed => flag(text, (redirect) => ({ redirect })),
  sticky: (text: string): Parsed => flag(text, (sticky) => ({ sticky })),
  allow(text: string): Parsed {
    const given = listOf(text);
    if (given.length > MAX_ADDRESS_RANGES) return `use at most ${MAX_ADDRESS_RANGES} ranges`;
    const ranges = given.flatMap((each) => normalizeRange(each) ?? []);
    return ranges.length > 0 && ranges.length === given.length
      ? { allow: [...new Set(ranges)] }
      : 'use addresses or ranges such as 192.0.2.0/24, separated by commas';
  },
  'basic-auth': (text: string): Parsed =>
    SECRET_NAME.test(text)
      ? { basicAuth: { secret: text, hashes: {} } }
      : 'use the name of a secret that contains an htpasswd file',
  'max-body'(text: string): Parsed {
    const bytes = parseSize(text, Math.ceil);
    return bytes !== undefined && bytes <= MAX_BODY_BYTES
      ? { maxBodyBytes: bytes }
      : 'use a size up to 1TB, for example 10MB, or 0 for no limit';
  },
  timeout(text: string): Parsed {
    const lengthMs = parseLabelDuration(text);
    return lengthMs !== undefined && lengthMs >= 1 && lengthMs <= MAX_TIMEOUT_MS
      ? { timeoutMs: Math.round(lengthMs) }
      : 'use a duration from 1ms to 24h, for example 30s';
  },
  certificate: (text: string): Parsed =>
    SECRET_NAME.test(text)
      ? { certificateSecret: text }
      : 'use the name of a secret that contains a certificate chain and its key',
} as const;

export type RouteOption = keyof typeof ROUTE_OPTIONS;

export function isRouteOption(key: string): key is RouteOption {
  return Object.hasOwn(ROUTE_OPTIONS, key);
}

/** Returns an address or a range in canonical CIDR notation, or undefined if it is invalid. */
export function normalizeRange(text: string): string | undefined {
  const ip = parseIp(text);
  const range = ip ? { ...ip, prefix: bitsOf(ip.family), base: ip.value } : parseCidr(text);
  return range && formatCidr(range);
}

function listOf(text: string): string[] {
  return text
    .split(',')
    .map((each) => each.trim())
    .filter((each) => each !== '');
}

function flag(text: string, fields: (value: boolean) => Parsed): Parsed {
  const word = text.toLowerCase();
  return word === 'true' || word === 'false' ? fields(word === 'true') : 'use true or false';
}
