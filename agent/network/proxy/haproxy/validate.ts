// The managers validate every value. These checks repeat that where a value enters the configuration or a command, so
// that neither a bug nor another version can inject a directive.

import type { HostCertificate, HttpRoute } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import {
  isHeaderValue,
  normalizeOrigin,
  parseHeaderChanges,
} from '../../../../shared/model/http/header-parsers.ts';
import { isBelow } from '../../../../shared/model/http/option-conflicts.ts';
import { isRateLimit, parseRedirectTo } from '../../../../shared/model/http/option-parsers.ts';
import { ROUTE_OPTIONS } from '../../../../shared/model/http/route-options.ts';
import { ROUTE_NAME } from '../../../../shared/model/http/routes.ts';
import { isUsableForwardAuth } from './forward-auth-rules.ts';

const HOST = /^(\*\.)?[a-z0-9][a-z0-9.-]{0,252}$/;
const TOKEN = /^[\w-]{1,256}$/;
const KEY_AUTHORIZATION = /^[\w.-]{1,512}$/;
const MAX_TEXT_LENGTH = 1024;
const MAX_TIMEOUT_MS = 2 ** 31 - 1;
/** HAProxy verifies a password on its event loop, and its watchdog aborts the process if that takes seconds. */
const AFFORDABLE_HASH =
  /^\$(2[aby]\$(0[4-9]|1[0-2])|[56](\$rounds=\d{4,6})?\$[\w./]{1,16}|1\$[\w./]{1,8}|y\$j9T\$[\w./]{1,86})\$[\w./]{22,86}$/;
const PEM_BLOCK = /-----BEGIN ([A-Z ]{1,30})-----([A-Za-z0-9+/=\s]+)-----END \1-----/g;
/** A command and its payload must fit into one of HAProxy's 16 KiB buffers. */
const MAX_PEM_LENGTH = 15_000;

export function isHost(text: string): boolean {
  return HOST.test(text);
}

export function isPort(port: number): boolean {
  return isBetween(port, 1, 65_535);
}

export function isChallenge(token: string, keyAuthorization: string): boolean {
  return TOKEN.test(token) && KEY_AUTHORIZATION.test(keyAuthorization);
}

export function isUsableLogin(user: string, hash: string): boolean {
  return user.length > 0 && user.length <= 255 && AFFORDABLE_HASH.test(hash);
}

export function isUsableRoute(serviceId: string, route: HttpRoute): boolean {
  const parsed = ROUTE_OPTIONS.path.parse(route.path);
  return (
    TOKEN.test(serviceId) &&
    ROUTE_NAME.test(route.name) &&
    route.hosts.every(isHost) &&
    typeof parsed !== 'string' &&
    parsed.path === route.path &&
    isPort(route.port) &&
    isUsableForwardAuth(route) &&
    TOKEN.test(route.protocol) &&
    isBetween(route.timeoutMs, 1, MAX_TIMEOUT_MS) &&
    isBetween(route.maxBodyBytes, 0, Number.MAX_SAFE_INTEGER) &&
    (route.queue === '' ||
      sameValue(ROUTE_OPTIONS.queue.parse(route.queue), { queue: route.queue })) &&
    hasUsableHeaders(route) &&
    hasUsableTarget(route) &&
    (route.rateLimit === undefined || isRateLimit(route.rateLimit))
  );
}

function hasUsableHeaders(route: HttpRoute): boolean {
  const { corsOrigins, corsMethods, corsHeaders, corsExposeHeaders } = route;
  const texts = [route.hsts, ...[corsMethods, corsHeaders, corsExposeHeaders].map(String)];
  return (
    [route.requestHeaders, route.responseHeaders].every((changes) => {
      const lines = changes.map(({ name, value }) => `${name}:${value}`).join('\n');
      return sameValue(parseHeaderChanges(lines), changes);
    }) &&
    texts.every((text) => text.length <= MAX_TEXT_LENGTH && isHeaderValue(text)) &&
    corsOrigins.every((origin) => origin === '*' || normalizeOrigin(origin) === origin)
  );
}

function hasUsableTarget({ path, stripPrefix, redirectTo }: HttpRoute): boolean {
  return (
    isBelow(path, stripPrefix) &&
    (redirectTo === undefined ||
      sameValue(parseRedirectTo(redirectTo.url), {
        redirectTo: { ...redirectTo, temporary: false },
      }))
  );
}

/** Returns the key and the chain as one PEM file without any other text, or undefined if they are malformed. */
export function pemBundleOf({ keyPem, chainPem }: HostCertificate): string | undefined {
  if (keyPem.length + chainPem.length > 10 * MAX_PEM_LENGTH) return undefined;
  const [key] = blocksOf(keyPem, /^(RSA |EC )?PRIVATE KEY$/);
  const chain = blocksOf(chainPem, /^CERTIFICATE$/);
  if (key === undefined || chain.length === 0) return undefined;
  const bundle = [key, ...chain].join('');
  return bundle.length <= MAX_PEM_LENGTH ? bundle : undefined;
}

function blocksOf(text: string, kind: RegExp): string[] {
  return [...text.matchAll(PEM_BLOCK)].flatMap(([, label = '', body = '']) => {
    const lines = body.replace(/\s/g, '').match(/.{1,64}/g);
    return lines && kind.test(label)
      ? [`-----BEGIN ${label}-----\n${lines.join('\n')}\n-----END ${label}-----\n`]
      : [];
  });
}

function isBetween(value: number, min: number, max: number): boolean {
  return Number.isInteger(value) && value >= min && value <= max;
}
