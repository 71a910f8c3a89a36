import test from 'ava';
import { SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { CLAIM_KEY, claimOf, parseClaim } from '../../../shared/access/claim.ts';
import { isShoalError } from '../../../shared/errors.ts';

test("claimOf() returns no claim for the host's own socket", (t) => {
  t.is(claimOf(SOCKET_CALLER), undefined);
});

test('parseClaim() round-trips the output of claimOf(), which is ASCII for any name', (t) => {
  const claim = {
    way: 'certificate',
    name: 'Zoë "%" \n',
    credentialId: '',
    from: '10.0.0.7',
  } as const;
  const text = claimOf({ ...SOCKET_CALLER, ...claim })?.[CLAIM_KEY] ?? '';
  t.regex(text, /^[\x21-\x7e]+$/);
  t.deepEqual(parseClaim(text), claim);
});

for (const text of [
  '',
  'x',
  '%',
  '[]',
  '["socket","root","",""]',
  '["token","ann",""]',
  '{"way":"token"}',
  '["token",1,"",""]',
]) {
  test(`parseClaim() rejects ${JSON.stringify(text)}`, (t) => {
    t.true(
      isShoalError(
        t.throws(() => parseClaim(text)),
        'unauthenticated',
      ),
    );
  });
}
