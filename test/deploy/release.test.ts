// Tests the checks that precede a release build. test/e2e/package.test.ts tests the artifacts.
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import test from 'ava';

type Files = Readonly<Record<string, string>>;
type Case = Readonly<{ committed?: Files; changed?: Files; args?: string[]; error: RegExp }>;

const PROJECT: Files = {
  'package.json': '{\n  "version": "1.2.3"\n}\n',
  'CHANGELOG.md': '# Changelog\n\n## 1.2.3\n',
  '.gitignore': '/out/\n',
};
const CASES: Readonly<Record<string, Case>> = {
  'a modified file': {
    changed: { 'CHANGELOG.md': '## 1.2.3\n' },
    error: /uncommitted changes.*CHANGELOG\.md/s,
  },
  'an untracked file': { changed: { 'new.ts': '' }, error: /uncommitted changes.*new\.ts/s },
  'a version without a changelog entry': {
    committed: { 'CHANGELOG.md': '## 1.2.30\nFollows 1.2.3.\n' },
    error: /no entry for version 1\.2\.3/,
  },
  'an output directory that has files': {
    changed: { 'out/old.deb': '' },
    args: ['out'],
    error: /out is not an empty directory/,
  },
  'an unknown architecture': { args: ['--snapshot', '--arch', 'mips'], error: /usage/ },
  'an unknown flag': { args: ['--force'], error: /usage/ },
};

function write(root: string, files: Files): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), text);
  }
}

for (const [title, { committed, changed = {}, args = [], error }] of Object.entries(CASES)) {
  test(`release.sh rejects ${title}`, (t) => {
    const root = mkdtempSync(join(tmpdir(), 'shoal-release-'));
    t.teardown(() => rmSync(root, { recursive: true }));
    for (const script of ['deploy/release.sh', 'deploy/common.sh']) {
      cpSync(new URL(`../../${script}`, import.meta.url), join(root, script));
    }
    write(root, { ...PROJECT, ...committed });
    const options = { cwd: root, env: { PATH: process.env.PATH }, encoding: 'utf8' } as const;
    const commit = 'git -c user.name=test -c user.email=test@example.com commit -qm test';
    execFileSync('sh', ['-c', `git init -q -b main && git add -A && ${commit}`], options);
    write(root, changed);

    const { status, stderr } = spawnSync('bash', ['deploy/release.sh', ...args], options);
    t.is(status, 1);
    t.regex(stderr, error);
    t.false(existsSync(join(root, 'dist-release')));
  });
}

test('verify-release.sh refuses a host that is not disposable or not empty', (t) => {
  // The directory has no release, so the script could not install anything.
  const directory = mkdtempSync(join(tmpdir(), 'shoal-release-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'shoald'), '', { mode: 0o755 });
  const env = { PATH: `${directory}:${process.env.PATH}` };
  const verify = (...args: string[]) =>
    spawnSync('bash', ['deploy/verify-release.sh', ...args, directory], { env, encoding: 'utf8' });
  t.regex(verify().stderr, /only on a host that you will delete/);
  const { status, stderr } = verify('--disposable-host');
  t.is(status, 1);
  t.regex(stderr, /is not empty, so nothing was changed/);
  t.true(stderr.includes(join(directory, 'shoald')));
});
