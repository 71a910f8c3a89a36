import test from 'ava';
import { layoutOf } from '../../../../../agent/network/proxy/haproxy/layout.ts';
import { QueueLoop, TICK_MS } from '../../../../../agent/network/proxy/haproxy/queue-loop.ts';
import { NO_LIMIT } from '../../../../../agent/network/proxy/haproxy/queue-rules.ts';
import { type Change, Tables } from '../../../../../agent/network/proxy/haproxy/tables.ts';
import type { QueuePolicy, QueueReading } from '../../../../../agent/network/proxy/queue/types.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

const layout = layoutOf({ directory: '/config', socketDirectory: '/sockets' });
const POLICY: QueuePolicy = {
  limits: new Map([['s1', 2]]),
  firstLimit: 4,
  isNewestFirst: false,
  rejectedShare: 0,
  isSaturated: false,
};
const IDLE = { queued: 0, active: 0, limit: NO_LIMIT, begun: 0, status: 'no check' };

/** Implements the commands of the loop for the backend b0. */
class FakeWorker {
  readonly backend = { ...IDLE };
  readonly servers = new Map([['s1', { ...IDLE }]]);
  events = '';
  held = '';
  policy: string | undefined;
  error: Error | undefined;
  reads = 0;
  /** The commands that change the worker. */
  readonly writes: string[] = [];

  readonly run = async (commands: readonly string[]) => {
    if (this.error !== undefined) throw this.error;
    return commands.map((command) => this.#answer(command));
  };

  #answer(command: string): string {
    if (command.startsWith('show stat')) {
      this.reads += 1;
      return [...this.servers, ['BACKEND', this.backend] as const]
        .map(
          ([name, row]) =>
            `b0,${name},${row.queued},,${row.active},,${row.limit},${row.begun}${','.repeat(10)}${row.status}`,
        )
        .join('\n');
    }
    if (command === 'show table held') return this.held;
    if (command.startsWith('show map')) return this.policy ? `0x1 b0 ${this.policy}` : '';
    if (command === 'take queue b0') {
      const { events } = this;
      this.events = '';
      return events;
    }
    this.writes.push(command.replace(` ${layout.policies}`, ''));
    const [, kind, , key = '', value] = command.split(' ');
    if (kind === 'map') this.policy = value;
    if (kind === 'maxconn')
      Object.assign(this.servers.get(key.slice(3)) ?? {}, { limit: Number(value) });
    return '';
  }
}

async function loopOf() {
  const clock = new ManualClock();
  const worker = new FakeWorker();
  const rule = {
    policy: undefined as QueuePolicy | undefined,
    readings: [] as QueueReading[],
    watched: [] as string[],
    fixedLimits: [] as (number | undefined)[],
  };
  const warnings: string[] = [];
  const nodes = { asked: [] as string[], backlog: 0, reports: new Map<string, number>() };
  const loop = new QueueLoop(
    {
      layout,
      backlogs: {
        ask(tasks) {
          nodes.asked.push(...tasks.map(({ taskId }) => taskId));
          for (const { taskId } of tasks)
            if (nodes.backlog) nodes.reports.set(taskId, nodes.backlog);
        },
        take() {
          const { reports } = nodes;
          nodes.reports = new Map();
          return reports;
        },
        close: () => undefined,
      },
      createQueue(fixedLimit) {
        rule.fixedLimits.push(fixedLimit);
        return {
          watched: rule.watched,
          update(reading) {
            rule.readings.push(reading);
            return rule.policy;
          },
        };
      },
      onWaiting: () => undefined,
      clock,
      log: { ...silentLog, warn: (message) => warnings.push(message) },
    },
    {
      run: worker.run,
      inTurn: (work) => work(),
      isReady: () => true,
      taskOf: (_, server) => ({ taskId: `task of ${server}`, address: '10.0.0.1', port: 80 }),
    },
  );
  const tables = new Tables();
  const change = (table: Change['table'], key: string, to: string | undefined) => {
    const entry = { table, key, from: tables.of(table).get(key), to };
    tables.record(entry);
    return loop.prepare(tables, [entry]);
  };
  await change('queues', 'b0', `${NO_LIMIT}`);
  await clock.advance(60_000);
  /** Reports traffic, and runs the first tick. */
  const start = () => {
    loop.notice(['b0']);
    return clock.advance(1);
  };
  return {
    clock,
    worker,
    rule,
    nodes,
    loop,
    tables,
    warnings,
    change,
    start,
    tick: () => clock.advance(TICK_MS),
  };
}

test('a queue is read only while it has traffic, and its rule learns the length of the idle time', async (t) => {
  const { clock, worker, rule, loop, start } = await loopOf();
  loop.notice(['b1']);
  await clock.advance(1_000);
  t.is(worker.reads, 1);
  rule.policy = POLICY;
  worker.backend.begun = 3;
  await start();
  t.like(rule.readings, [{ elapsedMs: 61_000, arrived: 3 }]);
  await clock.advance(60_000);
  t.is(rule.readings.length, 1 + 15_000 / TICK_MS);
  t.deepEqual([worker.policy, worker.servers.get('s1')?.limit], [undefined, NO_LIMIT]);
  await start();
  t.like(rule.readings.at(-1), { elapsedMs: 45_001, arrived: 0 });
  t.deepEqual(rule.fixedLimits, [undefined]);
});

test('a reading has the enabled tasks, their measurements and all waiting requests', async (t) => {
  const { worker, rule, start } = await loopOf();
  worker.backend.queued = 5;
  worker.servers.set('s1', { ...IDLE, queued: 2, active: 3, begun: 9 });
  worker.servers.set('gone', { ...IDLE, status: 'MAINT' });
  worker.events = '2 left\n3 slow s1\n1 abandoned s1\n5 slow gone';
  await start();
  t.like(rule.readings, [{ waiting: 7, left: 2 }]);
  t.deepEqual(
    rule.readings[0]?.tasks,
    new Map([
      [
        's1',
        {
          active: 3,
          sent: 9,
          responses: 0,
          slow: 3,
          abandoned: 1,
          backlog: 0,
        },
      ],
    ]),
  );
});

test('only the watched tasks are asked for their backlog, and a report counts for one reading', async (t) => {
  const { worker, rule, nodes, start, tick } = await loopOf();
  const backlogs = () => [...(rule.readings.at(-1)?.tasks.values() ?? [])].map((it) => it.backlog);
  worker.servers.set('s2', { ...IDLE });
  nodes.backlog = 7;
  await start();
  rule.watched.push('s2');
  await tick();
  t.deepEqual([nodes.asked, backlogs()], [[], [0, 0]]);
  await tick();
  t.deepEqual([nodes.asked, backlogs()], [['task of s2'], [0, 7]]);
  nodes.backlog = 0;
  await tick();
  t.deepEqual(backlogs(), [0, 0]);
});

test('only differences are written, including those that the worker has caused', async (t) => {
  const { clock, worker, rule, start, tick } = await loopOf();
  const written = () => worker.writes.splice(0);
  await start();
  t.deepEqual(written(), []);
  rule.policy = POLICY;
  const all = ['renew policies', 'add map b0 1000|', 'set maxconn server b0/s1 2'];
  await tick();
  t.deepEqual(written(), all);
  await tick();
  t.deepEqual(written(), ['renew policies']);

  worker.policy = undefined;
  worker.servers.set('s1', { ...IDLE, active: 2 });
  await tick();
  t.deepEqual(written(), all);

  // The periods of the order are counted from the last reading without waiting requests.
  const sinceMs = clock.now() - 1;
  worker.backend.queued = 1;
  rule.policy = {
    ...POLICY,
    limits: new Map([['s1', 0]]),
    isNewestFirst: true,
    rejectedShare: 0.25,
  };
  await tick();
  t.deepEqual(written(), [
    'renew policies',
    `set map b0 750|${sinceMs}`,
    'set maxconn server b0/s1 1',
  ]);

  // A request waits although the task is free.
  worker.servers.set('s1', { ...IDLE, limit: 1 });
  await tick();
  t.deepEqual(written(), ['renew policies', 'set maxconn server b0/s1 1']);

  rule.policy = undefined;
  await tick();
  t.deepEqual(written(), [`set maxconn server b0/s1 ${NO_LIMIT}`, 'del map b0']);
});

test('the first task gets a limit even if no tick has seen the held requests', async (t) => {
  const { worker, rule, loop, tables, change, tick } = await loopOf();
  worker.servers.clear();
  rule.policy = POLICY;
  await change('servers', 'b0/s2', 'target');
  t.is(loop.limitOf(tables, 'b0/s2'), NO_LIMIT);
  t.is(loop.limitOf(tables, 'b1/s2'), undefined);

  worker.held = '0x1: key=b0 use=6 exp=60000 gpc0=0 conn_cnt=6 conn_cur=6';
  await change('servers', 'b0/s3', 'target');
  t.like(rule.readings, [{ arrived: 6, waiting: 6 }]);
  t.is(loop.limitOf(tables, 'b0/s3'), 4);

  worker.held = worker.held.replace('gpc0=0', 'gpc0=6');
  worker.servers.set('s3', { ...IDLE, limit: 4, active: 4, begun: 4 });
  Object.assign(worker.backend, { queued: 2, begun: 6 });
  await tick();
  t.like(rule.readings.at(-1), { arrived: 0, waiting: 2 });
});

test('a window is saturated if most of its ticks were, and lasts until the end of the policy is reported', async (t) => {
  const { rule, loop, start, tick } = await loopOf();
  const windowOf = async (...ticks: (boolean | undefined)[]) => {
    for (const isSaturated of ticks) {
      rule.policy = isSaturated === undefined ? undefined : { ...POLICY, isSaturated };
      await tick();
    }
    return loop.takeWindows().get('b0')?.isSaturated;
  };
  await start();
  t.is(await windowOf(undefined), undefined);
  t.is(await windowOf(true, true, false), true);
  t.is(await windowOf(true, false), false);
  t.is(await windowOf(undefined), false);
  t.is(await windowOf(undefined), undefined);
});

test('another route or limit gets a new rule, and a removed queue leaves no limit', async (t) => {
  const { worker, rule, change, start } = await loopOf();
  rule.policy = POLICY;
  await start();
  await change('owners', 'b0', 'other/default');
  t.is(worker.policy, undefined);
  await change('queues', 'b0', '3');
  t.deepEqual([rule.fixedLimits, worker.servers.get('s1')?.limit], [[undefined, undefined, 3], 3]);
  await change('queues', 'b0', undefined);
  t.is(worker.servers.get('s1')?.limit, NO_LIMIT);
});

test('a failure that returns after a success is logged again', async (t) => {
  const { worker, warnings, start, tick } = await loopOf();
  await start();
  for (const error of [new Error('no connection'), undefined, new Error('no connection')]) {
    worker.error = error;
    await tick();
    await tick();
  }
  t.is(warnings.length, 2);
});

test('the ticks continue after failures, which are logged once, and end with close()', async (t) => {
  const { clock, worker, rule, loop, warnings, start } = await loopOf();
  worker.error = new Error('no connection');
  await start();
  await clock.advance(1_000);
  worker.error = undefined;
  await clock.advance(TICK_MS);
  t.deepEqual([warnings.length, rule.readings.length], [1, 1]);
  loop.close();
  await clock.advance(1_000);
  t.is(rule.readings.length, 1);
});
