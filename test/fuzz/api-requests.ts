import { fuzzedArchive } from './api-archives.ts';
import { IMAGE, SAMPLES, type Sample, TARGET } from './api-samples.ts';
import type { Dice } from './dice.ts';
import { mutateJson, mutateText, Pinned } from './mutate.ts';

/** IDs and the object version that replace `$node`, `$task`, `$exec`, `$secret` and `$version` in a request. */
export type Variables = Readonly<Record<string, string>>;

export type FuzzedRequest = Readonly<{
  bytes: Buffer;
  /** The start of the request and the kind of client, for reports. */
  summary: string;
  /** When the client disconnects: after the whole response, after its first bytes, or without reading. */
  disconnect: 'at-end' | 'after-head' | 'at-once' | 'half-close';
  /** Sent if the server switches protocols. */
  afterUpgrade: Uint8Array;
}>;

/** Node limits the request line and headers to 16 KiB. */
const MAX_URL_TEXT = 4_000;
const UPGRADES = [
  'Upgrade: tcp',
  'Upgrade: h2c',
  'Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==',
];
const HTTP2_PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';

/** Returns a mutated request for a route such as `GET /services/{id}`. */
export function fuzzedRequest(dice: Dice, route: string, variables: Variables): FuzzedRequest {
  const [method = '', pattern = ''] = route.split(' ');
  const generic: Sample =
    method === 'POST'
      ? { query: { force: new Pinned('0') } }
      : { query: { force: '1', stale: '0' } };
  const sample = dice.pick(SAMPLES[route.replace('/nodes/{node}', '')] ?? [generic]);
  const hasBody = sample.body !== undefined || sample.archive !== undefined;
  const part = dice.pick([
    'path',
    'header',
    'query',
    'query',
    ...Array(hasBody ? 12 : 0).fill('body'),
  ]);
  const fill = (text: string) =>
    text.replace(/\$([a-z]+)\b/g, (all, name) => variables[name] ?? all);

  const path = pattern.replace(/\{(\w+)\*?\}/g, (_, name: string) => {
    const value = fill(parameter(pattern, name));
    return encode(part === 'path' ? mutateText(dice, value, MAX_URL_TEXT) : value);
  });
  const query = queryOf(dice, sample.query ?? {}, part === 'query', fill);
  const version = dice.pick(['', '/v1.51', '/v1.51', '/v1.41', '/v1.24']);
  const body = sample.archive
    ? fuzzedArchive(dice, sample.archive)
    : Buffer.from(fill(jsonOf(dice, sample.body, part === 'body')));

  const isUpgrade = dice.chance(sample.waits || /grpc|session/.test(route) ? 0.5 : 0.04);
  const isChunked = !isUpgrade && body.length > 0 && dice.chance(0.3);
  const head = [
    `${method} ${version}${path}?${query} HTTP/1.1`,
    'Host: docker',
    isUpgrade ? `Connection: Upgrade\r\n${dice.pick(UPGRADES)}` : 'Connection: close',
    `Content-Type: application/${sample.archive ? 'x-tar' : 'json'}`,
    isChunked ? 'Transfer-Encoding: chunked' : `Content-Length: ${body.length}`,
    ...(part === 'header' ? [registryHeader(dice)] : []),
    '\r\n',
  ].join('\r\n');
  const framed = isChunked ? [`${body.length.toString(16)}\r\n`, body, '\r\n0\r\n\r\n'] : [body];
  const whole = Buffer.concat([head, ...framed].map((each) => Buffer.from(each)));

  const isCut = dice.chance(0.2);
  const length = isCut && dice.chance(0.5) ? dice.below(whole.length) : whole.length;
  const usual = sample.waits ? 'after-head' : 'at-end';
  const disconnect = isCut
    ? dice.pick([
        'at-once',
        'half-close',
        length < whole.length ? 'at-once' : 'after-head',
      ] as const)
    : usual;
  const shown = sample.archive ? `archive of ${body.length} bytes` : String(body);
  return {
    bytes: whole.subarray(0, length),
    summary:
      `${head.split(' HTTP/')[0]} ${shown} (${length}/${whole.length} bytes, ${disconnect})`.replace(
        /(.{1,3}?)\1{30,}/g,
        '$1$1$1...',
      ),
    disconnect,
    afterUpgrade: Buffer.concat([
      Buffer.from(dice.pick(['', HTTP2_PREFACE])),
      dice.bytes(dice.below(64)),
    ]),
  };
}

function parameter(pattern: string, name: string): string {
  if (name === 'port') return '80';
  if (/^\/(images|distribution)\//.test(pattern)) return IMAGE;
  const kind = /^\/(node|task|exec)s?\//.exec(pattern)?.[1];
  return kind !== undefined && name !== 'name' ? `$${kind}` : TARGET;
}

function queryOf(
  dice: Dice,
  query: NonNullable<Sample['query']>,
  mutates: boolean,
  fill: (text: string) => string,
): string {
  const entries = Object.entries(query);
  const changed = mutates ? dice.below(entries.length) : -1;
  const pairs = entries.map(([name, given], i) => {
    if (given instanceof Pinned) return `${name}=${encode(String(given.value))}`;
    const value = i === changed ? mutateJson(dice, given, MAX_URL_TEXT) : given;
    return `${name}=${encode(fill(typeof value === 'string' ? value : (JSON.stringify(value) ?? '')))}`;
  });
  return pairs.join('&');
}

function jsonOf(dice: Dice, body: unknown, mutates: boolean): string {
  const text = JSON.stringify(mutates ? mutateJson(dice, body) : body) ?? '';
  if (!mutates || dice.chance(0.92)) return text;
  const deep = (open: string, close: string) => `${open.repeat(100_000)}1${close.repeat(100_000)}`;
  // The last variant nests one field's value deeply and moves the original value to an unknown field.
  const fields = [...text.matchAll(/"\w+":(?=[{[])/g)];
  const field = dice.pick(fields);
  const at = field === undefined ? 0 : field.index + field[0].length;
  return dice.pick([
    text.slice(0, dice.below(text.length)),
    deep('[', ']'),
    `${text.slice(0, at)}${deep('{"a":', '}')},"Unknown":${text.slice(at)}`,
  ]);
}

function registryHeader(dice: Dice): string {
  const login = { username: 'ann', password: 'word', auth: 'YTpi', identitytoken: '' };
  const [name, value] = dice.pick([
    ['X-Registry-Auth', login],
    ['X-Registry-Config', { '127.0.0.1:9': login }],
  ] as const);
  const json = JSON.stringify(mutateJson(dice, value, MAX_URL_TEXT)) ?? '';
  return `${name}: ${Buffer.from(json).toString('base64url')}`;
}

const encode = (text: string) => encodeURIComponent(Buffer.from(text).toString());
