import { readFile } from 'node:fs/promises';
import type { ExecutionContext } from 'ava';
import type { Page } from 'playwright-core';
import type { Engine } from '../../../cli/engine/io/engine.ts';
import { updateAction } from '../../../manager/store/tables.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import type { EngineHost } from '../../support/engine-host.ts';
import { until } from '../../support/until.ts';
import { createService, type Job, MARKUP, row } from './job.ts';

const DAY_MS = 86_400_000;

export const LOG_JOBS: readonly Job[] = [
  {
    title: 'read, follow and download the logs of a stack',
    async run({ t, host, engine, openOverview }) {
      await connectNodes(t, host);
      const atMs = Date.now() - 2_000;
      const web = host.taskLogs.own.add('aaaa1', 'news_web', await inStack(engine, 'news', 'web'));
      const db = host.taskLogs.far.add('bbbb1', 'news_db', await inStack(engine, 'news', 'db'));
      web.write(`\x1b[31mred\x1b[0m ${MARKUP}`, { atMs });
      db.write('ready', { atMs: atMs + 1 });
      const page = await openOverview();
      await page.getByRole('link', { name: 'Stacks' }).click();
      await openLogs(page, 'stacks', 'news');
      await page.getByText('Following', { exact: true }).waitFor();
      web.write('new');
      await untilLines(page, [`red ${MARKUP}`, 'ready', 'new']);
      t.is(await page.locator('.log .ansi-red').innerText(), 'red');
      t.regex(
        await page.getByRole('log').innerText(),
        /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\s+web\.1\.aaaa/,
      );
      const [download] = await Promise.all([
        page.waitForEvent('download'),
        page.getByRole('button', { name: 'Download' }).click(),
      ]);
      t.is(download.suggestedFilename(), 'news.log');
      const file = await readFile(await download.path(), 'utf8');
      t.is(
        file.replace(/^\d{4}\S+Z /gm, ''),
        `web.1.aaaa@h1 | red ${MARKUP}\ndb.1.bbbb@h2 | ready\nweb.1.aaaa@h1 | new\n`,
      );
    },
  },
  {
    title: 'search the logs, and see what the result lacks',
    async run({ t, host, engine, openOverview }) {
      const { ID: serviceId } = await createService(engine, 'chatty', 0);
      const log = host.taskLogs.own.add('cccc1', 'chatty', { serviceId });
      const atMs = Date.now() - DAY_MS;
      log.write('FATAL (a+b)', { atMs });
      for (let count = 1; count <= 1_000; count++) log.write(`${count}`, { atMs: atMs + count });
      const page = await openOverview();
      await openLogs(page, 'services', 'chatty');
      await page.getByText('Only the newest 1,000 lines are shown').waitFor();
      await page.getByRole('alert').getByText('node h2: the node is down').waitFor();
      t.is(await page.locator('.line .text').first().innerText(), '1');
      await page.getByLabel('Filter logs').fill('fatal (a+');
      await untilLines(page, ['FATAL (a+b)']);
      await page.getByLabel('Filter logs').fill('');
      await page.getByRole('button', { name: 'Show older lines' }).click();
      await untilLines(page, ['FATAL (a+b)', '1']);
    },
  },
  {
    title: 'read the logs of a task that ended yesterday and has left the history',
    async run({ t, host, engine, openOverview }) {
      await connectNodes(t, host);
      const { ID: serviceId } = await createService(engine, 'flaky', 0);
      const { own, far } = host.taskLogs;
      const nowMs = Date.now();
      for (const [id, days, text] of [
        ['dddd1', 3, 'too old'],
        ['eeee1', 1, 'panic'],
      ] as const) {
        const atMs = nowMs - days * DAY_MS;
        far.add(id, 'flaky', { serviceId, untilMs: atMs }).write(text, { atMs });
      }
      own.add('ffff1', 'flaky', { serviceId }).write('today');
      const page = await openOverview();
      await openLogs(page, 'services', 'flaky');
      await page.getByLabel('Time range').selectOption('Custom range');
      const from = new Date(nowMs - 2 * DAY_MS).toISOString().slice(0, 16);
      await page.getByLabel('From', { exact: true }).fill(from);
      await untilLines(page, ['panic', 'today']);
      await page.getByRole('combobox', { name: 'Task' }).selectOption('1.eeee');
      await untilLines(page, ['panic']);
      t.is(await page.locator('.line .slot').getAttribute('title'), 'task eeee1 on h2');
    },
  },
];

async function openLogs(page: Page, list: string, name: string): Promise<void> {
  await row(page, list, name).click();
  await page.getByRole('button', { name: 'Logs' }).click();
}

/** Waits until the log shows exactly these texts. */
async function untilLines(page: Page, texts: readonly string[]): Promise<void> {
  const shown = `Array.from(document.querySelectorAll('.line .text'), (it) => it.textContent)`;
  const wanted = JSON.stringify(texts);
  await until(
    `the lines ${wanted}`,
    async () => JSON.stringify(await page.evaluate(shown)) === wanted,
  );
}

async function inStack(engine: Engine, stack: string, name: string, Replicas = 0) {
  const { ID } = await engine.post<{ ID: string }>('/services/create', {
    Name: `${stack}_${name}`,
    Labels: { [STACK_LABEL]: stack },
    Mode: { Replicated: { Replicas } },
    TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
  });
  return { serviceId: ID };
}

/** Lets the manager call the node h2 until the end of the test. Without a port for that, the node counts as down. */
async function connectNodes(t: ExecutionContext, host: EngineHost): Promise<void> {
  const setPort = async (imagePort: number) => {
    const actions = Array.from(host.store.all('node'), (node) =>
      updateAction('node', {
        ...node,
        description: node.description && { ...node.description, imagePort },
      }),
    );
    await host.writer.write(actions);
  };
  t.teardown(() => setPort(0));
  await setPort(7947);
}
