import test from 'ava';
import { BufferBudget } from '../../../../../agent/api/engine/streams/buffer-budget.ts';

test('BufferBudget evicts the oldest holders first and never the requester', (t) => {
  const cut: string[] = [];
  const held = new BufferBudget(100);
  const hold = (name: string, bytes: number) => held.hold(bytes, () => cut.push(name));
  const a = hold('a', 0);
  hold('b', 40);
  a.grow(40);
  const c = hold('c', 10);
  t.deepEqual(cut, []);
  c.grow(20);
  t.deepEqual(cut, ['a']);
  a.grow(1_000); // The allocation was already evicted, so further growth is ignored.
  t.is(held.bytes, 70);
  c.release();
  c.release();
  t.is(held.bytes, 40);
  hold('d', 500);
  t.deepEqual(cut, ['a', 'b']);
  t.is(held.bytes, 500);
});
