// Checks the descriptions of the libraries against their real producers and workers. The scripts in support/workers have
// one slot and work on the queue `main`. A job of the kind `hold` runs until the key `released` exists, and one of the
// kind `fail` is retried after an hour.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { LIBRARY_NAMES } from '../../../../shared/model/autoscale/job-queues.ts';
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

for (const library of LIBRARY_NAMES) {
  test(`${library}: priorities, delays, retries and running jobs are counted`, async (t) => {
    t.timeout(180_000);
    const { client, jobs, port } = await broker(t, library);
    const [program, file] = COMMANDS[library];
    const env = environment(port);
    const add = (queue: string, kind: string, delaySeconds = 0, priority = 0) =>
      run(program, [file, 'add', queue, kind, `${delaySeconds}`, `${priority}`], { env });
    const inHours = (hours: number) => jobs('main', { nowMs: Date.now() + hours * HOUR_MS });
    const reaches = (key: string, count: number) =>
      soon(async () => Number(await client.get(key)) === count);

    await add('main', 'hold', 86_400);
    await add('other', 'hold', 1);
    t.is(await jobs('main'), 0, 'neither a job for tomorrow nor another queue counts');
    t.is(await jobs('main', { nowMs: Date.now() + 24 * HOUR_MS - 20_000 }), 1, 'it wakes a worker');
    await add('main', 'hold');
    await add('main', 'hold', 0, 5);
    t.is(await jobs('main'), 2);

    const worker = spawn(program, [file, 'work'], { env, stdio: 'ignore', detached: true });
    const exited = once(worker, 'exit');
    t.teardown(() => {
      if (worker.exitCode === null && worker.pid) process.kill(-worker.pid, 'SIGKILL');
    });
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
  });
}
