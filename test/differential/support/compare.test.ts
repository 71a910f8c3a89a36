// The comparison must not hide a difference.
import test from 'ava';
import { differences, matches } from './differences.ts';
import { parseKnownDifferences, readKnownDifferences } from './known-differences.ts';
import { normalize } from './normalize.ts';

const paths = (...given: Parameters<typeof differences>) =>
  differences(...given).map(({ path }) => path);

test('differences() distinguishes absent, null and empty fields', (t) => {
  const docker = { a: null, b: [], c: {}, d: [{ e: 1 }], same: [1] };
  const shoal = { b: null, c: [], d: [{ e: 2 }], same: [1], extra: 0 };
  t.deepEqual(paths(docker, shoal), ['.a', '.b', '.c', '.d[].e', '.extra']);
});

test('differences() still compares the presence and type of measurements', (t) => {
  const options = { measured: ['.usage'] };
  t.deepEqual(paths({ usage: { a: 1, b: 1, c: 1 } }, { usage: { a: 2, b: '1' } }, options), [
    '.usage.b',
    '.usage.c',
  ]);
});

test('differences() ignores the order only of the lists that are named', (t) => {
  t.deepEqual(
    paths({ a: [1, 2], b: [1, 2] }, { a: [2, 1], b: [2, 1] }, { unordered: { '.a': '' } }),
    ['.b[]', '.b[]'],
  );
});

test('a pattern covers the fields below it, and no field with a longer name', (t) => {
  t.true(matches('info .Driver', 'info .Driver.Name'));
  t.false(matches('info .Driver', 'info .DriverStatus'));
  t.false(matches('* status 500 4*', 'action status 500 200'));
});

test('normalize() replaces engine-generated values, and keeps requested and zero values', (t) => {
  const chosen = { Id: 'a'.repeat(64), At: '2027-01-15T08:00:00.5Z', Ip: '172.17.0.2/16', Pid: 7 };
  const kept = { At: '0001-01-01T00:00:00Z', Ip: '10.210.0.77', Pid: 0, HostPort: '8080' };
  t.deepEqual(normalize([chosen, kept], new Map()), [
    { Id: '<id>', At: '<time>', Ip: '<ip>/16', Pid: '<pid>' },
    kept,
  ]);
});

test('each listed difference is marked as deliberate or missing', (t) => {
  t.true(readKnownDifferences().length > 0);
  t.throws(() => parseKnownDifferences('## Differences\n| `info .ID` | It differs. |\n'));
});
