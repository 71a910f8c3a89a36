import { readFileSync } from 'node:fs';
import test from 'ava';
import { BackendPool } from '../../../../../agent/network/proxy/haproxy/backend-pool.ts';
import { DesiredState } from '../../../../../agent/network/proxy/haproxy/desired-state.ts';
import { EFFECTS } from '../../../../../agent/network/proxy/haproxy/effects.ts';
import { field, has } from '../../../../../agent/network/proxy/haproxy/rule-syntax.ts';
import type { TableName } from '../../../../../agent/network/proxy/haproxy/tables.ts';
import {
  EXAMPLE_OPTIONS,
  renderHaproxyExample,
} from '../../../../../docs/generate/haproxy-example.ts';
import type { HttpRoute } from '../../../../../shared/gen/shoal/v1/ingress.ts';
import { silentLog } from '../../../../../shared/log.ts';
import {
  ROUTE_OPTION_NAMES,
  ROUTE_OPTIONS,
  type RouteOption,
} from '../../../../../shared/model/http/route-options.ts';
import { routeOf, serviceOf, updateOf } from './updates.ts';

const EXAMPLE = renderHaproxyExample();

function fieldsOf(option: RouteOption): Partial<HttpRoute> {
  const parsed = ROUTE_OPTIONS[option].parse(EXAMPLE_OPTIONS[option]);
  if (typeof parsed === 'string') throw new Error(parsed);
  return parsed;
}

function tablesOf(fields: Partial<HttpRoute>) {
  const state = new DesiredState(new BackendPool(), () => 'digest', silentLog);
  state.update(updateOf({ a: serviceOf([routeOf('a.test', 80, fields)]) }));
  return state.tables;
}

/** Returns copies of a value, each of which has the suffix on one of its strings. */
function variantsOf(value: unknown, suffix: string): unknown[] {
  if (typeof value === 'string') return [value + suffix];
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([key, each]) =>
    variantsOf(each, suffix).map((variant) =>
      Object.assign(structuredClone(value), { [key]: variant }),
    ),
  );
}

test('the example configuration is current', (t) => {
  const file = new URL('../../../../../agent/network/proxy/haproxy/example.txt', import.meta.url);
  t.is(readFileSync(file, 'utf8'), EXAMPLE, 'run "npm run docs"');
});

test("nothing uses HAProxy's HTTP client, which verifies no certificate", (t) => {
  // The OCSP updates and HAProxy's ACME client would use it too.
  t.deepEqual(EXAMPLE.match(/httpclient.*|ocsp-update|^acme /gm), ['httpclient.ssl.verify none']);
});

test('a route without options takes the direct path', (t) => {
  const tables = tablesOf({});
  t.deepEqual(
    [tables.of('direct-http').get('a.test'), tables.of('direct-https').get('a.test')],
    ['b0', 'b0'],
  );
});

for (const option of ROUTE_OPTION_NAMES) {
  const effect = EFFECTS[option];
  if (effect.kind !== 'rules') continue;

  test(`a rule reads ${option}, and a route with it leaves the direct path`, (t) => {
    t.true(EXAMPLE.includes(has(option)) || EXAMPLE.includes(field(option)));
    const tables = tablesOf({ path: option === 'strip-prefix' ? '/v1' : '/', ...fieldsOf(option) });
    const [value = ''] = tables.of('routes').values();
    t.deepEqual(value.split('|').slice(0, 2), ['-', effect.isHttpOnly ? 'b0' : '-']);
  });
}

test('no string in a route can add a line, a command, an argument or a field', (t) => {
  const all: Partial<HttpRoute> = Object.assign({}, ...ROUTE_OPTION_NAMES.map(fieldsOf));
  const widthsOf = (fields: Partial<HttpRoute>) =>
    new Map<TableName, number>(
      Array.from(tablesOf(fields).entries(), ([table, key, value]) => {
        if (table !== 'servers') t.regex(`${key} ${value}`, /^[\w.:/*-]+ [\w.:/*,+=|-]+$/);
        return [table, value.split('|').length];
      }),
    );
  const width = widthsOf(all).get('routes');
  t.not(width, undefined);
  for (const suffix of [
    '\nx',
    '\rx',
    '\0x',
    ' x',
    ';x',
    '|x',
    '\\',
    '"',
    "'",
    '#',
    '%[src]',
    ' <<',
  ]) {
    for (const variant of variantsOf(all, suffix)) {
      t.is(widthsOf(Object.assign({}, variant)).get('routes') ?? width, width);
    }
  }
});
