import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { buildOptions } from '../../../cli/build/build-options.ts';
import { contextTar } from '../../../cli/build/io/context-files.ts';
import { buildsOfCompose } from '../../../cli/stack/load/builds.ts';
import { parseIgnore } from '../../../shared/docker/dockerignore.ts';
import { loadFiles } from '../../support/compose.ts';

function ignoredBy(text: string): (path: string) => boolean {
  const rules = parseIgnore(text, 'cli');
  return (path) => rules.isIgnored(path);
}

const IGNORED: readonly (readonly [rules: string, ignored: string, kept: string])[] = [
  ['a', 'a a/b', 'b b/a ab'],
  ['/a/', 'a a/b', 'b/a'],
  ['./a/../b', 'b', 'a'],
  ['*.md\n!README.md', 'a.md', 'README.md b/a.md'],
  ['**/*.md', 'a.md b/a.md b/c/a.md', 'a.mdx'],
  ['a/**', 'a/b a/b/c', 'a b'],
  ['**/node_modules', 'node_modules x/node_modules/y', 'node_modules2'],
  ['a\n!a/keep', 'a a/b', 'a/keep a/keep/x'],
  ['*\n!src\nsrc/*.log', 'x src/a.log', 'src src/a'],
  ['a?c', 'abc', 'a/c ac'],
  ['a[b-d]e', 'ace', 'aee'],
  ['a[^b]e', 'ace', 'abe'],
  ['a.b+c', 'a.b+c', 'axbc'],
  ['a\\*', 'a*', 'ab'],
  ['logs/**.txt', 'logs/a.txt logs/a/b.txt', 'a.txt logs/a.md'],
  ['a[^x]c', 'abc a/c', 'axc'],
  ['../secret', 'secret', 'a/secret'],
  [' x \r\n#y\n\n!', 'x', '#y y'],
];
for (const [rules, ignored, kept] of IGNORED) {
  test(`.dockerignore: ${JSON.stringify(rules)}`, (t) => {
    const ignores = ignoredBy(rules);
    t.deepEqual(
      ignored.split(' ').filter((path) => !ignores(path)),
      [],
    );
    t.deepEqual(kept.split(' ').filter(ignores), []);
  });
}

test('the build context excludes ignored files but always includes the Dockerfile', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-cli-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  mkdirSync(join(directory, 'deep/er'), { recursive: true });
  mkdirSync(join(directory, 'docker'));
  writeFileSync(join(directory, '.dockerignore'), '*\n!deep\ndeep/no\n');
  writeFileSync(join(directory, 'docker/prod'), 'FROM scratch\n');
  writeFileSync(join(directory, 'secret'), 'x');
  writeFileSync(join(directory, 'deep/no'), 'x');
  writeFileSync(join(directory, 'deep/er/yes'), 'y'.repeat(100_000), { mode: 0o755 });
  writeFileSync(join(directory, 'deep/empty'), '');
  symlinkSync('er/yes', join(directory, 'deep/link'));
  const chunks: Buffer[] = [];
  for await (const chunk of await contextTar(directory, { name: 'docker/prod' }))
    chunks.push(chunk as Buffer);
  const list = execFileSync('tar', ['-tvf', '-'], {
    input: Buffer.concat(chunks),
    encoding: 'utf8',
  });
  const rows = list
    .trim()
    .split('\n')
    .map((row) => row.replace(/ +\d{4}-\d\d-\d\d \d\d:\d\d/, '').replace(/ +/g, ' '));
  t.deepEqual(rows, [
    '-rw-r--r-- 0/0 16 .dockerignore',
    'drwxr-xr-x 0/0 0 deep',
    '-rw-r--r-- 0/0 0 deep/empty',
    'drwxr-xr-x 0/0 0 deep/er',
    '-rwxr-xr-x 0/0 100000 deep/er/yes',
    'lrwxrwxrwx 0/0 0 deep/link -> er/yes',
    '-rw-r--r-- 0/0 13 docker/prod',
  ]);
});

const variable = (text: string) => `\${${text}}`;

test('buildsOfCompose() reads the build settings of each service', (t) => {
  const variables = { TAG: '7', EMPTY: '' };
  const secrets = {
    npm: { file: 'npmrc' },
    tag: { environment: 'TAG' },
    stored: { external: true },
  };
  const read = (services: object) => {
    const { tree, reading } = loadFiles(
      { 'compose.yaml': JSON.stringify({ services, secrets }) },
      { variables },
    );
    return reading(() => buildsOfCompose(tree, 'shop', variables));
  };
  const plain = buildOptions('', {});
  t.deepEqual(
    read({
      db: { image: 'postgres' },
      web: { build: './web' },
      api: {
        image: `reg.example:5000/api:${variable('TAG')}`,
        build: {
          context: `/srv/${variable('EMPTY:-api')}`,
          dockerfile: 'prod.Dockerfile',
          args: ['A=$$1', 'TAG', 'NONE', `B=${variable('TAG:+set')}`],
          target: 'run',
          pull: true,
        },
      },
    }),
    [
      {
        service: 'web',
        repository: 'shop-web',
        names: ['shop-web'],
        bases: {},
        options: { ...plain, directory: '/srv/web' },
      },
      {
        service: 'api',
        repository: 'reg.example:5000/api',
        names: ['reg.example:5000/api:7'],
        bases: {},
        options: {
          ...plain,
          directory: '/srv/api',
          dockerfile: 'prod.Dockerfile',
          args: { A: '$1', TAG: '7', NONE: null, B: 'set' },
          target: 'run',
          pull: true,
        },
      },
    ],
  );
  const build = {
    secrets: ['npm', { source: 'tag', target: 'version' }],
    additional_contexts: ['lib=../lib', 'base=service:Base', 'tool=service:db'],
    extra_hosts: { mirror: ['192.0.2.7', '[fd00::7]'] },
    tags: ['web:stable'],
    ssh: ['default', 'deploy=key'],
    privileged: true,
  };
  t.like(read({ web: { build }, Base: { build: '.' }, db: { image: 'postgres' } }), [
    { repository: 'shop-base' },
    {
      names: ['shop-web', 'web:stable'],
      bases: { base: 'Base' },
      options: {
        directory: '/srv',
        secrets: [
          { id: 'npm', file: '/srv/npmrc' },
          { id: 'version', value: '7' },
        ],
        contexts: { lib: '/lib', tool: 'docker-image://postgres' },
        extraHosts: ['mirror:192.0.2.7', 'mirror:fd00::7'],
        ssh: ['default', 'deploy=/srv/key'],
        entitlements: ['security.insecure'],
      },
    },
  ]);
  for (const [invalid, message] of [
    [{ secrets: ['stored'] }, /build.secrets\[0\]: expected a secret .* with file or environment/],
    [{ additional_contexts: { base: 'service:web' } }, /in a cycle/],
    [{ additional_contexts: { base: 'service:none' } }, /"none" is not one/],
    [{ dockerfile: 'a', dockerfile_inline: 'FROM a' }, /cannot be combined with dockerfile/],
  ] as const)
    t.throws(() => read({ web: { build: invalid } }), { message });
  t.throws(() => read({ web: { build: variable('NONE:?name a folder') } }), {
    message: /NONE is not set: name a/,
  });
});

test('an ignore pattern with many wildcards does not backtrack', (t) => {
  const ignores = ignoredBy(`${'*a'.repeat(30)}b`);
  t.false(ignores('a'.repeat(200)));
  t.true(ignores(`${'a'.repeat(200)}b`));
});
