// Runs one of an operator's jobs in the dashboard, and counts the clicks that the job takes from the overview.

import type { ExecutionContext } from 'ava';
import type { BrowserContext, Locator, Page } from 'playwright-core';
import type { Engine } from '../../../cli/engine/io/engine.ts';
import type { EngineHost } from '../../support/engine-host.ts';

const MAX_CLICKS = 4;

export const MARKUP = '<img src=x onerror="document.title=1">';

type Cluster = Readonly<{ host: EngineHost; engine: Engine }>;

type JobContext = Cluster &
  Readonly<{
    t: ExecutionContext;
    /** Opens the overview in a new tab. Every click in that tab counts. */
    openOverview: () => Promise<Page>;
  }>;

export type Job = Readonly<{
  /** Completes the sentence "an operator can ...". */
  title: string;
  /** Prepares the cluster, does the job and checks the result. The services that it creates are removed afterwards. */
  run: (context: JobContext) => Promise<void>;
}>;

/**
 * Counts clicks in the page, so that a job cannot omit one. Typing is free. Pressing Enter in a field, choosing an
 * option and choosing a file each count as a click.
 */
const COUNT_CLICKS = `
  globalThis.clicks = 0;
  const count = (type, isClick) => addEventListener(type, (event) => { if (isClick(event)) clicks++; }, true);
  count('pointerdown', () => true);
  count('keydown', ({ key, target }) => key === 'Enter' && !target.matches('textarea'));
  count('change', ({ target }) => target.matches('select, [type=file]'));
`;

export async function runJob(
  t: ExecutionContext,
  job: Job,
  { host, engine, visitor, url }: Cluster & Readonly<{ visitor: BrowserContext; url: string }>,
): Promise<void> {
  const serviceIds = () => [...host.store.all('service')].map(({ id }) => id);
  const existing = new Set(serviceIds());
  const page = await visitor.newPage();
  t.teardown(async () => {
    await page.close();
    for (const id of serviceIds()) if (!existing.has(id)) await engine.remove(`/services/${id}`);
  });
  const errors: string[] = [];
  page.on('pageerror', (error) => errors.push(String(error)));
  page.on('console', (message) => {
    if (message.text().includes('Content Security Policy')) errors.push(message.text());
  });
  await page.addInitScript(COUNT_CLICKS);
  const openOverview = async () => {
    await page.goto(url);
    await page.getByRole('listbox', { name: 'nodes' }).waitFor();
    return page;
  };
  await job.run({ t, host, engine, openOverview });
  const clicks = await page.evaluate<number>('clicks');
  t.true(clicks <= MAX_CLICKS, `the job took ${clicks} clicks`);
  t.deepEqual(errors, []);
}

/** Returns the row with this name in a list. */
export function row(page: Page, list: string, name: string): Locator {
  return page
    .getByRole('listbox', { name: list })
    .getByRole('option')
    .filter({ has: page.locator('.name').getByText(name) });
}

/** Returns the dialog with this name. */
export function opened(page: Page, name: string | RegExp): Locator {
  return page.getByRole('dialog', { name, exact: true });
}

export function createService(
  engine: Engine,
  Name: string,
  Replicas: number,
  Constraints: readonly string[] = [],
): Promise<{ ID: string }> {
  return engine.post('/services/create', {
    Name,
    Mode: { Replicated: { Replicas } },
    TaskTemplate: { ContainerSpec: { Image: 'web:1' }, Placement: { Constraints } },
  });
}
