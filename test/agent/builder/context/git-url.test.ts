import test from 'ava';
import { parseGitUrl } from '../../../../agent/builder/context/git-url.ts';
import { isShoalError } from '../../../../shared/errors.ts';

const source = (url: string, ref = '', folder = '') => ({ url, ref, folder });

const READ: readonly (readonly [string, ReturnType<typeof source> | undefined])[] = [
  ['https://git.example/a/b.git', source('https://git.example/a/b.git')],
  ['http://git.example/a/b.git#v1.2', source('http://git.example/a/b.git', 'v1.2')],
  ['https://git.example/b.git#:docs', source('https://git.example/b.git', '', 'docs')],
  ['https://git.example/b.git#x/y:/a/b/', source('https://git.example/b.git', 'x/y', 'a/b')],
  ['git://git.example/b#main', source('git://git.example/b', 'main')],
  ['ssh://git@git.example:2222/b', source('ssh://git@git.example:2222/b')],
  ['git@git.example:a/b.git#main:x', source('git@git.example:a/b.git', 'main', 'x')],
  ['github.com/a/b', source('https://github.com/a/b')],
  ['https://files.example/context.tar.gz', undefined],
  ['https://files.example/Dockerfile#b.git', undefined],
  ['file:///srv/b.git', undefined],
  ['ext::sh -c id.git', undefined],
  ['--upload-pack=id.git', undefined],
  ['/srv/b.git', undefined],
  ['client-session', undefined],
  ['ssh://-oProxyCommand=id/b', undefined],
  ['-x@git.example:b', undefined],
];

for (const [text, expected] of READ) {
  test(`parseGitUrl() reads "${text}"`, (t) => t.deepEqual(parseGitUrl(text), expected));
}

for (const ref of ['--upload-pack=id', 'a..b', 'a b', 'a\nb', 'a*']) {
  test(`parseGitUrl() rejects the reference ${JSON.stringify(ref)}`, (t) => {
    const error = t.throws(() => parseGitUrl(`https://git.example/b.git#${ref}`));
    t.true(isShoalError(error, 'invalid-argument'));
  });
}
