import test from 'ava';
import { plainText, spansOf } from '../../web/ansi.ts';
import { type LogLine, LogWindow, MAX_SHOWN_LINES } from '../../web/log-lines.ts';
import fc from '../support/properties.ts';

for (const [title, line, wanted] of [
  ['basic colors', 'a\x1b[1;31mb\x1b[22mc\x1b[md', 'a| b|ansi-red ansi-bold c|ansi-red d|'],
  ['bright colors', '\x1b[92ma\x1b[90mb\x1b[39mc', 'a|ansi-green b|ansi-gray c|'],
  ['the palette', '\x1b[38;5;226;4ma\x1b[0;38;5;4mb', 'a|ansi-yellow ansi-underline b|ansi-blue'],
  ['true color', '\x1b[38;2;10;200;210ma', 'a|ansi-cyan'],
  ['backgrounds', '\x1b[48;2;1;3;31;42ma', 'a|'],
  ['colors that could hide text', '\x1b[30ma\x1b[97mb\x1b[8mc', 'a| b| c|'],
  ['cursor movements', 'a\x1b[2K\x1b[?25l\x1b(Bb', 'a| b|'],
  ['a hyperlink', '\x1b]8;;javascript:x\x1b\\a\x1b]8;;\x07', 'a|'],
  ['an unterminated command', '\x1b]0;a\rb\tc', '␛]0;a␍b\tc|'],
] as const) {
  test(`spansOf() handles ${title}`, (t) => {
    const spans = spansOf(line).map(({ text, classes }) => `${text}|${classes}`);
    t.is(spans.join(' '), wanted);
  });
}

test('plainText() changes nothing in a line without control characters', (t) => {
  const text = fc.string({ unit: 'grapheme' });
  fc.assert(fc.property(text, (line) => void t.is(plainText(`\x1b[31m${line}`), line)));
});

const line = (taskId: string, second: number, text = ''): LogLine => ({
  at: new Date(second * 1000).toISOString(),
  ...{ taskId, label: '', node: '', isError: false, text },
});

test('LogWindow shows each line of overlapping responses once, including equal lines', (t) => {
  const window = new LogWindow();
  window.add([line('a', 1), line('a', 2), line('a', 2), line('b', 4)]);
  window.beginResponse();
  window.add([line('a', 2)]);
  window.add([line('a', 2), line('a', 3), line('a', 5)]);
  const wanted = [
    line('a', 1),
    line('a', 2),
    line('a', 2),
    line('a', 3),
    line('b', 4),
    line('a', 5),
  ];
  t.deepEqual(window.lines, wanted);
});

test('LogWindow keeps the newest lines in order, and reports that it dropped others', (t) => {
  const lines = Array.from({ length: MAX_SHOWN_LINES + 1 }, (_, at) => line('a', 1, `${at}`));
  const window = new LogWindow();
  window.add(lines.slice(1));
  t.false(window.isTruncated);
  window.beginResponse();
  window.add(lines);
  t.true(window.isTruncated);
  t.deepEqual(window.lines, lines.slice(1));
});
