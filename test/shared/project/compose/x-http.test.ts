import test from 'ava';
import { routesOf } from '../../../../shared/model/http/routes.ts';
import { writeStack } from '../../../../shared/project/compose/write-stack.ts';
import { stepsBetween } from '../../../../shared/project/steps/steps.ts';
import { loadFiles, stackOf } from '../../../support/compose.ts';

const file = (http: string, rest = '') =>
  `services:\n  web:\n    image: shop:1\n    x-http: ${http}\n${rest}`;
const routesIn = (text: string) => routesOf(stackOf(text).services[0]?.Labels ?? {});

test('x-http and x-autoscale become labels', (t) => {
  const text = file(
    '{host: shop.example.com, port: 8080}',
    '    x-autoscale: {min: 0, max: 20, latency: 200ms}',
  );
  t.like(stackOf(text).services[0]?.Labels, {
    'shoal.http.host': 'shop.example.com',
    'shoal.http.port': '8080',
    'autoscale.latency': '200ms',
  });
  t.like(routesIn(file('shop.example.com')), [{ hosts: ['shop.example.com'], port: 80 }]);
});

test('a list has several routes, whose secrets get their names in the cluster', (t) => {
  const text = file(
    `
      - {host: [a.example.com, "*.example.org"], sticky: yes, timeout: 90, max_body: 1MB}
      - {name: admin, host: a.example.com, path: /admin, basic_auth: users, allow: [10.0.0.0/8, "::1"]}
      - {host: rpc.example.com, protocol: grpc, redirect: false, certificate: tls}`,
    'secrets: {users: {file: ./users}, tls: {external: true}}',
  );
  t.like(routesIn(text), [
    { name: '3', protocol: 'h2c', redirect: false, certificateSecret: 'tls' },
    { name: 'admin', basicAuth: { secret: 'shop_users' }, allow: ['10.0.0.0/8', '::1/128'] },
    { name: 'default', sticky: true, timeoutMs: 90_000, maxBodyBytes: 2 ** 20 },
  ]);
  const stack = stackOf(text);
  t.like(stack.files, [{ name: 'shop_users' }]);
  const exported = stackOf(writeStack(stack.services, 'shop', (id) => id));
  t.deepEqual(exported.services[0]?.Labels, stack.services[0]?.Labels);
});

test('headers are a mapping, and their text survives an export', (t) => {
  const stack = stackOf(
    file(`
      host: a.test
      response_headers:
        Content-Security-Policy: >
          default-src 'self';
          report-uri "/a%20b,$$c"
        Server: null
        X-Count: 1`),
  );
  t.deepEqual(routesOf(stack.services[0]?.Labels ?? {})[0]?.responseHeaders, [
    { name: 'content-security-policy', value: `default-src 'self'; report-uri "/a%20b,$c"` },
    { name: 'server', value: '' },
    { name: 'x-count', value: '1' },
  ]);
  const exported = stackOf(writeStack(stack.services, 'shop', (id) => id));
  t.deepEqual(exported.services[0]?.Labels, stack.services[0]?.Labels);
});

test('a mistake in x-http is reported with its place', (t) => {
  for (const [http, message] of [
    ['{host: a.test, prot: 1}', /x-http\.prot: is unknown: did you mean "port"\?/],
    ['{port: 80}', /x-http: expected a host name/],
    ['{host: a.test, basic_auth: users}', /x-http\.basic_auth: .*"users" is not declared/],
    ['{host: a.test, allow: }', /x-http\.allow: expected a string/],
    ['{host: a.test, request_headers: {A: "1\\nB: 2"}}', /request_headers\.A: has a line break/],
    ['{host: a.test, request_headers: {"A: 1\\nB": 2}}', /expected a header name/],
    ['{host: a.test, max_body: 1, max-body: 2}', /is specified more than once/],
    ['[{name: a, host: a.test}, {name: a, host: b.test}]', /x-http\[1\]: another route/],
    ['{name: A.b, host: a.test}', /x-http\.name: expected up to 32/],
    ['8080', /x-http: expected a mapping/],
  ] as const) {
    t.throws(() => stackOf(file(http)), { message }, http);
  }
});

test('a service that gives up a route is updated before the service that takes it', (t) => {
  const stack = (first: string | undefined, second: string) =>
    stackOf({
      services: { a: { image: 'a', 'x-http': first }, b: { image: 'b', 'x-http': second } },
    });
  const steps = stepsBetween(
    stack(undefined, 'x.test'),
    stack('x.test', 'y.test'),
    new Set(['shop_default']),
  );
  t.like(steps, [
    { name: 'shop_b', replaces: false },
    { name: 'shop_a', replaces: true },
  ]);
});

test('a misspelled extension causes a warning, and those of other tools do not', (t) => {
  const warningsOf = (keys: string) =>
    loadFiles({ 'a.yaml': `services: {web: {image: a, ${keys}}}` })
      .notes.map(({ text }) => text)
      .join();
  for (const key of ['x-HTTP', 'x-https', 'x-htttp', 'x-htpp', 'x-thtp', 'x-ttp']) {
    t.regex(warningsOf(`${key}: a.test`), /is ignored: did you mean "x-http"\?/);
    t.regex(warningsOf(`deploy: {${key}: a.test}`), /did you mean "x-http"/);
  }
  for (const key of ['x-auto-scale', 'x-autoscaling', 'x-auto-scaling', 'x-uatoscale'])
    t.regex(warningsOf(`${key}: {}`), /did you mean "x-autoscale"/);
  for (const key of ['x-corn', 'x-cronjob'])
    t.regex(warningsOf(`${key}: {}`), /did you mean "x-cron"/);
  t.is(warningsOf('x-http-defaults: {}, x-authors: [], x-bake: {}'), '');
  t.is(warningsOf('x-http: a.test, x-icon: a, x-casaos: {}, x-auth: a, x-ports: []'), '');
});
