import { spawnSync } from 'node:child_process';
import { existsSync, globSync, readFileSync } from 'node:fs';
import test from 'ava';
import { TEST_CACHE } from '../support/programs.ts';

/** Installed by test/support/actionlint.sh. */
const DIRECTORY = `${TEST_CACHE}/actionlint`;
const WORKFLOWS = globSync('.github/workflows/*.yml');

(existsSync(DIRECTORY) ? test : test.skip)('actionlint accepts the workflows', (t) => {
  const { status, stdout, stderr } = spawnSync(`${DIRECTORY}/actionlint`, WORKFLOWS);
  t.is(status, 0, `${stdout}${stderr}`);
});

test('the workflows name only scripts that exist', (t) => {
  const { scripts } = JSON.parse(readFileSync('package.json', 'utf8'));
  const text = WORKFLOWS.map((file) => readFileSync(file, 'utf8')).join('');
  const named: string[] = text.match(/(?<=npm run )[\w:-]+|(?<=')(test|bench):\w+/g) ?? [];
  t.true(named.includes('release') && named.includes('test:providers'));
  t.deepEqual(
    named.filter((name) => !(name in scripts)),
    [],
  );
});
