import { logActions } from '../../../manager/model/services/git-logs.ts';
import { sourceActions } from '../../../manager/model/services/git-sources.ts';
import { GitCommit } from '../../../shared/gen/shoal/v1/objects.ts';
import { storeProblem } from '../../support/stored-problems.ts';
import { type Job, MARKUP, opened } from './job.ts';

const HASH = '5d1e7f0'.padEnd(40, '0');

export const GIT_JOBS: readonly Job[] = [
  {
    title: 'follow a repository',
    async run({ t, host, engine, openOverview }) {
      t.teardown(() => engine.remove('/stacks/wiki/git'));
      const page = await openOverview();
      await page.getByRole('link', { name: 'Stacks' }).click();
      await page.getByRole('button', { name: 'Follow a repository…' }).click();
      await opened(page, 'Follow a repository')
        .getByLabel('URL')
        .fill('git@example.com:team/wiki.git');
      await page.getByRole('button', { name: 'Continue' }).click();
      await opened(page, 'Confirm the server').getByText('SHA256:').waitFor();
      t.is(host.store.get('gitSource', 'wiki'), undefined);
      await page.getByRole('button', { name: 'Trust and follow' }).click();
      await opened(page, 'Git wiki')
        .getByText(/^ssh-ed25519 \S+ shoal-wiki$/)
        .waitFor();
      t.like(host.store.get('gitSource', 'wiki')?.settings, {
        branch: 'main',
        hostKey: 'ssh-ed25519 AAAA',
      });
    },
  },
  {
    title: 'follow a second branch as an environment',
    async run({ t, host, engine, openOverview }) {
      const URL = 'https://example.com/wiki.git';
      await engine.post('/stacks/wiki/git', { URL, Branch: 'main', Token: 'first' });
      for (const stack of ['wiki', 'wiki-staging'])
        t.teardown(() => engine.remove(`/stacks/${stack}/git`));
      const stored = host.store.get('gitSource', 'wiki');
      if (stored === undefined) return t.fail();
      await host.writer.write(sourceActions({ ...stored, deployedCommit: HASH }));
      const page = await openOverview();
      await page.getByRole('link', { name: 'Stacks' }).click();
      await page.getByText(`${URL} · main`).waitFor();
      await page.getByRole('button', { name: 'Follow a repository…' }).click();
      const form = opened(page, 'Follow a repository');
      await form.getByLabel('URL').fill(URL);
      await form.getByLabel('Branch').fill('staging');
      await form.getByRole('button', { name: 'Follow', exact: true }).click();
      await opened(page, 'Git wiki-staging').waitFor();
      t.is(host.store.get('gitSource', 'wiki')?.settings?.branch, 'main');
      t.like(host.store.get('gitSource', 'wiki-staging'), {
        settings: { branch: 'staging', environment: 'staging' },
        credential: { token: 'first' },
      });
    },
  },
  {
    title: 'approve a commit',
    async run({ t, host, engine, openOverview }) {
      await engine.post('/stacks/wiki/git', {
        URL: 'https://example.com/wiki.git',
        Branch: 'main',
      });
      t.teardown(() => engine.remove('/stacks/wiki/git'));
      const source = () => host.store.get('gitSource', 'wiki');
      const commit = GitCommit.fromPartial({
        ...{ hash: HASH, subject: MARKUP, state: 'waiting', log: ['Step 1/3'] },
        questions: [{ key: 'k', text: 'wiki_db loses its data', isDestructive: true }],
        plan: ['Destructive: wiki_db loses its data', 'To keep it, add --keep-data.'],
      });
      const stored = source();
      if (stored === undefined) return t.fail();
      await host.writer.write(sourceActions({ ...stored, head: HASH, commit }));
      t.teardown(await storeProblem(host, 'git-waiting', { id: 'wiki', name: 'wiki' }, 'it waits'));
      const page = await openOverview();
      await page.getByRole('button', { name: 'Open the commit' }).click();
      const dialog = opened(page, 'Git wiki');
      await dialog.getByLabel('log').getByText('Step 1/3').waitFor();
      await dialog.getByText(MARKUP).waitFor();
      await dialog.getByRole('button', { name: 'Approve…' }).click();
      const form = opened(page, 'Approve commit 5d1e7f0');
      await form.getByLabel('Copy the data').check();
      await form.getByRole('button', { name: 'Deploy' }).click();
      await dialog.getByText('commit 5d1e7f0 is queued').waitFor();
      t.like(source()?.commit?.approval, { keepData: true, allowDestructive: false });
    },
  },
  {
    title: 'read the log of an earlier commit',
    async run({ t, host, engine, openOverview }) {
      const settings = { URL: 'https://example.com/wiki.git', Branch: 'main' };
      await engine.post('/stacks/wiki/git', settings);
      t.teardown(() => engine.remove('/stacks/wiki/git'));
      const commit = GitCommit.fromPartial({ hash: HASH, state: 'failed', log: ['exit code 3'] });
      await host.writer.write(logActions(host.store, 'wiki', commit));
      t.teardown(await storeProblem(host, 'git-waiting', { id: 'wiki', name: 'wiki' }, 'it waits'));
      const page = await openOverview();
      await page.getByRole('button', { name: 'Open the commit' }).click();
      const dialog = opened(page, 'Git wiki');
      await dialog.getByRole('button', { name: 'Earlier commits' }).click();
      await dialog.getByLabel('log').getByText('exit code 3').waitFor();
      t.is(await dialog.getByRole('combobox').inputValue(), HASH);
    },
  },
];
