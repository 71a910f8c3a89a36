import test from 'ava';
import { LogBroker } from '../../../../manager/api/logs/broker.ts';
import { NODE_TIMEOUT_MS } from '../../../../manager/api/logs/subscription.ts';
import { createAction, updateAction } from '../../../../manager/store/tables.ts';
import { aborted } from '../../../../shared/async/abort.ts';
import { Channel } from '../../../../shared/async/channel.ts';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { LogSubscriptionChange } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import {
  type LogBatch,
  LogMessage,
  LogPublication,
  LogSubscription,
} from '../../../../shared/gen/shoal/v1/logs.ts';
import { NodeState, type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { settle } from '../../../support/manual-clock.ts';
import { nodeFixture, serviceFixture, taskFixture } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

/** Fake sessions of one manager. Tracks the connected nodes and the changes sent to them. */
class Sessions {
  readonly open = new Set<string>();
  readonly sent: { nodeId: string; change: LogSubscriptionChange }[] = [];
  readonly #listeners: ((nodeId: string, isOpen: boolean) => void)[] = [];

  sendLogs(nodeId: string, change: LogSubscriptionChange): boolean {
    if (!this.open.has(nodeId)) return false;
    this.sent.push({ nodeId, change });
    return true;
  }

  onSession(listener: (nodeId: string, isOpen: boolean) => void) {
    this.#listeners.push(listener);
    return () => undefined;
  }

  change(nodeId: string, isOpen: boolean) {
    if (isOpen) this.open.add(nodeId);
    else this.open.delete(nodeId);
    for (const listener of this.#listeners) listener(nodeId, isOpen);
  }

  /** Returns and clears a summary of each change sent, oldest first. */
  take(): string[] {
    return this.sent.splice(0).map(({ nodeId, change }) => {
      const what = change.close ? 'close' : [...change.taskIds].sort().join('+');
      return `${nodeId} ${what} tail ${change.subscription?.options?.tail}`;
    });
  }

  get lastId(): string {
    return this.sent.at(-1)?.change.subscription?.id ?? '';
  }
}

function task(id: string, nodeId: string, state: TaskState = TaskState.RUNNING): Task {
  return taskFixture({ id, nodeId, serviceId: 'svc', status: { state } });
}

async function setUp(tasks: readonly Task[], sessions: readonly string[]) {
  const fixture = await storeFixture({
    node: [
      nodeFixture({ id: 'm1', managerStatus: { raftId: '1', address: 'm1:2377' } }),
      nodeFixture({ id: 'm2', managerStatus: { raftId: '2', address: 'm2:2377' } }),
    ],
    service: [serviceFixture({ id: 'svc', spec: { name: 'web' } })],
    task: tasks,
  });
  const links = new Sessions();
  for (const nodeId of sessions) links.open.add(nodeId);
  const asked: { address: string; subscription: LogSubscription }[] = [];
  const peer = {
    /** By default, yields no lines, and stays open if the subscription follows. */
    answer: async function* (
      isFollowing: boolean,
      signal: AbortSignal,
    ): AsyncGenerator<LogMessage> {
      yield LogMessage.fromPartial({ batch: {} });
      if (isFollowing) await aborted(signal);
    },
  };
  const broker = new LogBroker({
    ...fixture,
    nodeId: 'm1',
    sessions: links,
    peers: {
      logs: (address, subscription, signal) => {
        asked.push({ address, subscription });
        return peer.answer(subscription.options?.follow === true, signal);
      },
    },
    log: silentLog,
  });
  return { ...fixture, broker, sessions: links, asked, peer };
}

function request(options: Partial<NonNullable<LogSubscription['options']>> = {}) {
  return LogSubscription.fromPartial({
    selector: { serviceIds: ['web'] },
    options: { stdout: true, stderr: true, tail: -1, ...options },
  });
}

function line(taskId: string, text: string): LogMessage {
  return LogMessage.fromPartial({ taskId, stream: 1, at: 'now', data: Buffer.from(text) });
}

/**
 * Reads in the background, so that a test can inspect the lines received so far. `end` has the error if the stream
 * fails.
 */
function reading(batches: AsyncIterable<LogBatch>) {
  const lines: string[] = [];
  const read = async () => {
    for await (const { messages } of batches) {
      for (const { nodeId, taskId, data } of messages) {
        lines.push(`${nodeId}/${taskId}: ${Buffer.from(data)}`);
      }
    }
    return '';
  };
  return { lines, end: read().catch(messageOf) };
}

const incomplete = (...reasons: string[]) =>
  `warning: incomplete log stream. some logs could not be retrieved for the following reasons: ${reasons.join(', ')}`;

async function* publications(id: string, messages: LogMessage[], end?: Partial<LogPublication>) {
  yield LogPublication.fromPartial({ subscriptionId: id, messages });
  if (end !== undefined) yield LogPublication.fromPartial({ subscriptionId: id, ...end });
}

test('without follow, the stream ends when all nodes finish and reports whose logs are missing', async (t) => {
  const the = await setUp(
    [task('t1', 'n1'), task('t2', 'n1', TaskState.FAILED), task('t3', 'n2'), task('t4', 'far')],
    ['n1', 'n2'],
  );
  const { lines, end } = reading(the.broker.subscribe(request(), new AbortController().signal));
  await settle();
  const id = the.sessions.lastId;
  t.deepEqual(the.sessions.take().sort(), ['n1 t1+t2 tail -1', 'n2 t3 tail -1']);
  await the.broker.publish(
    'n1',
    publications(id, [line('t1', 'a'), line('t2', 'b')], { done: true }),
  );
  await the.broker.publish(
    'n2',
    publications(id, [line('t3', 'c')], { done: true, error: 'no disk' }),
  );
  t.is(await end, incomplete('node n2: no disk', 'node far is not available'));
  t.deepEqual(lines, ['n1/t1: a', 'n1/t2: b', 'n2/t3: c']);
});

test('a node cannot publish unrequested logs or logs for tasks of other nodes', async (t) => {
  const the = await setUp([task('t1', 'n1'), task('t3', 'n2')], ['n1', 'n2', 'n3']);
  const { lines, end } = reading(the.broker.subscribe(request(), new AbortController().signal));
  await settle();
  const id = the.sessions.lastId;
  await the.broker.publish(
    'n1',
    publications(id, [line('t3', 'forged'), line('t1', 'true')], { done: true }),
  );
  await the.broker.publish('n3', publications(id, [line('t1', 'forged')], { done: true }));
  await the.broker.publish('n2', publications('other', [line('t3', 'forged')], { done: true }));
  await the.broker.publish('n2', publications(id, [], { done: true }));
  t.is(await end, '');
  t.deepEqual(lines, ['n1/t1: true']);
});

test('blocks are relayed unchanged, and are requested only for a reader that accepts them', async (t) => {
  for (const acceptsBlocks of [true, undefined]) {
    const the = await setUp([task('t1', 'n1'), task('t3', 'n2')], ['n1', 'n2']);
    const subscription = { ...request(), acceptsBlocks };
    const read = Array.fromAsync(the.broker.subscribe(subscription, new AbortController().signal));
    await settle();
    t.is(the.sessions.sent[0]?.change.subscription?.acceptsBlocks, acceptsBlocks);
    t.is(the.asked[0]?.subscription.acceptsBlocks, acceptsBlocks);
    const block = { lines: Buffer.from('opaque'), lastAt: 'now', linesAtLast: 2 };
    const blocks = ['t3', 't1'].map((taskId) => LogMessage.fromPartial({ taskId, block }));
    await the.broker.publish('n1', publications(the.sessions.lastId, blocks, { done: true }));
    await the.broker.publish('n2', publications(the.sessions.lastId, [], { done: true }));
    t.deepEqual(
      (await read).flatMap(({ messages }) => messages),
      [LogMessage.fromPartial({ nodeId: 'n1', serviceId: 'svc', taskId: 't1', block })],
    );
  }
});

test('a subscription with no nodes to query ends immediately', async (t) => {
  const the = await setUp([], []);
  const { lines, end } = reading(the.broker.subscribe(request(), new AbortController().signal));
  t.is(await end, '');
  t.deepEqual(lines, []);
});

test('the broker does not wait for a node that disconnects or never responds', async (t) => {
  const the = await setUp([task('t1', 'n1'), task('t2', 'n2')], ['n1', 'n2']);
  const { end } = reading(the.broker.subscribe(request(), new AbortController().signal));
  await settle();
  the.sessions.change('n1', false);
  let hasEnded = false;
  void end.then(() => {
    hasEnded = true;
  });
  await the.clock.advance(NODE_TIMEOUT_MS - 1_500);
  t.false(hasEnded);
  await the.clock.advance(3_000);
  t.true(hasEnded);
  t.is(await end, incomplete('node n1 is not available', 'node n2 is not available'));
});

test('after a broken stream a live node is asked for the missing lines', async (t) => {
  const the = await setUp([task('t1', 'n1'), task('t2', 'n1'), task('t3', 'm2')], ['n1', 'm2']);
  await the.writer.write([
    createAction('node', nodeFixture({ id: 'n1', status: { state: NodeState.READY } })),
  ]);
  const { lines, end } = reading(
    the.broker.subscribe(request({ tail: 500 }), new AbortController().signal),
  );
  await settle();
  const id = the.sessions.lastId;
  t.deepEqual(the.sessions.take().sort(), ['m2 t3 tail 500', 'n1 t1+t2 tail 500']);
  await the.broker.publish('m2', publications(id, [line('t3', 'c')], { done: true }));
  await the.broker.publish('n1', publications(id, [line('t1', 'a'), line('t1', 'b')]));
  await settle();
  await the.clock.advance(500);
  const again = the.sessions.sent.at(-1)?.change.subscription;
  t.deepEqual(the.sessions.take(), ['n1 t1+t2 tail 0']);
  t.deepEqual(again?.resume, {
    tail: 500,
    seen: [
      { taskId: 't3', at: 'now', messages: 1 },
      { taskId: 't1', at: 'now', messages: 2 },
    ],
  });
  const rest = publications(again?.id ?? '', [line('t2', 'd')], { done: true, resumed: true });
  await the.broker.publish('n1', rest);
  t.is(await end, '');
  t.deepEqual(lines, ['m2/t3: c', 'n1/t1: a', 'n1/t1: b', 'n1/t2: d']);
});

test('a node that cannot resume a broken stream is reported', async (t) => {
  const the = await setUp([task('t1', 'n1')], ['n1']);
  await the.writer.write([
    createAction('node', nodeFixture({ id: 'n1', status: { state: NodeState.READY } })),
  ]);
  const { end } = reading(the.broker.subscribe(request(), new AbortController().signal));
  for (let i = 0; i < 100; i++) {
    await settle();
    const messages = i === 0 ? [line('t1', 'a')] : [];
    await the.broker.publish('n1', publications(the.sessions.lastId, messages));
    await the.clock.advance(250);
  }
  t.is(await end, incomplete('node n1 is not available'));
});

test('a broken stream from an unavailable node ends the subscription as incomplete', async (t) => {
  const the = await setUp([task('t1', 'n1')], ['n1']);
  const { lines, end } = reading(the.broker.subscribe(request(), new AbortController().signal));
  await settle();
  const id = the.sessions.lastId;
  const broken = async function* () {
    yield LogPublication.fromPartial({ subscriptionId: id, messages: [line('t1', 'a')] });
    throw new ShoalError('cancelled', 'gone');
  };
  await t.throwsAsync(() => the.broker.publish('n1', broken()));
  t.is(await end, incomplete('node n1 is not available'));
  t.deepEqual(lines, ['n1/t1: a']);
});

test('a slow reader applies backpressure to agents and pauses their timeouts', async (t) => {
  const the = await setUp([task('t1', 'n1')], ['n1']);
  const messages = the.broker.subscribe(request(), new AbortController().signal);
  const first = messages.next();
  await settle();
  const id = the.sessions.lastId;
  let given = 0;
  const endless = async function* () {
    for (; given < 5_000; given++) {
      yield LogPublication.fromPartial({ subscriptionId: id, messages: [line('t1', `${given}`)] });
    }
    yield LogPublication.fromPartial({ subscriptionId: id, done: true });
  };
  const publishing = the.broker.publish('n1', endless());
  await first;
  await settle();
  t.true(given < 1_000, `${given} messages were taken though nobody reads`);
  await the.clock.advance(10 * NODE_TIMEOUT_MS);
  const { lines, end } = reading(messages);
  t.is((await Promise.all([end, publishing]))[0], '');
  t.is(lines.length, 4_999);
  t.is(lines.at(-1), 'n1/t1: 4999');
});

test('follow mode includes tasks that start later and resumes broken streams', async (t) => {
  const the = await setUp([task('t1', 'n1'), task('t2', 'n1', TaskState.ASSIGNED)], ['n1', 'n2']);
  const stop = new AbortController();
  const { lines, end } = reading(the.broker.subscribe(request({ follow: true }), stop.signal));
  await settle();
  const id = the.sessions.lastId;
  t.deepEqual(the.sessions.take(), ['n1 t1 tail -1']);
  const stream = new Channel<LogPublication>(4);
  const publishing = the.broker.publish('n1', stream);
  const send = (taskId: string, text: string, of = id) =>
    stream.push(LogPublication.fromPartial({ subscriptionId: of, messages: [line(taskId, text)] }));
  await send('t1', 'a');

  const stored = the.store.get('task', 't2');
  if (stored?.status === undefined) throw new Error('no task');
  const running = { ...stored, status: { ...stored.status, state: TaskState.RUNNING } };
  await the.writer.write([updateAction('task', running), createAction('task', task('t3', 'n2'))]);
  t.deepEqual(the.sessions.take(), ['n1 t1+t2 tail -1', 'n2 t3 tail -1']);
  await send('t2', 'b');

  await the.clock.advance(10 * NODE_TIMEOUT_MS);
  t.deepEqual(the.sessions.take(), [], 'a follower waits for as long as it likes');
  stream.close();
  await publishing;
  await settle();
  await the.clock.advance(500);
  const followedMs = the.sessions.sent.at(-1)?.change.subscription?.followedMs ?? 0;
  t.true(followedMs > 10 * NODE_TIMEOUT_MS, 'the agent also sends the lines from the interruption');
  const seen = the.sessions.sent.at(-1)?.change.subscription?.resume?.seen;
  t.deepEqual(
    seen?.map(({ taskId }) => taskId),
    ['t1', 't2'],
  );
  t.deepEqual(the.sessions.take().sort(), [
    'n1 close tail -1',
    'n1 t1+t2 tail 0',
    'n2 close tail -1',
    'n2 t3 tail 0',
  ]);

  // A node that arrives from another manager may already have sent lines through it.
  the.sessions.change('n2', false);
  the.sessions.change('n2', true);
  await settle();
  await the.clock.advance(500);
  t.true(the.sessions.take().includes('n2 t3 tail 0'));
  t.deepEqual(lines, ['n1/t1: a', 'n1/t2: b']);
  stop.abort();
  t.is(await end, '');
  t.deepEqual(the.sessions.take().sort(), ['n1 close tail 0', 'n2 close tail 0']);
});

test('the subscription is forwarded to the other managers with the same id', async (t) => {
  const the = await setUp([task('t1', 'n1')], []);
  the.peer.answer = async function* () {
    const messages = [{ ...line('t1', 'far'), nodeId: 'n1' }];
    yield LogMessage.fromPartial({ batch: {} });
    yield LogMessage.fromPartial({ batch: { messages } });
    yield LogMessage.fromPartial({ batch: { ends: [{ nodeId: 'n1' }] } });
  };
  const { lines, end } = reading(the.broker.subscribe(request(), new AbortController().signal));
  t.is(await end, '');
  t.deepEqual(lines, ['n1/t1: far']);
  t.deepEqual(
    the.asked.map(({ address }) => address),
    ['m2:2377'],
  );
  t.deepEqual(the.asked[0]?.subscription.selector?.serviceIds, ['svc'], 'names are resolved once');
});

test('an unreachable manager does not affect the remaining logs', async (t) => {
  const the = await setUp([task('t1', 'n1')], ['n1']);
  // biome-ignore lint/correctness/useYield: it fails before it yields anything
  the.peer.answer = async function* () {
    throw new ShoalError('unavailable', 'no connection');
  };
  const { lines, end } = reading(the.broker.subscribe(request(), new AbortController().signal));
  await settle();
  await the.broker.publish(
    'n1',
    publications(the.sessions.lastId, [line('t1', 'a')], { done: true }),
  );
  t.is(await end, '');
  t.deepEqual(lines, ['n1/t1: a']);
});

test('a manager that never responds does not delay the logs of other nodes', async (t) => {
  const the = await setUp([task('t1', 'n1')], ['n1']);
  let peerSignal: AbortSignal | undefined;
  // biome-ignore lint/correctness/useYield: the manager's host is dead
  the.peer.answer = async function* (_isFollowing, signal) {
    peerSignal = signal;
    await aborted(signal);
  };
  const { lines, end } = reading(the.broker.subscribe(request(), new AbortController().signal));
  await settle();
  await the.broker.publish(
    'n1',
    publications(the.sessions.lastId, [line('t1', 'a')], { done: true }),
  );
  t.is(await end, '');
  t.deepEqual(lines, ['n1/t1: a']);
  t.true(peerSignal?.aborted);
});

test('an unknown service is reported immediately', async (t) => {
  const the = await setUp([], []);
  const unknown = LogSubscription.fromPartial({ selector: { serviceIds: ['nope'] }, options: {} });
  const error = await t.throwsAsync(() =>
    the.broker.subscribe(unknown, new AbortController().signal).next(),
  );
  t.true(isShoalError(error, 'not-found'));
});
