import test from 'ava';
import { systemSecrets } from '../../../../../manager/api/access/io/secrets.ts';

test('a password matches only its own salted hash, even with decomposed Unicode characters', async (t) => {
  const secrets = systemSecrets();
  const hash = await secrets.hashPassword('pässword 1');
  t.regex(hash, /^scrypt\$32768\$8\$3\$/);
  t.true(await secrets.isPassword('pa\u0308ssword 1', hash));
  t.false(await secrets.isPassword('password 1', hash));
  t.not(await secrets.hashPassword('pässword 1'), hash);
});

test('no password matches a missing hash, not even an empty password', async (t) => {
  const secrets = systemSecrets();
  t.false(await secrets.isPassword('', undefined));
  t.false(await secrets.isPassword('', ''));
});
