import test from 'ava';
import { checkSettings } from '../../../../manager/operations/git/settings.ts';
import { GitCredential, GitSettings } from '../../../../shared/gen/shoal/v1/objects.ts';

const HOST_KEY = 'ssh-ed25519 AAAA';

function check({ token = '', ...settings }: Partial<GitSettings & { token: string }>): void {
  const base = { url: 'https://example.com/shop.git', branch: 'main' };
  checkSettings(
    'shop',
    GitSettings.fromPartial({ ...base, ...settings }),
    GitCredential.fromPartial({ token }),
  );
}

test('checkSettings() accepts the usual URLs, branches and paths', (t) => {
  for (const settings of [
    { url: 'git@example.com:team/shop.git', hostKey: HOST_KEY },
    { url: 'ssh://git@[2001:db8::1]:2222/~ana/shop', hostKey: HOST_KEY },
    { url: 'https://x-token-auth@example.com:8443/team/shop', token: 'a b' },
    { branch: 'release/1.x' },
    { path: 'apps/shop', composeFiles: ['../base.yaml'], profiles: ['*'] },
  ])
    t.notThrows(() => check(settings), JSON.stringify(settings));
});

for (const [settings, message] of [
  [{ url: 'http://example.com/shop' }, /do not authenticate/],
  [{ url: 'file:///srv/shop' }, /expected git@HOST/],
  [{ url: '/srv/shop' }, /expected git@HOST/],
  [{ url: 'ext::helper' }, /expected git@HOST/],
  [{ url: '-option@example.com:shop' }, /expected git@HOST/],
  [{ url: 'https://example.com:0/shop' }, /port/],
  [{ url: 'https://a%zz@example.com/shop' }, /expected git@HOST/],
  [{ url: 'https://ann@example.com@example.com/shop' }, /as %40/],
  [{ url: 'https://ana:hunter22@example.com/shop' }, /^(?!.*hunter22).*--token-file/],
  [{ url: `https://ghp_${'a'.repeat(36)}@example.com/shop` }, /^(?!.*ghp_).*--token-file/],
  [{ url: `https://${'f'.repeat(40)}@example.com/shop` }, /must not contain a token/],
  [{ url: 'git@example.com:shop' }, /requires the host key/],
  [{ url: 'git@example.com:shop', hostKey: `${HOST_KEY}\n* ${HOST_KEY}` }, /requires the host key/],
  [{ url: 'git@example.com:shop', hostKey: HOST_KEY, token: 'a' }, /only to an HTTPS URL/],
  [{ token: 'a\nhost=other' }, /one line/],
  [{ branch: '' }, /invalid branch/],
  [{ branch: '--option' }, /invalid branch/],
  [{ branch: 'feature/*' }, /invalid branch/],
  [{ path: '/etc' }, /invalid path/],
  [{ path: 'a/../..' }, /invalid path/],
  [{ path: 'a', envFiles: ['../../b'] }, /invalid path/],
  [{ composeFiles: ['-'] }, /invalid path/],
  [{ timeoutMs: 1e9 }, /24 hours/],
] satisfies [Parameters<typeof check>[0], RegExp][]) {
  test(`checkSettings() rejects ${JSON.stringify(settings)}`, (t) => {
    t.throws(() => check(settings), { code: 'invalid-argument', message });
  });
}
