import { win32 } from 'node:path';
import test from 'ava';
import fc from 'fast-check';
import { parseYaml } from '../../../../shared/project/compose/io/yaml.ts';
import { loadCompose } from '../../../../shared/project/compose/load.ts';
import {
  absolutePath,
  directoryOf,
  mountPathOf,
  windowsPathOf,
} from '../../../../shared/project/compose/paths.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';

const HOME = 'C:\\Users\\Ann Lee';
const SHARE = '\\\\wsl.localhost\\Ubuntu';

test('absolutePath() and directoryOf() agree with Node on Windows paths', (t) => {
  const part = fc.constantFrom('a', 'b c', '.', '..', '.env', 'x.y');
  const tail = fc.array(fc.tuple(part, fc.constantFrom('/', '\\')), { maxLength: 5 });
  const start = fc.constantFrom('', '\\', '/', 'D:\\', 'd:/', `${SHARE}\\`);
  const directory = fc.constantFrom('C:\\', 'C:\\app', 'C:\\my app\\web', `${SHARE}\\home`);
  fc.assert(
    fc.property(directory, start, tail, (from, first, rest) => {
      const path = first + rest.flat().join('');
      const resolved = absolutePath(from, path);
      t.is(resolved, win32.resolve(from, path));
      t.is(directoryOf(resolved), win32.resolve(resolved, '..'));
    }),
    { seed: 1, numRuns: 300 },
  );
});

test('a backslash and a drive letter are ordinary characters in a POSIX directory', (t) => {
  t.is(absolutePath('/srv', 'C:\\a\\..\\b'), '/srv/C:\\a\\..\\b');
});

for (const [local, mounted] of [
  ['C:\\', '/c'],
  ['C:\\My App\\conf', '/c/My App/conf'],
  [`${SHARE}\\home\\ann`, '/unc/wsl.localhost/Ubuntu/home/ann'],
] as const) {
  test(`${local} has the mount path ${mounted}`, (t) => {
    t.is(mountPathOf(local), mounted);
    t.is(windowsPathOf(mounted), local);
  });
}

test('a path of the nodes has no Windows path', (t) => {
  for (const path of ['/', '/data', '/var/run/docker.sock', '/unc/server'])
    t.is(windowsPathOf(path), undefined, path);
});

/** Loads `C:\app\compose.yaml` and its override file from files with Windows line endings. */
function loadOnWindows(files: Readonly<Record<string, string>>) {
  const text = (path: string) => files[path]?.replaceAll('\n', '\r\n');
  const parse = (path: string, directory: string) => parseYaml(text(path) ?? '', path, directory);
  const roots = Object.keys(files).filter((path) => path.startsWith('C:\\app\\compose'));
  const loaded = loadCompose(
    roots.map((path) => parse(path, 'C:\\app')),
    { variables: { USERPROFILE: HOME }, profiles: [], files: { parse, text }, unset: () => '' },
  );
  const [service] = readStack(loaded.tree, 'shop').services;
  return { ...loaded, container: service?.TaskTemplate.ContainerSpec };
}

for (const [volume, source] of [
  ['.\\conf\\web:/target:ro', '/c/app/conf/web'],
  ['./conf:/target', '/c/app/conf'],
  ['..\\..\\..\\conf:/target', '/c/conf'],
  ['C:\\app\\conf:/target:ro', '/c/app/conf'],
  ['d:/conf:/target', '/d/conf'],
  ['~\\conf:/target', '/c/Users/Ann Lee/conf'],
  [`${SHARE}\\conf:/target`, '/unc/wsl.localhost/Ubuntu/conf'],
  ['/var/run/docker.sock:/target', '/var/run/docker.sock'],
  ['v:/target:ro', 'shop_v'],
  ["{type: bind, source: 'conf\\web', target: /target}", '/c/app/conf/web'],
  ["{type: bind, source: 'D:\\conf', target: /target}", '/d/conf'],
  ['{type: bind, source: /srv/data, target: /target}', '/srv/data'],
]) {
  test(`on Windows, the volume ${volume} has the source ${source}`, (t) => {
    const { container } = loadOnWindows({
      'C:\\app\\compose.yaml': `services:\n  web:\n    image: a\n    volumes:\n      - ${volume}\nvolumes: {v: {}}\n`,
    });
    t.like(container?.Mounts, [{ Source: source, Target: '/target' }]);
  });
}

test('on Windows, an override file replaces a bind that has a drive letter', (t) => {
  const file = (volume: string) => `services:\n  web:\n    image: a\n    volumes: ['${volume}']\n`;
  const { container, relativeSources } = loadOnWindows({
    'C:\\app\\compose.yaml': file('D:\\old:/conf'),
    'C:\\app\\compose.override.yaml': file('.\\new:/conf'),
  });
  t.deepEqual(
    container?.Mounts?.map(({ Source }) => Source),
    ['/c/app/new'],
  );
  t.deepEqual([...relativeSources], ['/c/app/new']);
});

test('on Windows, each file resolves its paths against its own directory', (t) => {
  const { container, tree } = loadOnWindows({
    'C:\\app\\compose.yaml': `services:
  web:
    extends: {file: ..\\base\\web.yaml, service: web}
    env_file: [env\\a.env, ~/b.env, 'D:\\c.env']
configs:
  page: {file: ./site/index.html}
`,
    'C:\\base\\web.yaml':
      'services:\n  web:\n    image: a\n    build: .\\src\n    volumes: [.\\www:/www]\n',
    'C:\\app\\env\\a.env': 'A=1\n',
    [`${HOME}\\b.env`]: 'B=2\n',
    'D:\\c.env': 'C=3\n',
  });
  t.like(container, { Env: ['A=1', 'B=2', 'C=3'], Mounts: [{ Source: '/c/base/www' }] });
  t.like(tree, {
    services: { web: { build: 'C:\\base\\src' } },
    configs: { page: { file: 'C:\\app\\site\\index.html' } },
  });
});
