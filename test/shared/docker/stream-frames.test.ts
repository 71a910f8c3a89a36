import test from 'ava';
import { FrameReader, frame } from '../../../shared/docker/stream-frames.ts';
import fc from '../../support/properties.ts';

test('a frame consists of the stream number, three zero bytes, the length and the payload', (t) => {
  t.deepEqual([...frame(2, new Uint8Array([7, 8]))], [2, 0, 0, 0, 0, 0, 0, 2, 7, 8]);
});

test('FrameReader decodes the output of frame() regardless of chunk boundaries', (t) => {
  fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.constantFrom(1 as const, 2 as const), fc.uint8Array())),
      fc.integer({ min: 1, max: 9 }),
      (sent, step) => {
        const wire = Buffer.concat(sent.map(([stream, data]) => frame(stream, data)));
        const reader = new FrameReader();
        const got: [number, number[]][] = [];
        for (let at = 0; at < wire.length; at += step) {
          for (const { stream, data } of reader.push(wire.subarray(at, at + step))) {
            got.push([stream, [...data]]);
          }
        }
        t.deepEqual(
          got,
          sent.map(([stream, data]): [number, number[]] => [stream, [...data]]),
        );
      },
    ),
  );
});
