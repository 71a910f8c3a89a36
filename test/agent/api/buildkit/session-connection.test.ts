import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { duplexPair } from 'node:stream';
import test from 'ava';
import { SessionConnection } from '../../../../agent/api/buildkit/io/session-connection.ts';
import { callClient, Sessions } from '../../../../agent/api/buildkit/sessions.ts';
import { EngineServer } from '../../../../agent/api/engine/io/server.ts';
import { aborted } from '../../../../shared/async/abort.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { BuildClient, type OfferedService } from '../../../support/build-client.ts';

const never = new AbortController().signal;
const bytes = (value: Buffer) => value;
const method = (name: string) => ({
  path: `/test.Echo/${name}`,
  requestStream: true,
  responseStream: true,
  requestSerialize: bytes,
  requestDeserialize: bytes,
  responseSerialize: bytes,
  responseDeserialize: bytes,
});

/**
 * A test service. `Echo` returns its input, `Refuse` fails, and `Headers` returns the `followpaths` metadata that it
 * received.
 */
const ECHO: OfferedService = [
  { echo: method('Echo'), refuse: method('Refuse'), headers: method('Headers') },
  {
    echo: (call: NodeJS.ReadWriteStream) => call.pipe(call),
    refuse: (call: NodeJS.ReadWriteStream) =>
      call.emit('error', { code: 5, details: 'no secret "käse"' }),
    headers: (call: NodeJS.ReadWriteStream & { metadata: { get(name: string): unknown[] } }) => {
      const answer = JSON.stringify(call.metadata.get('followpaths'));
      call.write(Buffer.from(answer));
      call.end();
    },
  },
];

test('an unused session closes with its connection', async (t) => {
  const [client, ours] = duplexPair();
  const session = new SessionConnection({}, ours);
  client.end(Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]));
  await aborted(session.closed);
  t.throws(() => session.call('/a/B', { signal: never }), { code: 'cancelled' });
  t.true(ours.destroyed);
});

test('a session sends the HTTP/2 preface before its first call', async (t) => {
  const [client, ours] = duplexPair();
  const session = new SessionConnection({}, ours);
  t.teardown(() => ours.destroy());
  t.regex(String((await once(client, 'data'))[0]), /^PRI \* HTTP\/2/);
  t.false(session.closed.aborted);
});

test('session calls reach the client over the connection that the client opened', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-session-'));
  const socketPath = join(folder, 'docker.sock');
  const sessions = new Sessions(systemClock);
  const server = new EngineServer(async () => ({ reply: { kind: 'empty', status: 200 } }), {
    socketPath,
    log: silentLog,
    http2: {
      serves: (path) => path === '/session',
      close: async () => undefined,
      accept: (_path, headers, socket) => sessions.add(new SessionConnection(headers, socket)),
    },
  });
  await server.listen();
  t.teardown(async () => {
    await server.close();
    await rm(folder, { recursive: true });
  });
  const client = await BuildClient.open(socketPath, 's1', [ECHO], {
    'X-Docker-Expose-Session-Sharedkey': 'app:1',
  });
  t.teardown(() => client.close());

  const session = await sessions.wait('s1', never);
  t.like(session, { id: 's1', name: 'test', sharedKey: 'app:1' });
  t.true(session.offers('/test.Echo/Echo'));
  t.false(session.offers('/test.Echo/Other'));

  const large = Buffer.alloc(300_000, 'x');
  t.deepEqual(Buffer.from(await callClient(session, '/test.Echo/Echo', large, never)), large);
  await t.throwsAsync(callClient(session, '/test.Echo/Refuse', large, never), {
    code: 'not-found',
    message: 'no secret "käse"',
  });

  const call = session.call('/test.Echo/Headers', {
    metadata: [
      ['followpaths', 'a, b'],
      ['followpaths', 'c'],
    ],
    signal: never,
  });
  call.end();
  const answers = [];
  for await (const message of call.messages) answers.push(Buffer.from(message).toString());
  // Node joins repeated headers. Other servers see two separate headers.
  t.deepEqual(answers, ['["a, b, c"]']);

  const cancel = new AbortController();
  const cancelled = callClient(session, '/test.Echo/Echo', large, cancel.signal);
  cancel.abort(new Error('enough'));
  await t.throwsAsync(cancelled, { message: 'enough' });

  client.close();
  await t.throwsAsync(callClient(session, '/test.Echo/Echo', large, never));
});
