import { readFileSync } from 'node:fs';
import test from 'ava';
import { NodeDescription } from '../../shared/gen/shoal/v1/objects.ts';
import { compareVersions, nodeVersionProblem, UPGRADE_WAYS } from '../../shared/upgrade-path.ts';
import { PREVIOUS_RELEASE } from '../../shared/version.ts';
import { VERSION_GATES } from '../../shared/version-gates/table.ts';

const read = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');

test('PREVIOUS_RELEASE is the second section of the changelog', (t) => {
  const sections = [...read('CHANGELOG.md').matchAll(/^## (\S+)/gm)].map(([, name]) => name);
  t.is(sections[1], PREVIOUS_RELEASE);
});

test('no gate is left for a feature that the previous release has', (t) => {
  const open = Object.entries(VERSION_GATES).filter(
    ([, { since }]) => compareVersions(since, PREVIOUS_RELEASE) <= 0,
  );
  t.deepEqual(
    open.map(([name]) => name),
    [],
  );
});

test('the guide has the commands that a refusal prints', (t) => {
  const commands = UPGRADE_WAYS.split('\n').filter((line) => line.startsWith('     '));
  t.is(commands.length, 4);
  t.true(read('docs/guides/upgrade.md').includes(commands.map((line) => line.trim()).join('\n')));
});

for (const [shoalVersion, isRefused] of [
  [undefined, true],
  ['0.0.1', true],
  [PREVIOUS_RELEASE, false],
  ['0.100.0', false],
] as const) {
  test(`a node of version ${shoalVersion} is ${isRefused ? 'refused' : 'accepted'}`, (t) => {
    const description = NodeDescription.fromPartial({ engineVersion: '28.0.0', shoalVersion });
    t.is(nodeVersionProblem(description) !== undefined, isRefused);
  });
}
