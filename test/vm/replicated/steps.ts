/** The steps of the scenario. Each starts and ends with two current copies, and returns its measurements as text. */
import assert from 'node:assert/strict';
import { type Cluster, GUESTS, type Guest, guests, otherThan, VOLUME } from './cluster.ts';
import { waitFor } from './wait-for.ts';
import type { WriteLoad } from './write-load.ts';

export interface Scenario {
  readonly cluster: Cluster;
  readonly load: WriteLoad;
  /** The primary at the start of the step. */
  readonly primary: Guest;
}

/** Scripts that print what a copy consists of on a guest. */
export const LIST_DEVICES =
  'ls /sys/block /sys/class/net | grep drbd; losetup --list | grep shoal-; true';
export const LIST_STORES = 'ls /srv; lvs --noheadings';

const seconds = (value: number) => `${value.toFixed(1)} s`;

/** Waits for commits after `sinceMs`, and checks that the volume is on `expected` and has every acknowledged commit. */
async function recovered({ cluster, load }: Scenario, sinceMs: number, expected?: Guest) {
  const firstCommit = await load.resumed(sinceMs);
  assert.deepEqual(await load.missing(), [], 'acknowledged commits are missing');
  if (expected !== undefined) assert.equal((await cluster.replication()).primary, expected);
  return `first commit after ${seconds(firstCommit)}`;
}

async function powerCut(scenario: Scenario): Promise<string> {
  const { cluster, primary } = scenario;
  await guests('cut', primary);
  const cutMs = performance.now();
  await waitFor(
    'the failover',
    async () => (await cluster.replication()).primary === otherThan(primary),
  );
  const [result] = await Promise.all([
    recovered(scenario, cutMs, otherThan(primary)),
    guests('boot', primary),
  ]);
  return result;
}

/** The old primary keeps running, and has to give up its copy when the link returns. */
async function partition(scenario: Scenario): Promise<string> {
  const { primary } = scenario;
  await guests('unplug', primary);
  const result = await recovered(scenario, performance.now(), otherThan(primary));
  await guests('plug', primary);
  return result;
}

async function secondaryLoss(scenario: Scenario): Promise<string> {
  const { cluster, primary } = scenario;
  const tasks = await cluster.tasks();
  await guests('cut', otherThan(primary));
  const result = await recovered(scenario, performance.now(), primary);
  assert.equal((await cluster.replication()).current, 1);
  assert.equal(await cluster.tasks(), tasks, 'the task was replaced');
  await guests('boot', otherThan(primary));
  return result;
}

async function restart(scenario: Scenario): Promise<string> {
  const { cluster, load, primary } = scenario;
  const postmaster = () => guests('exec', primary, 'pgrep --oldest --exact postgres');
  const before = [await cluster.tasks(), await postmaster()];
  const startMs = performance.now();
  await guests('restart', primary);
  await waitFor('the node to be ready', async () => {
    return (
      (await cluster.docker('node', 'inspect', '-f', '{{.Status.State}}', primary)) === 'ready'
    );
  });
  await load.resumed(performance.now(), 100);
  await recovered(scenario, startMs, primary);
  assert.deepEqual([await cluster.tasks(), await postmaster()], before, 'the task was replaced');
  return `longest pause ${seconds(load.longestPause(startMs))}`;
}

async function grow(scenario: Scenario): Promise<string> {
  const { cluster, load, primary } = scenario;
  const df = 'df --output=size -BM "/proc/$(pgrep --oldest --exact postgres)/cwd" | tail -n 1';
  const sizeMib = async () => Number.parseInt(await guests('exec', primary, df), 10);
  const [tasks, oldMib] = [await cluster.tasks(), await sizeMib()];
  const startMs = performance.now();
  await cluster.shoal('volume', 'expand', VOLUME, `${oldMib + 512}M`);
  await waitFor('a larger file system', async () => (await sizeMib()) > oldMib + 256);
  const duration = seconds((performance.now() - startMs) / 1_000);
  await recovered(scenario, performance.now(), primary);
  assert.equal(await cluster.tasks(), tasks, 'the task was replaced');
  const pause = seconds(load.longestPause(startMs));
  return `from ${oldMib} to ${await sizeMib()} MiB in ${duration}, longest pause ${pause}`;
}

async function drain(scenario: Scenario): Promise<string> {
  const { cluster, load, primary } = scenario;
  const startMs = performance.now();
  await cluster.docker('node', 'update', '--availability', 'drain', primary);
  await waitFor('the move', async () => {
    return (await cluster.replication()).primary === otherThan(primary);
  });
  await recovered(scenario, performance.now(), otherThan(primary));
  await cluster.docker('node', 'update', '--availability', 'active', primary);
  return `longest pause ${seconds(load.longestPause(startMs))}`;
}

/** A damaged membership file takes the same path as a locked node, and needs no second manager. */
async function leave(scenario: Scenario): Promise<string> {
  const { cluster, primary } = scenario;
  await guests('exec', primary, 'echo damaged >/var/lib/shoal/node.json');
  await guests('restart', primary);
  await guests('api', primary, '/swarm/leave?force=true', '-X', 'POST');
  const leftMs = performance.now();
  assert.equal(await guests('exec', primary, LIST_DEVICES), '');
  assert.notEqual(await guests('exec', primary, LIST_STORES), '', 'the copy was deleted');
  const result = await recovered(scenario, leftMs, otherThan(primary));
  await cluster.rejoin(primary);
  return result;
}

/** The primary continues on its peer's disk. Its stale copy must not be used after the reboot. */
async function diskFailure(scenario: Scenario): Promise<string> {
  const { cluster, load, primary } = scenario;
  const startMs = performance.now();
  await guests('fail-disk', primary);
  await waitFor('one current copy', async () => (await cluster.replication()).current === 1);
  await recovered(scenario, performance.now());
  const pause = seconds(load.longestPause(startMs));
  return `longest pause ${pause}; after a power cut, ${await powerCut(scenario)}`;
}

/** Only flushed writes survive, because no copy stays in memory. */
async function blackout(scenario: Scenario): Promise<string> {
  await guests('cut', ...GUESTS);
  const cutMs = performance.now();
  await guests('boot', ...GUESTS);
  return `${await recovered(scenario, cutMs)}, including the boot`;
}

/** Repeats the blackout on disks that ignore flushes, to show that the test detects a loss. */
async function control({ load }: Scenario): Promise<string> {
  for (const guest of GUESTS) await guests('drop-flushes', guest);
  await load.resumed(performance.now(), 50);
  await guests('cut', ...GUESTS);
  await guests('boot', ...GUESTS);
  await load.resumed();
  const lost = await load.missing();
  assert.notEqual(lost.length, 0, 'no commit was lost although the disks dropped flushes');
  load.forget(lost);
  return `${lost.length} commits lost, as expected`;
}

export const STEPS = {
  'power-cut': powerCut,
  partition,
  secondary: secondaryLoss,
  restart,
  grow,
  drain,
  leave,
  disk: diskFailure,
  blackout,
  control,
} satisfies Record<string, (scenario: Scenario) => Promise<string>>;
