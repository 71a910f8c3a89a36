// Tests OpenID Connect sign-in against a certified provider on loopback.
import test, { type ExecutionContext } from 'ava';
import { oidcClient } from '../../../../manager/api/access/io/oidc-client.ts';
import { ProviderSignIn, parseProvider } from '../../../../manager/api/access/provider.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { User } from '../../../../shared/gen/shoal/v1/objects.ts';
import { SIGN_IN_LABEL } from '../../../../shared/labels/names.ts';
import { configFixture, secretFixture } from '../../../support/objects.ts';
import {
  CLIENT,
  LoopbackProvider,
  type ProviderOptions,
  REDIRECT_URL,
} from '../../../support/oidc-provider.ts';
import { storeFixture } from '../../../support/store.ts';

async function setUp(issuer: string, more: object = {}) {
  const settings = { issuer, 'client-id': CLIENT.id, 'client-secret': 'oidc', ...more };
  const data = Buffer.from(JSON.stringify(settings));
  const user = (name: string) => User.fromPartial({ id: name, spec: { name, role: 'viewer' } });
  const { store } = await storeFixture({
    config: [configFixture({ spec: { name: 'p', labels: { [SIGN_IN_LABEL]: '' }, data } })],
    secret: [secretFixture({ spec: { name: 'oidc', data: Buffer.from(`${CLIENT.secret}\n`) } })],
    user: [user('ann@example.org'), user('ben')],
  });
  return new ProviderSignIn(store, oidcClient);
}

test('a verified provider identity signs in as the user with that name, and cannot be replayed', async (t) => {
  const provider = await LoopbackProvider.start();
  t.teardown(() => provider.stop());
  const signIn = await setUp(provider.issuer);
  const { url, state } = await signIn.begin(REDIRECT_URL);
  const back = await provider.visit(url);
  const refuse = async (answer: { url: string; state: string }, words: RegExp) => {
    const error = await t.throwsAsync(() => signIn.finish(answer));
    t.true(isShoalError(error, 'unauthenticated'), error.message);
    t.regex(error.message, words);
  };
  // A malicious page could send its visitor to the callback URL of another browser's sign-in.
  await refuse({ url: back, state: (await signIn.begin(REDIRECT_URL)).state }, /did not confirm/);
  await refuse({ url: back, state: 'x' }, /sign-in state is invalid/);
  t.is((await signIn.finish({ url: back, state })).name, 'ann@example.org');
  await refuse({ url: back, state }, /did not confirm/);

  const again = async () => {
    const begun = await signIn.begin(REDIRECT_URL);
    return { url: await provider.visit(begun.url), state: begun.state };
  };
  provider.account = { name: 'ann@example.org', verified: false };
  await refuse(await again(), /has not verified/);
  provider.account = { name: 'eve@example.org', verified: true };
  await refuse(await again(), /no such user/);
});

test('a different claim can be configured as the user name', async (t) => {
  const provider = await LoopbackProvider.start();
  t.teardown(() => provider.stop());
  provider.account = { name: 'ben@example.org', verified: false };
  const signIn = await setUp(provider.issuer, { claim: 'preferred_username' });
  const { url, state } = await signIn.begin(REDIRECT_URL);
  t.is((await signIn.finish({ url: await provider.visit(url), state })).name, 'ben');
});

async function started(t: ExecutionContext, options: ProviderOptions, settings: object = {}) {
  const provider = await LoopbackProvider.start(options);
  t.teardown(() => provider.stop());
  const signIn = await setUp(provider.issuer, settings);
  const enter = async () => {
    const { url, state } = await signIn.begin(REDIRECT_URL);
    return await signIn.finish({ url: await provider.visit(url), state });
  };
  return { provider, enter };
}

const [BASIC, POST] = ['client_secret_basic', 'client_secret_post'] as const;
const CLIENT_AUTH: readonly [string, ProviderOptions, object, string[]][] = [
  ['supports only Basic', { advertised: [BASIC], registered: BASIC }, {}, [BASIC]],
  ['supports only POST', { advertised: [POST], registered: POST }, {}, [POST]],
  ['restricts the client to POST', { registered: POST }, {}, [POST]],
  ['restricts the client to Basic', { registered: BASIC }, {}, [POST, BASIC]],
  ['is configured with client-auth', { registered: BASIC }, { 'client-auth': BASIC }, [BASIC]],
];
for (const [title, options, settings, requests] of CLIENT_AUTH) {
  test(`the client authenticates to a provider that ${title}`, async (t) => {
    const { provider, enter } = await started(t, options, settings);
    t.deepEqual((await enter()).account, { issuer: provider.issuer, subject: 'person-1' });
    t.deepEqual(provider.tokenRequests, requests);
  });
}

test('a rejected client is reported with the error code of the provider', async (t) => {
  const { enter } = await started(t, { registered: BASIC }, { 'client-auth': POST });
  await t.throwsAsync(enter, { message: /did not confirm.*\(invalid_client\)/ });
});

for (const idTokenClaims of [[], ['email'], ['email', 'email_verified'], ['email', 'groups']]) {
  test(`UserInfo completes an ID token with the claims [${idTokenClaims}]`, async (t) => {
    const groups = [{ group: 'platform', role: 'admin' }];
    const { enter } = await started(t, { idTokenClaims }, { groups });
    t.like(await enter(), { name: 'ann@example.org', rights: { role: 'admin' } });
  });
}

test('UserInfo verifies only the address and the subject of the ID token', async (t) => {
  const { provider, enter } = await started(t, { idTokenClaims: ['email'] });
  const claims = { sub: 'person-1', email: 'ann@example.org', email_verified: 'true' };
  provider.userInfo = claims;
  t.is((await enter()).name, 'ann@example.org');
  provider.userInfo = { ...claims, email_verified: 'false' };
  await t.throwsAsync(enter, { message: /has not verified/ });
  provider.userInfo = { ...claims, email: 'eve@example.org' };
  await t.throwsAsync(enter, { message: /has not verified/ });
  provider.userInfo = { ...claims, sub: 'person-2' };
  await t.throwsAsync(enter, { message: /did not confirm/ });
});

test('there is no sign-in URL without an identity provider', async (t) => {
  const { store } = await storeFixture();
  t.deepEqual(await new ProviderSignIn(store, oidcClient).begin(REDIRECT_URL), {
    url: '',
    state: '',
  });
});

/** Invalid provider settings, with the expected error. */
const WRONG: readonly [string, RegExp][] = [
  ['', /not valid JSON/],
  ['[]', /JSON object/],
  ['{}', /issuer/],
  ['{"issuer":"https://l.example","client-id":"a","client-auth":"jwt"}', /client-auth: use/],
  ['{"issuer":"x","client-id":"a"}', /issuer: must be a URL/],
  ['{"issuer":"http://login.example","client-id":"a"}', /issuer: must use https/],
  ['{"issuer":"https://login.example"}', /client-id/],
  ['{"issuer":"https://login.example","client-id":"a","secret":"b"}', /secret: unknown key/],
  [
    '{"issuer":"https://l.example","client-id":"a","groups":[{"role":"admin"}]}',
    /requires a "group" name/,
  ],
  [
    '{"issuer":"https://l.example","client-id":"a","groups":[{"group":"x","role":"root"}]}',
    /groups: x: unknown role "root"/,
  ],
  [
    '{"issuer":"https://l.example","client-id":"a","groups":[{"group":"x","rolle":"admin"}]}',
    /rolle/,
  ],
];

for (const [text, reason] of WRONG) {
  test(`parseProvider() rejects ${JSON.stringify(text)}`, (t) => {
    const error = t.throws(() => parseProvider(Buffer.from(text)));
    t.true(isShoalError(error, 'invalid-argument'));
    t.regex(error?.message ?? '', reason);
  });
}

test('parseProvider() reads a file saved by Notepad', (t) => {
  const text = '\uFEFF{"issuer":"https://login.example",\r\n"client-id":"a"}';
  t.like(parseProvider(Buffer.from(text, 'utf16le')), { clientId: 'a', claim: 'email' });
});
