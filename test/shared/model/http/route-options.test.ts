import test from 'ava';
import { isBelow } from '../../../../shared/model/http/option-conflicts.ts';
import { ROUTE_OPTION_NAMES, ROUTE_OPTIONS } from '../../../../shared/model/http/route-options.ts';
import { routeErrors, routePorts, routesOf } from '../../../../shared/model/http/routes.ts';
import fc, { anyCharacter } from '../../../support/properties.ts';

type Options = Readonly<Record<string, string>>;

/** The routes are named r0, r1 and so on. */
const labelsOf = (...routes: Options[]) =>
  Object.fromEntries(
    routes.flatMap((options, index) =>
      Object.entries({ host: 'a.test', ...options }).map(([option, value]) => [
        `shoal.http.r${index}.${option}`,
        value,
      ]),
    ),
  );

test('values are normalized', (t) => {
  for (const [option, text, expected] of [
    [
      'request-headers',
      'X-A:  b: "c" \r\n\nServer:',
      [
        { name: 'x-a', value: 'b: "c"' },
        { name: 'server', value: '' },
      ],
    ],
    ['hsts', 'true', 'max-age=31536000'],
    ['hsts', 'false', ''],
    ['probe', 'False', 'false'],
    ['probe', 'true', ''],
    ['queue', 'True', 'true'],
    ['queue', '8', '8'],
    ['probe', '/health/?deep=1', '/health/?deep=1'],
    ['hsts', '0', 'max-age=0'],
    ['hsts', '63072000 preload subdomains', 'max-age=63072000; includeSubDomains; preload'],
    ['hsts', '1h', 'max-age=3600'],
    [
      'cors-origins',
      'HTTPS://App.test:443/, http://127.0.0.1:3000, capacitor://localhost',
      ['https://app.test', 'http://127.0.0.1:3000', 'capacitor://localhost'],
    ],
    ['cors-max-age', '600', 600_000],
    [
      'redirect-to',
      'https://Bücher.test/',
      { url: 'https://xn--bcher-kva.test', temporary: false },
    ],
    [
      'redirect-to',
      'http://b.test:81/a/ temporary',
      { url: 'http://b.test:81/a', temporary: true },
    ],
    ['strip-prefix', '/api/', '/api'],
    ['rate-limit', '10/s', { requests: 10, periodMs: 1000, burst: 10 }],
    ['rate-limit', '100/1m30s burst 5', { requests: 100, periodMs: 90_000, burst: 5 }],
  ] as const) {
    const { parse, field } = ROUTE_OPTIONS[option];
    t.deepEqual(parse(text), { [field]: expected }, text);
  }
});

test('an invalid value or combination is rejected with advice', (t) => {
  const many = Array.from({ length: 33 }, (_, index) => `X-${index}: 1`).join('\n');
  const cases: [Options, RegExp][] = [
    [{ 'request-headers': 'X-A' }, /one line for each header/],
    [{ 'request-headers': 'X A: 1' }, /one line for each header/],
    [{ 'request-headers': 'X-A: 1\rX-B: 2' }, /control characters/],
    [{ 'request-headers': 'Transfer_Encoding: chunked' }, /the proxy manages/],
    [{ 'response-headers': 'Content-Length:' }, /the proxy manages/],
    [{ 'response-headers': 'X-A: 1\nx-a: 2' }, /only once/],
    [{ 'response-headers': `X-A: ${'é'.repeat(2048)}` }, /at most 4096 bytes/],
    [{ 'response-headers': many }, /at most 32 headers/],
    [{ hsts: '1y' }, /use true, false or a duration/],
    [{ 'cors-origins': 'app.test' }, /use origins/],
    [{ 'cors-origins': 'https://app.test/a' }, /use origins/],
    [{ 'cors-origins': 'https://*.com' }, /use origins/],
    [{ 'cors-origins': '*', 'cors-credentials': 'true' }, /every website/],
    [{ 'cors-methods': 'PUT' }, /cors-methods requires shoal\.http\.r0\.cors-origins/],
    [{ 'redirect-to': 'b.test' }, /use a URL/],
    [{ 'redirect-to': 'https://b.test@c.test' }, /use a URL/],
    [{ 'redirect-to': 'https://b.test/?a' }, /use a prefix/],
    [{ host: 'a.test,www.a.test', 'redirect-to': 'https://a.test' }, /to itself/],
    [{ 'strip-prefix': 'true' }, /such as \/api/],
    [{ path: '/apis', 'strip-prefix': '/api' }, /does not start with it/],
    [{ 'rate-limit': '10' }, /such as 10\/s/],
    [{ 'rate-limit': '0/s' }, /such as 10\/s/],
    [{ 'rate-limit': '1/25h' }, /such as 10\/s/],
    [{ 'rate-limit': '1/s burst 0' }, /such as 10\/s/],
  ];
  for (const [options, message] of cases) t.regex(routeErrors(labelsOf(options)).join(), message);
});

test('the parsers return a value or advice for any text', (t) => {
  const piece = fc.oneof(
    fc.constantFrom(
      'https://',
      'a.test',
      '*.',
      ':',
      '/',
      ',',
      ' ',
      '\n',
      '1',
      's',
      'd',
      'burst',
      'temporary',
      'X-A:',
    ),
    fc.string({ unit: anyCharacter, maxLength: 2 }),
  );
  fc.assert(
    fc.property(fc.constantFrom(...ROUTE_OPTION_NAMES), fc.array(piece), (option, pieces) => {
      const { parse, field } = ROUTE_OPTIONS[option];
      const parsed = parse(pieces.join(''));
      t.true(typeof parsed === 'string' || field in parsed);
      t.notRegex(JSON.stringify(parsed), /:null|\\[nr]/);
    }),
    { numRuns: 3000 },
  );
});

test('strip-prefix is rejected if it leads around the guard of another route', (t) => {
  const guard = { allow: '10.0.0.0/8' };
  const api = { path: '/api', 'strip-prefix': '/api' };
  const admin = { path: '/admin', ...guard };
  t.regex(
    routeErrors(labelsOf(api, admin)).join(),
    /a\.test\/api\/admin on the route r0 reaches the tasks' path \/admin without the allow of the route r1/,
  );
  for (const routes of [
    [api, guard],
    [{}, { ...api, ...guard }],
    [api, { ...admin, path: '/api/admin' }],
    [api, { path: '/login', 'rate-limit': '5/m' }],
    [
      { ...api, host: '*.a.test' },
      { ...admin, host: 'x.a.test' },
    ],
  ]) {
    t.regex(routeErrors(labelsOf(...routes)).join(), /because of strip-prefix/);
  }
  for (const routes of [
    [api, { ...admin, port: '81' }],
    [api, { ...admin, host: 'b.test' }],
    [{ ...api, ...guard }, admin],
    [api, { ...api, ...guard, path: '/api/admin' }],
    [api, admin, { ...api, ...guard, path: '/api/admin' }],
    [{ ...api, path: '/api/public' }, guard],
  ]) {
    t.deepEqual(routeErrors(labelsOf(...routes)), []);
  }
});

test('in accepted routes, an unguarded route reaches a guarded path only as a longer exception', (t) => {
  const segments = (maxLength: number) => fc.array(fc.constantFrom('/a', '/b'), { maxLength });
  const route = fc
    .tuple(segments(2), fc.nat(2), fc.boolean())
    .map(([parts, stripped, isGuarded]): Options => {
      const prefix = parts.slice(0, stripped).join('');
      return {
        path: parts.join('') || '/',
        ...(prefix && { 'strip-prefix': prefix }),
        ...(isGuarded && { allow: '::1' }),
      };
    });
  const taskPath = (path: string, prefix: string) => path.slice(prefix.length) || '/';
  fc.assert(
    fc.property(fc.array(route, { maxLength: 3 }), segments(4), (options, parts) => {
      const routes = routesOf(labelsOf(...options)).toSorted(
        (a, b) => b.path.length - a.path.length,
      );
      const path = `${parts.join('')}/x`;
      const chosen = routes.find((each) => isBelow(path, each.path));
      if (chosen === undefined || chosen.allow.length > 0) return;
      for (const guarded of routes.filter(({ allow }) => allow.length > 0)) {
        const prefix = taskPath(guarded.path, guarded.stripPrefix);
        if (!isBelow(taskPath(path, chosen.stripPrefix), prefix)) continue;
        t.true(taskPath(chosen.path, chosen.stripPrefix).length > prefix.length);
      }
    }),
    { numRuns: 3000 },
  );
});

test('a fixed limit of a queue is a positive integer', (t) => {
  for (const queue of ['0', '-1', '1.5', '1e3', '10001', 'auto']) {
    t.regex(routeErrors(labelsOf({ queue })).join(), /from 1 to 10000/, queue);
  }
});

test('a route that redirects opens no port of the tasks', (t) => {
  const labels = labelsOf(
    { port: '3000' },
    { host: 'www.a.test', 'redirect-to': 'https://a.test' },
  );
  t.deepEqual(routePorts(routesOf(labels)), [3000]);
});
