import test from 'ava';
import {
  findTail,
  logTimeMs,
  matchLine,
  oldestLogFile,
  parseLogLine,
  parseLogLines,
} from '../../../../../agent/containers/runtime/streams/logs.ts';
import fc from '../../../../support/properties.ts';

const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const bytes = (value: string) => new TextEncoder().encode(value);
const AT = '2026-11-21T01:56:58.885364036Z';
const QUERY = { stdout: true, stderr: true, follow: false, tail: -1, sinceMs: 0, untilMs: 0 };

test("only lines in the log helper's format are parsed", (t) => {
  const line = parseLogLine(bytes(`${AT} stderr P half a lin`));
  t.deepEqual(line && { ...line, data: text(line.data) }, {
    stream: 2,
    at: AT,
    data: 'half a lin',
    partial: true,
  });
  t.is(text(parseLogLine(bytes(`${AT} stdout F `))?.data ?? bytes('x')), '');
  for (const bad of [
    '',
    'x',
    `${AT} stdin F x`,
    `${AT} stdout Q x`,
    `${AT}stdout F xxxxxxxxxxxx`,
  ]) {
    t.is(parseLogLine(bytes(bad)), undefined, bad);
  }
});

test('a malformed line in a block is skipped', (t) => {
  const block = `${AT} stdout F a\n\0\0\n${'x'.repeat(30)} stdout F b\n${AT} stderr E c\n`;
  t.deepEqual(
    parseLogLines(bytes(block)).map(({ stream, data, isOpen }) => [stream, text(data), isOpen]),
    [
      [1, 'a', undefined],
      [2, 'c', true],
    ],
  );
});

test('log timestamps keep sub-millisecond precision', (t) => {
  t.is(logTimeMs(AT), Date.parse('2026-11-21T01:56:58Z') + 885.364036);
});

test('log lines are filtered by stream and time', (t) => {
  const line = { stream: 1 as const, at: AT, data: bytes(''), partial: false };
  const ms = logTimeMs(AT);
  t.is(matchLine(line, QUERY), 'show');
  t.is(matchLine(line, { ...QUERY, stdout: false }), 'skip');
  t.is(matchLine(line, { ...QUERY, sinceMs: ms + 1 }), 'skip');
  t.is(matchLine(line, { ...QUERY, sinceMs: ms }), 'show');
  t.is(matchLine(line, { ...QUERY, untilMs: ms - 1 }), 'after');
});

test('findTail() finds where the last lines begin', (t) => {
  fc.assert(
    fc.property(
      fc.array(fc.string({ maxLength: 8 })),
      fc.integer({ min: 1, max: 9 }),
      (parts, n) => {
        const lines = parts.map((part) => part.replaceAll('\n', ''));
        const block = bytes(lines.map((line) => `${line}\n`).join(''));
        const found = findTail(block, n, true);
        const expected = lines.slice(-n).map((line) => `${line}\n`);
        if ('start' in found) t.is(text(block.subarray(found.start)), expected.join(''));
        else t.true(lines.length <= n);
      },
    ),
  );
});

test('the oldest log file is identified by its number, compressed or not', (t) => {
  t.is(oldestLogFile(['log', 'log.10.gz', 'log.2', 'lock', 'log.x', 'log.11.part', 'log.1']), 10);
  t.is(oldestLogFile(['log']), 0);
});
