import test from 'ava';
import { parsePathStat, pathStatJson } from '../../../../agent/containers/files/path-stat.ts';

test("a path's stat result is reported with Go's file mode bits", (t) => {
  const stat = parsePathStat('120777 9 1000000000 50000000 /tmp/a\nb');
  t.deepEqual(pathStatJson('link', stat), {
    name: 'link',
    size: 9,
    mode: 2 ** 27 + 0o777,
    mtime: '2001-09-09T01:46:40.05Z',
    linkTarget: '/tmp/a\nb',
  });
  const modeOf = (octal: string) =>
    (pathStatJson('x', parsePathStat(`${octal} 0 0 0 `)) as { mode: number }).mode;
  t.is(modeOf('40755'), 2 ** 31 + 0o755);
  t.is(modeOf('41777'), 2 ** 31 + 2 ** 20 + 0o777);
  t.is(modeOf('104711'), 2 ** 23 + 0o711);
  t.throws(() => parsePathStat('nothing'), { instanceOf: TypeError });
});
