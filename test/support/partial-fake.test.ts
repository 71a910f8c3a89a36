import { inspect } from 'node:util';
import test from 'ava';
import { partialFake } from './partial-fake.ts';

type Counter = { readonly count: number; label?: string; add(): void; reset(): void };

class FakeCounter {
  #count = 0;
  get count(): number {
    return this.#count;
  }
  add(): void {
    this.#count += 1;
  }
}

test('partialFake() throws with the name of a missing member', (t) => {
  const fake = partialFake<Counter>({ count: 1 });
  t.is(fake.count, 1);
  t.throws(() => fake.reset(), { message: /no member "reset"/ });
  t.throws(() => fake.label, { message: /no member "label"/ });
});

test('partialFake() allows reading a member that is set to undefined', (t) => {
  t.is(partialFake<Counter>({ label: undefined }).label, undefined);
});

test('partialFake() supports private fields and methods that are replaced later', (t) => {
  const counter = new FakeCounter();
  const fake = partialFake<Counter>(counter);
  fake.add();
  counter.add = () => undefined;
  fake.add();
  t.is(fake.count, 1);
});

test('a partial fake can be awaited, serialized and inspected', async (t) => {
  const fake = partialFake<Counter>({ count: 1 });
  t.is(await Promise.resolve(fake), fake);
  t.is(JSON.stringify(fake), '{"count":1}');
  t.regex(inspect(fake), /count: 1/);
  t.is(String(fake), '[object Object]');
});
