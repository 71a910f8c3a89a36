import test from 'ava';
import { GrpcMessages, grpcFrame } from '../../../../agent/api/buildkit/grpc-frames.ts';
import fc from '../../../support/properties.ts';

test('gRPC messages are decoded intact however the stream is split', (t) => {
  const messages = fc.array(fc.uint8Array({ maxLength: 300 }), { maxLength: 20 });
  fc.assert(
    fc.property(messages, fc.integer({ min: 1, max: 50 }), (sent, piece) => {
      const stream = Buffer.concat(sent.map(grpcFrame));
      const reader = new GrpcMessages();
      const read: Uint8Array[] = [];
      for (let at = 0; at < stream.length; at += piece) {
        read.push(...reader.push(stream.subarray(at, at + piece)));
      }
      reader.end();
      t.deepEqual(
        read.map((each) => Buffer.from(each).toString('hex')),
        sent.map((each) => Buffer.from(each).toString('hex')),
      );
    }),
    { seed: 1, numRuns: 100 },
  );
});

test('compressed, oversized and truncated gRPC messages are rejected', (t) => {
  const push = (bytes: number[]) => () => [...new GrpcMessages().push(Buffer.from(bytes))];
  t.throws(push([1, 0, 0, 0, 0]), { message: /compressed/ });
  t.throws(push([0, 255, 0, 0, 0]), { message: /an oversized gRPC message of 4278190080 bytes/ });
  const reader = new GrpcMessages();
  t.deepEqual([...reader.push(Buffer.from([0, 0, 0, 0, 2, 7]))], []);
  t.throws(() => reader.end(), { message: /truncated/ });
});
