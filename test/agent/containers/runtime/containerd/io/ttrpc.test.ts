import anyTest, { type TestFn } from 'ava';
import { TtrpcConnection } from '../../../../../../agent/containers/runtime/containerd/io/ttrpc.ts';
import { type Call, FakeShim, response } from '../../../../../support/fake-shim.ts';

const test = anyTest as TestFn<{ shim: FakeShim; connection: TtrpcConnection }>;
test.beforeEach(async (t) => {
  const shim = new FakeShim();
  await shim.listen();
  t.context = { shim, connection: new TtrpcConnection(shim.path, 'shoal') };
});
test.afterEach.always((t) => {
  t.context.connection.close();
  t.context.shim.close();
});

const ask = (connection: TtrpcConnection, method: string, more: object = {}) =>
  connection
    .call({ service: 'Task', method, payload: new Uint8Array(), timeoutMs: 0, ...more })
    .then((payload) => Buffer.from(payload).toString());

test('ttrpc responses are matched to their calls in any order and with any chunking', async (t) => {
  const { shim, connection } = t.context;
  const answers = Promise.all([ask(connection, 'Wait'), ask(connection, 'Start')]);
  await shim.called(2);
  const [wait, start] = shim.calls as [Call, Call];
  t.deepEqual([wait.method, start.method], ['Wait', 'Start']);
  const bytes = Buffer.concat([response(start.stream, 'began'), response(wait.stream, 'ended')]);
  for (const part of [bytes.subarray(0, 4), bytes.subarray(4, 25), bytes.subarray(25)]) {
    start.socket.write(part);
    await new Promise((resolve) => setImmediate(resolve));
  }
  t.deepEqual(await answers, ['ended', 'began']);
  t.is(shim.connections, 1);
});

test("a ttrpc error has the shim's code and message", async (t) => {
  const { shim, connection } = t.context;
  const refused = ask(connection, 'Exec');
  await shim.called(1);
  const [{ stream, socket }] = shim.calls as [Call];
  socket.write(response(stream, '', { code: 5, message: 'container not created' }));
  await t.throwsAsync(refused, { code: 'not-found', message: 'container not created' });
});

test('calls fail when the shim disconnects, and the next call reconnects', async (t) => {
  const { shim, connection } = t.context;
  const lost = ask(connection, 'Wait');
  await shim.called(1);
  shim.calls[0]?.socket.destroy();
  await t.throwsAsync(lost, { code: 'unavailable' });
  const next = ask(connection, 'Wait');
  await shim.called(2);
  const { stream, socket } = shim.calls[1] as Call;
  socket.write(response(stream, 'ended'));
  t.is(await next, 'ended');
});

test('invalid ttrpc data closes the connection', async (t) => {
  const { shim, connection } = t.context;
  const lost = ask(connection, 'Wait');
  await shim.called(1);
  shim.calls[0]?.socket.write('HTTP/1.1 400 Bad Request\r\n\r\n');
  await t.throwsAsync(lost, { code: 'unavailable', message: /invalid ttrpc response/ });
});

test('a ttrpc call ends on timeout, on abort and when its connection closes', async (t) => {
  const { shim, connection } = t.context;
  await t.throwsAsync(ask(connection, 'Start', { timeoutMs: 5 }), { code: 'unavailable' });
  const leaving = new AbortController();
  const left = ask(connection, 'Wait', { signal: leaving.signal });
  await shim.called(2);
  leaving.abort(new Error('enough'));
  await t.throwsAsync(left, { message: 'enough' });
  const closed = ask(connection, 'Wait');
  await shim.called(3);
  connection.close();
  await t.throwsAsync(closed, { code: 'cancelled' });
  await t.throwsAsync(ask(connection, 'Wait'), { code: 'cancelled' });
});

test('a ttrpc call without a listener fails as unavailable', async (t) => {
  const connection = new TtrpcConnection(`${t.context.shim.path}.none`, 'shoal');
  await t.throwsAsync(ask(connection, 'Wait'), { code: 'unavailable', message: /ENOENT/ });
});
