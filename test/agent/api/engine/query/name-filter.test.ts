import test from 'ava';
import { filterByName } from '../../../../../agent/api/engine/query/name-filter.ts';

const NEAR_MATCH = `${'a'.repeat(80)}-b`;
const NAMES = ['web', 'web.1', 'Shop_web', NEAR_MATCH];
const found = (...values: string[]) =>
  filterByName(NAMES, new Map([['name', values]]), (name) => [name]);

test("filterByName() accepts substrings and Go's regular expressions", (t) => {
  t.deepEqual(found('web'), ['web', 'web.1', 'Shop_web']);
  t.deepEqual(found('^web$', '(?i)^shop'), ['web', 'Shop_web']);
  t.deepEqual(found('[[:digit:]]\\z'), ['web.1']);
  t.deepEqual(found('(a+)+$'), []);
});

test('filterByName() matches nothing for an invalid expression, as Docker does', (t) => {
  t.deepEqual(found('(', '^(?!web)', '^web$'), ['web']);
});

test('filterByName() rejects expressions that exceed the time limit', (t) => {
  const values = Array.from({ length: 20_000 }, (_, i) => `(a?){1000}${i}`);
  t.like(
    t.throws(() => found(...values)),
    { status: 400 },
  );
});
