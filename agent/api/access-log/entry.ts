// Converts the proxy's lines to entries that contain no credentials and only printable ASCII.

import type { AccessEntryJson } from '../../../shared/docker/api/access-log.ts';
import { type RequestLine, VALUE_MARK } from '../../network/proxy/haproxy/access-log.ts';
import { failureOf } from './failure.ts';

export type Names = Readonly<{
  node: string;
  service(serviceId: string): string | undefined;
  /** Returns the task that had the address when the request started. */
  task(serviceId: string, address: string, startMs: number): string | undefined;
}>;

type Optional<T> = { [K in keyof T]: T[K] | (undefined extends T[K] ? undefined : never) };

const OMITTED = '***';
/** A service ID becomes the name of a directory. */
const OWNER = /^([a-z0-9]{1,64})\/([^/]+)/i;
/** A longer or more unusual parameter name could be a token. */
const PARAMETER_NAME = /^[\w.%[\]-]{1,32}$/;
const URL_PARTS = /^([a-z][a-z0-9+.-]*:\/\/)(?:[^/]*@)?([^/@]*)(\/.*)$/i;

/** Returns undefined for a request that an old worker passed to its successor, which also logs it. */
export function entryOf(
  line: RequestLine,
  time: string,
  names: Names,
): AccessEntryJson | undefined {
  if (line.backend.startsWith('relay') && !/^[Ss]C$/.test(line.state)) return undefined;
  const [, serviceId, route] = OWNER.exec(line.owner) ?? [];
  const durationMs = count(line.durationMs);
  const startMs = Number(line.endUs) / 1000 - (durationMs ?? 0);
  const isRequest = line.method !== '';
  const entry: Optional<AccessEntryJson> = {
    Time: time,
    Node: names.node,
    // An internal route has no client behind its peer.
    Client: escaped((line.frontend !== 'internal' && line.client) || line.peer),
    Scheme: escaped(line.scheme || line.frontend),
    Protocol: isRequest ? escaped(`HTTP/${line.version}`) : undefined,
    Method: escaped(line.method),
    Host: escaped(isRequest ? hostOf(line.host) : line.serverName.toLowerCase()),
    Path: escaped(safePath(line.path)),
    Query: escaped(safeQuery(line.query)),
    Status: count(line.status) || undefined,
    Error: escaped(failureOf(line), UNSAFE_IN_TEXT),
    ReceivedBytes: count(line.receivedBytes),
    SentBytes: count(line.sentBytes),
    DurationMs: durationMs,
    ResponseMs: count(line.responseMs),
    Retries: count(line.retries.replace('+', '')) || undefined,
    ServiceID: serviceId,
    Service: serviceId && names.service(serviceId),
    Route: escaped(route ?? ''),
    TaskID: serviceId && names.task(serviceId, line.server, startMs),
    UserAgent: escaped(line.userAgent, UNSAFE_IN_TEXT),
    Referer: escaped(safeUrl(line.referer)),
  };
  return entry as AccessEntryJson;
}

const UNSAFE_IN_WORD = /[^!#-~]/g;
const UNSAFE_IN_TEXT = /[^ !#-~]/g;

/** Percent-encodes quotes, control characters and bytes outside ASCII. Returns undefined for an empty string. */
function escaped(bytes: string, unsafe = UNSAFE_IN_WORD): string | undefined {
  if (bytes === '') return undefined;
  return bytes.search(unsafe) < 0 ? bytes : bytes.replace(unsafe, percentEncoded);
}

function percentEncoded(byte: string): string {
  return `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`;
}

function count(text: string): number | undefined {
  return /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

function hostOf(header: string): string {
  return header.toLowerCase().replace(/\.?(:\d*)?$/, '');
}

/** Removes a fragment and the parameters of segments, such as `;jsessionid=ID`. */
function safePath(path: string): string {
  return path.replace(/#.*/s, '').replace(/;[^/]*/g, `;${OMITTED}`);
}

function safeQuery(query: string): string {
  if (query === '') return '';
  const safe = (parameter: string) => {
    // Without a value, the name could be a token with base64 padding.
    const [name = '', value] = parameter.split('=');
    return value === VALUE_MARK && PARAMETER_NAME.test(name) ? `${name}=${OMITTED}` : OMITTED;
  };
  return query.split('&').map(safe).join('&');
}

/** Keeps the scheme, host and path. A URL without a path is omitted, because it could end inside its user information. */
function safeUrl(url: string): string {
  const [, scheme, host, path] = URL_PARTS.exec(url.replace(/[?#].*/s, '')) ?? [];
  return path === undefined ? '' : `${scheme}${host}${safePath(path)}`;
}
