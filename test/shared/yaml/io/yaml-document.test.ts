import test from 'ava';
import { parseYamlDocument } from '../../../../shared/yaml/io/yaml-document.ts';

for (const [text, value] of [
  ['', null],
  ['# only a comment\n', null],
  [
    'a: [yes, 0440, 0o17, 1:30, 2020-01-01, ~]',
    { a: ['yes', 440, 15, '1:30', '2020-01-01', null] },
  ],
  ['%YAML 1.1\n---\na: [yes, 0440]', { a: [true, 288] }],
  ['a: [\n  1,\n  2\n]\n', { a: [1, 2] }],
  ['{\n\t"a": [\n\t\t1\n\t]\n}\n', { a: [1] }],
  ['a: &list [1]\nb: *list', { a: [1], b: [1] }],
  ['a: !x 1\nb: !x [1]\nc: !x {d: 1}', { a: '1', b: [1], c: { d: 1 } }],
] as const) {
  test(`parseYamlDocument() parses ${JSON.stringify(text)}`, (t) => {
    t.deepEqual(parseYamlDocument(text, 'a.yaml').value, value);
  });
}

for (const [text, line] of [
  ['a: 1\nb: c: d\n', 2],
  ['a: 1\n\na: 2\n', 3],
  ['a:\n\tb: 1\n', 2],
  ['a: 1\nb: *missing\n', 2],
  ['# comment\n---\na: 1\n---\nb: 2\n', 4],
] as const) {
  test(`parseYamlDocument() reports an error at line ${line} of ${JSON.stringify(text)}`, (t) => {
    t.throws(() => parseYamlDocument(text, 'a.yaml'), {
      message: new RegExp(`^a\\.yaml, line ${line}: not valid YAML: `),
    });
  });
}

test('lineOf() finds top-level keys, but not values or nested keys', (t) => {
  const { lineOf } = parseYamlDocument('\na: b\nc:\n  b: [d]\nb: [\n  1\n]\n"d": 1\n', 'a.yaml');
  t.deepEqual(['a', 'b', 'c', 'd', 'missing'].map(lineOf), [2, 5, 3, 8, 1]);
});
