import { chmod, mkdtemp, rm, stat } from 'node:fs/promises';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import anyTest, { type TestFn } from 'ava';
import { aborted } from '../../../../shared/async/abort.ts';
import { isShoalError, NotLeaderError, ShoalError } from '../../../../shared/errors.ts';
import { silentLog } from '../../../../shared/log.ts';
import { LinkClient } from '../../../../shared/rpc/io/link-client.ts';
import { LinkServer } from '../../../../shared/rpc/io/link-server.ts';
import { listenAt } from '../../../../shared/rpc/io/link-socket.ts';
import {
  encodeCall,
  frameParts,
  LINK,
  type LinkFrame,
  LinkReader,
} from '../../../../shared/rpc/link-frames.ts';
import { textMethod } from '../../../support/text-method.ts';

const echo = textMethod('/test.Echo/Echo');
const fail = textMethod('/test.Echo/Fail');
const hang = textMethod('/test.Echo/Hang');
const count = textMethod('/test.Echo/Count');
const mirror = textMethod('/test.Echo/Mirror');
const deaf = textMethod('/test.Echo/Deaf');

type Context = {
  path: string;
  links: LinkServer;
  listener: Server;
  client: LinkClient;
  sockets: Socket[];
  /** Abort signals of the calls to `hang`. Each new call resolves `hanging`. */
  hung: AbortSignal[];
  hanging: PromiseWithResolvers<void>;
};
const test = anyTest as TestFn<Context>;

test.beforeEach(async (t) => {
  const path = join(await mkdtemp(join(tmpdir(), 'shoal-link-')), 'link.sock');
  const links = new LinkServer(silentLog);
  const hung: AbortSignal[] = [];
  const hanging = Promise.withResolvers<void>();
  const sockets: Socket[] = [];
  links.serve(echo.path, {
    kind: 'unary',
    serve: async (request, { caller, metadata, deadlineAtMs }) =>
      Buffer.from(`${request} ${caller?.nodeId} ${metadata('word')} ${deadlineAtMs !== undefined}`),
  });
  links.serve(fail.path, {
    kind: 'unary',
    serve: async (request) => {
      if (request.toString() === 'leader') throw new NotLeaderError('node7');
      if (request.toString() === 'bug') throw new TypeError('a bug');
      throw new ShoalError('out-of-sequence', request.toString());
    },
  });
  links.serve(hang.path, {
    kind: 'unary',
    serve: async (_request, { signal }) => {
      hung.push(signal);
      hanging.resolve();
      await aborted(signal);
      return Buffer.alloc(0);
    },
  });
  links.serve(count.path, {
    kind: 'stream',
    async *serve(request) {
      for (let i = 0; i < Number(request); i++) yield Buffer.alloc(100_000, String(i % 10));
      if (request.toString() === '3') throw new ShoalError('not-found', 'no more');
    },
  });
  links.serve(mirror.path, {
    kind: 'bidi',
    async *serve(requests) {
      for await (const request of requests) {
        if (request.toString() === 'enough') return;
        if (request.toString() === 'wrong') throw new ShoalError('not-found', 'no such word');
        yield Buffer.from(`${request}!`);
      }
    },
  });
  links.serve(deaf.path, {
    kind: 'bidi',
    async *serve(requests, { signal }) {
      hung.push(signal);
      yield Buffer.from('begun');
      await hanging.promise;
      for await (const request of requests) yield request;
    },
  });
  const caller = { nodeId: 'me', role: 'manager', clusterId: 'c', local: true } as const;
  const listener = await listenAt(path, (socket) => {
    sockets.push(socket);
    links.accept(socket, () => caller);
  });
  const client = new LinkClient(() => connect(path));
  t.context = { path, links, listener, client, sockets, hung, hanging };
});

test.afterEach.always(async (t) => {
  const { client, links, listener, path } = t.context;
  client.close();
  await links.close(0);
  listener.close();
  await rm(join(path, '..'), { recursive: true, force: true });
});

test('concurrent calls share one connection, and each gets its own response', async (t) => {
  const { client, sockets } = t.context;
  const words = Array.from({ length: 200 }, (_, i) => `word${i}`);
  const answers = await Promise.all(words.map((word) => client.unary(echo, word)));
  t.deepEqual(
    answers,
    words.map((word) => `${word} me undefined false`),
  );
  const options = { metadata: { word: 'ü' }, deadlineMs: 5_000 };
  t.is(await client.unary(echo, 'a', options), 'a me ü true');
  t.is(sockets.length, 1);
});

test('the socket is accessible only to its owner, and a stale socket file is replaced', async (t) => {
  const { path } = t.context;
  t.is((await stat(path)).mode & 0o777, 0o600);
  const left = `${path}.left`;
  const old = createServer();
  await new Promise<void>((resolve) => old.listen(left, resolve));
  await chmod(left, 0o666);
  const listener = await listenAt(left, (socket) => socket.destroy());
  t.is((await stat(left)).mode & 0o777, 0o600);
  listener.close();
  old.close();
});

test('errors keep their code, message and leader hint', async (t) => {
  const { client } = t.context;
  const stale = await t.throwsAsync(client.unary(fail, 'read again', { mutates: true }));
  t.true(isShoalError(stale, 'out-of-sequence'));
  t.is(stale.message, 'read again');
  const elsewhere = await t.throwsAsync(client.unary(fail, 'leader'));
  t.true(elsewhere instanceof NotLeaderError && elsewhere.leader === 'node7');
  t.true(isShoalError(await t.throwsAsync(client.unary(fail, 'bug')), 'internal'));
  t.true(
    isShoalError(
      await t.throwsAsync(client.unary(textMethod('/test.Echo/No'), '')),
      'unimplemented',
    ),
  );
});

test('streamed responses arrive in order, even if they exceed the socket buffers', async (t) => {
  const { client } = t.context;
  const seen: string[] = [];
  for await (const bytes of client.stream(count, '150')) {
    t.is(bytes.length, 100_000);
    seen.push(String.fromCharCode(bytes[0] ?? 0));
  }
  t.deepEqual(
    seen,
    Array.from({ length: 150 }, (_, i) => String(i % 10)),
  );
  let before = 0;
  const error = await t.throwsAsync(async () => {
    for await (const _ of client.stream(count, '3')) before++;
  });
  t.true(isShoalError(error, 'not-found'));
  t.is(before, 3);
});

test('a reader that throws terminates only its own call', async (t) => {
  const { client } = t.context;
  const broken = (async () => {
    for await (const _ of client.stream(count, '500')) throw new Error('cannot read this');
  })();
  const other = client.unary(echo, 'x');
  await t.throwsAsync(broken, { message: 'cannot read this' });
  t.regex(await other, /^x /);
});

/** Serves an endless stream, and reports how many messages it has produced and when it ends. */
function serveEndless(links: LinkServer) {
  const method = textMethod('/test.Echo/Endless');
  const ended = Promise.withResolvers<void>();
  const state = { method, produced: 0, ended: ended.promise };
  links.serve(method.path, {
    kind: 'stream',
    async *serve() {
      try {
        for (;;) {
          await new Promise(setImmediate);
          yield Buffer.from(String(state.produced++));
        }
      } finally {
        ended.resolve();
      }
    },
  });
  return state;
}

test('a stream stays a few messages ahead of its reader, and ends when the reader leaves', async (t) => {
  const { client, links } = t.context;
  const server = serveEndless(links);
  let read = 0;
  for await (const bytes of client.stream(server.method, '')) {
    t.is(bytes.toString(), String(read++));
    for (let i = 0; i < 10; i++) await client.unary(echo, 'other calls are not delayed');
    t.true(server.produced <= read + 8);
    if (read === 20) break;
  }
  await server.ended;
});

test('a stream fails if the connection is lost before its end', async (t) => {
  const { client, links, sockets } = t.context;
  const server = serveEndless(links);
  const reading = async () => {
    for await (const _ of client.stream(server.method, '')) sockets[0]?.destroy();
  };
  await t.throwsAsync(reading, { code: 'unavailable' });
  await server.ended;
});

test('a stream fails if the server sends nothing within the deadline', async (t) => {
  const reading = Array.fromAsync(t.context.client.stream(hang, '', { deadlineMs: 1 }));
  await t.throwsAsync(reading, { code: 'deadline-exceeded' });
});

test('a client that grants no credit receives the whole stream', async (t) => {
  const socket = connect(t.context.path);
  const call = encodeCall({ path: count.path, deadlineMs: undefined }, Buffer.from('20'));
  socket.write(Buffer.concat(frameParts(LINK.call, 1, call)));
  const reader = new LinkReader(1 << 20);
  const kinds: number[] = [];
  for await (const chunk of socket) {
    reader.push(chunk, ({ kind }) => kinds.push(kind));
    if (kinds.includes(LINK.end)) break;
  }
  t.is(kinds.filter((kind) => kind === LINK.message).length, 20);
});

test('a bidirectional stream runs alongside other calls', async (t) => {
  const { client, sockets } = t.context;
  const call = client.bidi(mirror);
  const words = call.responses[Symbol.asyncIterator]();
  for (const word of ['a', 'b', 'c']) {
    await call.send(word);
    t.is((await words.next()).value, `${word}!`);
    t.regex(await client.unary(echo, word), /^. me /);
  }
  await call.send('enough');
  t.true((await words.next()).done);
  await call.send('too late');
  const other = client.bidi(mirror);
  await other.send('wrong');
  const error = await t.throwsAsync(other.responses[Symbol.asyncIterator]().next());
  t.true(isShoalError(error, 'not-found'));
  t.is(sockets.length, 1);
});

test('a call with streamed requests terminates when its connection closes or it is cancelled', async (t) => {
  const { client, sockets, hung } = t.context;
  const lost = client.bidi(mirror);
  await lost.send('a');
  const words = lost.responses[Symbol.asyncIterator]();
  await words.next();
  sockets[0]?.destroy();
  t.true(isShoalError(await t.throwsAsync(words.next()), 'unavailable'));
  const left = client.bidi(deaf);
  const answers = left.responses[Symbol.asyncIterator]();
  await answers.next();
  left.cancel();
  t.true(isShoalError(await t.throwsAsync(answers.next()), 'cancelled'));
  if (hung[0] !== undefined) await aborted(hung[0]);
});

test('the queue of unread requests is bounded', async (t) => {
  const { client, hanging } = t.context;
  const call = client.bidi(deaf);
  const answers = call.responses[Symbol.asyncIterator]();
  await answers.next();
  for (let i = 0; i < 1_100; i++) await call.send('x');
  t.regex(await client.unary(echo, 'x'), /^x /); // The response proves that all earlier messages have arrived.
  hanging.resolve();
  let read = 0;
  const error = await t.throwsAsync(async () => {
    while (!(await answers.next()).done) read++;
  });
  t.true(isShoalError(error, 'resource-exhausted'));
  t.is(read, 1_024);
});

test('an abort cancels the call on the server', async (t) => {
  const { client, hung, hanging } = t.context;
  const stop = new AbortController();
  const call = client.unary(hang, '', { signal: stop.signal, mutates: true });
  await hanging.promise;
  stop.abort(new Error('enough'));
  t.true(isShoalError(await t.throwsAsync(call), 'cancelled'));
  t.regex(await client.unary(echo, 'x'), /^x /); // The response proves that the cancellation has arrived.
  t.true(hung[0]?.aborted);
  await t.throwsAsync(client.unary(echo, 'x', { signal: stop.signal }), { message: /enough/ });
});

test('a deadline terminates a call, and the outcome of a write is then unknown', async (t) => {
  const { client } = t.context;
  const read = await t.throwsAsync(client.unary(hang, '', { deadlineMs: 1 }));
  t.true(isShoalError(read, 'deadline-exceeded'));
  const write = await t.throwsAsync(client.unary(hang, '', { deadlineMs: 1, mutates: true }));
  t.true(isShoalError(write, 'unknown-outcome'));
});

test('a lost connection fails its calls, and the next call reconnects', async (t) => {
  const { client, sockets, hanging } = t.context;
  const read = client.unary(hang, '');
  const write = client.unary(hang, '', { mutates: true });
  await hanging.promise;
  sockets[0]?.destroy();
  t.true(isShoalError(await t.throwsAsync(read), 'unavailable'));
  t.true(isShoalError(await t.throwsAsync(write), 'unknown-outcome'));
  t.regex(await client.unary(echo, 'x'), /^x /);
});

test('without a server, calls fail as unavailable, including writes because they were never sent', async (t) => {
  const client = new LinkClient(() => connect(`${t.context.path}.none`));
  const error = await t.throwsAsync(client.unary(echo, '', { mutates: true }));
  t.true(isShoalError(error, 'unavailable'), error.message);
  client.close();
  t.true(isShoalError(await t.throwsAsync(client.unary(echo, '')), 'unavailable'));
  const local = new LinkClient(() => connect(`${t.context.path}.none`), { notConnected: 'not up' });
  await t.throwsAsync(local.unary(echo, ''), { message: /^not up: connect ENOENT / });
  local.close();
});

test('data in another protocol closes the connection', async (t) => {
  const socket = connect(t.context.path);
  socket.resume();
  socket.write('GET / HTTP/1.1\r\nHost: x\r\n\r\n');
  await new Promise((resolve) => socket.once('close', resolve));
  t.is(socket.bytesRead, 0);
  t.regex(await t.context.client.unary(echo, 'hello'), /^hello /, 'others are served');
});

test('close() waits for active calls, but only for the grace period', async (t) => {
  const { client, links, hung, hanging } = t.context;
  const call = client.unary(hang, '', { mutates: true });
  await hanging.promise;
  const closing = links.close(20);
  t.true(isShoalError(await t.throwsAsync(client.unary(echo, '')), 'unavailable'));
  await closing;
  t.true(isShoalError(await t.throwsAsync(call), 'unknown-outcome'));
  if (hung[0] !== undefined) await aborted(hung[0]);
});

test('the client abandons a server that does not respond to pings', async (t) => {
  const path = `${t.context.path}.dead`;
  const dead = createServer();
  await new Promise<void>((resolve) => dead.listen(path, resolve));
  const client = new LinkClient(() => connect(path), { pingMs: 10 });
  const error = await t.throwsAsync(client.unary(echo, '', { mutates: true }));
  t.true(isShoalError(error, 'unknown-outcome'));
  t.regex(error.message, /the manager on this host is not responding: try again, and check/);
  dead.close();
});

test('the client closes a dead connection even after its only call has timed out', async (t) => {
  const path = `${t.context.path}.dead`;
  const closed = Promise.withResolvers<void>();
  const dead = createServer((socket) => socket.resume().once('close', closed.resolve));
  await new Promise<void>((resolve) => dead.listen(path, resolve));
  const client = new LinkClient(() => connect(path), { pingMs: 20 });
  const error = await t.throwsAsync(client.unary(echo, '', { deadlineMs: 5 }));
  t.true(isShoalError(error, 'deadline-exceeded'));
  await closed.promise;
  dead.close();
});

test('the server responds to pings during a slow call', async (t) => {
  const socket = connect(t.context.path);
  t.teardown(() => socket.destroy());
  const call = encodeCall({ path: hang.path, deadlineMs: undefined }, Buffer.alloc(0));
  socket.write(Buffer.concat([...frameParts(LINK.call, 1, call), ...frameParts(LINK.ping, 7)]));
  const reader = new LinkReader(100);
  const answered = await new Promise<LinkFrame>((resolve) => {
    socket.on('data', (chunk) => reader.push(chunk, resolve));
  });
  t.like(answered, { kind: LINK.pong, call: 7 });
});
