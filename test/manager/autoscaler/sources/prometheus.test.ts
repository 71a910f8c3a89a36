// The responses follow the documentation of the Prometheus HTTP API (querying/api, instant queries).
import test from 'ava';
import { queryPath, valueOfResponse } from '../../../../manager/autoscaler/sources/prometheus.ts';

const vector = (...values: string[]) => ({
  status: 'success',
  data: {
    resultType: 'vector',
    result: values.map((value) => ({ metric: { job: 'web' }, value: [1_700_000_000.1, value] })),
  },
});

const VALUES: readonly [string, unknown, number][] = [
  ['a one-element vector', vector('12.5'), 12.5],
  ['an exponent', vector('1.5e+06'), 1_500_000],
  ['an empty vector', vector(), 0],
  ['a scalar', { status: 'success', data: { resultType: 'scalar', result: [1, '3'] } }, 3],
  ['a result with a warning', { ...vector('4'), warnings: ['slow'] }, 4],
];
for (const [title, answer, value] of VALUES) {
  test(`the value of ${title} is ${value}`, (t) => {
    t.is(valueOfResponse(answer), value);
  });
}

const REFUSED: readonly [string, unknown, RegExp][] = [
  ['two series', vector('1', '2'), /returned 2 series.*sum/],
  ['a non-numeric value', vector('NaN'), /returned NaN/],
  ['infinity', vector('+Inf'), /returned \+Inf/],
  [
    'a matrix',
    { status: 'success', data: { resultType: 'matrix', result: [] } },
    /returned a matrix: expected a single value/,
  ],
  [
    'a string',
    { status: 'success', data: { resultType: 'string', result: [1, '5'] } },
    /returned a string/,
  ],
  [
    'a rejected query',
    { status: 'error', errorType: 'bad_data', error: 'parse error: unexpected end' },
    /the query failed: parse error: unexpected end/,
  ],
  ['an unrelated page', { hello: 1 }, /not a valid Prometheus response/],
  ['an array', [], /not a valid Prometheus response/],
  ['null', null, /not a valid Prometheus response/],
  ['an empty value', vector(''), /not a valid Prometheus response/],
  [
    'an element without a value',
    { status: 'success', data: { resultType: 'vector', result: [{}] } },
    /not a valid Prometheus response/,
  ],
];
for (const [title, answer, message] of REFUSED) {
  test(`a response with ${title} has no value and reports why`, (t) => {
    t.throws(() => valueOfResponse(answer), { code: 'failed-precondition', message });
  });
}

test('the query path is appended to the base path of the server and escaped', (t) => {
  const query = 'sum(rate(a{b="c d"}[1m]))&x';
  for (const [base, prefix] of [
    ['/', ''],
    ['', ''],
    ['/prom/', '/prom'],
  ] as const) {
    const url = new URL(queryPath(base, query, 2_000), 'http://x');
    t.is(url.pathname, `${prefix}/api/v1/query`);
    t.is(url.searchParams.get('query'), query);
    t.is(url.searchParams.get('timeout'), '2000ms');
  }
});
