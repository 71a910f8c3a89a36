// Tests a host's dashboard in a real browser, as the users who sign in to it.

import anyTest, { type ExecutionContext, type TestFn } from 'ava';
import type { Browser, Page } from 'playwright-core';
import { DashboardServer } from '../../cli/dashboard/io/dashboard-server.ts';
import { Engine } from '../../cli/engine/io/engine.ts';
import { withPinnedRoot } from '../../shared/access/api-token.ts';
import { SOCKET_CALLER } from '../../shared/access/caller.ts';
import { CreateUserRequest } from '../../shared/gen/shoal/v1/access.ts';
import { rootDigest } from '../../shared/pki/io/x509.ts';
import { BROWSER_WITHIN_MS, openBrowser } from '../support/browser.ts';
import { openHostDashboard } from '../support/dashboard.ts';
import { EngineHost } from '../support/engine-host.ts';
import { SERVER_ROOT } from '../support/server-root.ts';
import { administerUsers } from '../support/user-administration.ts';
import { bundlePage } from './bundled-page.ts';
import { opened, row } from './jobs/job.ts';

type Context = {
  host: EngineHost;
  dashboard: Awaited<ReturnType<typeof openHostDashboard>>;
  browser: Browser;
};
const test = anyTest as TestFn<Context>;

test.before(async (t) => {
  t.context.host = await EngineHost.start();
  t.context.dashboard = await openHostDashboard(t.context.host, (await bundlePage()).readFile);
  t.context.browser = await openBrowser();
});
test.after.always(async (t) => {
  await t.context.browser?.close();
  await t.context.dashboard?.close();
  await t.context.host?.close();
});

async function newPage(t: ExecutionContext<Context>): Promise<Page> {
  // The browser does not trust the cluster's root CA.
  const visitor = await t.context.browser.newContext({ ignoreHTTPSErrors: true });
  t.teardown(() => visitor.close());
  visitor.setDefaultTimeout(BROWSER_WITHIN_MS);
  return await visitor.newPage();
}

async function signIn(page: Page, name: string, password: string): Promise<void> {
  await page.getByLabel('Name').fill(name);
  await page.getByLabel('Password').fill(password);
  await page.getByRole('button', { name: 'Sign in', exact: true }).click();
}

test.serial(
  'a draft is never discarded without a question, and only its author gets it back after a lost session',
  async (t) => {
    const { dashboard } = t.context;
    const page = await newPage(t);
    await page.goto(dashboard.url);
    await signIn(page, 'ann', 'ann');
    await page.getByRole('button', { name: 'Deploy a stack' }).click();
    const file = page.getByLabel('Compose file');
    const text = 'services: {db: {image: db, environment: {PASSWORD: hunter2}}}';
    await file.fill(text);

    const { x = 0, y = 0 } = (await file.boundingBox()) ?? {};
    await page.mouse.move(x + 200, y + 20);
    await page.mouse.down();
    await page.mouse.move(1, y + 20);
    await page.mouse.up();
    const refuse = async (leave: () => Promise<unknown>) => {
      await Promise.all([
        page.waitForEvent('dialog').then((question) => question.dismiss()),
        leave(),
      ]);
      await file.waitFor();
    };
    await refuse(() => page.keyboard.press('Escape'));
    await refuse(() => page.mouse.click(1, 1));
    await refuse(() => page.getByRole('button', { name: 'Cancel' }).click());
    await refuse(() => page.evaluate('history.back()'));
    await refuse(() => page.evaluate('location.reload()'));

    dashboard.people.sessions.clear();
    const lock = opened(page, 'Sign in again');
    await lock.waitFor();
    const isSession = (url: string) => url.endsWith('/session');
    const request = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ name: 'vera', password: 'vera' }),
    };
    t.true(
      await page.evaluate(`fetch('sign-in', ${JSON.stringify(request)}).then(({ ok }) => ok)`),
    );
    await page.waitForResponse((response) => isSession(response.url()) && response.ok());
    t.is(await file.count(), 0);
    t.notRegex(
      await page.evaluate<string>('JSON.stringify([localStorage, sessionStorage, history.state])'),
      /hunter2/,
    );

    await lock.getByLabel('Password').fill('ann');
    await lock.getByRole('button', { name: 'Sign in' }).click();
    t.is(await file.inputValue(), text);
    page.once('dialog', (question) => question.accept());
    await page.getByRole('button', { name: 'Cancel' }).click();
    await file.waitFor({ state: 'detached' });
    dashboard.people.sessions.clear();
  },
);

test.serial('users can sign in, change their password and sign out', async (t) => {
  const { dashboard } = t.context;
  const page = await newPage(t);
  const provider = page.getByRole('button', { name: 'single sign-on' });
  await Promise.all([page.waitForResponse('**/sign-in/methods'), page.goto(dashboard.url)]);
  await signIn(page, 'vera', 'guess');
  await page.getByRole('alert').getByText('wrong name or password').waitFor();
  t.false(await provider.isVisible());
  await signIn(page, 'vera', 'vera');

  await page.getByRole('link', { name: 'Secrets' }).click();
  t.true(await page.getByRole('button', { name: 'New secret' }).isDisabled());
  t.is(await page.getByRole('link', { name: 'Users' }).count(), 0);

  await page.getByRole('button', { name: 'Change your password' }).click();
  const form = opened(page, 'Change your password');
  const change = async (current: string, wanted: string, again: string) => {
    await form.getByLabel('Current password').fill(current);
    await form.getByLabel('New password').fill(wanted);
    await form.getByLabel('Confirm password').fill(again);
    await form.getByRole('button', { name: 'Change' }).click();
  };
  await change('vera', 'new one', 'mew one');
  await form.getByRole('alert').getByText('do not match').waitFor();
  await change('guess', 'new one', 'new one');
  await form.getByRole('alert').getByText('current password is wrong').waitFor();
  await change('vera', 'new one', 'new one');
  await form.waitFor({ state: 'detached' });

  dashboard.people.isProviderConfigured = true;
  await page.getByRole('button', { name: 'Sign out' }).click();
  await provider.waitFor();
  await signIn(page, 'vera', 'new one');
  await page.getByRole('button', { name: 'Sign out' }).waitFor();
  t.is(dashboard.people.sessions.size, 1);
});

test.serial('an admin manages users, tokens and secrets, and is warned of a lockout', async (t) => {
  const { host, dashboard } = t.context;
  const access = administerUsers(host);
  const BEN = 'ben+ops@example.org';
  for (const name of ['ann', BEN]) {
    await access.createUser(CreateUserRequest.fromPartial({ spec: { name, role: 'admin' } }));
  }
  const page = await newPage(t);
  const click = (dialog: string, name: string) =>
    opened(page, dialog).getByRole('button', { name, exact: true }).click();
  await page.goto(`${dashboard.url}#users`);
  await signIn(page, 'ann', 'ann');

  await row(page, 'users', BEN).click();
  await page.getByRole('radio', { name: 'operator' }).click();
  await click(`User ${BEN}`, 'Save');
  await row(page, 'users', BEN).getByText('operator').waitFor();
  t.like(host.store.byName('user', BEN)?.spec, { role: 'operator', mayUseHosts: false });

  await page.getByRole('button', { name: 'New token' }).click();
  const form = opened(page, 'Create a token');
  await form.getByLabel('Name').fill('deploy');
  await form.getByRole('combobox', { name: /^User/ }).selectOption(BEN);
  await form.getByRole('combobox', { name: /^Role/ }).selectOption('viewer');
  await form.getByLabel('Prefixes').fill('shop_');
  await form.getByLabel('Valid for days').fill('30');
  await click('Create a token', 'Create');
  const secret = await opened(page, 'Token deploy').locator('code').innerText();
  const identify = () => access.identify({ kind: 'token', secret });
  const scope = [{ prefixes: ['shop_'], labels: [] }];
  t.like(await identify(), { name: BEN, role: 'viewer', scope });
  const shown = opened(page, 'Token deploy');
  for (const leave of [() => page.keyboard.press('Escape'), () => page.mouse.click(1, 1)]) {
    await leave();
    await shown.getByText(secret).click();
  }
  await click('Token deploy', 'Done');
  await opened(page, 'Token deploy').waitFor({ state: 'detached' });
  const token = row(page, 'tokens', 'deploy');
  await token.getByText(/expires \d{4}/).waitFor();
  t.false((await page.content()).includes(secret));
  await token.getByRole('button').click();
  await click('Revoke deploy', 'Revoke');
  await token.waitFor({ state: 'detached' });
  await t.throwsAsync(identify, { code: 'unauthenticated' });

  await row(page, 'users', BEN).click();
  await click(`User ${BEN}`, 'Sign-in link…');
  await click(`Sign-in link for ${BEN}`, 'Create');
  const [address, value = ''] = (await page.locator('dialog code').innerText()).split('#link=');
  t.is(address, dashboard.url);
  t.is((await access.signIn({ proof: { $case: 'link', value }, from: '' })).identity?.name, BEN);
  await click(`Sign-in link for ${BEN}`, 'Done');

  await row(page, 'users', 'ann').click();
  await page.getByRole('radio', { name: 'viewer' }).click();
  await opened(page, 'User ann').getByText('ann is the last administrator').waitFor();
  await click('User ann', 'Remove…');
  await opened(page, 'Remove ann').getByText('This is your own user').waitFor();
  await click('Remove ann', 'Cancel');
  await row(page, 'users', BEN).click();
  await click(`User ${BEN}`, 'Remove…');
  await click(`Remove ${BEN}`, 'Remove');
  await row(page, 'users', BEN).waitFor({ state: 'detached' });
  t.like([...host.store.all('user')], [{ spec: { name: 'ann', role: 'admin' } }]);

  await page.getByRole('link', { name: 'Secrets' }).click();
  await page.getByRole('button', { name: 'New secret' }).click();
  const editor = opened(page, 'Create a secret');
  const text = ' pä$$wört 🔑\n';
  await editor.getByLabel('Name').fill('no spaces');
  await editor.getByLabel('Value').fill(text);
  await editor.getByText('line break, which is kept').waitFor();
  await click('Create a secret', 'Create');
  await editor.getByRole('alert').waitFor();
  await editor.getByLabel('Name').fill('password');
  await click('Create a secret', 'Create');
  await row(page, 'secrets', 'password').waitFor();
  t.is(Buffer.from(host.store.byName('secret', 'password')?.spec?.data ?? []).toString(), text);
});

test.serial(
  "with a viewer's token, shoal dashboard shows that user, and why it lists no local volume",
  async (t) => {
    const { dashboard } = t.context;
    const token = withPinnedRoot('shoal-token-id-secret', rootDigest(SERVER_ROOT.certificatePem));
    const viewer = { name: 'vera', role: 'viewer', mayUseHosts: false, way: 'token' } as const;
    dashboard.people.tokens.set(token, { ...SOCKET_CALLER, ...viewer });
    process.env.SHOAL_TOKEN = token;
    t.teardown(() => delete process.env.SHOAL_TOKEN);
    const engine = new Engine(`https://127.0.0.1:${dashboard.port}`);
    const server = await DashboardServer.open(engine, 0, (await bundlePage()).readFile);
    t.teardown(() => server.close());
    const page = await newPage(t);
    await page.goto(server.url);
    await page.getByText('viewer · host').waitFor();
    t.true(await page.getByRole('button', { name: 'Deploy a stack' }).isDisabled());
    await page.getByRole('link', { name: 'Volumes' }).click();
    await page.getByText('Local volumes are not listed').waitFor();
    await page.getByText('No cluster volumes.').waitFor();
  },
);
