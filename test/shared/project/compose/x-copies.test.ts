import test from 'ava';
import { stackOf } from '../../../support/compose.ts';

const labelOf = (volumes: string) =>
  stackOf(`
services:
  web: {image: web, volumes: ["a:/a", {type: volume, source: b, target: /b}, /anonymous]}
volumes: ${volumes}
`).services[0]?.Labels?.['shoal.place-copies'];

test('x-copies on one volume sets the label of the services that mount it', (t) => {
  t.is(labelOf('{a: {x-copies: one}, b: {}}'), 'one');
  t.is(labelOf('{a: {}, b: {x-copies: per-node}}'), 'per-node');
  t.is(labelOf('{a: {}, b: {}, unused: {x-copies: one}}'), undefined);
});

test('x-copies rejects an unknown value, and two values for one service', (t) => {
  t.throws(() => labelOf('{a: {x-copies: two}, b: {}}'), { message: /volumes.a.x-copies/ });
  t.throws(() => labelOf('{a: {x-copies: one}, b: {x-copies: per-node}}'), {
    message: /use one value for both volumes/,
  });
});
