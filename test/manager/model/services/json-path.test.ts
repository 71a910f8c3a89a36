import test from 'ava';
import {
  numberAt,
  type PathStep,
  parseJsonPath,
} from '../../../../manager/model/services/json-path.ts';
import fc from '../../../support/properties.ts';

const PATHS: readonly [string, PathStep[]][] = [
  ['', []],
  ['depth', ['depth']],
  ['queue.depth', ['queue', 'depth']],
  ['items[0].count', ['items', 0, 'count']],
  ['[1]', [1]],
  ['[1][-1].a', [1, -1, 'a']],
  ['queue["a.b"].c', ['queue', 'a.b', 'c']],
  ['["a[0]"]', ['a[0]']],
  ['["say \\"hi\\""]', ['say "hi"']],
  ['_total-5m', ['_total-5m']],
  ['größe.0', ['größe', '0']],
];
for (const [path, steps] of PATHS) {
  test(`path ${JSON.stringify(path)} has the steps ${JSON.stringify(steps)}`, (t) => {
    t.deepEqual(parseJsonPath(path), steps);
  });
}

const WRONG: readonly [string, RegExp][] = [
  ['.a', /expected a name at position 1, found "\."/],
  ['a.', /expected a name at position 3, found the end/],
  ['a..b', /expected a name at position 3, found "\."/],
  ['a[', /expected an index or a quoted name and "\]" at position 3, found the end/],
  ['a[x]', /at position 3, found "x"/],
  ['a[1', /at position 3/],
  ["a['b']", /at position 3/],
  ['a[1]b', /expected "\." or "\[" at position 5, found "b"/],
  ['a b', /expected "\." or "\[" at position 2, found " "/],
];
for (const [path, message] of WRONG) {
  test(`path ${JSON.stringify(path)} is rejected with the position of the error`, (t) => {
    t.throws(() => parseJsonPath(path), { code: 'invalid-argument', message });
  });
}

const DOCUMENT = {
  depth: 7,
  text: ' 12.5 ',
  words: 'many',
  empty: '',
  none: null,
  items: [{ count: 1 }, { count: 2 }],
  'a.b': { c: 0 },
  list: [],
  yes: true,
};
const NUMBERS: readonly [string, number][] = [
  ['depth', 7],
  ['text', 12.5],
  ['items[0].count', 1],
  ['items[-1].count', 2],
  ['["a.b"].c', 0],
];
for (const [path, value] of NUMBERS) {
  test(`the number at ${path} is ${value}`, (t) => {
    t.is(numberAt(DOCUMENT, parseJsonPath(path)), value);
  });
}

const NO_NUMBERS: readonly [string, RegExp][] = [
  ['words', /^words is a string, not a number$/],
  ['empty', /^empty is a string, not a number$/],
  ['none', /^none is null, not a number$/],
  ['none.a', /^none is null without a$/],
  ['yes', /^yes is a boolean, not a number$/],
  ['items', /^items is an array of length 2, not a number$/],
  ['items[2].count', /^items is an array of length 2 without \[2\]$/],
  ['items[0].missing', /^items\[0\] is an object without missing$/],
  ['items.length', /^items is an array of length 2 without length$/],
  ['list[-1]', /^list is an array of length 0 without \[-1\]$/],
  ['[0]', /^the response is an object without \[0\]$/],
  ['constructor.length', /^the response is an object without constructor$/],
  ['depth.toFixed', /^depth is a number without toFixed$/],
  ['', /^the response is an object, not a number$/],
];
for (const [path, message] of NO_NUMBERS) {
  test(`a missing number at ${JSON.stringify(path)} is reported with the reason`, (t) => {
    t.throws(() => numberAt(DOCUMENT, parseJsonPath(path)), {
      code: 'failed-precondition',
      message,
    });
  });
}

test('the empty path selects a response that is a bare number', (t) => {
  t.is(numberAt(JSON.parse('42'), parseJsonPath('')), 42);
});

test('any path either parses or is rejected as an invalid argument, and steps round-trip', (t) => {
  fc.assert(
    fc.property(fc.string(), (path) => {
      try {
        parseJsonPath(path);
      } catch (error) {
        t.is((error as { code?: string }).code, 'invalid-argument');
      }
    }),
  );
  const step = fc.oneof(fc.string(), fc.integer({ min: -999_999, max: 999_999 }));
  fc.assert(
    fc.property(fc.array(step), (steps) => {
      const path = steps.map((one) => `[${JSON.stringify(one)}]`).join('');
      t.deepEqual(
        parseJsonPath(path),
        steps.map((one) => (Object.is(one, -0) ? 0 : one)),
      );
    }),
  );
});
