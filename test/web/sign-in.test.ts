// Tests signing in to a host's dashboard in a real browser.

import test from 'ava';
import { BROWSER_WITHIN_MS, openBrowser } from '../support/browser.ts';
import { openHostDashboard } from '../support/dashboard.ts';
import { EngineHost } from '../support/engine-host.ts';

test('users can sign in, change their password and sign out', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const dashboard = await openHostDashboard(host);
  t.teardown(() => dashboard.close());
  const browser = await openBrowser();
  t.teardown(() => browser.close());
  // The browser does not trust the cluster's root CA.
  const visitor = await browser.newContext({ ignoreHTTPSErrors: true });
  visitor.setDefaultTimeout(BROWSER_WITHIN_MS);
  const page = await visitor.newPage();

  const signIn = async (password: string) => {
    await page.getByLabel('Name').fill('vera');
    await page.getByLabel('Password').fill(password);
    await page.getByRole('button', { name: 'Sign in', exact: true }).click();
  };
  await page.goto(dashboard.url);
  await signIn('guess');
  await page.getByRole('alert').getByText('wrong name or password').waitFor();
  await signIn('vera');

  await page.getByRole('button', { name: 'Change your password' }).click();
  const form = page.getByRole('dialog', { name: 'Change your password' });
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

  await page.getByRole('button', { name: 'Sign out' }).click();
  await signIn('new one');
  await page.getByRole('button', { name: 'Sign out' }).waitFor();
  t.is(dashboard.people.sessions.size, 1);
});
