// Checks the descriptions of the libraries against their real producers and workers. The scripts in support/workers have
// one slot and work on the queue `main`. A job of the kind `hold` runs until the key `released` exists, and one of the
// kind `fail` is retried after an hour.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { LIBRARY_NAMES, type LibraryName } from '../../../../shared/model/autoscale/job-queues.ts';
import { TEST_CACHE } from '../../../support/programs.ts';
import { broker } from './support/job-queues.ts';
import { soon } from './support/servers.ts';

const run = promisify(execFile);
const ROOT = join(TEST_CACHE, 'job-libraries');
const HOUR_MS = 3_600_000;
const script = (name: string) => join(import.meta.dirname, 'support/workers', name);
const COMMANDS = {
  bullmq: [process.execPath, script('bullmq.cjs')],
  celery: [join(ROOT, 'usr/bin/python3'), script('celery_jobs.py')],
  sidekiq: [join(ROOT, 'usr/bin/ruby'), script('sidekiq_jobs.rb')],
} as const;

test.before(() => run('bash', [join(import.meta.dirname, '../../../support/job-libraries.sh')]));

function environment(port: number) {
  const paths = (pattern: string) => globSync(join(ROOT, 'usr', pattern)).join(':');
  return {
    LIBRARIES: ROOT,
    REDIS_URL: `redis://127.0.0.1:${port}`,
    RUBYLIB: paths('{lib/ruby/{vendor_ruby,3.*},lib/*/ruby/3.*,share/rubygems-*/all/gems/*/lib}'),
  };
}

/** Starts Redis, and returns the producer and the workers of a library. `SETUP` selects a configuration of the script. */
async function application(t: ExecutionContext, library: LibraryName, SETUP = '') {
  t.timeout(180_000);
  const redis = await broker(t, library);
  const [program, file] = COMMANDS[library];
  const env = { ...environment(redis.port), SETUP };
  return {
    ...redis,
    add: (queue: string, kind: string, delaySeconds = 0, priority = 0) =>
      run(program, [file, 'add', queue, kind, `${delaySeconds}`, `${priority}`], { env }),
    reaches: (key: string, count: number) =>
      soon(async () => Number(await redis.client.get(key)) === count),
    work() {
      const worker = spawn(program, [file, 'work'], { env, stdio: 'ignore', detached: true });
      t.teardown(() => {
        if (worker.exitCode === null && worker.pid) process.kill(-worker.pid, 'SIGKILL');
      });
      return worker;
    },
  };
}

for (const library of LIBRARY_NAMES) {
  test(`${library}: priorities, delays, retries and running jobs are counted`, async (t) => {
    const { client, jobs, measure, add, reaches, work } = await application(t, library);
    const inHours = (hours: number) => jobs('main', { nowMs: Date.now() + hours * HOUR_MS });
    t.deepEqual((await measure('main')).absent, ['queue main']);

    await add('main', 'hold', 86_400);
    await add('other', 'hold', 1);
    t.is(await jobs('main'), 0, 'neither a job for tomorrow nor another queue counts');
    t.is(await jobs('main', { nowMs: Date.now() + 24 * HOUR_MS - 20_000 }), 1, 'it wakes a worker');
    await add('main', 'hold');
    await add('main', 'hold', 0, 5);
    t.is(await jobs('main'), 2);

    const worker = work();
    const exited = once(worker, 'exit');
    await reaches('started', 1);
    // Sidekiq reports a running job with its next heartbeat.
    await soon(async () => (await jobs('main')) === 2);
    t.is(await client.get('finished'), null, 'one job runs, and one waits');

    await client.set('released', 1);
    await reaches('finished', 2);
    await add('main', 'hold', 2);
    await add('main', 'fail');
    await reaches('finished', 3);
    await reaches('started', 4);
    await soon(async () => (await jobs('main')) === 0 && (await inHours(2)) === 1);

    worker.kill('SIGTERM');
    await exited;
    t.deepEqual([await jobs('main'), await inHours(2), await inHours(25)], [0, 1, 2]);
    t.deepEqual((await measure('main,mian')).absent, ['queue mian']);
    t.deepEqual((await measure('main', { prefix: 'other' })).absent, ['queue main']);
  });

  test(`${library}: the queue of an idle worker exists before its first job`, async (t) => {
    const { measure, work } = await application(t, library);
    work();
    await soon(async () => (await measure('main')).absent?.length === 0);
    t.is((await measure('main')).value, 0);
  });
}

for (const exchange of ['direct', 'topic', 'fanout']) {
  test(`celery: a running job from a ${exchange} exchange counts for its queue`, async (t) => {
    const { jobs, measure, add, reaches, work, client } = await application(t, 'celery', exchange);
    work();
    // A fanout exchange drops the jobs that arrive before the worker has subscribed.
    await soon(async () => (await client.exists('ready')) === 1);
    await add('main', 'hold');
    await reaches('started', 1);
    t.like(await measure('main'), { value: 1, maxFreeWorkers: 0, absent: [] });
    t.is(await jobs('video.encode'), 0);
  });
}

for (const [setup, value] of [
  ['limiter', 1],
  ['global-rate', 1],
  ['global-concurrency', 1],
  ['generous', 3],
] as const) {
  test(`bullmq: with the limit "${setup}", ${value} of 3 jobs are a reason for a worker`, async (t) => {
    const { client, follow, add, reaches, work } = await application(t, 'bullmq', setup);
    for (let job = 0; job < 3; job++) await add('main', 'hold');
    const isRate = setup === 'limiter' || setup === 'global-rate';
    if (isRate) await client.set('released', 1);
    work();
    await reaches(isRate ? 'finished' : 'started', 1);
    await soon(async () => (await client.llen('bull:main:active')) === (isRate ? 0 : 1));
    t.is((await follow('main')()).value, value);
  });
}

test('bullmq: a limiter is recognized while another job is still running', async (t) => {
  const { client, follow, add, reaches, work } = await application(t, 'bullmq', 'limiter-of-two');
  for (const kind of ['hold', 'quick', 'hold', 'hold', 'hold']) await add('main', kind);
  work();
  await reaches('started', 1);
  const read = follow('main');
  t.like(await read(), { value: 5, uncertain: { jobs: 4, running: 1 } });
  work();
  await soon(async () => (await client.zcard('bull:main:completed')) === 1);
  t.like(await read(), { value: 2, held: 2 });
});
