import test from 'ava';
import { linesOf } from '../../../../agent/api/engine/streams/log-blocks.ts';
import { LogPublisher } from '../../../../agent/cluster/logs/publisher.ts';
import { LogSubscriptionChange } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { LogMessage } from '../../../../shared/gen/shoal/v1/logs.ts';
import { silentLog } from '../../../../shared/log.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { stateOf } from '../task/fakes.ts';

const AT = '2026-01-01T00:00:00.000000001Z';

async function publish(acceptsBlocks: boolean | undefined): Promise<readonly LogMessage[]> {
  const published = Promise.withResolvers<readonly LogMessage[]>();
  const publisher = new LogPublisher({
    runtime: {
      get: async () => undefined,
      async *logBlocks() {
        yield Buffer.from(`${AT} stdout P long \n${AT} stderr F hidden\n${AT} stdout F line\n`);
      },
    },
    session: {
      publishLogs: async (_id, messages) =>
        published.resolve((await Array.fromAsync(messages)).flat()),
    },
    nodeId: 'n1',
    find: (taskId) => (taskId === 't1' ? { containerId: 'c1', serviceId: 's1' } : undefined),
    clock: { now: () => 0 },
    log: silentLog,
  });
  publisher.handle(
    LogSubscriptionChange.fromPartial({
      subscription: { id: 'sub', options: { stdout: true, tail: -1 }, acceptsBlocks },
      taskIds: ['t1', 'a task without a container'],
    }),
  );
  return published.promise;
}

test('lines are published as one block only if the subscription accepts blocks', async (t) => {
  for (const acceptsBlocks of [true, undefined]) {
    const messages = await publish(acceptsBlocks);
    t.is(messages.length, acceptsBlocks ? 1 : 2);
    t.deepEqual(
      messages
        .flatMap((message) => [...linesOf(message)].flat())
        .map(({ taskId, serviceId, data, partial }) => [taskId, serviceId, `${data}`, partial]),
      [
        ['t1', 's1', 'long ', true],
        ['t1', 's1', 'line', false],
      ],
    );
  }
});

test('ending a subscription releases logs that have unread lines', async (t) => {
  const read = Promise.withResolvers<void>();
  const left = Promise.withResolvers<void>();
  const publisher = new LogPublisher({
    runtime: {
      get: async () => undefined,
      async *logBlocks() {
        try {
          for (let i = 0; ; i++) {
            // This is more than the buffers between the log and the subscriber can hold.
            if (i === 1_000) t.fail('the reader did not hold the log back');
            if (i === 4) read.resolve();
            yield Buffer.from(`${AT} stdout F line\n`);
          }
        } finally {
          left.resolve();
        }
      },
    },
    session: { publishLogs: () => new Promise(() => undefined) },
    nodeId: 'n1',
    find: () => ({ containerId: 'c1', serviceId: 's1' }),
    clock: { now: () => 0 },
    log: silentLog,
  });
  const subscription = { id: 'sub', options: { stdout: true, follow: true } };
  publisher.handle(LogSubscriptionChange.fromPartial({ subscription, taskIds: ['t1'] }));
  await read.promise;
  await new Promise((resolve) => setImmediate(resolve));
  publisher.handle(LogSubscriptionChange.fromPartial({ subscription, close: true }));
  await t.notThrowsAsync(left.promise);
});

test('the tail limit does not apply to lines that were written after the reader started to follow', async (t) => {
  const lines = [1, 2, 6, 7, 8].map(
    (second) => `2026-01-01T00:00:0${second}.000000000Z stdout F ${second}\n`,
  );
  const follow = async (tail: number, followedMs: number) => {
    const published = Promise.withResolvers<string>();
    const publisher = new LogPublisher({
      runtime: {
        get: async () => undefined,
        async *logBlocks(_id, query) {
          yield Buffer.from(
            lines.slice(query.tail < 0 ? 0 : Math.max(0, lines.length - query.tail)).join(''),
          );
        },
      },
      session: {
        async publishLogs(_id, batches) {
          let text = '';
          for await (const batch of batches) {
            text += batch.map(({ data }) => data).join('');
            if (text.endsWith('8')) return published.resolve(text);
          }
        },
      },
      nodeId: 'n1',
      find: () => ({ containerId: 'c1', serviceId: 's1' }),
      clock: { now: () => Date.parse('2026-01-01T00:00:10Z') },
      log: silentLog,
    });
    const options = { stdout: true, follow: true };
    const subscription = { id: 'sub', options, resume: { tail }, followedMs };
    publisher.handle(LogSubscriptionChange.fromPartial({ subscription, taskIds: ['t1'] }));
    return await published.promise;
  };
  t.is(await follow(0, 4_000), '678');
  t.is(await follow(1, 4_000), '678');
  t.is(await follow(4, 4_000), '2678');
  t.is(await follow(1, 0), '8');
});

test('the record of an earlier run gets the last lines of that run, and ends', async (t) => {
  const timeOf = (second: number) => `2026-01-01T00:00:0${second}.000000000Z`;
  const run = { startedAtMs: Date.parse(timeOf(2)), atMs: Date.parse(timeOf(5)) };
  const read = async (tail: number) => {
    const published = Promise.withResolvers<string>();
    const publisher = new LogPublisher({
      runtime: {
        get: async () => ({ config: containerConfig(''), state: stateOf('running') }),
        async *logBlocks() {
          for (const seconds of [[1, 2], [3, 4], [5, 6], [7]])
            yield Buffer.from(seconds.map((at) => `${timeOf(at)} stdout F ${at}\n`).join(''));
          t.fail('the log was read beyond the run');
        },
      },
      session: {
        async publishLogs(_id, batches) {
          const messages = (await Array.fromAsync(batches)).flat();
          published.resolve(messages.map(({ data }) => data).join(''));
        },
      },
      nodeId: 'n1',
      find: () => ({ containerId: 'c1', serviceId: 's1', run }),
      clock: { now: () => 0 },
      log: silentLog,
    });
    const subscription = { id: 'sub', options: { stdout: true, tail } };
    publisher.handle(LogSubscriptionChange.fromPartial({ subscription, taskIds: ['t1'] }));
    return await published.promise;
  };
  t.deepEqual(
    [await read(-1), await read(2), await read(9), await read(0)],
    ['2345', '45', '2345', ''],
  );
});
