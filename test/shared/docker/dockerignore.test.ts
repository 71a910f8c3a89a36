import test from 'ava';
import {
  decodeIgnoreFile,
  IgnoreRules,
  ignorePatterns,
  parseIgnore,
} from '../../../shared/docker/dockerignore.ts';
import { SeededRandom } from '../../support/seeded-random.ts';

const TABLE: readonly [rules: string, ignored: string, kept: string][] = [
  ['tmp', 'tmp tmp/a/b', 'a/tmp tmpx'],
  ['/tmp/\n./log/', 'tmp/a log', 'a/tmp'],
  ['*.log', 'a.log .log', 'a/b.log a.log2'],
  ['*/temp*', 'a/temp a/temporary.txt a/temp/b', 'temp a/b/temp'],
  ['**/*.pyc\n**.swp', 'a.pyc a/b/c.pyc x.swp a/x.swp', 'a.py'],
  ['a/**/b', 'a/b a/x/b a/x/y/b a/b/c', 'b a/xb'],
  ['docs/**', 'docs/a docs/a/b', 'docs'],
  ['**', 'a a/b/c', ''],
  ['file?.[a-c]\n[^x-z]?', 'file1.a fileé.c ab', 'file.a file10.a file1.d xb a/b'],
  ['a\\*b\nc\\?', 'a*b c?', 'axb cx'],
  ['a.b(c)+$', 'a.b(c)+$', 'axb(c)+$'],
  ['# a comment\n\n  spaced  \n', 'spaced', '# a'],
  ['a/../b\n../c', 'b', 'a c'],
  // The last matching rule wins, including for the contents of a directory.
  ['a\n!a/keep', 'a a/x a/keeper', 'a/keep a/keep/b'],
  ['*\n!src\nsrc/*.test.ts', 'x src/a.test.ts', 'src src/a.ts src/b/a.test.ts'],
  ['*.md\n!README*.md\nREADME-secret.md', 'a.md README-secret.md', 'README.md README-de.md'],
  ['!a\na', 'a', 'b'],
];

for (const [rules, ignored, kept] of TABLE) {
  test(`parseIgnore() of ${JSON.stringify(rules)}`, (t) => {
    const all = parseIgnore(rules);
    const words = (text: string) => text.split(' ').filter((word) => word !== '');
    for (const path of words(ignored)) t.true(all.isIgnored(path), path);
    for (const path of words(kept)) t.false(all.isIgnored(path), path);
  });
}

test('ignorePatterns() returns normalized patterns', (t) => {
  const text = decodeIgnoreFile(
    Buffer.from('\uFEFF# a comment\r\n/a/./b/\r\n! x/../c \n.\n\n../d\n', 'utf16le'),
  );
  t.deepEqual(ignorePatterns(text), ['a/b', '!c']);
});

test('canSkip() reports whether all contents of a directory are ignored', (t) => {
  const rules = parseIgnore('node_modules\nlogs\n!logs/keep/*.txt\ndata\n!**/*.md\ncache\n');
  t.false(rules.canSkip('src'));
  t.false(rules.canSkip('logs'));
  t.false(rules.canSkip('node_modules'), 'it may hold a .md');
  t.true(rules.canSkip('cache'));
  t.true(parseIgnore('logs\n!logs/keep/*.txt').canSkip('logs/other'));
});

for (const bad of ['!', '[', 'a[]b', '[b-]', 'x\\']) {
  test(`parseIgnore() rejects ${bad}`, (t) => {
    t.throws(() => parseIgnore(`a\n${bad}`), { message: /^\.dockerignore line 2: / });
  });
}

for (let seed = 1; seed <= 20; seed++) {
  test(`every path under a skipped directory is ignored, seed ${seed}`, (t) => {
    const random = new SeededRandom(seed);
    const one = (words: readonly string[]) => words[Math.floor(random.next() * words.length)] ?? '';
    const pattern = () =>
      Array.from({ length: 1 + Math.floor(random.next() * 3) }, () =>
        one(['a', 'b', '*', '**', 'a*', '?', '[ab]', '*b']),
      ).join('/');
    const path = (length: number) => Array.from({ length }, () => one(['a', 'b', 'ab'])).join('/');
    for (let round = 0; round < 50; round++) {
      const lines = Array.from({ length: 4 }, () => one(['', '!']) + pattern());
      const walked = new IgnoreRules(lines);
      for (let each = 0; each < 20; each++) {
        const folder = path(1 + (each % 3));
        const below = `${folder}/${path(1 + (each % 2))}`;
        // Earlier lookups must not change the result for a path.
        const isIgnored = new IgnoreRules(lines).isIgnored(below);
        t.is(walked.isIgnored(below), isIgnored, `${lines} ${below}`);
        if (walked.canSkip(folder)) t.true(isIgnored, `${lines} ${folder} ${below}`);
      }
    }
  });
}

for (const [pattern, path] of [
  ['logs/**.txt', 'logs/a.txt'],
  ['../secret', 'secret'],
] as const) {
  test(`only the dialect of shoal build matches ${path} with ${pattern}`, (t) => {
    t.true(parseIgnore(pattern, 'cli').isIgnored(path));
    t.false(parseIgnore(pattern).isIgnored(path));
  });
}

test('long patterns are parsed and matched without backtracking', (t) => {
  for (const part of ['a', '*a', '**/', '[ab]', '\\*']) {
    t.false(parseIgnore(`${part.repeat(50_000)}b*`).isIgnored('a/'.repeat(5).concat('a')));
  }
  t.true(parseIgnore(`[${'a'.repeat(200_000)}]`).isIgnored('a'));
});
