import test from 'ava';
import { isShoalError } from '../../../shared/errors.ts';
import {
  base64,
  type Codec,
  flag,
  int64,
  list,
  maybe,
  sparse,
  struct,
  text,
  textMap,
  texts,
  uint32,
  words,
} from '../../../shared/json/codec.ts';

const inner = struct<{ count: number; name: string }>({
  count: ['Count', sparse(int64)],
  name: ['Name', text],
});
const outer = struct<{ items: { count: number; name: string }[]; inner: object | undefined }>(
  { items: ['Items', list(inner)], inner: ['Inner', maybe(inner) as Codec<object | undefined>] },
  ['Refused'],
);

test('decode() treats null and missing fields as empty, because Go clients send both', (t) => {
  t.is(text.decode(null, 'a'), '');
  t.is(int64.decode(undefined, 'a'), 0);
  t.is(flag.decode(null, 'a'), false);
  t.deepEqual(texts.decode(null, 'a'), []);
  t.deepEqual(textMap.decode(null, 'a'), {});
  t.is(maybe(text).decode(null, 'a'), undefined);
  t.deepEqual(outer.decode(null, ''), { items: [], inner: undefined });
});

const WRONG_TYPES: [codec: Codec<unknown>, json: unknown, words: string][] = [
  [text as Codec<unknown>, 5, 'invalid JSON: X must be a string, not a number'],
  [flag as Codec<unknown>, 'true', 'invalid JSON: X must be true or false, not a string'],
  [int64 as Codec<unknown>, '5', 'invalid JSON: X must be a whole number, not a string'],
  [int64 as Codec<unknown>, 1.5, 'invalid JSON: X must be a whole number from'],
  [int64 as Codec<unknown>, 2 ** 53, 'invalid JSON: X must be a whole number from'],
  [uint32 as Codec<unknown>, -1, 'invalid JSON: X must be a whole number from 0 to 4294967295'],
  [texts as Codec<unknown>, 'a', 'invalid JSON: X must be a list, not a string'],
  [texts as Codec<unknown>, ['a', 5], 'invalid JSON: X[1] must be a string, not a number'],
  [textMap as Codec<unknown>, { a: 1 }, 'invalid JSON: X.a must be a string, not a number'],
  [textMap as Codec<unknown>, [], 'invalid JSON: X must be an object, not a list'],
  [outer as Codec<unknown>, { Items: [{}, { Count: 'x' }] }, 'X.Items[1].Count must be'],
  [outer as Codec<unknown>, { Inner: true }, 'X.Inner must be an object, not a boolean'],
  [base64 as Codec<unknown>, '!!', 'invalid JSON: X must be base64'],
];

for (const [codec, json, expected] of WRONG_TYPES) {
  test(`decode() of ${JSON.stringify(json)} reports "${expected}"`, (t) => {
    const error = t.throws(() => codec.decode(json, 'X'));
    t.true(isShoalError(error, 'invalid-argument'));
    t.true(error.message.includes(expected), error.message);
  });
}

test('struct() matches fields case-insensitively and ignores unknown fields', (t) => {
  t.deepEqual(inner.decode({ count: 2, NAME: 'x', Other: [1] }, ''), { count: 2, name: 'x' });
});

test('struct() rejects an unsupported field and names the nested value that is set', (t) => {
  const error = t.throws(() =>
    outer.decode({ Refused: { Empty: {}, No: false, Deep: { Level: 's0' } } }, 'Spec'),
  );
  t.true(isShoalError(error, 'unimplemented'));
  t.is(error.message, 'this field is not supported yet: Spec.Refused.Deep.Level');
});

test('struct() accepts an unsupported field if it is empty', (t) => {
  for (const empty of [null, {}, [], '', 0, false, { A: null, B: { C: [] } }]) {
    t.notThrows(() => outer.decode({ Refused: empty }, ''));
  }
});

test('encode() omits empty sparse fields and keeps the declared field order', (t) => {
  t.is(JSON.stringify(inner.encode({ count: 0, name: '' })), '{"Name":""}');
  t.is(JSON.stringify(inner.encode({ name: 'n', count: 3 })), '{"Count":3,"Name":"n"}');
});

test('words() decodes and encodes an enum, and an empty string selects the first value', (t) => {
  const codec = words<number>({ active: 0, pause: 1 });
  t.is(codec.decode('', 'X'), 0);
  t.is(codec.decode('PAUSE', 'X'), 1);
  t.is(codec.encode(1), 'pause');
  t.throws(() => codec.decode('nope', 'X'), {
    message: 'X must be one of active, pause, not "nope"',
  });
});

test('textMap keeps a label named __proto__', (t) => {
  const decoded = textMap.decode(JSON.parse('{"__proto__":"x"}'), '');
  t.deepEqual(Object.keys(decoded), ['__proto__']);
});
