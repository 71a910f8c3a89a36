import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { INITIAL_STATUS, stoppedState } from '../../../../../agent/containers/runtime/record.ts';
import { parseLogLines } from '../../../../../agent/containers/runtime/streams/logs.ts';
import type { Container, ContainerConfig } from '../../../../../agent/containers/runtime/types.ts';
import { KeptLogs } from '../../../../../agent/containers/task-logs/io/kept-logs.ts';
import { NodeTaskLogs } from '../../../../../agent/containers/task-logs/io/node-task-logs.ts';
import { type Limits, RETENTION_MS } from '../../../../../agent/containers/task-logs/retention.ts';
import type { TaskLogs } from '../../../../../agent/containers/task-logs/types.ts';
import {
  SERVICE_ID_LABEL,
  SERVICE_NAME_LABEL,
  STACK_LABEL,
  TASK_ID_LABEL,
  TASK_NAME_LABEL,
} from '../../../../../shared/labels/names.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { containerConfig } from '../../../../support/container-config.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';
import { partialFake } from '../../../../support/partial-fake.ts';

const LABELS = {
  [TASK_ID_LABEL]: 't1',
  [TASK_NAME_LABEL]: 'shop_web.3.t1',
  [SERVICE_ID_LABEL]: 's1',
  [SERVICE_NAME_LABEL]: 'shop_web',
};

function start(t: ExecutionContext, limits: Limits = { sizeBytes: 1 << 20, inodes: 100 }) {
  const root = mkdtempSync(join(tmpdir(), 'task-logs-'));
  t.teardown(() => rmSync(root, { recursive: true, force: true }));
  const directory = join(root, 'kept');
  const containers = new Map<string, Container>();
  const logDirectoryOf = (id: string) => join(root, id);
  /** Returns the components of a daemon that has just started. */
  const boot = (nowMs = Date.now()) => {
    const clock = Object.assign(new ManualClock(), { now: () => nowMs });
    const kept = new KeptLogs({ directory, limits: () => limits, clock, log: silentLog });
    const logs = new NodeTaskLogs(
      {
        list: async () => [...containers.values()],
        logDirectoryOf,
      },
      kept,
    );
    return { kept, logs };
  };
  const { kept, logs } = boot();
  let created = 0;
  /** Creates an exited container whose log files have one line each, and returns its ID. */
  const create = (files: Record<string, string>, fields: Partial<ContainerConfig> = {}) => {
    const config = containerConfig('', { labels: LABELS, ...fields });
    // Each container ends later than the one before, and later than its files were written.
    const finishedAtMs = Date.now() + 60_000 * ++created;
    const state = stoppedState({ ...INITIAL_STATUS, startedAtMs: 1, finishedAtMs });
    containers.set(config.id, { config, state });
    mkdirSync(logDirectoryOf(config.id));
    for (const [name, text] of Object.entries(files)) {
      const content = text && `2026-01-01T00:00:00.000000001Z stdout F ${text}\n`;
      writeFileSync(join(logDirectoryOf(config.id), name), content);
    }
    return config.id;
  };
  const keep = async (id: string) => {
    const container = containers.get(id);
    if (container !== undefined) await kept.keep(container, logDirectoryOf(id));
    return id;
  };
  const remove = async (id: string) => {
    containers.delete(await keep(id));
    return id;
  };
  return { directory, kept, logs, boot, create, keep, remove };
}

async function linesOf(logs: TaskLogs, id: string): Promise<string[]> {
  const lines: string[] = [];
  for (const file of await logs.open(id)) {
    const block = await (await file.text()).readFile();
    lines.push(...parseLogLines(block).map(({ data }) => `${data}`));
    await file.close();
  }
  return lines;
}

const idsOf = async (logs: TaskLogs) => (await logs.list()).map(({ containerId }) => containerId);

test("a task's log is readable before, during and after its removal, and after a restart", async (t) => {
  const { logs, boot, create, keep, remove } = start(t);
  const serviceLabels = { [STACK_LABEL]: 'shop', team: 'a' };
  const id = create({ 'log.1': 'first', log: 'second' }, { serviceLabels });
  const check = async (from: TaskLogs, isKept: boolean) => {
    const [found, ...others] = await from.list();
    const names = { taskId: 't1', serviceId: 's1', serviceName: 'shop_web', stack: 'shop' };
    t.like(found, { ...names, containerId: id, slot: '3', serviceLabels, isRunning: false });
    t.is(found?.untilMs !== undefined, isKept);
    t.deepEqual(others, []);
    t.deepEqual(await linesOf(from, id), ['first', 'second']);
  };
  await check(logs, false);
  await keep(id);
  await check(logs, true);
  // An interrupted removal is repeated.
  await remove(id);
  await check(logs, true);
  await check(boot().logs, true);
});

test('nothing is kept of an empty log, or of a container that is not a task', async (t) => {
  const { logs, create, remove } = start(t);
  await remove(create({ log: '' }));
  await remove(create({}));
  await remove(create({ log: 'x' }, { labels: {} }));
  await remove(create({ log: 'x' }, { standalone: partialFake({}) }));
  t.deepEqual(await logs.list(), []);
});

test('the store deletes logs beyond its inode limit, and shortens a very large log', async (t) => {
  const { directory, logs, create, remove } = start(t, { sizeBytes: 100_000, inodes: 7 });
  await remove(create({ log: 'oldest' }));
  const newer = await remove(create({ log: 'newer' }));
  const large = await remove(create({ 'log.2': 'x'.repeat(60_000), 'log.1': 'b', log: 'c' }));
  t.deepEqual(await idsOf(logs), [newer, large]);
  t.deepEqual(readdirSync(directory).sort(), [newer, large].sort());
  t.deepEqual(await linesOf(logs, large), ['b', 'c']);
});

test('expired logs and damaged directories are deleted when the daemon starts', async (t) => {
  const { directory, boot, create, remove } = start(t);
  const id = await remove(create({ log: 'x' }));
  const damaged = await remove(create({ log: 'x' }));
  writeFileSync(join(directory, damaged, 'task.json'), '{"containerId"');
  mkdirSync(join(directory, 'half-deleted'));
  const runAt = async (nowMs: number) => {
    const stop = new AbortController();
    const running = boot(nowMs).kept.run(stop.signal);
    stop.abort();
    await running;
    return readdirSync(directory);
  };
  t.deepEqual(await runAt(Date.now() + RETENTION_MS - 3_600_000), [id]);
  t.deepEqual(await runAt(Date.now() + RETENTION_MS + 3_600_000), []);
});

test('free() deletes no more logs than necessary, and clear() deletes all', async (t) => {
  const { directory, kept, logs, create, remove } = start(t);
  await remove(create({ log: 'older' }));
  const newer = await remove(create({ log: 'newer' }));
  await kept.free(() => readdirSync(directory).length - 1);
  t.deepEqual(await idsOf(logs), [newer]);
  await kept.clear();
  t.deepEqual(await idsOf(logs), []);
  t.deepEqual(await linesOf(logs, newer), []);
  t.false(existsSync(directory));
  const next = await remove(create({ log: 'in the next cluster' }));
  t.deepEqual(await idsOf(logs), [next]);
});

test('a store that cannot be written does not fail the removal', async (t) => {
  const { directory, logs, create, remove } = start(t);
  writeFileSync(directory, '');
  await t.notThrowsAsync(remove(create({ log: 'x' })));
  t.deepEqual(await logs.list(), []);
});
