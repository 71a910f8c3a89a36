// Tests the dashboard in a real browser, served by its own server and backed by the API with the real control plane.

import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import anyTest, { type TestFn } from 'ava';
import type { Browser, BrowserContext, Page } from 'playwright-core';
import { DashboardServer } from '../../cli/dashboard/io/dashboard-server.ts';
import { Engine } from '../../cli/engine/io/engine.ts';
import { createAction, taskStatusAction, updateAction } from '../../manager/store/tables.ts';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { AddressStatus } from '../../shared/gen/shoal/v1/address.ts';
import { RouteCertificate, TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import { sourceWith } from '../../shared/project/edit/source.ts';
import { changeObject, removeStack } from '../../shared/project/steps/apply.ts';
import { until } from '../e2e/support/cluster.ts';
import { BROWSER_WITHIN_MS, openBrowser } from '../support/browser.ts';
import { EngineHost } from '../support/engine-host.ts';
import { editStack, FAST } from '../support/stack-edit.ts';
import { updateStatusJson } from '../support/status-json.ts';
import { abandonedRequests, measuredTraffic, routeSample } from '../support/traffic.ts';
import { provision, publishOn } from '../support/volumes.ts';
import { bundlePage } from './bundled-page.ts';
import { createService, MARKUP, opened, row, runJob } from './jobs/job.ts';
import { JOBS } from './jobs/table.ts';

type Context = {
  host: EngineHost;
  engine: Engine;
  /** Serves the page as one bundle. Only `page` starts with the separate modules, from `unbundled`. */
  server: DashboardServer;
  unbundled: DashboardServer;
  modules: readonly string[];
  browser: Browser;
  visitor: BrowserContext;
  page: Page;
  /** Errors that the page logged, including Content Security Policy violations. */
  complaints: string[];
};
const test = anyTest as TestFn<Context>;

test.before(async (t) => {
  const host = await EngineHost.start();
  const at = '2026-01-01T00:00:00.000000001Z';
  host.runtime.lines.push({
    ...{ stream: 1, at, data: Buffer.from(`said ${MARKUP}`), partial: false },
  });
  const engine = new Engine(`unix://${host.socketPath}`);
  const { readFile, modules } = await bundlePage();
  const server = await DashboardServer.open(engine, 0, readFile);
  const unbundled = await DashboardServer.open(engine);
  const browser = await openBrowser();
  const visitor = await browser.newContext();
  visitor.setDefaultTimeout(BROWSER_WITHIN_MS);
  const page = await visitor.newPage();
  const complaints: string[] = [];
  page.on('pageerror', (error) => complaints.push(String(error)));
  page.on('console', (message) => {
    const text = message.text();
    const { url } = message.location();
    // Ignore two harmless errors. A shell can exit before its terminal is resized. A service can be removed while its
    // dialog polls its failures.
    const isRemoved = url.includes('/failures?') && text.includes('404');
    const isHarmless = /\/resize\?/.test(url) || isRemoved;
    if (message.type() === 'error' && !isHarmless) complaints.push(text);
  });
  t.context = { host, engine, server, unbundled, modules, browser, visitor, page, complaints };
  await createService(engine, 'web', 2);
  await createService(engine, 'lost', 1, ['node.labels.zone==b']);
  await page.goto(unbundled.url);
  await row(page, 'services', 'web').waitFor();
});
test.after.always(async (t) => {
  await t.context.browser?.close();
  await t.context.server?.close();
  await t.context.unbundled?.close();
  await t.context.host?.close();
});

const serviceNamed = (host: EngineHost, name: string) =>
  [...host.store.all('service')].find(({ spec }) => spec?.name === name);

test.serial(
  'the dashboard shows running and pending tasks and new events without a reload',
  async (t) => {
    const { engine, page } = t.context;
    const services = page.getByRole('listbox', { name: 'services' });
    await services.getByText('2 / 2').waitFor();
    await services.getByText('1 pending: no suitable node').waitFor();
    await page.getByRole('listbox', { name: 'nodes' }).getByText('leader').waitFor();
    await createService(engine, 'new', 1);
    await row(page, 'services', 'new').getByText('1 / 1').waitFor();
    await page.getByRole('listbox', { name: 'events' }).getByText('new created').waitFor();
    t.false(page.url().includes('token'));
  },
);

test.serial('the overview shows the holder of a floating address, and a failed move', async (t) => {
  const { host, engine, page } = t.context;
  const [address, [node]] = ['203.0.113.10', host.store.all('node')];
  await engine.post('/cluster/floating-addresses', { Address: address });
  const status = {
    address,
    holderId: node?.id ?? '',
    isActive: true,
    problem: 'the router is busy',
  };
  const cluster = host.store.cluster();
  if (cluster)
    await host.writer.write([
      updateAction('cluster', { ...cluster, floating: [AddressStatus.fromPartial(status)] }),
    ]);
  const list = page.getByRole('list', { name: 'floating addresses' });
  await list.waitFor();
  await list.getByText(`The address ${address} is on h1: the router is busy.`).waitFor();
  await engine.remove(`/cluster/floating-addresses/${address}`);
  await list.waitFor({ state: 'detached' });
  t.pass();
});

test.serial('a service is usable by keyboard, and changes require confirmation', async (t) => {
  const { host, page, complaints } = t.context;
  await page.keyboard.press('/');
  await page.keyboard.type('lost');
  await row(page, 'services', 'web').waitFor({ state: 'detached' });
  await page.keyboard.press('ControlOrMeta+a');
  await page.keyboard.press('Delete');
  await row(page, 'services', 'web').waitFor();
  await page.getByRole('listbox', { name: 'services' }).focus();
  await page.keyboard.press('End');
  await page.keyboard.press('Enter');
  const dialog = page.getByRole('dialog', { name: 'Service web' });

  const ask = async (button: string) => {
    await dialog.getByRole('button', { name: button }).click();
    return page.getByRole('dialog', { name: button.replace('…', ' web') });
  };
  const scale = await ask('Scale…');
  await scale.getByLabel('Tasks').fill('0');
  await scale.getByText('Stops all tasks').waitFor();
  await scale.getByText('Warning: web goes from 2 to 0 replicas').waitFor();
  await page.keyboard.press('Escape');
  await scale.waitFor({ state: 'detached' });
  t.is(replicas(host), 2);

  await (await ask('Scale…')).getByLabel('Tasks').fill('3');
  await scale.getByText('Update web: replicas 2 -> 3').waitFor();
  await page.keyboard.press('Enter');
  await dialog.getByText('3 of 3 running').waitFor();
  t.is(replicas(host), 3);

  await (await ask('Roll back…')).getByRole('button', { name: 'Roll back' }).click();
  await dialog.getByText('2 of 2 running').waitFor();

  const restart = await ask('Restart…');
  await restart.getByRole('button', { name: 'Restart' }).click();
  await restart.waitFor({ state: 'detached' });
  t.is(serviceNamed(host, 'web')?.spec?.task?.forceUpdate, 1);
  await page.keyboard.press('Escape');
  await dialog.waitFor({ state: 'detached' });
  t.deepEqual(complaints, []);
});

test.serial(
  'a stack can be deployed, and then edited after its changes are previewed',
  async (t) => {
    const { host, page, complaints } = t.context;
    await page.getByRole('button', { name: 'Deploy a stack' }).click();
    const first = opened(page, 'Deploy a stack');
    const file = first.getByLabel('Compose file');
    await file.fill('services:\n  web: {image: web:1}\n  cache: {image: cache:1, ports: [80:x]}\n');
    await first.getByText('services.cache.ports[0]: expected PUBLISHED:TARGET').waitFor();
    await file.fill('services:\n  web: {image: web:1}\n  cache: {image: cache:1}\n');
    await first.getByText('Enter a stack name').waitFor();
    t.true(await first.getByRole('button', { name: 'Deploy' }).isDisabled());
    await first.getByLabel('Stack name').fill('shop');
    await first.getByText('Create network shop_default').waitFor();
    await first.getByRole('button', { name: 'Deploy' }).click();
    const stack = opened(page, 'Stack shop');
    await stack.getByText('release 1 (deployed)').waitFor();
    await stack.getByRole('button', { name: 'Close' }).click();
    await row(page, 'services', 'shop_cache').getByText('1 / 1').waitFor();

    await page.getByRole('link', { name: 'Stacks' }).click();
    await row(page, 'stacks', 'shop').click();
    await opened(page, 'Stack shop').getByRole('button', { name: 'Edit…' }).click();
    const edit = opened(page, 'Edit shop');
    await edit.getByText('No changes.').waitFor();
    await edit
      .getByLabel('Compose file')
      .fill('services: {web: {image: web:1, deploy: {replicas: 2}}}');
    await edit.getByLabel('Difference').getByText('cache:1').waitFor();
    await edit.getByText('its tasks keep running').waitFor();
    await edit.getByText('Remove shop_cache').waitFor();
    t.truthy(serviceNamed(host, 'shop_cache'), 'nothing happens before the button');
    await edit.getByRole('button', { name: 'Apply' }).click();
    await stack.getByText('2 of 2 tasks running · release 2 (deployed)').waitFor();
    t.is(serviceNamed(host, 'shop_cache'), undefined);
    complaints.length = 0; // Ignore the errors about images that no registry has.
  },
);

test.serial(
  "a stack's history shows the changes of each release and later ones, and can roll back",
  async (t) => {
    const { host, engine, page, complaints } = t.context;
    const stack = opened(page, 'Stack shop');
    const history = stack.getByRole('list', { name: 'releases' }).getByRole('button');
    const rollBack = stack.getByRole('button', { name: 'Roll back to this release…' });
    await stack.locator('.difference .removed').getByText('cache:1').waitFor();
    t.deepEqual([await history.count(), await rollBack.count()], [2, 0]);

    await changeObject<ServiceJson>(engine, '/services/shop_web', (spec) => ({
      ...spec,
      Labels: { ...spec.Labels, manual: MARKUP },
    }));
    await stack.getByText('release 2 (deployed, modified)').waitFor();
    await stack.getByText('Modified after this release: shop_web').waitFor();
    await stack.locator('.difference .added').getByText(MARKUP).waitFor();

    await history.last().click();
    await rollBack.click();
    const confirm = opened(page, 'Roll back shop to release 1');
    await confirm.getByText('Create shop_cache').waitFor();
    await confirm.locator('.removed').getByText(MARKUP).waitFor();
    t.is(serviceNamed(host, 'shop_cache'), undefined, 'nothing happens before the button');
    page.once('dialog', (one) => one.accept()); // The rollback overwrites the label.
    await confirm.getByRole('button', { name: 'Roll back' }).click();
    await stack.getByText('release 3 (deployed)').waitFor();
    await history.first().getByText('rollback to 1').waitFor();
    t.truthy(serviceNamed(host, 'shop_cache'));
    t.is(serviceNamed(host, 'shop_web')?.spec?.labels.manual, undefined);

    await stack.getByRole('button', { name: 'Remove…' }).click();
    await opened(page, 'Remove shop').getByRole('button', { name: 'Remove' }).click();
    await row(page, 'stacks', 'shop').waitFor({ state: 'detached' });
    t.deepEqual([...host.store.all('release')], []);
    t.deepEqual(complaints, []);
  },
);

test.serial(
  'surprising changes need a confirmation, and destructive ones a checkbox',
  async (t) => {
    const { host, engine, page, complaints } = t.context;
    const file = (volume: string, ports = '') => `services:
  db:
    image: db:1
    ports: [${ports}]
    volumes: ["${volume}:/data"]
    ${FAST}
volumes: {${volume}: {}}
`;
    const source = () =>
      host.store.byName('service', 'vault_db')?.spec?.task?.container?.mounts[0]?.source;
    await editStack(engine, 'vault', () => sourceWith(file('old')));
    await page.getByRole('link', { name: 'Stacks' }).click();
    await row(page, 'stacks', 'vault').click();
    const stack = opened(page, 'Stack vault');
    await stack.getByRole('button', { name: 'Edit…' }).click();
    const edit = opened(page, 'Edit vault');
    await edit.getByText('No changes.').waitFor();
    await edit.getByLabel('Compose file').fill(file('new', '"5432:5432"'));
    await edit.getByText('Destructive: vault_db loses its data at /data').waitFor();
    t.is(await edit.locator('.line-numbers').innerText(), '1\n2\n3\n4\n5\n6\n7\n8');
    const apply = edit.getByRole('button', { name: 'Apply' });
    t.true(await apply.isDisabled());
    await edit.getByText('Plan for stack vault on cluster h1').waitFor();
    await edit.getByLabel('--keep-data').check();
    await edit.getByText('Copy the data of vault_db at /data').waitFor();
    t.false(await edit.getByLabel('Allow the destructive changes').isVisible());
    await edit.getByLabel('--keep-data').uncheck();
    await edit.getByLabel('Allow the destructive changes').check();
    const [question] = await Promise.all([
      page.waitForEvent('dialog').then((one) => one.dismiss().then(() => one.message())),
      apply.click(),
    ]);
    t.regex(question, /^Warning: vault_db publishes the new port 5432/);
    t.is(source(), 'vault_old');
    page.once('dialog', (one) => one.accept());
    await apply.click();
    await stack.getByText('release 2 (deployed)').waitFor();
    t.is(source(), 'vault_new');

    await stack.getByRole('button', { name: 'Roll back…' }).click();
    const preview = opened(page, 'Roll back vault to release 1');
    await preview.getByText('Destructive: vault_db loses its data at /data').waitFor();
    t.true(await preview.getByRole('button', { name: 'Roll back' }).isDisabled());
    await preview.getByLabel('--keep-data').check();
    await preview.getByText('Copy the data of vault_db at /data').waitFor();
    await preview.getByLabel('--keep-data').uncheck();
    await preview.getByLabel('Allow the destructive changes').check();
    await preview.getByRole('button', { name: 'Roll back' }).click();
    await stack.getByText('release 3 (deployed)').waitFor();
    t.is(source(), 'vault_old');
    await stack.getByRole('button', { name: 'Close' }).click();
    await removeStack(engine, 'vault');
    await row(page, 'stacks', 'vault').waitFor({ state: 'detached' });
    complaints.length = 0; // Ignore the errors about images that no registry has.
  },
);

test.serial("a write to another stack's host path needs a checkbox", async (t) => {
  const { engine, page, complaints } = t.context;
  const file = (path: string) => `services:
  db: {image: "db:1", volumes: ["data:/data"], ${FAST}}
  copy: {image: "db:1", volumes: [${path && 'files:/files'}], ${FAST}}
volumes: {data: {}, files: {driver_opts: {type: none, o: bind, device: "${path || '/unused'}"}}}
`;
  await editStack(engine, 'live', () => sourceWith(file('/srv/files')));
  await editStack(engine, 'trial', () => sourceWith(file('')));
  const LABEL = "Allow writing to another stack's data";
  await page.getByRole('link', { name: 'Stacks' }).click();
  await row(page, 'stacks', 'trial').click();
  const stack = opened(page, 'Stack trial');
  await stack.getByRole('button', { name: 'Edit…' }).click();
  const edit = opened(page, 'Edit trial');
  await edit.getByText('No changes.').waitFor();
  await edit.getByLabel('Compose file').fill(file('/srv/files'));
  await edit.getByText('another stack writes to /srv/files').waitFor();
  t.true(await edit.getByRole('button', { name: 'Apply' }).isDisabled());
  await edit.getByLabel(LABEL).check();
  page.once('dialog', (one) => one.accept());
  await edit.getByRole('button', { name: 'Apply' }).click();
  await stack.getByText('release 2 (deployed)').waitFor();

  await editStack(engine, 'trial', () => sourceWith(file('')));
  await stack.getByText('release 3 (deployed)').waitFor();
  await stack.getByRole('button', { name: 'Roll back…' }).click();
  const preview = opened(page, 'Roll back trial to release 2');
  await preview.getByText('another stack writes to /srv/files').waitFor();
  t.true(await preview.getByRole('button', { name: 'Roll back' }).isDisabled());
  await preview.getByLabel(LABEL).check();
  page.once('dialog', (one) => one.accept());
  await preview.getByRole('button', { name: 'Roll back' }).click();
  await stack.getByText('release 4 (deployed)').waitFor();
  await stack.getByRole('button', { name: 'Close' }).click();
  for (const name of ['live', 'trial']) {
    await removeStack(engine, name);
    await row(page, 'stacks', name).waitFor({ state: 'detached' });
  }
  complaints.length = 0; // Ignore the errors about images that no registry has.
});

test.serial('a service can be created with the form and then removed', async (t) => {
  const { host, page } = t.context;
  await page.getByRole('link', { name: 'Overview' }).click();
  await page.getByRole('button', { name: 'New service' }).click();
  const form = opened(page, 'Create a service');
  await form.getByLabel('Name').fill('small');
  await form.getByLabel('Image').fill('web:1');
  await form.getByLabel('Ports').fill('99999999');
  await form.getByLabel('Environment').fill('PRICE=5$');
  await form.getByRole('button', { name: 'Create' }).click();
  await form.getByRole('alert').waitFor();
  t.is(serviceNamed(host, 'small'), undefined);
  await form.getByLabel('Ports').fill('8081:80');
  await form.getByRole('button', { name: 'Create' }).click();
  await row(page, 'services', 'small').getByText('1 / 1').waitFor();
  t.deepEqual(serviceNamed(host, 'small')?.spec?.task?.container?.env, ['PRICE=5$']);
  await row(page, 'services', 'small').click();
  await opened(page, 'Service small').getByRole('button', { name: 'Remove…' }).click();
  await opened(page, 'Remove small').getByRole('button', { name: 'Remove' }).click();
  await row(page, 'services', 'small').waitFor({ state: 'detached' });
  t.context.complaints.length = 0; // Ignore the error of the rejected request.
});

test.serial(
  'a terminal opens in a task on any host, and closing it terminates the shell',
  async (t) => {
    const { host, page, visitor, complaints } = t.context;
    // An earlier test has restarted this service. Until that update has finished, it can replace the opened task.
    await row(page, 'services', 'web').locator('.mark.ok').waitFor();
    const open = async (by: Page, node: string) => {
      await by
        .getByRole('listbox', { name: 'tasks' })
        .getByRole('option')
        .filter({ hasText: 'running' })
        .filter({ hasText: node })
        .first()
        .click();
      await by.getByRole('button', { name: 'Terminal' }).click();
      // The terminal gets the focus once its shell is ready.
      await by.locator('.xterm-helper-textarea:focus').waitFor({ state: 'attached' });
    };
    // The fake containers have no TTY to translate Enter into a newline.
    const run = async (by: Page, command: string) => {
      await by.keyboard.type(command);
      await by.keyboard.press('Control+j');
    };
    const ended = (runtime: EngineHost['runtime']) =>
      until('the shell to end', async () => runtime.execs === 0);
    for (const [node, runtime] of [
      ['h1', host.runtime],
      ['h2', host.farRuntime],
    ] as const) {
      await page.getByRole('link', { name: 'Tasks' }).click();
      await open(page, node);
      await run(page, 'echo $((6 * 7))');
      await page.locator('.xterm-screen').getByText('42').first().waitFor();
      await run(page, 'exit 3');
      const exited = page.getByRole('alert').getByText('The shell exited with code 3');
      await exited.waitFor();
      await page.getByRole('button', { name: 'Reconnect' }).click();
      await exited.waitFor({ state: 'detached' });
      await until('a new shell', async () => runtime.execs === 1);
      await page.getByRole('button', { name: 'Close' }).click();
      await ended(runtime);

      const tab = await visitor.newPage();
      await tab.goto(t.context.server.url);
      await tab.getByRole('link', { name: 'Tasks' }).click();
      await open(tab, node);
      t.is(runtime.execs, 1);
      await tab.close();
      await ended(runtime);
    }
    t.deepEqual(complaints, []);
    await page.getByRole('link', { name: 'Overview' }).click();
  },
);

test.serial('the task table and the dialogs never download all tasks', async (t) => {
  const { server, visitor } = t.context;
  const page = await visitor.newPage();
  const urls: string[] = [];
  page.on('request', (request) => urls.push(request.url()));
  await page.goto(server.url);
  await page.getByRole('link', { name: 'Tasks' }).click();
  await row(page, 'tasks', 'web.1').first().waitFor();
  await page.getByRole('button', { name: 'Changing' }).click();
  await row(page, 'tasks', 'web.1').first().waitFor({ state: 'detached' });
  await row(page, 'tasks', 'lost.1').click();
  await opened(page, 'Task lost.1').getByText('no suitable node').waitFor();
  t.false(urls.some((url) => url.endsWith('/api/tasks')));
  await page.close();
});

test.serial('the routes page shows traffic and problems, and opens the service', async (t) => {
  const { host, engine, page, complaints } = t.context;
  // The remaining lifetime of a certificate must not depend on the browser's clock.
  await page.evaluate('globalThis.realNow = Date.now; Date.now = () => realNow() + 1e10; 0');
  await page.getByRole('link', { name: 'Routes' }).click();
  await page.getByText('No routes.').waitFor();
  const { ID: serviceId } = await engine.post<{ ID: string }>('/services/create', {
    Name: 'routed',
    Labels: {
      'shoal.http.host': 'shop.test',
      'shoal.http.api.host': 'api.test',
      'shoal.http.api.path': '/v1',
    },
    TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
  });
  const local = { source: 'cluster', notAfterMs: Date.now() + 30.5 * 86_400_000 };
  await host.writer.write(
    [
      { id: 'shop.test', local },
      { id: 'api.test', failure: { message: MARKUP } },
    ].map((record) => createAction('certificate', RouteCertificate.fromPartial(record))),
  );
  host.traffic = await measuredTraffic(host.store, 'other', [
    routeSample({
      serviceId,
      requests: 250,
      errors: 2,
      abandoned: abandonedRequests(50, 100),
      queue: { waiting: 7, rejected: 2, isSaturated: true },
    }),
  ]);
  const shop = row(page, 'routes', 'shop.test');
  await shop.getByText('no task is ready').waitFor();
  await until('a running task', async () => {
    const [task] = host.store.tasksOfService(serviceId);
    if (task?.status?.state !== TaskState.RUNNING) return false;
    await host.writer.write([taskStatusAction(task.id, { ...task.status, healthy: true })]);
    return true;
  });
  for (const text of ['1 / 1', 'cluster, 30 days left', '300', '0.8%', '17%']) {
    await shop.getByText(text, { exact: true }).waitFor();
  }
  await shop.getByText('7 waiting, 0.67% rejected').waitFor();
  await row(page, 'routes', 'api.test/v1')
    .getByText(`certificate of api.test: ${MARKUP}`)
    .waitFor();
  await page.getByRole('alert').getByText('Proxy on h2: the proxy has not').waitFor();
  await page.evaluate('Date.now = realNow; 0');
  await shop.click();
  await opened(page, 'Service routed').waitFor();
  await page.keyboard.press('Escape');
  await opened(page, 'Service routed').waitFor({ state: 'detached' });
  await page.getByRole('link', { name: 'Overview' }).click();
  t.deepEqual(complaints, []);
  await engine.remove('/services/routed');
});

test.serial('the dashboard shows why an update, a move and a reboot wait', async (t) => {
  const { engine, host, server, visitor } = t.context;
  const page = await visitor.newPage();
  t.teardown(() => page.close());
  const web = await engine.get<ServiceJson>('/services/web');
  const nodeId = [...host.store.tasksOfService(web.ID)].find(
    ({ desiredState }) => desiredState === TaskState.RUNNING,
  )?.nodeId;
  const Message = 'web would have 1 of 3 ready replicas: use --allow-downtime';
  const waiting = {
    ...web,
    UpdateStatus: updateStatusJson('updating', Message),
    MoveProblem: 'no node has the image',
  };
  const status = {
    Plan: { Kind: 'reboot', State: 'running', Message: 'a backup is running' },
    Nodes: [{ ID: nodeId, Phase: 'moving', Note: 'a task is starting', Error: '' }],
  };
  await page.route('**/api/services?*', (route) => route.fulfill({ json: [waiting] }));
  await page.route('**/api/cluster/maintenance?*', (route) => route.fulfill({ json: status }));
  await page.goto(server.url);
  await page.getByRole('status').getByText('a backup is running').waitFor();
  await row(page, 'services', 'web').getByText(Message).waitFor();
  await row(page, 'services', 'web').click();
  const notices = page.getByRole('dialog').locator('.notice');
  await notices.nth(1).waitFor();
  t.deepEqual(await notices.allTextContents(), [Message, 'cannot move yet: no node has the image']);
  await page.keyboard.press('Escape');
  await row(
    page,
    'nodes',
    host.store.get('node', nodeId ?? '')?.description?.hostname ?? '',
  ).click();
  await notices.getByText('web cannot move yet: no node has the image').waitFor();
  t.is(await notices.first().textContent(), 'Reboot: moving: a task is starting');
});

test.serial('the dashboard reports an unreachable manager and reconnects', async (t) => {
  const { host, page, complaints } = t.context;
  const { localStatus } = host;
  host.localStatus = { ...localStatus, isManager: false };
  await page.getByRole('alert').getByText('Data may be outdated').waitFor();
  t.true(await row(page, 'services', 'web').isVisible());
  await page.getByText('Unknown until the manager responds').waitFor();
  await row(page, 'services', 'web').click();
  const dialog = opened(page, 'Service web');
  await dialog.getByRole('alert').getByText('Data may be outdated').waitFor();
  await dialog.getByText('The usage is unknown').waitFor();
  await page.keyboard.press('Escape');
  await dialog.waitFor({ state: 'detached' });
  const { observer } = host;
  host.observer = { ...observer, disconnectedAtMs: Date.now() };
  await page.getByText('The other nodes and their tasks are unknown').waitFor();
  t.false(await row(page, 'services', 'web').isVisible());
  Object.assign(host, { localStatus, observer });
  await page.getByRole('alert').waitFor({ state: 'detached' });
  complaints.length = 0; // The browser logs every failed response.
});

test.serial('no other page in the same browser can change the cluster', async (t) => {
  const { engine, host, page, visitor } = t.context;
  const other = createServer((_, response) => {
    response.setHeader('content-type', 'text/html').end('<title>Other</title>');
  });
  await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve));
  t.teardown(() => other.close());
  // Wait for the restart to finish. Until then, the managers update the service and its version would be outdated.
  await row(page, 'services', 'web').locator('.mark.ok').waitFor();
  const { ID, Version, Spec } = await engine.get<ServiceJson>('/services/web');
  const call = new URL(`api/services/${ID}/update?version=${Version.Index}`, page.url()).href;
  const options = {
    method: 'POST',
    mode: 'no-cors',
    credentials: 'include',
    body: JSON.stringify({ ...Spec, Mode: { Replicated: { Replicas: 1 } } }),
  };
  const send = `fetch(${JSON.stringify(call)}, ${JSON.stringify(options)}).then(({ ok }) => ok, () => false)`;
  const stranger = await visitor.newPage();
  // Cookies ignore ports, so this page counts as the same site.
  await stranger.goto(`http://127.0.0.1:${(other.address() as AddressInfo).port}/`);
  t.false(await stranger.evaluate(send));
  t.is(replicas(host), 2);
  t.true(await page.evaluate(send), 'the page itself may do it');
  t.is(replicas(host), 1);
  await stranger.close();
});

test.serial('the browser can import every module of the page separately', async (t) => {
  const { page, modules } = t.context;
  t.true(modules.includes('web/views/editor.js'), 'the list includes the lazily loaded views');
  const paths = JSON.stringify(modules.map((path) => `./${path}`));
  await t.notThrowsAsync(
    page.evaluate(`Promise.all(${paths}.map((path) => import(path))).then(() => true)`),
  );
});

test.serial('only the visible rows of 1,000 services and 10,000 tasks are rendered', async (t) => {
  const { server, visitor } = t.context;
  const page = await visitor.newPage();
  const services = Array.from({ length: 1_000 }, (_, index) => ({
    ID: `s${index}`,
    Version: { Index: 1 },
    Spec: { Name: `service-${index}`, Mode: { Replicated: {} }, TaskTemplate: {} },
    ServiceStatus: { RunningTasks: 10, DesiredTasks: 10 },
  }));
  const tasks = Array.from({ length: 10_000 }, (_, index) => ({
    ...{ ID: `t${index}`, ServiceID: `s${index % 1_000}`, Slot: 1, DesiredState: 'running' },
    ...{ Spec: {}, Status: { Timestamp: '2026-01-01T00:00:00Z', State: 'running' } },
  }));
  await page.route('**/api/services?*', (route) => route.fulfill({ json: services }));
  const sorted = tasks.toSorted(
    (a, b) => Number(a.ServiceID.slice(1)) - Number(b.ServiceID.slice(1)),
  );
  await page.route('**/api/cluster/task-page?*', (route) => {
    const query = new URL(route.request().url()).searchParams;
    const offset = Number(query.get('offset'));
    const Tasks = sorted.slice(offset, offset + Number(query.get('limit')));
    return route.fulfill({ json: { All: tasks.length, Bad: 0, Busy: 0, Tasks } });
  });
  await page.goto(server.url);
  const list = page.getByRole('listbox', { name: 'services' });
  await list.getByText('service-0', { exact: true }).waitFor();
  await page.getByText('10,000 / 10,000').first().waitFor();
  await list.focus();
  await page.keyboard.press('End');
  await list.getByText('service-999', { exact: true }).waitFor();
  t.true((await list.getByRole('option').count()) < 60);
  await page.getByRole('link', { name: 'Tasks' }).click();
  const table = page.getByRole('listbox', { name: 'tasks' });
  await table.getByText('service-0.1').first().waitFor();
  await table.focus();
  await page.keyboard.press('End');
  await table.getByRole('option', { selected: true }).getByText('service-999.1').waitFor();
  t.true((await table.getByRole('option').count()) < 60);
  await page.close();
});

function replicas(host: EngineHost): unknown {
  const mode = serviceNamed(host, 'web')?.spec?.mode;
  return mode?.$case === 'replicated' ? mode.value.replicas : undefined;
}

test.serial('the volumes page shows local and cluster volumes with their health', async (t) => {
  const { host, engine, page, server } = t.context;
  await engine.post('/volumes/create', { Name: 'cache' });
  await engine.post('/volumes/create', {
    Name: 'files',
    Driver: 'disk',
    ClusterVolumeSpec: {
      AccessMode: { MountVolume: {} },
      CapacityRange: { RequiredBytes: 2 ** 30 },
    },
  });
  await provision(host, 'files', { problem: MARKUP });
  await publishOn(host, 'files', host.self.id);
  await page.goto(server.url);
  await page.getByRole('link', { name: 'Volumes' }).click();
  await row(page, 'volumes', 'files').getByText(`degraded: ${MARKUP}`).waitFor();
  t.regex((await row(page, 'volumes', 'files').textContent()) ?? '', /1GiB/);
  await row(page, 'volumes', 'cache').getByText('unused: ').waitFor();
  await row(page, 'volumes', 'cache').getByRole('button').click();
  await page.getByRole('button', { name: 'Remove', exact: true }).click();
  await row(page, 'volumes', 'cache').waitFor({ state: 'detached' });
});

test.serial(
  'the volumes page has one row for a volume, and removes its outdated copy',
  async (t) => {
    const { host, engine, page, server } = t.context;
    await engine.post('/volumes/create', { Name: 'notes' });
    await host.volumes.setAside(await host.volumes.get('notes'), 'notes-outdated-20270101-1200');
    await engine.post('/volumes/create', { Name: 'notes' });
    await page.goto(server.url);
    await page.getByRole('link', { name: 'Volumes' }).click();
    await page.getByText('1 outdated copy of volume notes').waitFor();
    t.is(await row(page, 'volumes', 'notes').count(), 1);
    await page.getByRole('button', { name: 'Show all copies' }).click();
    await row(page, 'volumes', 'notes-outdated-').waitFor();
    await page.getByRole('button', { name: 'Remove outdated copies' }).click();
    await page.getByRole('button', { name: 'Remove', exact: true }).click();
    await row(page, 'volumes', 'notes-outdated-').waitFor({ state: 'detached' });
    t.is(await row(page, 'volumes', 'notes').count(), 1);
  },
);

test.serial('the volumes page names the service that prevents a removal', async (t) => {
  const { engine, page, server } = t.context;
  const Mounts = [{ Type: 'volume', Source: 'rows', Target: '/data' }];
  await engine.post('/volumes/create', { Name: 'rows' });
  await engine.post('/services/create', {
    Name: 'asleep',
    Mode: { Replicated: { Replicas: 0 } },
    TaskTemplate: { ContainerSpec: { Image: 'web:1', Mounts } },
  });
  await page.goto(server.url);
  await page.getByRole('link', { name: 'Volumes' }).click();
  await row(page, 'volumes', 'rows').getByText('healthy · asleep', { exact: true }).waitFor();
  await row(page, 'volumes', 'rows').getByRole('button').click();
  await page.getByRole('button', { name: 'Remove', exact: true }).click();
  t.regex(await page.locator('dialog.confirm .problem').innerText(), /in use by service asleep/);
});

for (const job of JOBS) {
  test.serial(`within four clicks, an operator can ${job.title}`, async (t) => {
    // Each job has its own tab. The first page would keep rendering every change.
    await t.context.page.close();
    await runJob(t, job, { ...t.context, url: t.context.server.url });
  });
}
