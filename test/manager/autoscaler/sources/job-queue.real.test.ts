// Counts jobs in Debian's redis-server, with keys as the libraries write them. job-libraries.real.test.ts runs the libraries.

import test from 'ava';
import { MAX_FETCHED_JOBS } from '../../../../manager/autoscaler/sources/job-pages.ts';
import { WAKE_AHEAD_MS } from '../../../../manager/autoscaler/sources/job-queue.ts';
import { REACHED_FOR_MS } from '../../../../manager/autoscaler/sources/queue-limits.ts';
import { broker } from './support/job-queues.ts';
import { soon } from './support/servers.ts';

const nowMs = Date.UTC(2026, 10, 21, 14);
const SOON_MS = nowMs + WAKE_AHEAD_MS / 2;
const TOMORROW_MS = nowMs + 86_400_000;

test('BullMQ: waiting, prioritized, due and running jobs count, and a pause leaves only the running ones', async (t) => {
  const { client, jobs } = await broker(t, 'bullmq');
  const count = (queues = 'mail', prefix = '') => jobs(queues, { nowMs, prefix });
  await client.zadd('bull:mail:delayed', TOMORROW_MS * 4096, 'a');
  t.is(await count(), 0);
  await client.zadd('bull:mail:delayed', SOON_MS * 4096, 'b', SOON_MS * 4096 + 1, 'c');
  t.is(await count(), 1, 'jobs that are due soon wake one worker');
  await client.zadd('bull:mail:delayed', (nowMs - 1) * 4096 + 4095, 'd');
  await client.zadd('bull:mail:prioritized', 5 * 2 ** 32, 'e');
  await client.lpush('bull:mail:wait', 'f', 'g');
  await client.lpush('bull:mail:active', 'h');
  await client.lpush('bull:other:wait', 'i');
  await client.lpush('{shop}:mail:wait', 'j', 'k');
  t.deepEqual([await count(), await count('mail,other'), await count('mail', '{shop}')], [5, 6, 2]);
  await client.hset('bull:mail:meta', 'paused', 1);
  t.is(await count('mail,other'), 2);
});

const message = (dueMs?: number) => ({
  headers: { eta: dueMs ? new Date(dueMs).toISOString().replace('Z', '123+00:00') : null },
});

test('Celery: all priorities and the unacknowledged jobs of the queue count, unless they are due later', async (t) => {
  const { client, jobs } = await broker(t, 'celery');
  const count = () => jobs('celery', { nowMs });
  const push = (key: string, dueMs?: number) => client.lpush(key, JSON.stringify(message(dueMs)));
  const hold = (tag: string, queue: string, dueMs?: number) =>
    client.hset('unacked', tag, JSON.stringify([message(dueMs), '', queue]));
  await Promise.all([push('celery', TOMORROW_MS), hold('a', 'celery', TOMORROW_MS)]);
  await hold('b', 'other');
  t.is(await count(), 0);
  await Promise.all([push('celery', SOON_MS), hold('c', 'celery', SOON_MS)]);
  t.is(await count(), 1);
  await Promise.all([push('celery'), push('celery\x06\x163'), push('celery:5', nowMs - 1)]);
  await hold('d', 'celery');
  await client.lpush('celery', 'not JSON');
  t.is(await count(), 5);
});

test('Celery: long lists and hashes are estimated, and jobs that were not fetched keep one worker', async (t) => {
  const { client, jobs } = await broker(t, 'celery');
  const fill = (key: string, length: number, dueMs?: number) =>
    client.lpush(key, ...Array.from({ length }, () => JSON.stringify(message(dueMs))));
  await fill('later', MAX_FETCHED_JOBS, TOMORROW_MS);
  t.is(await jobs('later', { nowMs }), 0);
  await fill('later', 1, TOMORROW_MS);
  t.is(await jobs('later', { nowMs }), 1);
  await fill('now', 3 * MAX_FETCHED_JOBS);
  t.is(await jobs('now', { nowMs }), 3 * MAX_FETCHED_JOBS);
  const held = JSON.stringify([message(), '', 'held']);
  await client.hset('unacked', ...Array.from({ length: 700 }, (_, tag) => [tag, held]).flat());
  t.is(await jobs('held', { nowMs }), 700);
});

test('Sidekiq: the shared sets and the processes count only for the named queues', async (t) => {
  const { client, jobs } = await broker(t, 'sidekiq');
  const count = () => jobs('default', { nowMs });
  const plan = (set: string, queue: string, dueMs: number) =>
    client.zadd(set, dueMs / 1000, JSON.stringify({ queue, dueMs }));
  await Promise.all([plan('schedule', 'default', TOMORROW_MS), plan('retry', 'other', nowMs - 1)]);
  t.is(await count(), 0);
  await plan('retry', 'default', SOON_MS);
  t.is(await count(), 1);
  await Promise.all([plan('schedule', 'default', nowMs - 1), plan('retry', 'default', nowMs - 1)]);
  await client.lpush('queue:default', '{}');
  await client.sadd('processes', 'new:1', 'old:1', 'dead:1');
  await client.hset('new:1:work', { a: '{"queue":"default"}', b: '{"queue":"other"}' });
  await client.hset('old:1:workers', { a: '{"queue":"default"}' });
  t.is(await count(), 5);
  await client.sadd('paused', 'default');
  t.is(await count(), 2, 'a pause leaves only the running jobs');
  await client.lpush('shop:queue:default', '{}');
  t.is(await jobs('default', { prefix: 'shop' }), 1);
  await client.set('queue:wrong', 'text');
  await t.throwsAsync(jobs('wrong'), { message: /WRONGTYPE/ });
});

test('only Celery workers that wait in Redis can be free', async (t) => {
  const { client, measure } = await broker(t, 'celery');
  const free = async () => (await measure('mail')).maxFreeWorkers;
  await client.hset('unacked', 'tag', JSON.stringify([{ headers: {} }, '', 'mail']));
  t.is(await free(), 0);
  const worker = client.duplicate();
  t.teardown(() => worker.disconnect());
  worker.brpop('other', 0).catch(() => undefined);
  await soon(async () => (await free()) === 1);
  await client.lpush('mail', JSON.stringify({ headers: {} }));
  t.is(await free(), 0);
});

test('Celery: a few running jobs among thousands of delayed ones are counted exactly', async (t) => {
  const { client, follow } = await broker(t, 'celery');
  const entries = (name: string, length: number, dueMs?: number) =>
    Array.from({ length }, (_, n) => [name + n, JSON.stringify([message(dueMs), '', 'mail'])]);
  const delayed = entries('later', 5 * MAX_FETCHED_JOBS, TOMORROW_MS);
  await client.hset('unacked', Object.fromEntries([...delayed, ...entries('now', 7)]));
  const read = follow('mail', { nowMs });
  for (let reading = 0; reading < 6; reading++) await read();
  for (let reading = 0; reading < 6; reading++) t.is((await read()).value, 7);
  await client.hdel('unacked', 'now0', 'now1');
  t.is((await read()).value, 5);
});

for (const separator of ['\x06\x16', ':']) {
  test(`Celery: bindings with the separator ${JSON.stringify(separator)} assign a job to its queues`, async (t) => {
    const { client, jobs } = await broker(t, 'celery');
    const bind = (exchange: string, ...parts: string[]) =>
      client.sadd(`app_kombu.binding.${exchange}`, parts.join(separator));
    await bind('direct', 'urgent', '', 'a');
    await bind('direct', 'a', '', 'b');
    await bind('topic', 'video.#', 'pattern', 'a');
    await bind('topic', '*.hd.*', 'pattern', 'b');
    await bind('fanout', 'x', '', 'a');
    await bind('fanout', 'y', '', 'b');
    await bind('c', '', '', 'bcast.1f3a');
    for (const [exchange, routingKey, queues] of [
      ['', 'a', 'a'],
      ['direct', 'urgent', 'a'],
      ['direct', 'a', 'b'],
      ['topic', 'video.encode.now', 'a'],
      ['topic', 'video.hd.now', 'ab'],
      ['topic', 'audio.hd.now', 'b'],
      ['topic', 'videos.hd', ''],
      ['fanout', 'any', 'ab'],
      ['c', 'celery', 'c'],
      ['unbound', 'b', 'b'],
    ]) {
      await client.hset('appunacked', 'tag', JSON.stringify([message(), exchange, routingKey]));
      let counted = '';
      for (const queue of 'abc') if (await jobs(queue, { prefix: 'app' })) counted += queue;
      t.is(counted, queues ?? '', `${exchange} ${routingKey}`);
    }
  });
}

test('Celery: a queue is absent only after the whole database has been scanned', async (t) => {
  const { client, follow } = await broker(t, 'celery');
  await client.mset(Object.fromEntries(Array.from({ length: 5_000 }, (_, n) => [`result${n}`, 1])));
  await client.sadd('[a]_kombu.binding.work', 'video.#\x06\x16pattern\x06\x16video');
  const read = follow('video,vidoe', { prefix: '[a]' });
  t.is((await read()).absent, undefined);
  for (let reading = 0; reading < 8; reading++) await read();
  t.deepEqual((await read()).absent, ['queue vidoe']);
});

test('BullMQ: the global concurrency limits the count once it is reached', async (t) => {
  const { client, follow } = await broker(t, 'bullmq');
  await client.hset('bull:mail:meta', 'concurrency', 2);
  await client.lpush('bull:mail:wait', ...'abcdefgh');
  await client.lpush('bull:other:wait', ...'abc');
  const read = follow('mail,other');
  t.like(await read(), { value: 11, uncertain: { jobs: 6 }, held: undefined });
  await client.lpush('bull:mail:active', 'i', 'j');
  t.like(await read(), { value: 5, uncertain: undefined, held: 8 });
  await client.del('bull:mail:active');
  t.is((await read(REACHED_FOR_MS - 1)).value, 5);
  t.is((await read(REACHED_FOR_MS)).value, 11);
});

test('BullMQ: a rate limit counts as reached if a free worker gets no job, until a further job starts', async (t) => {
  const { client, follow } = await broker(t, 'bullmq');
  const emit = (id: string, event: string) => client.xadd('bull:mail:events', id, 'event', event);
  await client.lpush('bull:mail:wait', ...'abcdefgh');
  await client.lpush('bull:mail:active', 'i', 'j');
  await client.set('bull:mail:limiter', 5);
  await emit('1000-0', 'completed');
  await emit('1000-1', 'active');
  const read = follow('mail');
  const open = { value: 10, uncertain: { jobs: 8, running: 2 } };
  t.like(await read(), open, 'the worker has got its next job');
  await emit('2000-0', 'completed');
  t.like(await read(), { value: 3, held: 7 });
  t.like(await read(2 * REACHED_FOR_MS), { value: 3 }, 'no job has started since then');
  await client.incr('bull:mail:limiter');
  await emit('3000-0', 'active');
  t.like(await read(2 * REACHED_FOR_MS), open, 'the first worker had only been stopping');
  await client.hset('bull:mail:meta', 'max', 6);
  t.like(await read(2 * REACHED_FOR_MS), { value: 3 }, 'the global limit is known');
});

test('a user with only the commands for counting gets the count, and no queue is reported as absent', async (t) => {
  const { client, follow } = await broker(t, 'bullmq');
  const commands = 'llen lrange zcount zrangebyscore hlen hscan hexists smembers'.split(' ');
  await client.lpush('bull:mail:wait', 'a', 'b');
  await client.call('ACL', 'SETUSER', 'default', '-@all', ...commands.map((name) => `+${name}`));
  t.deepEqual(await follow('mail,other')(), { value: 2 });
});
