import test from 'ava';
import { RequestQueue } from '../../../../../agent/network/proxy/queue/request-queue.ts';
import type { QueueReading, TaskReading } from '../../../../../agent/network/proxy/queue/types.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const IDLE = { active: 0, sent: 0, responses: 0, slow: 0, abandoned: 0, backlog: 0 };

function reading(tasks: Record<string, Partial<TaskReading>>, fields: Partial<QueueReading> = {}) {
  const whole = new Map(Object.entries(tasks).map(([name, task]) => [name, { ...IDLE, ...task }]));
  return { elapsedMs: 250, arrived: 0, waiting: 0, left: 0, tasks: whole, ...fields };
}

/** Returns a queue whose task has 120 requests, of which 20 are unread. */
function limitedQueue() {
  const queue = new RequestQueue();
  const limit = queue.update(reading({ a: { active: 120, backlog: 20 } }))?.limits.get('a') ?? 0;
  return { queue, limit };
}

test('without a backlog, neither slow nor abandoned requests cause a limit', (t) => {
  const queue = new RequestQueue();
  for (let tick = 1; tick < 200; tick++) {
    const task = { active: 50 * tick, sent: 100, slow: 10, abandoned: 40 };
    t.is(queue.update(reading({ a: task }, { arrived: 100 })), undefined);
  }
});

test('a limit needs a backlog of seven, and applies only to the task that has it', (t) => {
  const queue = new RequestQueue();
  t.is(queue.update(reading({ a: { active: 7, backlog: 6 }, b: { active: 90 } })), undefined);
  const policy = queue.update(reading({ a: { active: 8, backlog: 7 }, b: { active: 90 } }));
  t.deepEqual(Object.fromEntries(policy?.limits ?? []), { a: 5, b: Infinity });
});

test('a limit removes half of the excess, and leaves the slots of long polls', (t) => {
  t.is(limitedQueue().limit, 111);
});

test('a quick task keeps 0.4 s of work as its backlog', (t) => {
  const queue = new RequestQueue();
  const task = { active: 50, sent: 25, responses: 25, slow: 25 };
  for (let tick = 0; tick < 40; tick++) queue.update(reading({ a: task }));
  t.is(queue.update(reading({ a: { ...task, backlog: 40 } })), undefined);
  t.not(queue.update(reading({ a: { ...task, backlog: 50 } })), undefined);
});

test('when the reports stop, the limit grows in doubling steps, and ends after two seconds', (t) => {
  const { queue, limit } = limitedQueue();
  const added = Array.from({ length: 8 }, () => {
    const policy = queue.update(reading({ a: { active: limit } }, { waiting: 500 }));
    return policy && (policy.limits.get('a') ?? 0) - limit;
  });
  t.deepEqual(added, [1, 3, 7, 15, 31, 63, 127, undefined]);
});

test('a short backlog keeps the limit while requests wait, and shows the capacity', (t) => {
  const { queue, limit } = limitedQueue();
  const task = { active: limit, sent: 2, responses: 2, backlog: 2 };
  const after = (ticks: number, waiting: number) =>
    Array.from({ length: ticks }, () => queue.update(reading({ a: task }, { waiting }))).at(-1);
  t.like(after(40, 9), { limits: new Map([['a', limit]]), isSaturated: true, rejectedShare: 0 });
  t.like(after(7, 0), { isSaturated: false });
  t.is(after(1, 0), undefined);
});

test('once visitors leave, the newest go first and the surplus is rejected, until the limit ends', (t) => {
  const { queue, limit } = limitedQueue();
  const task = { active: limit, sent: 2, responses: 2, backlog: 2 };
  const update = (fields: Partial<QueueReading>) => queue.update(reading({ a: task }, fields));
  t.like(update({ arrived: 20, waiting: 50 }), { isNewestFirst: false, rejectedShare: 0 });
  const policy = update({ arrived: 20, waiting: 50, left: 10 });
  t.true(policy?.isNewestFirst);
  t.true((policy?.rejectedShare ?? 0) > 0.7);
  t.like(update({ arrived: 2 }), { isNewestFirst: true, rejectedShare: 0 });
  for (let tick = 0; tick < 8; tick++) update({});
  t.like(queue.update(reading({ a: { active: 30, backlog: 20 } })), { isNewestFirst: false });
});

test('the first task takes the held requests in steps, and nobody is rejected meanwhile', (t) => {
  const queue = new RequestQueue();
  const held = { arrived: 50, waiting: 200, left: 50 };
  t.like(queue.update(reading({}, held)), { firstLimit: 2, rejectedShare: 0 });
  const policy = queue.update(reading({ a: { active: 2, sent: 2 } }, held));
  t.like(policy, { limits: new Map([['a', 3]]), isSaturated: false, rejectedShare: 0 });
});

test('only a task with a slow request or a limit is watched', (t) => {
  const queue = new RequestQueue();
  const quick = { active: 9, sent: 200, responses: 200 };
  queue.update(reading({ quick, slow: { ...quick, slow: 1 }, stuck: { active: 1 } }));
  t.deepEqual(queue.watched, ['slow', 'stuck']);
  for (let tick = 0; tick < 8; tick++) queue.update(reading({ quick, slow: quick }));
  t.deepEqual(queue.watched, []);
});

test('a fixed limit applies at any load, and needs no reports', (t) => {
  const queue = new RequestQueue(3);
  t.like(queue.update(reading({ a: { active: 3 } })), {
    limits: new Map([['a', 3]]),
    firstLimit: 3,
  });
  t.deepEqual(queue.watched, []);
});

test('any sequence of readings gives whole limits of at least 1, and a valid share', (t) => {
  const random = new SeededRandom(1);
  const upTo = (max: number) => (random.next() < 0.3 ? 0 : Math.floor(max ** random.next()));
  let limited = 0;
  for (let round = 0; round < 50; round++) {
    const queue = new RequestQueue();
    for (let tick = 0; tick < 100; tick++) {
      const a = Object.fromEntries(Object.keys(IDLE).map((key) => [key, upTo(500)]));
      const counts = { arrived: upTo(900), waiting: upTo(900), left: upTo(90) };
      const fields = { ...counts, elapsedMs: 1 + upTo(100_000) };
      const policy = queue.update(reading(tick % 17 === 0 ? {} : { a }, fields));
      if (policy === undefined) continue;
      limited += 1;
      const { limits, firstLimit, rejectedShare } = policy;
      const areWhole = [firstLimit, ...limits.values()].every((n) => Math.floor(n) === n && n >= 1);
      if (!areWhole || !(rejectedShare >= 0 && rejectedShare <= 1))
        t.fail(`round ${round}, tick ${tick}: ${[...limits.values()]} ${rejectedShare}`);
    }
  }
  t.true(limited > 1000);
});
