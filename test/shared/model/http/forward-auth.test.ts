import test from 'ava';
import { forwardAuthUrl, parseForwardAuth } from '../../../../shared/model/http/forward-auth.ts';
import { routeErrors, routesOf } from '../../../../shared/model/http/routes.ts';
import { stackOf } from '../../../support/compose.ts';
import fc from '../../../support/properties.ts';

const labels = (url: string | undefined, headers?: string) => ({
  'shoal.http.host': 'a.test',
  ...(url !== undefined && { 'shoal.http.forward-auth': url }),
  ...(headers !== undefined && { 'shoal.http.forward-auth-headers': headers }),
});

test('the target and its headers are parsed', (t) => {
  const routes = routesOf(labels('http://Sso_auth?rd=https://a.test/', 'Remote-User, remote-user'));
  t.like(routes, [
    {
      forwardAuth: { service: 'Sso_auth', port: 80, path: '/?rd=https://a.test/' },
      forwardAuthHeaders: ['remote-user'],
    },
  ]);
});

test('an invalid value leaves the service without routes', (t) => {
  const many = Array.from({ length: 32 }, (_, index) => `x-${index}`).join();
  for (const invalid of [
    ...['', 'auth:80', 'https://auth', 'http://auth.example.com', 'http://u:p@auth'].map((url) =>
      labels(url),
    ),
    ...[':0', ':65536', '/a b', '/a\r\nb: c', '/a|b', `/${'a'.repeat(1024)}`].map((rest) =>
      labels(`http://auth${rest}`),
    ),
    ...['', 'a b', 'a|b', 'Host', 'Content_Length', 'X-Forwarded-For', `${many},y`].map((names) =>
      labels('http://auth', names),
    ),
    labels(undefined, 'Remote-User'),
    {
      ...labels('http://auth', many),
      'shoal.http.b.host': 'b.test',
      'shoal.http.b.forward-auth': 'http://auth',
      'shoal.http.b.forward-auth-headers': 'y',
    },
  ]) {
    t.is(routeErrors(invalid).length, 1, JSON.stringify(invalid));
    t.deepEqual(routesOf(invalid), []);
  }
});

test('an accepted URL is one word that parses to the same target', (t) => {
  const part = fc.oneof(
    fc.constantFrom(':80', '/', '?', 'a'),
    fc.string({ unit: 'binary-ascii', maxLength: 1 }),
  );
  fc.assert(
    fc.property(fc.array(part, { maxLength: 5 }), (parts) => {
      const parsed = parseForwardAuth(`http://a${parts.join('')}`);
      if (typeof parsed === 'string' || !parsed.forwardAuth) return;
      const url = forwardAuthUrl(parsed.forwardAuth);
      t.regex(url, /^[!-{}~]+$/);
      t.deepEqual(parseForwardAuth(url), parsed);
    }),
  );
});

test('x-http gives a service of the same file its full name', (t) => {
  for (const [name, expected] of [
    ['auth', 'shop_auth'],
    ['sso_auth', 'sso_auth'],
  ]) {
    const route = { host: 'a.test', forward_auth: `http://${name}:4180/auth` };
    const { services } = stackOf({
      services: { web: { image: 'x', 'x-http': route }, auth: { image: 'x' } },
    });
    const web = services.find(({ Name }) => Name === 'shop_web');
    t.is(web?.Labels?.['shoal.http.forward-auth'], `http://${expected}:4180/auth`);
  }
});
