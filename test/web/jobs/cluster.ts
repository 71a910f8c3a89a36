import type { Locator } from 'playwright-core';
import type { Engine } from '../../../cli/engine/io/engine.ts';
import { updateAction } from '../../../manager/store/tables.ts';
import { backupName, volumeStem } from '../../../shared/backups/names.ts';
import type { NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { MIB } from '../../../shared/docker/units.ts';
import {
  BackupSchedule,
  BackupStatus,
  type Cluster,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { changeObject } from '../../../shared/project/steps/apply.ts';
import type { EngineHost } from '../../support/engine-host.ts';
import { until } from '../../support/until.ts';
import { createService, type Job, MARKUP, opened, row } from './job.ts';

const PHONE = { width: 360, height: 740 };

const textOf = async (element: Locator) => (await element.innerText()).replaceAll(/\s+/g, ' ');

export async function changeCluster(
  { store, writer }: EngineHost,
  change: (cluster: Cluster) => Cluster,
) {
  const cluster = store.cluster();
  if (cluster !== undefined) await writer.write([updateAction('cluster', change(cluster))]);
}

export const CLUSTER_JOBS: readonly Job[] = [
  {
    title: 'see why each node rejects a pending task',
    async run({ t, engine, openOverview }) {
      await createService(engine, 'picky', 1, ['node.role==manager', 'node.labels.zone==b']);
      const page = await openOverview();
      await row(page, 'services', 'picky').click();
      const reasons = page.getByRole('group', { name: 'reasons of the nodes' });
      t.regex(await textOf(reasons), /h1 [^,]*node\.labels\.zone.* h2 .*node\.role/);
    },
  },
  {
    title: 'roll back a stack after a preview',
    async run({ t, engine, openOverview }) {
      t.teardown(() => engine.remove('/stacks/press/releases'));
      const page = await openOverview();
      for (const [index, Image] of ['web:1', 'web:2'].entries()) {
        await deploy(engine, index === 0 ? 'create' : 'update', Image);
        await until('the release', async () => {
          const { State } = await engine.get<{ State: string }>(
            `/stacks/press/releases/${index + 1}`,
          );
          return State === 'deployed';
        });
      }
      await page.getByRole('link', { name: 'Stacks' }).click();
      await row(page, 'stacks', 'press').click();
      await page.getByRole('button', { name: 'Roll back…' }).click();
      const preview = opened(page, 'Roll back press to release 1');
      await preview.locator('.removed').getByText('web:2').waitFor();
      await preview.getByRole('button', { name: 'Roll back' }).click();
      await opened(page, 'Stack press').getByText('release 3 (deployed)').waitFor();
      const { Spec } = await engine.get<ServiceJson>('/services/press_site');
      t.regex(Spec.TaskTemplate.ContainerSpec?.Image ?? '', /^web:1@/);
    },
  },
  {
    title: "preview a service's rollback, which is refused if the service changes meanwhile",
    async run({ t, engine, openOverview }) {
      await createService(engine, 'mail', 0);
      const setLabel = (note: string) =>
        changeObject<ServiceJson>(engine, '/services/mail', (spec) => ({
          ...spec,
          Labels: { note },
        }));
      await setLabel(MARKUP);
      const page = await openOverview();
      await row(page, 'services', 'mail').click();
      await page.getByRole('button', { name: 'Roll back…' }).click();
      const preview = opened(page, 'Roll back mail');
      await preview.locator('.removed').getByText(MARKUP).waitFor();
      await setLabel('later');
      await preview.getByRole('button', { name: 'Roll back' }).click();
      await preview.getByText('The service has changed since this preview').waitFor();
      t.deepEqual((await engine.get<ServiceJson>('/services/mail')).Spec.Labels, { note: 'later' });
    },
  },
  {
    title: 'see the CPU and memory of a service',
    async run({ t, host, engine, openOverview }) {
      const { ID: serviceId } = await createService(engine, 'cache', 2, ['node.role==manager']);
      host.currentUsage.own = () =>
        [100, 300].map((size) => ({ serviceId, cores: 0.25, memoryBytes: size * MIB }));
      const page = await openOverview();
      await row(page, 'services', 'cache').getByText('2 / 2').waitFor();
      await page.getByRole('link', { name: 'Services' }).click();
      await row(page, 'services', 'cache').getByText('400 MiB', { exact: true }).click();
      const summary = opened(page, 'Service cache').getByLabel('usage and URLs');
      await summary.getByText('largest task').waitFor();
      t.is(await textOf(summary), 'CPU 0.50 cores Memory 400 MiB · largest task 300 MiB');
    },
  },
  {
    title: 'see the disks of the nodes',
    async run({ t, host, openOverview }) {
      host.storeUsage = {
        Disks: [
          { Path: '/state', SizeBytes: 1000 * MIB, FreeBytes: 230 * MIB, KeptBytes: 60 * MIB },
        ],
        Stores: [{ Name: 'build-cache', UsedBytes: 50 * MIB }],
        Volumes: [{ Name: 'old', UsedBytes: 150 * MIB, Unused: true }],
      };
      const page = await openOverview();
      await row(page, 'nodes', 'h2').getByText('77%').click();
      await page.getByRole('button', { name: 'Disks' }).click();
      t.regex(
        await textOf(page.getByRole('group', { name: 'disks of the node' })),
        /^230MiB of 1000MiB free .* build cache 50MiB .* shoal volume rm --node h2 old Measured at/,
      );
    },
  },
  {
    title: 'find a host name, and see its certificate and its link on a phone',
    async run({ t, engine, openOverview }) {
      await engine.post('/services/create', {
        Name: 'front',
        Labels: { 'shoal.http.host': 'store.test' },
        TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
      });
      await createService(engine, 'back', 1);
      const page = await openOverview();
      await page.setViewportSize(PHONE);
      await row(page, 'services', 'back').waitFor();
      const search = page.getByRole('searchbox');
      await search.fill('https://store.test/');
      await row(page, 'services', 'back').waitFor({ state: 'detached' });
      t.is(await row(page, 'services', 'front').count(), 1);
      await page.getByRole('link', { name: 'Routes' }).click();
      const route = row(page, 'routes', 'store.test');
      await route.locator('.certificate').getByText('none').waitFor();
      t.is(await route.getByRole('link').getAttribute('href'), 'https://store.test');
      t.is(await search.inputValue(), '');
      await page.getByRole('button', { name: 'More' }).click();
      await page.getByRole('link', { name: 'Events' }).click();
      await page.getByRole('heading', { name: 'Events', level: 1 }).waitFor();
      t.is(await page.evaluate('document.documentElement.scrollWidth'), PHONE.width);
    },
  },
  {
    title: 'see the backups of the volumes, and back up now',
    async run({ t, host, engine, openOverview }) {
      await engine.post('/volumes/create', { Name: 'photos' });
      await engine.post('/volumes/create', { Name: 'scratch' });
      const backupSchedule = BackupSchedule.fromPartial({
        schedule: '@daily',
        target: '/mnt/backups',
        volumes: { selected: ['photos'] },
      });
      const setStatus = (status: Partial<BackupStatus>) =>
        changeCluster(host, (cluster) => ({
          ...cluster,
          backupStatus: BackupStatus.fromPartial(status),
        }));
      const before = host.store.cluster();
      t.teardown(() => changeCluster(host, ({ meta }) => ({ ...(before as Cluster), meta })));
      await changeCluster(host, (cluster) => ({
        ...cluster,
        spec: cluster.spec && { ...cluster.spec, backupSchedule },
      }));
      const earlier = { madeAtMs: Date.now(), name: 'earlier' };
      await setStatus(earlier);
      const page = await openOverview();
      await page.getByRole('link', { name: 'Backups' }).click();
      await row(page, 'backups of volumes', 'scratch')
        .getByText('left out: not selected')
        .waitFor();
      t.regex(await textOf(row(page, 'backups of volumes', 'photos')), /none in the schedule/);
      await page.getByRole('button', { name: 'Back up now…' }).click();
      await opened(page, 'Back up now').getByRole('button', { name: 'Back up' }).click();
      // The success of the earlier backup is not the result of this request.
      await page.getByRole('status').getByText('The backup is starting').waitFor();
      t.is(host.store.cluster()?.spec?.backupSchedule?.requests, 1);
      await setStatus({ ...earlier, requests: 1, failedAtMs: Date.now(), error: MARKUP });
      await page.getByRole('alert').getByText(`The backup failed: ${MARKUP}`).waitFor();
    },
  },
  {
    title: "restore a volume from its own backups, and not from another node's",
    async run({ t, host, engine, openOverview }) {
      await engine.post('/volumes/create', { Name: 'uploads' });
      const before = host.store.cluster();
      t.teardown(() => changeCluster(host, ({ meta }) => ({ ...(before as Cluster), meta })));
      const backupSchedule = BackupSchedule.fromPartial({ schedule: '@daily', target: '/mnt/b' });
      await changeCluster(host, (cluster) => ({
        ...cluster,
        spec: cluster.spec && { ...cluster.spec, backupSchedule },
      }));
      const nodes = [
        { ID: (await engine.get<NodeJson>('/nodes/h1')).ID, Hostname: 'h1' },
        { ID: 'another', Hostname: 'h3' },
      ];
      const json = nodes.map(({ ID, Hostname }) => ({
        Name: backupName(volumeStem('c', 'uploads', { ID, Hostname }), 0),
        ...{ Volume: 'uploads', Node: Hostname, Time: new Date(0).toISOString() },
      }));
      const page = await openOverview();
      await page.route('**/api/cluster/backups?*', (route) => route.fulfill({ json }));
      await page.getByRole('link', { name: 'Backups' }).click();
      await row(page, 'backups of volumes', 'uploads')
        .filter({ hasText: 'h1' })
        .getByRole('button', { name: 'Backups…' })
        .click();
      const backups = opened(page, 'Backups of uploads on h1').getByRole('listitem');
      t.regex(await textOf(backups), /· h1/);
      await backups.getByRole('button', { name: 'Restore…' }).click();
      await opened(page, 'Restore uploads on h1').getByText('which was taken on h1').waitFor();
    },
  },
  {
    title: 'drain a node, and see what the drain waits for',
    async run({ t, engine, openOverview }) {
      t.teardown(() =>
        changeObject<NodeJson>(engine, '/nodes/h2', (spec) => ({
          ...spec,
          Availability: 'active',
        })),
      );
      await createService(engine, 'pinned', 1, ['node.hostname==h2']);
      const page = await openOverview();
      await row(page, 'services', 'pinned').getByText('1 / 1').waitFor();
      // The simulated nodes stop their tasks at once, so the page gets the responses from before that.
      const tasks = await engine.get('/tasks', { service: ['pinned'] });
      await page.route('**/api/tasks?*', (route) => route.fulfill({ json: tasks }));
      await row(page, 'nodes', 'h2').click();
      await page.getByRole('button', { name: 'Drain…' }).click();
      const question = opened(page, 'Drain h2');
      await question.getByText('Service pinned stops on h2, and no other node').waitFor();
      await question.getByRole('button', { name: 'Drain' }).click();
      await question.waitFor({ state: 'detached' });
      const { ID, Spec } = await engine.get<NodeJson>('/nodes/h2');
      t.is(Spec.Availability, 'drain');
      const json = [{ Kind: 'drain', Object: { ID, Name: 'h2' }, Progress: '1 task left' }];
      await page.route('**/api/cluster/operations', (route) => route.fulfill({ json }));
      await page.getByRole('group', { name: 'drain' }).getByText('pinned.1').waitFor();
      await page.keyboard.press('Escape');
      await row(page, 'nodes', 'h2').getByText('draining · 1 task left').waitFor();
      await page
        .getByRole('region', { name: 'In progress' })
        .getByRole('link', { name: 'drain h2' })
        .waitFor();
    },
  },
  {
    title: 'activate a drained node',
    async run({ t, engine, openOverview }) {
      await changeObject<NodeJson>(engine, '/nodes/h2', (spec) => ({
        ...spec,
        Availability: 'drain',
      }));
      const page = await openOverview();
      await row(page, 'nodes', 'h2').click();
      await page.getByRole('button', { name: 'Activate…' }).click();
      const question = opened(page, 'Activate h2');
      await question.getByRole('button', { name: 'Activate' }).click();
      await question.waitFor({ state: 'detached' });
      t.is((await engine.get<NodeJson>('/nodes/h2')).Spec.Availability, 'active');
    },
  },
];

function deploy(engine: Engine, Action: string, Image: string): Promise<unknown> {
  const Spec = {
    Name: 'press_site',
    Labels: { [STACK_LABEL]: 'press' },
    TaskTemplate: { ContainerSpec: { Image } },
  };
  return engine.post('/stacks/press/releases', { Changes: [{ Action, Name: Spec.Name, Spec }] });
}
