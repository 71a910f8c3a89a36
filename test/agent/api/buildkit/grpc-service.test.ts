import { once } from 'node:events';
import { connect, type IncomingHttpHeaders } from 'node:http2';
import { type AddressInfo, createServer } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { grpcFrame } from '../../../../agent/api/buildkit/grpc-frames.ts';
import {
  type Route,
  serveCalls,
  serverStream,
  tunnel,
  unary,
} from '../../../../agent/api/buildkit/io/grpc-service.ts';
import { BytesMessage } from '../../../../shared/gen/buildkit/common.ts';
import { ControlService } from '../../../../shared/gen/buildkit/control.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

const METHOD = ControlService.session;
const HELLO = grpcFrame(BytesMessage.encode({ data: Buffer.from('hello') }).finish());

async function serve(t: ExecutionContext, route: Route) {
  const server = createServer(serveCalls([route])).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  t.teardown(() => {
    client.destroy();
    server.close();
  });
  const open = (body: Uint8Array, path: string = METHOD.path) =>
    client.request({ ':method': 'POST', ':path': path }).end(body);
  const call = async (body: Uint8Array, path?: string) => {
    const headers: IncomingHttpHeaders = {};
    const take = (more: IncomingHttpHeaders) => Object.assign(headers, more);
    const stream = open(body, path).on('response', take).on('trailers', take);
    const answer = Buffer.concat(await stream.toArray());
    return {
      answer,
      code: headers['grpc-status'],
      message: decodeURI(String(headers['grpc-message'])),
    };
  };
  return { open, call };
}

test('a malformed gRPC request gets an error status, and the connection stays usable', async (t) => {
  const { call } = await serve(
    t,
    unary(METHOD, async (request) => request),
  );
  t.is((await call(HELLO, '/no/Such')).code, '12');
  t.regex((await call(HELLO.subarray(0, -1))).message, /incomplete gRPC request/);
  t.regex(
    (await call(Buffer.from([0, 255, 0, 0, 0]))).message,
    /an oversized gRPC message of \d+ bytes/,
  );
  const random = new SeededRandom(1);
  for (let length = 0; length < 60; length++) {
    const bytes = random.bytes(length);
    t.truthy((await call(length % 2 ? grpcFrame(bytes) : bytes)).code);
  }
  t.like(await call(HELLO), { code: '0', answer: HELLO });
});

test('an error that follows streamed messages reaches the client, whatever its text', async (t) => {
  const failing = serverStream(METHOD, async function* (request) {
    yield request;
    throw new Error('100% Käse\n\ud83d');
  });
  const { call } = await serve(t, failing);
  t.deepEqual(await call(HELLO), { answer: HELLO, code: '2', message: '100% Käse\n\ufffd' });
});

test('a gRPC stream applies backpressure and ends when its reader disconnects', async (t) => {
  const ended = Promise.withResolvers<boolean>();
  const endless = serverStream(METHOD, async function* (_, { signal }) {
    signal.addEventListener('abort', () => ended.resolve(true));
    for (let i = 0; i < 1_000; i++) yield { data: Buffer.alloc(100_000) };
    ended.resolve(false);
  });
  const stream = (await serve(t, endless)).open(HELLO);
  await once(stream, 'readable');
  stream.destroy();
  t.true(await ended.promise);
});

test('a gRPC tunnel carries bytes in both directions', async (t) => {
  const { call } = await serve(
    t,
    tunnel(METHOD, (_, connection) => void connection.pipe(connection)),
  );
  const { answer, code } = await call(HELLO);
  t.deepEqual([answer, code], [HELLO, '0']);
});
