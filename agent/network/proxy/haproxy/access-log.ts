// The directives that make HAProxy print one line per request, and the parser of those lines.

import type { Layout } from './layout.ts';
import { found } from './rule-syntax.ts';
import type { Frontend } from './rules.ts';

/** The key in the map `settings` that is present while the access log is on. Only a reload adds or removes the directives. */
export const ACCESS_LOG_KEY = 'access-log';

/** A write to a pipe is atomic up to this size, so the lines of several workers never mix. */
const MAX_LINE_BYTES = 4096;
const MARKER = 'request1';
/** Replaces each value in a line's query that is not empty. */
export const VALUE_MARK = 'v';

/** The text that a client sends, with its limits in bytes. In base64, all of it fits into one line. */
const CLIENT_TEXT = {
  method: 'method,bytes(0,32)',
  // User information precedes the last at sign.
  host: 'req.fhdr(host),field(-1,@),bytes(0,260)',
  path: 'path,bytes(0,1400)',
  // The values never leave HAProxy. Equals signs at the end of a parameter stay, because they can be a token's padding.
  query: `query,bytes(0,400),regsub(=[^&=][^&]*,=${VALUE_MARK},g)`,
  userAgent: 'req.fhdr(user-agent),bytes(0,256)',
  referer: 'req.fhdr(referer),field(1,?),bytes(0,256)',
  version: 'req.ver',
} as const;

/** The fields of a line. HAProxy prints a dash for a missing value. */
const FIELDS = {
  worker: '%[var(proc.worker)]',
  frontend: '%f',
  sequence: '%lc',
  endUs: '%[date(0,us)]',
  owner: '%[var(txn.owner)]',
  backend: '%b',
  server: '%si',
  peer: '%ci',
  client: '%[var(txn.client)]',
  scheme: '%[var(txn.scheme)]',
  status: '%ST',
  state: '%ts',
  durationMs: '%Ta',
  responseMs: '%Tr',
  retries: '%rc',
  receivedBytes: '%U',
  sentBytes: '%B',
  authError: '%[var(txn.auth_error)]',
  connectionError: '%[fc_err_str,base64]',
  serverName: '%[ssl_fc_sni,bytes(0,100),base64]',
  text: '%[var(txn.logged)]',
  // The beginning of one line and the end of another, which meet where lines were lost, have different times.
  repeatedEndUs: '%[date(0,us)]',
} as const;

type Fields = Readonly<Record<Exclude<keyof typeof FIELDS, 'text'>, string>>;
type ClientText = Readonly<Record<keyof typeof CLIENT_TEXT, string>>;

/** A line of HAProxy. A missing value is empty, and the client's text has one character per byte. */
export type RequestLine = Fields & ClientText;

/** The start time identifies a worker, whose process ID can repeat after a restart. */
export const ACCESS_LOG_GLOBALS = ['set-var proc.worker date(0,us)'];

/** Returns a frontend's directives. They precede its rules, which can change the request. */
export function accessLogRules(frontend: Frontend, layout: Layout): string[] {
  const format = `"${MARKER} ${Object.values(FIELDS).join(' ')}"`;
  const text = Object.values(CLIENT_TEXT).map((sample) => `%[${sample},base64]`);
  return [
    `log stdout len ${MAX_LINE_BYTES} format raw daemon`,
    `log-format ${format}`,
    `error-log-format ${format}`,
    'option dontlognull',
    `http-request set-var-fmt(txn.logged) '${text.join(',')}'`,
    ...(frontend === 'relay'
      ? ['http-request set-var(txn.scheme) req.hdr(x-forwarded-proto)']
      : []),
    `http-after-response ${recordOwner('var(txn.backend)', layout)}`,
  ];
}

export function accessLogBackendRules(layout: Layout): string[] {
  return [`http-request ${recordOwner('be_name', layout)}`];
}

/** The owner is recorded early, because a backend can belong to another route when a long request ends. */
function recordOwner(backend: string, layout: Layout): string {
  return `set-var(txn.owner) ${backend},map(${layout.map('owners')}) unless ${found('var(txn.owner)')}`;
}

const FIELD_NAMES = Object.keys(FIELDS);
const TEXT_NAMES = Object.keys(CLIENT_TEXT);
/** Copies of one object share a layout, which makes parsing several times faster than adding the properties one by one. */
const EMPTY_LINE = Object.fromEntries([...FIELD_NAMES, ...TEXT_NAMES].map((name) => [name, '']));

/** Returns undefined for other output of HAProxy, and for a damaged line. */
export function parseRequestLine(text: string): RequestLine | undefined {
  const values = text.split(' ');
  if (values.shift() !== MARKER || values.length !== FIELD_NAMES.length) return undefined;
  const line = { ...EMPTY_LINE };
  FIELD_NAMES.forEach((name, index) => {
    const value = values[index] ?? '-';
    if (value !== '-') line[name] = value;
  });
  const { sequence = '', endUs = '', repeatedEndUs } = line;
  if (!/^\d{1,10}$/.test(sequence) || !/^\d{16}$/.test(endUs) || repeatedEndUs !== endUs)
    return undefined;
  const encoded = (line.text ?? '').split(',');
  try {
    TEXT_NAMES.forEach((name, index) => {
      line[name] = decoded(encoded[index]);
    });
    line.connectionError = decoded(line.connectionError);
    line.serverName = decoded(line.serverName);
  } catch {
    return undefined;
  }
  return line as RequestLine;
}

function decoded(base64 = ''): string {
  return base64 === '' ? '' : atob(base64);
}
