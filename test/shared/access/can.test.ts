import test from 'ava';
import { type Caller, SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { type AccessKind, type Action, can, denialReason } from '../../../shared/access/can.ts';
import type { Role } from '../../../shared/access/roles.ts';

const caller = (role: Role, rest: Partial<Caller> = {}): Caller => ({
  ...SOCKET_CALLER,
  name: 'ann',
  role,
  mayUseHosts: false,
  way: 'token',
  ...rest,
});
const object = (kind: AccessKind, name = 'shop_web', labels = {}) => ({ kind, name, labels });

/** Allowed actions for viewers, operators and admins, where `r` is read, `u` is use and `c` is change. */
const TABLE: readonly [AccessKind, string, string, string][] = [
  ['service', 'r', 'ruc', 'ruc'],
  ['task', 'r', 'ruc', 'ruc'],
  ['secret', 'r', 'ruc', 'ruc'],
  ['config', 'r', 'ruc', 'ruc'],
  ['network', 'r', 'ruc', 'ruc'],
  ['volume', 'r', 'ruc', 'ruc'],
  ['node', 'r', 'ru', 'ruc'],
  ['cluster', 'r', 'r', 'ruc'],
  ['user', '', '', 'ruc'],
  ['audit', '', '', 'ruc'],
  ['host', '', '', 'ruc'],
];
const ACTIONS: readonly Action[] = ['read', 'use', 'change'];

for (const [kind, ...allowed] of TABLE) {
  test(`can() enforces each role's permissions on a ${kind}`, (t) => {
    const found = (['viewer', 'operator', 'admin'] as const).map((role) =>
      ACTIONS.filter((action) => can(caller(role), action, object(kind)))
        .map((action) => action[0])
        .join(''),
    );
    t.deepEqual(found, allowed);
  });
}

test('can() applies a scope to reads and changes, but not to the visibility of nodes and networks', (t) => {
  const scope = [{ prefixes: ['shop_'], labels: ['team=a'] }];
  const operator = caller('operator', { scope });
  t.true(can(operator, 'change', object('service', 'shop_web')));
  t.true(can(operator, 'change', object('service', 'blog', { team: 'a' })));
  t.false(can(operator, 'change', object('service', 'blog', { team: 'b' })));
  t.false(can(operator, 'read', object('service', 'blog')));
  t.false(can(operator, 'use', object('secret', 'blog_password')));
  t.true(can(operator, 'read', object('network', 'blog')));
  t.false(can(operator, 'use', object('network', 'blog')));
  t.true(can(operator, 'read', object('node', 'h1')));
});

test('can() requires an object to be in the scopes of both the user and the token', (t) => {
  const scope = [
    { prefixes: ['shop_'], labels: [] },
    { prefixes: ['shop_web', 'blog'], labels: [] },
  ];
  const operator = caller('operator', { scope });
  t.true(can(operator, 'change', object('service', 'shop_web')));
  t.false(can(operator, 'change', object('service', 'shop_db')));
  t.false(can(operator, 'change', object('service', 'blog')));
});

test('can() does not treat inherited properties such as "constructor" as labels', (t) => {
  const operator = caller('operator', { scope: [{ prefixes: [], labels: ['constructor'] }] });
  t.false(can(operator, 'change', object('service')));
});

test('can() grants host access to admins and to users with the host permission', (t) => {
  t.true(can(caller('viewer', { mayUseHosts: true }), 'change', object('host', 'h1')));
  t.true(can(SOCKET_CALLER, 'change', object('host', 'h1')));
});

test('denialReason() names the caller, the object and the missing permission', (t) => {
  t.is(
    denialReason(caller('viewer'), 'change', object('service')),
    'viewer "ann" is not allowed to change service "shop_web": this requires the operator role',
  );
  const scope = [{ prefixes: ['blog'], labels: [] }];
  t.is(
    denialReason(caller('operator', { scope }), 'change', object('service')),
    'operator "ann" is not allowed to change service "shop_web": it is outside of the scope of this user or token',
  );
  t.is(
    denialReason(caller('operator'), 'change', object('host', 'h1')),
    'operator "ann" is not allowed to access the hosts: this requires the admin role or the "hosts" permission',
  );
});
