import test from 'ava';
import { appliesTo } from '../../../../agent/image/trust/policy.ts';
import { isImagePattern } from '../../../../shared/model/image/image-pattern.ts';
import { imageFixture } from '../../../support/fake-host.ts';

const DIGEST = `sha256:${'ef'.repeat(32)}`;

// Each case has the policy's patterns, the requested name, the image's other names and whether the policy applies.
const CASES: readonly [string, string, string, boolean][] = [
  ['', 'web:1', '', true],
  ['registry.example/*', 'registry.example/web:1', '', true],
  ['registry.example/*', 'registry.example/team/web:1', '', true],
  ['registry.example/*', `registry.example/web@${DIGEST}`, '', true],
  ['registry.example/*', 'registry.example.org/web', '', false],
  ['registry.example/*', 'web:1', '', false],
  ['registry.example/*', 'web:1', 'registry.example/web:1', true],
  ['registry.example/*', 'web:1', `registry.example/web@${DIGEST}`, true],
  ['registry.example/*', 'abcdef', 'registry.example/web:1', true],
  ['registry.example/*', 'abcdef', 'other:1', false],
  ['registry.example/*', 'ab', '', true],
  ['registry.example/*', `sha256:${'ab'.repeat(32)}`, '', true],
  ['registry.example/web', 'registry.example/web:1', '', true],
  ['registry.example/web', 'registry.example/web2:1', '', false],
  ['registry.example:5000/*', 'registry.example:5000/web', '', true],
  ['web', 'web:1', '', true],
  ['docker.io/*', 'web:1', '', true],
  ['library/*', 'web', '', true],
  ['team/*', 'docker.io/team/web', '', true],
  ['*/a*a', 'docker.io/library/a', '', false],
  ['*/a*a', 'docker.io/library/aa', '', true],
  ['a/*/b/*/c', 'registry.example/x', '', false],
  ['other/*,registry.example/*', 'registry.example/web', '', true],
];

for (const [patterns, name, others, expected] of CASES) {
  test(`a policy for "${patterns}" ${expected ? 'applies' : 'does not apply'} to ${name} (${others})`, (t) => {
    const names = others.split(',').filter(Boolean);
    const image = imageFixture({
      tags: names.filter((each) => !each.includes('@')),
      repoDigests: names.filter((each) => each.includes('@')),
    });
    const policy = { signedBy: ['/k'], for: patterns.split(',').filter(Boolean), command: [] };
    t.is(appliesTo(policy, name, image), expected);
  });
}

test('an unparsable image name does not bypass a policy', (t) => {
  const policy = { signedBy: ['/k'], for: ['registry.example/*'], command: [] };
  t.throws(() => appliesTo(policy, 'a b', imageFixture()));
});

test('patterns with many wildcards are evaluated quickly', (t) => {
  const policy = { signedBy: ['/k'], for: [`${'*a'.repeat(120)}b`], command: [] };
  t.false(appliesTo(policy, `docker.io/${'a'.repeat(200)}`, imageFixture({ tags: [] })));
});

test('policy patterns are repository names with wildcards', (t) => {
  for (const good of ['*', 'registry.example:5000/*', 'a/b_c-d.e']) t.true(isImagePattern(good));
  for (const bad of ['', 'a b', 'web@sha256', '^a$', 'a'.repeat(256)]) t.false(isImagePattern(bad));
});
