// The steps that deploy the site with a release, and upgrade its cluster to this checkout.
import assert from 'node:assert/strict';
import { SHOAL_VERSION } from '../../../shared/version.ts';
import { guests, ROOT, run } from '../replicated/cluster.ts';
import { waitFor } from '../replicated/wait-for.ts';
import { throttled } from './growth.ts';
import { deviceBytes, expand, holdersOf } from './holders.ts';
import {
  GUESTS,
  localCluster,
  MANAGERS,
  REPLICATE,
  type Scenario,
  type Site,
  seconds,
} from './site.ts';

/** Returns the ids of all tasks, including stopped ones, and the process of each running container. */
async function workloadOf(site: Site) {
  const tasks = await site.docker('service', 'ps', '--quiet', 'shop_db', 'shop_web');
  const containers: string[] = [];
  for (const guest of GUESTS) {
    for (const { Id } of JSON.parse(await guests('api', guest, '/containers/json'))) {
      const { State } = JSON.parse(await guests('api', guest, `/containers/${Id}/json`));
      containers.push(`${guest} ${Id} ${State.Pid} ${State.StartedAt}`);
    }
  }
  return { tasks: tasks.split('\n').sort(), containers: containers.sort() };
}

async function deploy({ site }: Scenario): Promise<string> {
  await site.deploy(REPLICATE);
  const { primary, secondary } = await holdersOf(site);
  return `${await site.versionOf(primary)} has the copies on ${primary} and ${secondary}`;
}

async function upgrade({ site, orders, uploads }: Scenario): Promise<string> {
  const holders = await holdersOf(site);
  const { primary, secondary, volumes } = holders;
  const [volume] = volumes;
  assert.ok(volume);
  await Promise.all([orders.resumed(), uploads.resumed()]);
  const before = await workloadOf(site);
  assert.equal(before.containers.length, 2);
  const startMs = performance.now();
  for (const { failures } of [orders, uploads]) failures.length = 0;

  site.clientRoot = ROOT;
  // This builds the checkout, which would otherwise delay the first restart.
  await run('deploy/shoald', ['--version']);
  const upgraded = (host: string) =>
    waitFor(`${host} to be upgraded`, async () => (await site.versionOf(host)) === SHOAL_VERSION);
  for (const manager of MANAGERS) {
    await localCluster('restart', manager, '--root', ROOT);
    await upgraded(manager);
  }
  const sizeBytes = await expand(site, primary, volume);
  await waitFor('a larger copy', async () => (await deviceBytes(secondary, volume)) === sizeBytes);
  // The upgraded primary can grow the volumes automatically, while the other holder still runs the release.
  for (const guest of new Set([primary, ...GUESTS])) {
    await guests('sync', guest);
    await upgraded(guest);
  }
  await site.deploy(REPLICATE);

  assert.deepEqual(await holdersOf(site), holders);
  assert.deepEqual(await workloadOf(site), before);
  await Promise.all([orders.resumed(), uploads.resumed()]);
  assert.deepEqual([orders.failures, uploads.failures], [[], []], 'requests have failed');
  return `${SHOAL_VERSION} after ${seconds((performance.now() - startMs) / 1_000)}, longest pause ${seconds(orders.longestPause(startMs))}`;
}

export const UPGRADE_STEPS = { deploy: throttled(deploy), upgrade: throttled(upgrade) };
