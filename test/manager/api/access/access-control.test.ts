import test from 'ava';
import { AccessControl } from '../../../../manager/api/access/access-control.ts';
import { callerOf } from '../../../../manager/api/access/callers.ts';
import type { Secrets } from '../../../../manager/api/access/deps.ts';
import { ProviderSignIn } from '../../../../manager/api/access/provider.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import type { Claim } from '../../../../shared/access/claim.ts';
import { type ErrorCode, isShoalError } from '../../../../shared/errors.ts';
import {
  CreateCredentialRequest,
  CreateUserRequest,
  type SignInRequest,
} from '../../../../shared/gen/shoal/v1/access.ts';
import type { UserSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { SIGN_IN_LABEL } from '../../../../shared/labels/names.ts';
import { configFixture } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

/** Fake hash functions, which avoid the cost of the real ones. */
const secrets: Secrets = {
  hashPassword: async (password) => `hash of ${password}`,
  isPassword: async (password, hash) => hash === `hash of ${password}`,
  digest: (secret) => Buffer.from(`digest of ${secret}`),
};
async function setUp() {
  const fixture = await storeFixture();
  const claims: { now: Record<string, unknown> } = { now: {} };
  const client = {
    begin: async () => ({ url: '', state: '' }),
    finish: async () => claims.now,
  };
  const access = new AccessControl({
    ...fixture,
    secrets,
    rootDigest: () => 'd'.repeat(50),
    provider: new ProviderSignIn(fixture.store, client),
  });
  const add = (name: string, spec: Partial<UserSpec> = {}, password = '') =>
    access.createUser(
      CreateUserRequest.fromPartial({ spec: { name, role: 'viewer', ...spec }, password }),
    );
  const token = (fields: object) =>
    access.createCredential(CreateCredentialRequest.fromPartial({ kind: 'token', ...fields }));
  const signIn = (proof: SignInRequest['proof'], from = '10.0.0.7') =>
    access.signIn({ proof, from });
  const byPassword = (name: string, password: string, from?: string) =>
    signIn({ $case: 'password', value: { name, password } }, from);
  const of = (claim: Partial<Claim>) =>
    callerOf(
      fixture.store,
      { way: 'certificate', name: '', credentialId: '', from: '', ...claim },
      fixture.clock.now(),
    );
  return { ...fixture, claims, access, add, token, signIn, byPassword, of };
}

const has = (code: ErrorCode) => (error: unknown) => isShoalError(error, code);

test('a token authenticates by its secret, and the secret is never stored', async (t) => {
  const the = await setUp();
  await the.add('ci', { role: 'operator', limit: { prefixes: ['shop_'], labels: [] } });
  const { secret, id } = await the.token({ user: 'ci', name: 'deploy' });
  const identity = await the.access.identify({ kind: 'token', secret });
  t.like(identity, { name: 'ci', role: 'operator', credentialId: id, mayUseHosts: false });
  t.deepEqual(identity.scope, [{ prefixes: ['shop_'], labels: [] }]);
  const { tokens, users } = await the.access.list();
  t.false(
    JSON.stringify({ tokens, users, all: [...the.store.all('credential')] }).includes(secret),
  );
  t.is(tokens[0]?.digest.length, 0);
  for (const wrong of [
    `${secret}x`,
    secret.slice(0, -1),
    id,
    '',
    secret.replace('token', 'session'),
  ]) {
    const error = await t.throwsAsync(() => the.access.identify({ kind: 'token', secret: wrong }));
    t.true(isShoalError(error, 'unauthenticated'), wrong);
  }
  await the.access.removeCredential('deploy');
  t.true(
    has('unauthenticated')(
      await t.throwsAsync(() => the.access.identify({ kind: 'token', secret })),
    ),
  );
});

test('a token stops working when it expires or its user is deleted', async (t) => {
  const the = await setUp();
  await the.add('ci');
  const short = await the.token({ user: 'ci', name: 'short', lifeMs: 1_000 });
  const long = await the.token({ user: 'ci', name: 'long' });
  await the.clock.advance(1_000);
  const refused = (secret: string) =>
    t.throwsAsync(() => the.access.identify({ kind: 'token', secret }));
  t.true(has('unauthenticated')(await refused(short.secret)));
  t.is((await the.access.identify({ kind: 'token', secret: long.secret })).name, 'ci');
  await the.access.removeUser('ci');
  t.true(has('unauthenticated')(await refused(long.secret)));
  t.is(the.store.count('credential'), 0);
});

/**
 * Each row has a user spec and a token spec, then the token's expected role, number of limits and permission to use
 * hosts.
 */
const LESS: readonly [Partial<UserSpec>, object, string, number, boolean][] = [
  [{ role: 'admin' }, {}, 'admin', 0, true],
  [{ role: 'admin' }, { role: 'viewer' }, 'viewer', 0, false],
  [{ role: 'admin' }, { limit: { prefixes: ['a'] } }, 'operator', 1, false],
  [{ role: 'viewer' }, { role: 'admin' }, 'viewer', 0, false],
  [{ role: 'operator', mayUseHosts: true }, {}, 'operator', 0, true],
  [{ role: 'operator', mayUseHosts: true }, { role: 'viewer' }, 'viewer', 0, false],
  [
    { role: 'operator', limit: { prefixes: ['a'], labels: [] } },
    { limit: { labels: ['b'] } },
    'operator',
    2,
    false,
  ],
];

for (const [user, token, role, limits, hosts] of LESS) {
  test(`token ${JSON.stringify(token)} of user ${JSON.stringify(user)} has role ${role}`, async (t) => {
    const the = await setUp();
    await the.add('u', user);
    const { secret } = await the.token({ user: 'u', name: 't', ...token });
    const identity = await the.access.identify({ kind: 'token', secret });
    t.like(identity, { role, mayUseHosts: hosts });
    t.is(identity.scope.length, limits);
  });
}

test('a client certificate is an administrator until users exist, then maps to the user with its name', async (t) => {
  const the = await setUp();
  t.like(the.of({ name: 'ops' }), { role: 'admin', name: 'ops' });
  await the.add('ann');
  t.like(the.of({ name: 'ann' }), { role: 'viewer', way: 'certificate' });
  t.true(has('unauthenticated')(t.throws(() => the.of({ name: 'ops' }))));
  t.true(has('unauthenticated')(t.throws(() => the.of({ way: 'token', name: 'ann' }))));
});

test('a password session ends on sign-out, on expiry and on a password change', async (t) => {
  const the = await setUp();
  await the.add('ann', {}, 'correct horse');
  const identify = (secret: string) => the.access.identify({ kind: 'session', secret });
  const first = await the.byPassword('ann', 'correct horse');
  t.like(await identify(first.secret), { name: 'ann', role: 'viewer' });
  await the.access.signOut(first.secret);
  await the.access.signOut(first.secret);
  t.true(has('unauthenticated')(await t.throwsAsync(() => identify(first.secret))));
  const second = await the.byPassword('ann', 'correct horse');
  await the.access.updateUser({ user: 'ann', password: 'battery staple', unbind: false });
  t.true(has('unauthenticated')(await t.throwsAsync(() => identify(second.secret))));
  const third = await the.byPassword('ann', 'battery staple');
  await the.clock.advance(12 * 3_600_000);
  t.true(has('unauthenticated')(await t.throwsAsync(() => identify(third.secret))));
});

test('changing a password requires the old one and ends all other sessions', async (t) => {
  const the = await setUp();
  await the.add('ann', {}, 'correct horse');
  const change = (password: string, wanted: string) =>
    the.access.changePassword({ current: { name: 'ann', password }, wanted, from: '10.0.0.7' });
  const before = await the.byPassword('ann', 'correct horse');
  t.true(has('unauthenticated')(await t.throwsAsync(() => change('guess', 'battery staple'))));
  for (const wrong of ['', 'short']) {
    t.true(has('invalid-argument')(await t.throwsAsync(() => change('correct horse', wrong))));
  }
  t.like(await the.access.identify({ kind: 'session', secret: before.secret }), { name: 'ann' });
  const after = await change('correct horse', 'battery staple');
  t.like(await the.access.identify({ kind: 'session', secret: after.secret }), { name: 'ann' });
  const over = await t.throwsAsync(() =>
    the.access.identify({ kind: 'session', secret: before.secret }),
  );
  t.true(has('unauthenticated')(over));
  await t.notThrowsAsync(the.byPassword('ann', 'battery staple'));
});

test('identity provider groups create users and set their permissions at each sign-in', async (t) => {
  const the = await setUp();
  const groups = [
    { group: 'platform', role: 'admin' },
    { group: 'shop', role: 'operator', prefixes: ['shop_'] },
  ];
  const settings = { issuer: 'https://login.example', 'client-id': 'shoal', claim: 'sub', groups };
  const data = Buffer.from(JSON.stringify(settings));
  const spec = { name: 'p', labels: { [SIGN_IN_LABEL]: '' }, data };
  await the.writer.write([createAction('config', configFixture({ id: 'p', spec }))]);
  const enter = async (claims: Record<string, unknown>) => {
    the.claims.now = { sub: 'ann', ...claims };
    const { identity } = await the.signIn({ $case: 'provider', value: { url: '', state: '' } });
    return [identity?.role, identity?.scope.flatMap(({ prefixes }) => prefixes)];
  };
  const refused = async (claims: Record<string, unknown>) =>
    (await t.throwsAsync(() => enter(claims))).message;
  t.regex(await refused({}), /did not return the groups claim groups/);
  t.regex(await refused({ groups: ['sales'] }), /none of your groups/);
  t.is(the.store.byName('user', 'ann'), undefined);
  t.deepEqual(await enter({ groups: ['sales', 'shop'] }), ['operator', ['shop_']]);
  t.deepEqual(await enter({ groups: ['shop', 'platform'] }), ['admin', []]);
  const { version } = the.store.byName('user', 'ann')?.meta ?? {};
  t.deepEqual(await enter({ groups: 'platform' }), ['admin', []]);
  t.is(the.store.byName('user', 'ann')?.meta?.version, version, 'the same rights are no change');
  t.regex(await refused({ groups: [] }), /none of your groups/);
});

async function withProvider(more: object = {}) {
  const the = await setUp();
  const settings = { issuer: 'https://a.example', 'client-id': 'shoal', claim: 'name', ...more };
  const data = Buffer.from(JSON.stringify(settings));
  const spec = { name: 'p', labels: { [SIGN_IN_LABEL]: '' }, data };
  await the.writer.write([createAction('config', configFixture({ id: 'p', spec }))]);
  await the.add('ann');
  const enter = (claims: object) => {
    the.claims.now = { iss: 'https://a.example', sub: '1', name: 'ann', ...claims };
    return the.signIn({ $case: 'provider', value: { url: '', state: '' } });
  };
  return { ...the, enter, account: () => the.store.byName('user', 'ann')?.providerAccount };
}

test('signInMethods() reports a provider only if one is configured', async (t) => {
  t.false((await setUp()).access.signInMethods().hasProvider);
  t.true((await withProvider()).access.signInMethods().hasProvider);
});

test('a user is bound to issuer and subject at the next sign-in, until an admin unbinds it', async (t) => {
  const the = await withProvider();
  const { secret } = await the.enter({});
  t.deepEqual(the.account(), { issuer: 'https://a.example', subject: '1' });
  await the.access.updateUser({ user: 'ann', unbind: false });
  for (const other of [{ sub: '2' }, { iss: 'https://b.example' }]) {
    await t.throwsAsync(the.enter(other), { message: /shoal user unbind ann/ });
  }
  await the.access.updateUser({ user: 'ann', unbind: true });
  await t.throwsAsync(the.access.identify({ kind: 'session', secret }));
  await the.enter({ sub: '2' });
  await t.throwsAsync(the.enter({}), { message: /bound to another account/ });
});

test('a bound account keeps its user when its name claim changes', async (t) => {
  const the = await withProvider();
  await the.add('root', { role: 'admin' });
  await the.enter({});
  for (const name of ['root', 'ann-married'])
    t.is((await the.enter({ name })).identity?.name, 'ann');
});

test('the groups of another account do not change a bound user', async (t) => {
  const groups = ['viewer', 'admin'].map((role) => ({ group: role, role }));
  const the = await withProvider({ groups });
  await the.enter({ groups: ['viewer'] });
  await t.throwsAsync(the.enter({ sub: '2', groups: ['admin'] }), { message: /another account/ });
  t.is(the.store.byName('user', 'ann')?.spec?.role, 'viewer');
  await the.enter({ sub: '2', name: 'ben', groups: ['admin'] });
  t.is(the.store.byName('user', 'ben')?.providerAccount?.subject, '2');
});

test('a wrong password, an unknown name and a user without a password get the same error', async (t) => {
  const the = await setUp();
  await the.add('ann', {}, 'correct horse');
  await the.add('bot');
  const messages = new Set<string>();
  for (const [name, password] of [
    ['ann', 'x'],
    ['who', 'x'],
    ['bot', ''],
  ] as const) {
    const error = await t.throwsAsync(() => the.byPassword(name, password));
    t.true(isShoalError(error, 'unauthenticated'));
    messages.add(error.message);
  }
  t.is(messages.size, 1);
});

test('failed sign-ins are throttled per name and per address, and a success resets the delay', async (t) => {
  const the = await setUp();
  await the.add('ann', {}, 'correct horse');
  await the.add('ben', {}, 'correct horse');
  for (let i = 0; i < 5; i++) await t.throwsAsync(() => the.byPassword('ann', 'x', `10.0.0.${i}`));
  const slowed = await t.throwsAsync(() => the.byPassword('ann', 'correct horse'));
  t.true(isShoalError(slowed, 'resource-exhausted'), 'also with the right one');
  await the.byPassword('ben', 'correct horse');
  await the.clock.advance(1_000);
  await the.byPassword('ann', 'correct horse');
  await t.throwsAsync(() => the.byPassword('ann', 'x'));
  await the.byPassword('ann', 'correct horse');
  for (let i = 0; i < 50; i++) await t.throwsAsync(() => the.byPassword(`u${i}`, 'x', '10.9.9.9'));
  const address = await t.throwsAsync(() => the.byPassword('ben', 'correct horse', '10.9.9.9'));
  t.true(isShoalError(address, 'resource-exhausted'));
});

test('the lockout holds for concurrent attempts, and concurrent correct passwords succeed', async (t) => {
  const the = await setUp();
  await the.add('ann', {}, 'correct horse');
  const codes = (count: number, password: string) =>
    Promise.all(
      Array.from({ length: count }, (_, i) =>
        the.byPassword('ann', password, `10.0.0.${i}`).then(
          () => 'done',
          (error: unknown) => (isShoalError(error) ? error.code : 'internal'),
        ),
      ),
    );
  const compared = async () =>
    (await codes(30, 'wrong')).filter((code) => code !== 'resource-exhausted');
  t.deepEqual(await codes(10, 'correct horse'), Array(10).fill('done'));
  t.deepEqual(await compared(), Array(5).fill('unauthenticated'));
  await the.clock.advance(1_000);
  t.deepEqual(await compared(), ['unauthenticated']);
});

test('a sign-in link works only once, even when used concurrently', async (t) => {
  const the = await setUp();
  await the.add('ann');
  const { secret } = await the.token({ user: 'ann', kind: 'link' });
  const both = await Promise.allSettled([
    the.signIn({ $case: 'link', value: secret }),
    the.signIn({ $case: 'link', value: secret }),
  ]);
  t.deepEqual(both.map(({ status }) => status).sort(), ['fulfilled', 'rejected']);
  const late = await the.token({ user: 'ann', kind: 'link' });
  await the.clock.advance(600_000);
  const error = await t.throwsAsync(() => the.signIn({ $case: 'link', value: late.secret }));
  t.true(isShoalError(error, 'unauthenticated'));
});

test('the oldest session is evicted when the session limit is reached', async (t) => {
  const the = await setUp();
  await the.add('ann', {}, 'correct horse');
  const first = await the.byPassword('ann', 'correct horse');
  for (let i = 0; i < 20; i++) await the.byPassword('ann', 'correct horse');
  t.is(the.store.count('credential'), 20);
  await t.throwsAsync(() => the.access.identify({ kind: 'session', secret: first.secret }));
});

/** Invalid user specs and passwords, with the expected error. */
const WRONG: readonly [Partial<UserSpec>, string, RegExp][] = [
  [{ name: '' }, '', /invalid user name/],
  [{ name: 'a b' }, '', /invalid user name/],
  [{ role: 'root' }, '', /use viewer, operator or admin/],
  [{ role: 'admin', limit: { prefixes: ['a'], labels: [] } }, '', /admin cannot have a scope/],
  [{ limit: { prefixes: [' '], labels: [] } }, '', /empty prefix or label/],
  [{}, 'short', /invalid password length/],
];

for (const [spec, password, reason] of WRONG) {
  test(`user ${JSON.stringify({ ...spec, password })} is rejected`, async (t) => {
    const the = await setUp();
    const error = await t.throwsAsync(() => the.add('ann', spec, password));
    t.true(isShoalError(error, 'invalid-argument'));
    t.regex(error.message, reason);
    t.is(the.store.count('user'), 0);
  });
}

test("changing a user's role drops the permissions of the old role", async (t) => {
  const the = await setUp();
  await the.add('ann', { role: 'admin' });
  t.true(the.of({ name: 'ann' }).mayUseHosts);
  const stored = the.store.byName('user', 'ann')?.spec;
  await the.access.updateUser({
    user: 'ann',
    spec: { ...stored, role: 'viewer' } as UserSpec,
    unbind: false,
  });
  t.false(the.of({ name: 'ann' }).mayUseHosts);
});

test('a token works again after a clock that was ahead is corrected', async (t) => {
  const the = await setUp();
  await the.add('ci');
  const { secret } = await the.token({ user: 'ci', name: 'deploy', lifeMs: 60_000 });
  the.clock.step(3_600_000);
  await the.token({ user: 'ci', name: 'other' });
  the.clock.step(-3_600_000);
  t.is((await the.access.identify({ kind: 'token', secret })).name, 'ci');
});
