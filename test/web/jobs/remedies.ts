import type { Cluster } from '../../../shared/gen/shoal/v1/objects.ts';
import type { EngineHost } from '../../support/engine-host.ts';
import { storeProblem } from '../../support/stored-problems.ts';
import { changeCluster } from './cluster.ts';
import { createService, type Job, opened } from './job.ts';

const contentOf = ({ store }: EngineHost, table: 'secret' | 'config', name: string) => {
  const data = store.byName(table, name)?.spec?.data;
  return data && new TextDecoder().decode(data);
};

export const REMEDY_JOBS: readonly Job[] = [
  {
    title: 'follow the advice to read the logs',
    async run({ t, host, engine, openOverview }) {
      const { ID: id } = await createService(engine, 'broken', 1);
      const resolve = await storeProblem(host, 'route-down', { id, name: 'broken' }, 'it fails');
      t.teardown(resolve);
      const page = await openOverview();
      await page.getByRole('button', { name: 'Open the logs' }).click();
      await opened(page, 'Service broken')
        .getByRole('button', { name: 'Logs', pressed: true })
        .waitFor();
      const tile = page.locator('.tile.bad', { hasText: 'Services with problems' });
      const [, all] = (await tile.locator('strong').innerText()).split(' / ');
      const width = await tile.locator('.fill').getAttribute('style');
      t.is(Math.round(Number(/[\d.]+/.exec(width ?? ''))), Math.round(100 / Number(all)));
    },
  },
  {
    title: 'follow the advice to schedule backups',
    async run({ t, host, engine, openOverview }) {
      const { ID: id } = await createService(engine, 'store', 0);
      const resolve = await storeProblem(host, 'backup-missing', { id, name: 'store' }, 'none');
      const before = host.store.cluster();
      t.teardown(async () => {
        await resolve();
        await changeCluster(host, ({ meta }) => ({ ...(before as Cluster), meta }));
      });
      const page = await openOverview();
      await page.getByRole('button', { name: 'Schedule backups…' }).click();
      const form = opened(page, 'Schedule backups');
      await form.getByLabel('Destination').fill('s3://backups/shoal');
      await form.getByLabel('Endpoint').fill('http://127.0.0.1:9/path');
      await form.getByLabel('Key ID').fill('AKID');
      await form.getByLabel('Secret key').fill('hidden-key');
      for (const label of ['Passphrase', 'Repeat it'])
        await form.getByLabel(label, { exact: true }).fill('hidden phrase');
      await form.getByRole('button', { name: 'Save' }).click();
      await form
        .getByRole('alert')
        .getByText(/^backups: .* must not have a path/)
        .waitFor();
      t.is(contentOf(host, 'secret', 'backup-key'), undefined);

      await form.getByLabel('Endpoint').fill('http://127.0.0.1:9');
      await form.getByRole('button', { name: 'Save' }).click();
      await page
        .getByRole('region', { name: 'Schedule' })
        .getByText('s3://backups/shoal')
        .waitFor();
      t.like(host.store.cluster()?.spec?.backupSchedule, {
        ...{ schedule: '@daily', keepCount: 14, volumes: { all: true } },
        ...{ passphraseSecret: 'backup-key', credentialsSecret: 'backup-credentials' },
      });
      t.is(contentOf(host, 'secret', 'backup-key'), 'hidden phrase');
      t.is(contentOf(host, 'secret', 'backup-credentials'), 'AKID:hidden-key');
    },
  },
  {
    title: 'add an alert sink, which is not kept if its test fails',
    async run({ t, host, openOverview }) {
      const url = 'http://127.0.0.1:9/hidden-hook';
      const page = await openOverview();
      await page.getByRole('link', { name: 'Alerts' }).click();
      await page
        .getByRole('list', { name: 'alert sinks' })
        .getByText('critical, warning')
        .waitFor();
      await page.getByRole('button', { name: 'Add a sink' }).click();
      const form = opened(page, 'Add an alert sink');
      await form.getByLabel('URL').fill(url);
      t.is(await form.getByLabel('URL').getAttribute('type'), 'password');
      const refusal = { status: 503, json: { message: 'connection refused' } };
      // The route stays, because a request that the page sends while the interception ends can hang.
      let tests = 0;
      await page.route('**/alert-sinks/*/test', (route) =>
        tests++ === 0 ? route.fulfill(refusal) : route.fallback(),
      );
      await form.getByRole('button', { name: 'Add and test' }).click();
      await form.getByRole('alert').getByText('The sink was not added').waitFor();
      const stored = () => [
        contentOf(host, 'config', 'slack'),
        contentOf(host, 'secret', 'alert-sink-slack.url'),
      ];
      t.deepEqual(stored(), [undefined, undefined]);

      await form.getByRole('button', { name: 'Add and test' }).click();
      await form.waitFor({ state: 'detached' });
      t.deepEqual(stored(), ['{"type":"slack","url-secret":"alert-sink-slack.url"}', url]);
    },
  },
];
