import test from 'ava';
import { isShoalError } from '../../../../shared/errors.ts';
import { parseHtpasswd } from '../../../../shared/model/http/htpasswd.ts';
import fc from '../../../support/properties.ts';

const BCRYPT = '$2y$05$abcdefghijklmnopqrstuuHIrMEWpUCQe2YqFR3sXwQ75u4od..9q';
const OTHER_HASHES = [
  '$6$salt$AkOOBO38SQQ8T8Q46KuCONe.8zg41nvCDKDq7pVQd2n2hy8sf8aR3G89VY.57up0eSIa/69odCCcLT4hx7FpW/',
  '$5$salt$Oo0nc86Ktkc05wTAggFOZIQJhfxhAZY1mlIogZJN.i.',
  '$1$salt$IXp9zPHZ94CMcVBXaZFPN/',
  '$y$j9T$abcdefgh$UGYCVcUwcoG0k8SZZ.Uz3i0RYQNy1YmYj4I4poBPer2',
];
const APR1 = '$apr1$salt$dIQSC7CZVMfwYUarWFsjy0';

const parse = (text: string) => parseHtpasswd(Buffer.from(text));

test('the formats of crypt(3) are accepted', (t) => {
  for (const hash of [BCRYPT, ...OTHER_HASHES]) t.deepEqual(parse(`ann:${hash}`), { ann: hash });
});

test('encodings, line endings, comments and spaces do not change the result', (t) => {
  const text = `# Zoë's team\r\n ann:${BCRYPT} \r\n\r\nbob@example.com:${BCRYPT}:Bob\r\n`;
  for (const bytes of [
    Buffer.from(text),
    Buffer.from(`\ufeff${text}`),
    Buffer.from(`\ufeff${text}`, 'utf16le'),
  ]) {
    t.deepEqual(parseHtpasswd(bytes), { ann: BCRYPT, 'bob@example.com': BCRYPT });
  }
});

test('an unusable entry is explained without quoting it', (t) => {
  for (const [text, message] of [
    [`\nann:${APR1}`, /^line 2 has an apr1 hash.*htpasswd -B/],
    ['ann:{SHA}hunter2=', /SHA-1/],
    ['ann:hunter2', /clear text/],
    ['ann:abzlUXK5ed5rs', /DES hash/],
    ['hunter2', /USER:HASH/],
    [`ann:${BCRYPT.replaceAll('$', '$$$$')}`, /doubled dollar signs/],
    [`ann:${BCRYPT.slice(0, -1)}`, /incomplete/],
    [`ann:${BCRYPT.replace('05', '14')}`, /bcrypt cost 14/],
    [`ann:$5$rounds=999999$s$${'a'.repeat(43)}`, /rounds/],
    [`a b:${BCRYPT}`, /invalid user name/],
    [`ann:${BCRYPT}\nann:${BCRYPT}`, /line 2 repeats/],
    ['# nobody', /no users/],
  ] as const) {
    t.notRegex(t.throws(() => parse(text), { message }).message, /hunter2|\bann\b/);
  }
});

test('a file is rejected if a proxy would need too long to load its hashes', (t) => {
  const file = (users: number, hash: string) =>
    Array.from({ length: users }, (_, index) => `user${index}:${hash}`).join('\n');
  for (const [hash, users] of [
    [BCRYPT.replace('05', '10'), 70],
    [`$5$rounds=50000$s$${'a'.repeat(43)}`, 140],
    [`$y$j9T$s$${'a'.repeat(43)}`, 140],
  ] as const) {
    t.is(Object.keys(parse(file(users, hash))).length, users);
    t.throws(() => parse(file(users + 10, hash)), { message: /too long to load/ });
  }
  for (const hash of [BCRYPT, ...OTHER_HASHES.slice(0, 3)]) {
    t.notThrows(() => parse(file(1000, hash)));
  }
});

test('a damaged file is rejected, or yields only harmless characters', (t) => {
  const file = `ann:${BCRYPT}\nbob:${OTHER_HASHES[0]}\n`;
  fc.assert(
    fc.property(
      fc.nat(file.length),
      fc.string({ unit: 'binary-ascii', maxLength: 3 }),
      (at, text) => {
        try {
          const entries = Object.entries(parse(file.slice(0, at) + text + file.slice(at + 1)));
          t.regex(entries.flat().join(''), /^[\w.@+/$=-]+$/);
        } catch (error) {
          t.true(isShoalError(error, 'invalid-argument'));
        }
      },
    ),
    { numRuns: 500 },
  );
});
