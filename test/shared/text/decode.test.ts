import test from 'ava';
import { decodeText, receivedText } from '../../../shared/text/decode.ts';
import { GUESSED_FORMS, SUPPORTED_FORMS } from '../../support/encodings.ts';
import fc from '../../support/properties.ts';

const NOT_UTF8 = { code: 'invalid-argument', message: 'a.env is not UTF-8 text: save it as UTF-8' };

test('decodeText() reads every supported form unchanged, seed 1', (t) => {
  const lines = fc.array(fc.stringMatching(/^[\p{L}\p{N} :{}"#-]{0,20}$/u));
  const property = fc.property(lines, (parts) => {
    const text = parts.join('\n');
    t.is(decodeText(Buffer.from(text)), text);
    t.is(decodeText(Buffer.from(parts.join('\r'))), text);
    for (const encode of Object.values(SUPPORTED_FORMS)) t.is(decodeText(encode(text)), text);
  });
  fc.assert(property, { seed: 1, numRuns: 500 });
});

test('decodeText() keeps the characters that programs put into JSON and scripts', (t) => {
  const text = '"\u001b[1m\u007f\u0085\ufffd"';
  t.is(decodeText(Buffer.from(text)), text);
});

test('decodeText() rejects all other text, and names its subject', (t) => {
  const rejected = {
    'windows-1252': GUESSED_FORMS['windows-1252']('café'),
    'windows-1251': Buffer.from('efe0f0eeebfc', 'hex'),
    'ASCII in UTF-16LE without a mark': GUESSED_FORMS['UTF-16LE without a mark']('A=1'),
    'ASCII in UTF-16BE without a mark': GUESSED_FORMS['UTF-16BE without a mark']('A=1'),
    'UTF-32LE': Buffer.from('fffe000061000000', 'hex'),
    'UTF-32BE': Buffer.from('0000feff00000061', 'hex'),
    'UTF-32 without a mark': Buffer.from('61000000', 'hex'),
    'truncated UTF-16': Buffer.from('fffe61', 'hex'),
    'a lone surrogate': Buffer.from('fffe00d8', 'hex'),
    'invalid UTF-8 with a mark': Buffer.from('efbbbfe9', 'hex'),
    gzip: Buffer.from('1f8b0800000000000003', 'hex'),
  };
  for (const [name, bytes] of Object.entries(rejected))
    t.throws(() => decodeText(bytes, 'a.env'), NOT_UTF8, name);
});

test('decodeText() rejects rich text', (t) => {
  t.throws(() => decodeText(Buffer.from('{\\rtf1\\ansi secret}'), 'a.txt'), {
    message: 'a.txt is rich text (RTF): save it as plain text',
  });
});

test("receivedText() accepts a UTF-8 file from Docker's client, and explains a UTF-16 file", (t) => {
  const sent = (form: keyof typeof SUPPORTED_FORMS) => SUPPORTED_FORMS[form]('key\n').toString();
  t.is(receivedText(sent('UTF-8 with a mark'), 'a.env'), 'key\n');
  for (const text of [sent('UTF-16LE with a mark'), sent('UTF-16BE with a mark')]) {
    t.throws(() => receivedText(text, 'a.env'), NOT_UTF8);
    // A shell drops the NUL bytes in `$(cat FILE)`.
    t.throws(() => receivedText(text.replaceAll('\0', ''), 'a.env'), NOT_UTF8);
  }
});
