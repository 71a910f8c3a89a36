import test from 'ava';
import { absolutePath, baseName } from '../../../../agent/containers/files/container-path.ts';

test('container paths are made absolute and keep a trailing slash or dot', (t) => {
  const paths: [string, string, string][] = [
    ['a', '/a', 'a'],
    ['/a/../../b//c', '/b/c', 'c'],
    ['/a/', '/a/', 'a'],
    ['/a/.', '/a/.', '.'],
    ['/', '/', '/'],
    ['.', '/.', '.'],
    ['/..', '/', '/'],
  ];
  for (const [path, whole, name] of paths) {
    t.is(absolutePath(path), whole, path);
    t.is(baseName(whole), name, path);
  }
  t.throws(() => absolutePath(''), { message: /missing required query parameter/ });
  t.throws(() => absolutePath('a\0b'), { message: /NUL byte/ });
});
