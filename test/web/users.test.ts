import test from 'ava';
import { labelsOf } from '../../web/form-values.ts';
import { accessWarnings, storedPermissions, type UserChange } from '../../web/users.ts';

const ANN = { Name: 'ann', Role: 'admin' };
const BEN = { Name: 'ben', Role: 'admin' };
const VERA = { Name: 'vera', Role: 'viewer' };
const update = (name: string, role: string, setsPassword = false): UserChange => ({
  ...{ kind: 'update', name, role, setsPassword },
});

for (const [title, change, users, wanted] of [
  ['the first user', { kind: 'add' }, [], [/enables access control/]],
  ['another user', { kind: 'add' }, [ANN], []],
  ['removing another admin', { kind: 'remove', name: 'ben' }, [ANN, BEN], []],
  ['removing oneself', { kind: 'remove', name: 'ann' }, [ANN, BEN], [/cannot sign in again/]],
  [
    'removing the only user',
    { kind: 'remove', name: 'ann' },
    [ANN],
    [/own user/, /last administrator/, /every trusted client certificate/],
  ],
  ['demoting the last admin', update('ann', 'viewer'), [ANN, VERA], [/undo/, /last administrator/]],
  ['keeping the admin role', update('ann', 'admin'), [ANN], []],
  ["setting one's own password", update('ann', 'admin', true), [ANN], [/signed out/]],
  ["setting another user's password", update('vera', 'viewer', true), [ANN, VERA], []],
  ['unbinding oneself', { kind: 'unbind', name: 'ann' }, [ANN], [/signed out/]],
] as const) {
  test(`accessWarnings() has ${wanted.length} for ${title}`, (t) => {
    const warnings = accessWarnings(change, users, { name: 'ann', way: 'session' });
    t.is(warnings.length, wanted.length);
    for (const [at, pattern] of wanted.entries()) t.regex(warnings[at] ?? '', pattern);
  });
}

test('accessWarnings() does not mistake the socket for a user named root', (t) => {
  const users = [ANN, { Name: 'root', Role: 'admin' }];
  const caller = { name: 'root', way: 'socket' } as const;
  t.deepEqual(accessWarnings({ kind: 'remove', name: 'root' }, users, caller), []);
});

test('storedPermissions() drops the scope and the implied host access of an admin', (t) => {
  const given = { Role: 'admin', Prefixes: ['shop_'], Labels: ['a'], Hosts: true };
  t.deepEqual(storedPermissions(given), { Role: 'admin', Prefixes: [], Labels: [], Hosts: false });
});

test('labelsOf() reads one label from each line', (t) => {
  t.deepEqual(labelsOf(' a=b=c,d \n\nflag'), { a: 'b=c,d', flag: '' });
});
