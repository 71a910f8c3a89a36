import type { ExecutionContext } from 'ava';
import { Redis } from 'ioredis';
import { JobCounter } from '../../../../../manager/autoscaler/sources/job-queue.ts';
import type { RedisCall } from '../../../../../manager/integrations/outbound/io/redis.ts';
import { LIBRARIES, type LibraryName } from '../../../../../shared/model/autoscale/job-queues.ts';
import { TestServer } from './servers.ts';

/** Starts a Redis server for one test. `jobs` counts the jobs of a library in it. */
export async function broker(t: ExecutionContext, library: LibraryName) {
  const server = await TestServer.redis();
  const client = new Redis({ host: '127.0.0.1', port: server.port, protocol: 2 });
  t.teardown(async () => {
    client.disconnect();
    await server.remove();
  });
  const call: RedisCall = (command, ...args) => client.call(command, ...args);
  /** Returns a function that reads one metric repeatedly, as the leader does. Its argument moves the clock. */
  const follow = (queues: string, { prefix = '', nowMs = Date.now() } = {}, through = call) => {
    const counter = new JobCounter(LIBRARIES[library], { queues, prefix });
    return (afterMs = 0) =>
      counter.measure(through, { now: () => nowMs + afterMs, monotonicMs: () => afterMs });
  };
  const measure = (...args: Parameters<typeof follow>) => follow(...args)();
  const jobs = async (...args: Parameters<typeof measure>) => (await measure(...args)).value;
  return { client, follow, jobs, measure, port: server.port };
}
