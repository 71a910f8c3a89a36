import test from 'ava';
import { isOwnedBy, ownedRepository } from '../../../agent/image/owner.ts';
import { type Caller, SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { ownerOf } from '../../../shared/access/io/image-owner.ts';

const operator = (...limits: string[][]): Caller => ({
  ...SOCKET_CALLER,
  role: 'operator',
  mayUseHosts: false,
  scope: limits.map((prefixes) => ({ prefixes, labels: [] })),
});

test('ownerOf() is the same exactly for callers with the same scope', (t) => {
  const shop = ownerOf(operator(['shop_', 'cart_']));
  t.is(ownerOf({ ...operator(['cart_', 'shop_'], ['shop_', 'cart_']), name: 'ann' }), shop);
  const others = [operator(), operator(['shop_']), operator(['shop_'], ['cart_'])].map(ownerOf);
  t.is(new Set([shop, ...others, undefined]).size, 5);
  t.is(ownerOf({ ...operator(['shop_']), mayUseHosts: true }), undefined);
  t.is(ownerOf(SOCKET_CALLER), undefined);
});

test("ownedRepository() keeps every name in the owner's namespace", (t) => {
  for (const name of ['web', 'registry.example:5000/blog/web', 'scope.invalid/b/web']) {
    t.is(ownedRepository('a', name), 'scope.invalid/a/web');
    t.is(ownedRepository(undefined, name), name);
  }
  for (const name of ['web:1', 'web:latest', `web@sha256:${'0'.repeat(64)}`, '../b/web', 'Web']) {
    t.throws(() => ownedRepository('a', name), { code: 'invalid-argument' }, name);
  }
});

test('isOwnedBy() ignores the names that nodes create for the images of services', (t) => {
  t.true(isOwnedBy('a', 'scope.invalid/a/web:1'));
  t.false(isOwnedBy('a', 'scope.invalid/ab/web:1'));
  t.false(isOwnedBy('a', `scope.invalid/a/web@sha256:${'0'.repeat(64)}`));
  t.false(isOwnedBy('a', 'service@scope.invalid/a/web:1'));
});
