import test from 'ava';
import {
  authorizeRequest,
  type BrowserRequest,
  type DashboardAccess,
} from '../../../cli/dashboard/dashboard-guard.ts';

const DOOR: DashboardAccess = { port: 4000, token: 't'.repeat(43), pathPrefix: 'abc123' };
const OWN = 'http://127.0.0.1:4000';
const PAGE: BrowserRequest = {
  method: 'GET',
  url: '/abc123/',
  host: '127.0.0.1:4000',
  origin: undefined,
  site: 'same-origin',
  cookie: `other=1; shoal-4000=${DOOR.token}`,
};
const CHANGE = { method: 'POST', url: '/abc123/api/services/web/update?version=3', origin: OWN };

const verdictOf = (change: Partial<BrowserRequest>) => {
  const verdict = authorizeRequest({ ...PAGE, ...change }, DOOR);
  return verdict.kind === 'refuse' ? verdict.status : verdict;
};

for (const [what, change, wanted] of [
  ['the page', {}, { kind: 'file', name: 'index.html' }],
  ['a static file', { url: '/abc123/web/views/a.js' }, { kind: 'file', name: 'web/views/a.js' }],
  ['an API read', { url: '/abc123/api/tasks?a=1?2' }, { kind: 'api', target: '/tasks?a=1?2' }],
  ['an API write', CHANGE, { kind: 'api', target: '/services/web/update?version=3' }],
  ['a session request', { url: '/abc123/session' }, { kind: 'session' }],
  [
    'the printed URL, even when opened from another site',
    { url: `/?token=${DOOR.token}`, cookie: undefined, site: 'cross-site' },
    { kind: 'enter' },
  ],
  ['the name localhost', { host: 'localhost:4000' }, { kind: 'file', name: 'index.html' }],
] as const) {
  test(`authorizeRequest() allows ${what}`, (t) => t.deepEqual(verdictOf(change), wanted));
}

for (const [what, change, status] of [
  ['a wrong token', { url: `/?token=${'x'.repeat(43)}` }, 403],
  ['an empty token', { url: '/?token=' }, 403],
  ['a prefix of the token', { url: '/?token=ttt' }, 403],
  ['no cookie', { cookie: undefined }, 403],
  ['the cookie of another port', { cookie: `shoal-4001=${DOOR.token}` }, 403],
  ['another name for this machine', { host: 'evil.example:4000' }, 421],
  ['another port', { host: '127.0.0.1:4001' }, 421],
  ['no host', { host: undefined }, 421],
  ['a page of another origin', { ...CHANGE, origin: 'http://127.0.0.1:3000' }, 403],
  ['a page without an origin', { ...CHANGE, origin: 'null' }, 403],
  ['a write without an Origin header', { ...CHANGE, origin: undefined }, 403],
  ['a page of another port', { site: 'same-site' }, 403],
  ['a page of another site', { site: 'cross-site' }, 403],
  ['a read that the dashboard does not use', { url: '/abc123/api/images/json' }, 403],
  [
    'a write that the dashboard does not use',
    { ...CHANGE, url: '/abc123/api/containers/create' },
    403,
  ],
  ['a path that bypasses the allowlist', { ...CHANGE, url: '/abc123/api/services/../update' }, 403],
  ['another method', { ...CHANGE, method: 'DELETE' }, 403],
  ['".." as an object name', { ...CHANGE, method: 'DELETE', url: '/abc123/api/services/..' }, 403],
  ['a file that is not part of the dashboard', { url: '/abc123/agent/main.js' }, 404],
  ['a path outside the directory', { url: '/abc123/../../package.json' }, 404],
  ['a percent-encoded path traversal', { url: '/abc123/%2e%2e/package.json' }, 404],
  ['a page under another path prefix', { url: '/other/' }, 404],
] as const) {
  test(`authorizeRequest() rejects ${what}`, (t) => t.is(verdictOf(change), status));
}
