import test from 'ava';
import { routeErrors, routesOf } from '../../../../shared/model/http/routes.ts';

const labelsOf = (options: Record<string, string>) =>
  Object.fromEntries(Object.entries(options).map(([key, value]) => [`shoal.http.${key}`, value]));

test('an internal route needs no host name, and has no redirect and a long timeout', (t) => {
  const labels = labelsOf({ internal: 'true', port: '8000' });
  t.like(routesOf(labels), [{ hosts: [], port: 8000, redirect: false, timeoutMs: 3_600_000 }]);
  t.like(routesOf(labelsOf({ internal: 'true', timeout: '60s' })), [{ timeoutMs: 60_000 }]);
});

for (const [options, error] of [
  [{ internal: 'false' }, /shoal.http.host is missing/],
  [{ internal: 'true', host: 'a.test' }, /shoal.http.host does not apply to an internal route/],
  [{ internal: 'true', path: '/v1' }, /shoal.http.path does not apply/],
  [{ internal: 'true', allow: '10.0.0.0/8' }, /shoal.http.allow does not apply/],
  [{ internal: 'true', 'b.internal': 'true' }, /routes b and default both serve port 80/],
] as const) {
  test(`${JSON.stringify(options)} is refused`, (t) => {
    t.regex(routeErrors(labelsOf(options)).join(), error);
  });
}

test('a public and an internal route can serve the same port', (t) => {
  t.is(routesOf(labelsOf({ host: 'a.test', 'calls.internal': 'true' })).length, 2);
});
