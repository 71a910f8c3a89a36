import test from 'ava';
import { RequestQueue } from '../../../../../agent/network/proxy/queue/request-queue.ts';
import type { QueueReading, TaskReading } from '../../../../../agent/network/proxy/queue/types.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const times = (count: number, ms: number) => Array<number>(count).fill(ms);

function reading(task: Partial<TaskReading> | undefined, fields: Partial<QueueReading> = {}) {
  const { latenciesMs = [], sent = latenciesMs.length } = task ?? {};
  const whole = {
    active: 0,
    sent,
    responses: latenciesMs.length,
    latenciesMs,
    filesMs: [],
    abandonedMs: [],
  };
  const tasks = new Map(task === undefined ? [] : [['a', { ...whole, ...task }]]);
  const lengths = { elapsedMs: 250, timeoutMs: 60_000 };
  return { ...lengths, arrived: sent, waiting: 0, left: 0, weight: 1, tasks, ...fields };
}

/** Returns a queue that has seen eight pages of 100 ms per second for a minute. */
function calmQueue(streams = 0): RequestQueue {
  const queue = new RequestQueue();
  for (let tick = 0; tick < 240; tick++) {
    const policy = queue.update(reading({ active: streams, latenciesMs: times(2, 100) }));
    if (policy !== undefined) throw new Error('a normal load has a limit');
  }
  return queue;
}

/** Sends ten times the load to a task that cannot keep up, and returns the first policy. */
function overload(queue: RequestQueue, streams = 0) {
  for (let tick = 1; tick <= 4; tick++) {
    const task = { active: streams + 18 * tick, sent: 20, latenciesMs: times(2, 200 * tick) };
    const policy = queue.update(reading(task));
    if (policy !== undefined) return { policy, active: task.active };
  }
  throw new Error('the overload has no limit after a second');
}

test('a surge that piles up gets a limit near the requests in progress, oldest first', (t) => {
  const { policy, active } = overload(calmQueue());
  t.like(policy, { isNewestFirst: false, rejectedShare: 0, firstLimit: 2 });
  t.true(Math.abs((policy.limits.get('a') ?? 0) - active) <= 3);
});

test('a latency that creeps up gets a limit at a third of the timeout, and not before 20 s', (t) => {
  const limitedAtS = (timeoutMs: number) => {
    const queue = calmQueue();
    for (let latencyMs = 100; latencyMs < 120_000; latencyMs += 50) {
      const task = { active: Math.ceil((8 * latencyMs) / 1000), latenciesMs: times(2, latencyMs) };
      if (queue.update(reading(task, { timeoutMs }))) return Math.floor(latencyMs / 1000);
    }
    return undefined;
  };
  t.deepEqual([10_000, 60_000, 180_000, 600_000].map(limitedAtS), [20, 20, 60, undefined]);
});

test('a small backlog of slow pages gets the limit of a new task', (t) => {
  const queue = new RequestQueue();
  for (let tick = 0; tick < 240; tick++)
    queue.update(reading({ latenciesMs: times(Number(tick % 20 === 0), 500) }));
  const limits = Array.from({ length: 10 }, (_, tick) => {
    const latenciesMs = tick === 4 ? [1000] : [];
    const active = tick + 1 - Number(tick >= 4);
    return queue.update(reading({ active, sent: 1, latenciesMs }))?.limits.get('a');
  });
  const first = limits.findIndex((limit) => limit !== undefined);
  t.true(first >= 5 && (limits[first] ?? 0) <= 4, `${limits}`);
});

test('a surge that the task keeps up with gets no limit', (t) => {
  const queue = calmQueue();
  for (let tick = 0; tick < 40; tick++)
    t.is(queue.update(reading({ active: 8, latenciesMs: times(20, 100) })), undefined);
});

test('open streams keep their slots when abandoned requests lower the limit to its minimum', (t) => {
  const queue = calmQueue(100);
  const { active } = overload(queue, 100);
  const left = { active: 100, sent: 0, abandonedMs: times(active - 100, 500) };
  queue.update(reading(left, { arrived: 20, waiting: 50 }));
  const limits = Array.from({ length: 60 }, () =>
    queue.update(reading({ active: 100 }, { arrived: 20, waiting: 50 }))?.limits.get('a'),
  );
  t.true([101, 102].includes(limits.at(-1) ?? 0), `${limits}`);
});

test('once visitors leave, the newest go first and most arrivals are rejected, until the queue has ended', (t) => {
  const queue = calmQueue();
  overload(queue);
  const busy = { active: 5, latenciesMs: times(2, 500) };
  let policy = queue.update(reading(busy, { arrived: 100, waiting: 200 }));
  t.like(policy, { isNewestFirst: false, rejectedShare: 0 });
  policy = queue.update(reading(busy, { arrived: 100, waiting: 200, left: 98 }));
  t.true(policy?.isNewestFirst && policy.rejectedShare > 0.5);
  t.like(queue.update(reading({ latenciesMs: times(2, 100) })), { rejectedShare: 0 });
  for (let tick = 0; tick < 20; tick++) policy = queue.update(reading({ latenciesMs: [100] }));
  t.is(policy, undefined);
});

test('new requests are admitted while old ones expire, so that those do not flood the task', (t) => {
  const queue = calmQueue();
  const { active } = overload(queue);
  const fields = { arrived: 20, waiting: 400 };
  queue.update(reading({ active: 3, sent: 3, abandonedMs: times(active, 2000) }, fields));
  const expired = { active: 5, sent: 20, abandonedMs: times(18, 600) };
  t.like(queue.update(reading(expired, fields)), { isNewestFirst: true });
  t.true((queue.update(reading(expired, fields))?.rejectedShare ?? 1) < 0.5);
});

test('requests that have spent their patience in the queue lower the limit, also after a quick page', (t) => {
  const queue = calmQueue();
  const { active } = overload(queue);
  const fields = { arrived: 20, waiting: 400 };
  const limitAfter = (task: Partial<TaskReading>) =>
    queue.update(reading(task, fields))?.limits.get('a') ?? 0;
  limitAfter({ active: 5, sent: 0, latenciesMs: times(active - 5, 450) });
  const before = limitAfter({ active: 5, latenciesMs: times(2, 300) });
  t.true(limitAfter({ active: 5, sent: 7, abandonedMs: times(7, 600) }) < before);
});

test('a service without a task has a limit for its first one, and rejects nobody', (t) => {
  const policy = new RequestQueue().update(
    reading(undefined, { arrived: 9, waiting: 99, left: 9 }),
  );
  t.like(policy, { firstLimit: 2, rejectedShare: 0, isSaturated: false });
});

test('a fixed limit applies at any load', (t) => {
  const policy = new RequestQueue(7).update(reading({ latenciesMs: [100] }));
  t.like(policy, { limits: new Map([['a', 7]]), firstLimit: 7, isNewestFirst: false });
});

test('any sequence of readings gives whole limits of at least 1, and a valid share', (t) => {
  const random = new SeededRandom(1);
  const upTo = (max: number) => (random.next() < 0.3 ? 0 : Math.floor(max ** random.next()));
  const list = () => Array.from({ length: upTo(20) }, () => upTo(60_000));
  let limited = 0;
  for (let round = 0; round < 50; round++) {
    const queue = new RequestQueue();
    for (let tick = 0; tick < 100; tick++) {
      const counts = { active: upTo(500), sent: upTo(500), responses: upTo(50) };
      const task =
        tick % 17 === 0
          ? undefined
          : { ...counts, latenciesMs: list(), filesMs: list(), abandonedMs: list() };
      const fields = {
        arrived: upTo(900),
        waiting: upTo(900),
        left: upTo(90),
        weight: 1 + upTo(9),
      };
      const policy = queue.update(reading(task, { ...fields, elapsedMs: upTo(100_000) }));
      if (policy === undefined) continue;
      limited += 1;
      const { limits, firstLimit, rejectedShare } = policy;
      const areWhole = [firstLimit, ...limits.values()].every((n) => Number.isInteger(n) && n >= 1);
      if (!areWhole || !(rejectedShare >= 0 && rejectedShare <= 1))
        t.fail(
          `round ${round}, tick ${tick}: ${[...limits.values()]} ${firstLimit} ${rejectedShare}`,
        );
    }
  }
  t.true(limited > 1000);
});
