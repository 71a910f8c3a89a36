import test from 'ava';
import { enableAcme } from '../../../cli/provision/io/init.ts';
import type { Server } from '../../../cli/provision/io/server.ts';
import type { Shell } from '../../../cli/provision/io/shell.ts';

type Response = readonly [status: number, body: object];

const REQUEST = { Directory: 'letsencrypt', Email: 'ops@example.com', CARoot: '' };
const OFF: Response = [200, { Directory: '', Email: '' }];
const TIMEOUT: Response = [500, { message: 'rpc error: code = DeadlineExceeded desc = timed out' }];
const NO_LEADER: Response = [503, { message: 'the cluster currently has no leader' }];

/** Returns a server whose API sends these responses in order, and the bodies of its requests. A GET request has none. */
function serverWith(...responses: Response[]) {
  const bodies: unknown[] = [];
  const run: Shell['run'] = async (_script, { input } = {}) => {
    bodies.push(input && JSON.parse(Buffer.from(input).toString()));
    const [status, body] = responses.shift() ?? [400, { message: 'unexpected request' }];
    return `${JSON.stringify(body)}\n${status}`;
  };
  const server = { target: { host: '203.0.113.1' }, shell: { run } } as Server;
  return { server, bodies };
}

test('enableAcme() repeats its requests while the new manager is unavailable', async (t) => {
  const { server, bodies } = serverWith(NO_LEADER, OFF, TIMEOUT, NO_LEADER, [200, {}]);
  await enableAcme(server, REQUEST);
  const sent = { ...REQUEST, AcceptTerms: true };
  t.deepEqual(bodies, [undefined, undefined, sent, sent, sent]);
});

test('enableAcme() does not repeat a rejected request', async (t) => {
  const { server, bodies } = serverWith(OFF, [400, { message: 'invalid email address' }]);
  await t.throwsAsync(enableAcme(server, REQUEST), {
    message: 'enabling ACME failed: invalid email address',
  });
  t.is(bodies.length, 2);
});

test('enableAcme() keeps the settings of a cluster that already uses ACME', async (t) => {
  const { server, bodies } = serverWith([200, { Directory: 'other', Email: 'a@example.com' }]);
  await enableAcme(server, REQUEST);
  t.deepEqual(bodies, [undefined]);
});
