// Checks that a text file is either decoded as intended or rejected, whichever encoding the editor used. The tests use
// a table of encodings, and seeded texts in every encoding and with random noise.
import test from 'ava';
import {
  asciiText,
  decodeJsonText,
  decodeText,
  type TextEncoding,
} from '../../../shared/text/text.ts';
import fc from '../../support/properties.ts';

const utf16 = (text: string, encoding: 'utf-16le' | 'utf-16be') => {
  const bytes = Buffer.from(text, 'utf16le');
  return encoding === 'utf-16le' ? bytes : bytes.swap16();
};

const READ: readonly (readonly [string, Uint8Array, string, TextEncoding])[] = [
  ['nothing', Buffer.from(''), '', 'utf-8'],
  ['UTF-8', Buffer.from('né\n'), 'né\n', 'utf-8'],
  ['UTF-8, Windows', Buffer.from('\uFEFFa: ü\r\nb: 2\r\n'), 'a: ü\nb: 2\n', 'utf-8'],
  ['classic Mac OS line endings', Buffer.from('a\rb\r'), 'a\nb\n', 'utf-8'],
  ['UTF-16 LE', utf16('\uFEFFa\r\n密码', 'utf-16le'), 'a\n密码', 'utf-16le'],
  ['UTF-16 BE', utf16('\uFEFFa\r\n密码', 'utf-16be'), 'a\n密码', 'utf-16be'],
  ['UTF-16 LE without a byte-order mark', utf16('key: é\r\n', 'utf-16le'), 'key: é\n', 'utf-16le'],
  ['UTF-16 BE without a byte-order mark', utf16('key: é\r\n', 'utf-16be'), 'key: é\n', 'utf-16be'],
  ['a low byte of 0', utf16('a: 一\n', 'utf-16le'), 'a: 一\n', 'utf-16le'],
  ['windows-1252', Buffer.from('caf\xe9 \x80 5\r\n', 'latin1'), 'café € 5\n', 'windows-1252'],
  ['an apostrophe', Buffer.from('l\x92\xe9t\xe9', 'latin1'), 'l’été', 'windows-1252'],
  ['capitals', Buffer.from('\xc4\xd6\xdc na\xefve', 'latin1'), 'ÄÖÜ naïve', 'windows-1252'],
];
for (const [name, bytes, text, encoding] of READ) {
  test(`decodeText() reads ${name}`, (t) => {
    t.deepEqual(decodeText(bytes), { text, encoding });
  });
}

const REFUSED: readonly (readonly [string, Uint8Array, RegExp])[] = [
  ['UTF-32', Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]), /UTF-32\. Save it as plain text/],
  ['a truncated UTF-16 character', Buffer.from([0xff, 0xfe, 0x61]), /damaged: not valid UTF-16LE/],
  [
    'invalid UTF-8 with a byte-order mark',
    Buffer.from([0xef, 0xbb, 0xbf, 0xe9]),
    /not valid UTF-8/,
  ],
  ['an archive', Buffer.from('PK\x03\x04\x14\0\0\0\x08\0', 'latin1'), /not plain text/],
  ['a compressed file', Buffer.from([0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3, 0x4b]), /not plain text/],
  ['rich text', Buffer.from('{\\rtf1\\ansi correct horse}'), /rich text/],
  // The bytes of each named word in the named legacy encoding.
  ['пароль in windows-1251', Buffer.from('efe0f0eeebfc', 'hex'), /code page cannot be detected/],
  ['密码 in GBK', Buffer.from('c3dcc2eb', 'hex'), /code page cannot be detected/],
  ['żółw in windows-1250', Buffer.from('bff3b377', 'hex'), /code page cannot be detected/],
  ['café in Mac OS Roman', Buffer.from('6361668e', 'hex'), /code page cannot be detected/],
  ['Mädchen in DOS', Buffer.from('4d84646368656e', 'hex'), /code page cannot be detected/],
  ['über in DOS', Buffer.from('81626572', 'hex'), /control characters/],
];
for (const [name, bytes, message] of REFUSED) {
  test(`decodeText() rejects ${name}`, (t) => {
    t.throws(() => decodeText(bytes), { code: 'invalid-argument', message });
  });
}

test('text in any Unicode encoding that editors use is decoded unchanged, seed 1', (t) => {
  const lines = fc.array(fc.stringMatching(/^[\p{L}\p{N} :{}"#-]{1,20}$/u), { minLength: 1 });
  const ends = fc.constantFrom('\n', '\r\n', '\r');
  const property = fc.property(lines, ends, (parts, end) => {
    const saved = `\uFEFF${parts.join(end)}`;
    const expected = parts.join('\n');
    for (const bytes of [
      Buffer.from(saved),
      Buffer.from(saved.slice(1)),
      utf16(saved, 'utf-16le'),
      utf16(saved, 'utf-16be'),
    ]) {
      t.is(decodeText(bytes).text, expected);
    }
  });
  fc.assert(property, { seed: 1, numRuns: 500 });
});

test('arbitrary bytes decode to text without control characters or are rejected with a reason, seed 2', (t) => {
  const property = fc.property(fc.uint8Array({ maxLength: 64 }), (bytes) => {
    try {
      const { text } = decodeText(bytes);
      t.notRegex(text, /(?![\t\n\f])\p{Cc}/u);
    } catch (error) {
      t.like(error, { code: 'invalid-argument' });
    }
  });
  fc.assert(property, { seed: 2, numRuns: 3_000 });
});

test('decodeJsonText() accepts editor encodings and any character in generated JSON', (t) => {
  t.is(decodeJsonText(Buffer.from('\uFEFF{"a":1}\r\n')), '{"a":1}\r\n');
  t.is(decodeJsonText(utf16('{"a":1}', 'utf-16le')), '{"a":1}');
  t.is(decodeJsonText(Buffer.from('"\u007f\u0085\ufffd"')), '"\u007f\u0085\ufffd"');
  t.throws(() => decodeJsonText(Buffer.from([0x22, 0x81, 0x22])), { code: 'invalid-argument' });
});

test('asciiText() recovers a UTF-16 file that a client decoded as UTF-8', (t) => {
  for (const encoding of ['utf-16le', 'utf-16be'] as const) {
    const seen = utf16('\uFEFFSWMKEY-1-abc\r\n', encoding).toString('utf8');
    t.is(asciiText(seen), 'SWMKEY-1-abc\n');
  }
});
