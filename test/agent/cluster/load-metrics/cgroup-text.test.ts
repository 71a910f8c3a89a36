import test from 'ava';
import {
  interfaceBytes,
  keyedNumber,
  wholeNumber,
} from '../../../../agent/cluster/load-metrics/cgroup-text.ts';
import { parseKeyed, parseNetDev } from '../../../../agent/containers/runtime/cgroups/cgroup.ts';
import fc from '../../../support/properties.ts';

test('wholeNumber() parses a file with a single number and nothing else', (t) => {
  t.is(wholeNumber('1234567890123\n'), 1_234_567_890_123);
  t.is(wholeNumber('0\n'), 0);
  for (const text of ['', '\n', 'max\n', '-1\n']) t.is(wholeNumber(text), undefined);
});

test('keyedNumber() matches only whole key names', (t) => {
  const text = 'total_inactive_file 5\ninactive_file_x 6\ninactive_file 7\nlast 8';
  t.is(keyedNumber(text, 'inactive_file'), 7);
  t.is(keyedNumber(text, 'total_inactive_file'), 5);
  t.is(keyedNumber(text, 'last'), 8);
  t.is(keyedNumber(text, 'file'), undefined);
  t.is(keyedNumber('', 'file'), undefined);
});

test('keyedNumber() agrees with a parser of the whole file', (t) => {
  const name = fc.stringMatching(/^[a-z_]{1,12}$/);
  t.notThrows(() =>
    fc.assert(
      fc.property(fc.uniqueArray(fc.tuple(name, fc.nat()), { selector: ([n]) => n }), (lines) => {
        const text = lines.map(([n, value]) => `${n} ${value}\n`).join('');
        const parsed = [...parseKeyed(text)];
        return (
          parsed.length === lines.length &&
          parsed.every(([n, value]) => keyedNumber(text, n) === value)
        );
      }),
    ),
  );
});

const HEAD = `Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
`;

test('interfaceBytes() sums both directions of all interfaces except lo', (t) => {
  const line = (name: string, rx: number, tx: number) =>
    `${name.padStart(6)}:${String(rx).padStart(8)}  5 0 0 0 0 0 0 ${tx} 6 0 0 0 0 0 0\n`;
  const text = `${HEAD}${line('lo', 1_000, 1_000)}${line('eth0', 10, 20)}${line('eth1', 12_345_678_901, 3)}`;
  t.is(interfaceBytes(text), 30 + 12_345_678_904);
  const parsed = Object.values(parseNetDev(text));
  t.is(
    interfaceBytes(text),
    parsed.reduce((sum, { rxBytes, txBytes }) => sum + rxBytes + txBytes, 0),
  );
  t.is(interfaceBytes(HEAD), 0);
  t.is(interfaceBytes(''), undefined);
});
