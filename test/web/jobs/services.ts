import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { createCrashedService } from '../../support/crashed-service.ts';
import { storeProblem } from '../../support/stored-problems.ts';
import { createService, type Job, MARKUP, opened, row } from './job.ts';

export const SERVICE_JOBS: readonly Job[] = [
  {
    title: 'see whether everything is fine',
    async run({ t, host, engine, openOverview }) {
      const { ID: id } = await createService(engine, 'stuck', 1, ['node.labels.zone==b']);
      const page = await openOverview();
      const panel = page.getByRole('region', { name: 'Problems' });
      await panel.getByText('None', { exact: true }).waitFor();
      const resolvers = [
        await storeProblem(host, 'backup-failed', { id: 'c', name: 'default' }, MARKUP),
        await storeProblem(host, 'task-pending', { id, name: 'stuck' }, 'no node is in zone b'),
      ];
      await panel.getByText(MARKUP).waitFor();
      await page.getByRole('link', { name: 'Overview 2' }).waitFor();
      await page.getByRole('link', { name: 'Services 1' }).waitFor();
      t.regex(await panel.innerText(), /To fix: run "shoal backup status"/);
      await panel.getByRole('link', { name: 'service stuck' }).click();
      await opened(page, 'Service stuck').getByText('no node is in zone b').waitFor();
      await page.keyboard.press('Escape');
      for (const resolve of resolvers) await resolve();
      await panel.getByText('None', { exact: true }).waitFor();
    },
  },
  {
    title: 'find out why a service is down',
    async run({ t, host, engine, openOverview }) {
      await createCrashedService(host, engine, 'crashed');
      const page = await openOverview();
      await row(page, 'services', 'crashed').click();
      const failures = opened(page, 'Service crashed').getByRole('group', {
        name: 'recent failures',
      });
      await failures.getByText(`said ${MARKUP}`).waitFor();
      t.regex(
        await failures.innerText(),
        /exit code 139 \(SIGSEGV\)\s+next attempt in \d+s \(backoff 3600s\)/,
      );
    },
  },
  {
    title: "see a service's memory before an OOM kill",
    async run({ host, engine, openOverview }) {
      const { ID: id } = await createService(engine, 'leaky', 1);
      host.history.own.addTask(id, { cores: 0.5, memoryBytes: 2 ** 28 }, 3_600_000, Date.now());
      host.history.own.addOomKill(id, Date.now());
      const page = await openOverview();
      await row(page, 'services', 'leaky').click();
      await page.getByRole('button', { name: 'Usage' }).click();
      await page
        .getByRole('figure', { name: 'Memory: highest average 256 MiB' })
        .locator('canvas')
        .waitFor();
      const week = page.waitForResponse(/usage-history.*range=week/);
      await page.getByRole('button', { name: 'Last week' }).click();
      await week;
      await page
        .getByRole('list', { name: 'latest releases and OOM kills' })
        .getByText('OOM kill')
        .waitFor();
    },
  },
  {
    title: 'open a shell',
    async run({ engine, openOverview }) {
      await createService(engine, 'app', 1);
      const page = await openOverview();
      await row(page, 'services', 'app').click();
      await row(page, 'tasks of the service', 'app.1').filter({ hasText: 'running' }).click();
      await page.getByRole('button', { name: 'Terminal' }).click();
      await page.locator('.xterm-helper-textarea:focus').waitFor({ state: 'attached' });
      await page.keyboard.type('echo $((6 * 7))');
      await page.keyboard.press('Control+j'); // The fake containers have no TTY to translate Enter into a newline.
      await page.locator('.xterm-screen').getByText('42').first().waitFor();
    },
  },
  {
    title: 'scale a service',
    async run({ t, engine, openOverview }) {
      await createService(engine, 'api', 1);
      const page = await openOverview();
      await row(page, 'services', 'api').click();
      await page.getByRole('button', { name: 'Scale…' }).click();
      const form = opened(page, 'Scale api');
      await form.getByLabel('Tasks').fill('3');
      await form.getByRole('button', { name: 'Scale' }).click();
      await form.waitFor({ state: 'detached' });
      const { Spec } = await engine.get<ServiceJson>('/services/api');
      t.is(Spec.Mode.Replicated?.Replicas, 3);
    },
  },
];
