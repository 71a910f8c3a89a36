import test from 'ava';
import {
  bearerIn,
  isSameOrigin,
  sessionCookie,
  sessionIn,
} from '../../../../agent/api/access/browser.ts';

const HOST = 'h1.example:8443';

/** Each case has the method, the `Origin` and `Sec-Fetch-Site` headers, and whether the request is allowed. */
const REQUESTS: readonly [string, string | undefined, string | undefined, boolean][] = [
  ['GET', undefined, undefined, true],
  ['GET', undefined, 'same-origin', true],
  ['GET', undefined, 'none', true],
  ['GET', undefined, 'cross-site', false],
  ['GET', undefined, 'same-site', false],
  ['GET', 'https://evil.example', undefined, false],
  ['POST', `https://${HOST}`, 'same-origin', true],
  ['POST', `https://${HOST}`, undefined, true],
  ['POST', undefined, 'same-origin', true],
  ['POST', undefined, undefined, false],
  ['POST', undefined, 'none', false],
  ['POST', 'null', undefined, false],
  ['POST', `http://${HOST}`, undefined, false],
  ['POST', 'https://h1.example', undefined, false],
  ['POST', `https://${HOST}.evil.example`, undefined, false],
  ['POST', `https://${HOST}`, 'cross-site', false],
];

for (const [method, origin, site, allowed] of REQUESTS) {
  const from = `Origin ${origin}, Sec-Fetch-Site ${site}`;
  test(`isSameOrigin() ${allowed ? 'allows' : 'rejects'} ${method} with ${from}`, (t) => {
    t.is(isSameOrigin({ method, host: HOST, origin, site }), allowed);
  });
}

test('isSameOrigin() rejects a request without a Host header', (t) => {
  t.false(isSameOrigin({ method: 'GET', host: undefined, origin: undefined, site: undefined }));
});

test('sessionIn() reads the cookie that sessionCookie() sets, and nothing after it is cleared', (t) => {
  const set = sessionCookie('abc', 90_000);
  t.is(set, '__Host-shoal-session=abc; Path=/; Max-Age=90; Secure; HttpOnly; SameSite=Strict');
  t.is(sessionIn(`theme=dark; ${set.split(';')[0]}`), 'abc');
  t.is(sessionIn(sessionCookie('', 90_000).split(';')[0]), undefined);
  t.is(sessionIn(undefined), undefined);
  t.is(sessionIn('x__Host-shoal-session=abc'), undefined);
});

test('bearerIn() reads a single token and ignores the case of "Bearer"', (t) => {
  t.is(bearerIn('Bearer abc'), 'abc');
  t.is(bearerIn('bearer  abc '), 'abc');
  t.is(bearerIn('Basic abc'), undefined);
  t.is(bearerIn('Bearer a b'), undefined);
  t.is(bearerIn(undefined), undefined);
});
