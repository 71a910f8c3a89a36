import { administerUsers } from '../../support/user-administration.ts';
import { type Job, opened, row } from './job.ts';

export const ACCESS_JOBS: readonly Job[] = [
  {
    title: 'add a user',
    async run({ t, host, openOverview }) {
      const access = administerUsers(host);
      const page = await openOverview();
      await page.getByRole('link', { name: 'Users' }).click();
      await page.getByRole('button', { name: 'Add a user' }).click();
      const form = opened(page, 'Add a user');
      await form.getByText('The first user enables access control').waitFor();
      const [name, password] = ['ben+ops@example.org', 'correct horse'];
      await form.getByLabel('Name').fill(name);
      await form.getByLabel('Password').fill(password);
      await form.getByRole('radio', { name: 'operator' }).click();
      await form.getByLabel('Prefixes').fill('shop_\n blog_ \n');
      await form.getByRole('button', { name: 'Add' }).click();
      await row(page, 'users', name).getByText('scope: shop_*, blog_*').waitFor();
      const proof = { $case: 'password', value: { name, password } } as const;
      t.like((await access.signIn({ proof, from: '' })).identity, {
        role: 'operator',
        mayUseHosts: false,
        scope: [{ prefixes: ['shop_', 'blog_'], labels: [] }],
      });
    },
  },
  {
    title: 'create a secret from a file',
    async run({ t, host, openOverview }) {
      const page = await openOverview();
      await page.getByRole('link', { name: 'Secrets' }).click();
      await page.getByRole('button', { name: 'New secret' }).click();
      const form = opened(page, 'Create a secret');
      const buffer = Buffer.from([0xef, 0xbb, 0xbf, 0, 0xff, 0x80, 13, 10]);
      await form.getByLabel('Name').fill('keystore');
      await form
        .getByLabel('Or a file')
        .setInputFiles({ name: 'a.p12', mimeType: 'text/plain', buffer });
      await form.getByRole('button', { name: 'Create' }).click();
      await row(page, 'secrets', 'keystore').waitFor();
      t.deepEqual(Buffer.from(host.store.byName('secret', 'keystore')?.spec?.data ?? []), buffer);
    },
  },
];
