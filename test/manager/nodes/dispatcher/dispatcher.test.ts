import test from 'ava';
import { TopicDecoder } from '../../../../agent/cluster/session/topic-decoder.ts';
import { Dispatcher, LEADER_LEASE_MS } from '../../../../manager/nodes/dispatcher/dispatcher.ts';
import { createAction, removeAction, updateAction } from '../../../../manager/store/tables.ts';
import type { ReadView } from '../../../../manager/store/types.ts';
import { isShoalError, messageOf, NotLeaderError, ShoalError } from '../../../../shared/errors.ts';
import { type AgentMessage, ManagerMessage } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import {
  NodeAvailability,
  NodeDescription,
  NodeState,
  type Task,
  TaskState,
  TaskStatus,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type {
  AwaitAppliedRequest,
  AwaitAppliedResponse,
  LivenessDigest,
} from '../../../../shared/gen/shoal/v1/peer.ts';
import type { TaskStatusChange } from '../../../../shared/gen/shoal/v1/store.ts';
import { silentLog } from '../../../../shared/log.ts';
import { taskReason } from '../../../../shared/reasons/read.ts';
import { errorFields } from '../../../../shared/reasons/write.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { settle } from '../../../support/manual-clock.ts';
import {
  clusterFixture,
  configFixture,
  networkFixture,
  nodeFixture,
  serviceFixture,
  taskFixture,
} from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';
import { addTestGates, PREVIOUS_RELEASE } from '../../../support/test-gates.ts';

addTestGates();

type Said = NonNullable<AgentMessage['message']>;
type Heard = NonNullable<ManagerMessage['message']>;

/** The agent's side of a stream. It reads all messages while `isReading` is true. */
class FakeAgent {
  readonly heard: Heard[] = [];
  end: 'open' | 'ended' | ShoalError = 'open';
  isReading = true;
  readonly #said: Said[] = [];
  readonly #decoder = new TopicDecoder();
  #wake: () => void = () => undefined;
  #read: () => void = () => undefined;
  #isGone = false;

  constructor(dispatcher: Dispatcher, nodeId: string, signal = new AbortController().signal) {
    void this.#run(dispatcher.session(nodeId, this.#requests(), signal));
  }

  say(message: Said): void {
    this.#said.push(message);
    this.#wake();
  }

  hello(fields: Partial<NodeDescription> = {}): void {
    const description = NodeDescription.fromPartial({ hostname: 'h', ...fields });
    this.say({ $case: 'hello', value: { description, address: '10.0.0.1' } });
  }

  beat(appliedRevision = 0): void {
    this.say({ $case: 'heartbeat', value: { appliedRevision } });
  }

  report(sequence: number, changes: TaskStatusChange[]): void {
    this.say({ $case: 'report', value: { sequence, changes } });
  }

  hangUp(): void {
    this.#isGone = true;
    this.#wake();
  }

  readOn(): void {
    this.isReading = true;
    this.#read();
  }

  /** Returns a summary of each message received since the last call. */
  take(): string[] {
    return this.heard.splice(0).map((message) => {
      if (message.$case === 'ack') return `ack ${message.value.sequence}`;
      if (message.$case !== 'assignments') return message.$case;
      const keys = this.#decoder
        .decode(message.value)
        .changes.map(({ key, item }) => (item ? key : `-${key}`));
      return [message.value.complete ? 'complete' : 'changes', ...keys.sort()].join(' ');
    });
  }

  async *#requests(): AsyncGenerator<AgentMessage> {
    while (!this.#isGone) {
      const message = this.#said.shift();
      if (message !== undefined) yield { message };
      else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
    }
  }

  async #run(messages: AsyncIterable<Uint8Array>): Promise<void> {
    try {
      for await (const bytes of messages) {
        const { message } = ManagerMessage.decode(bytes);
        if (message !== undefined) this.heard.push(message);
        while (!this.isReading) {
          await new Promise<void>((resolve) => {
            this.#read = resolve;
          });
        }
      }
      this.end = 'ended';
    } catch (error) {
      this.end = error instanceof ShoalError ? error : new ShoalError('internal', messageOf(error));
    }
  }
}

async function setUp(tasks: readonly Task[] = [], cluster = clusterFixture()) {
  const fixture = await storeFixture({
    cluster: [cluster],
    node: [nodeFixture({ id: 'n1' }), nodeFixture({ id: 'n2' })],
    service: [serviceFixture({ id: 's1' })],
    task: tasks,
  });
  const digests: LivenessDigest[] = [];
  const batches: TaskStatusChange[][] = [];
  const asked: {
    request: AwaitAppliedRequest;
    answer: PromiseWithResolvers<AwaitAppliedResponse>;
  }[] = [];
  const host = { agentProcess: undefined as string | undefined };
  const leader = {
    digestError: undefined as Error | undefined,
    statusError: undefined as Error | undefined,
  };
  const dispatcher = new Dispatcher({
    ...fixture,
    nodeId: 'm1',
    agentProcess: () => host.agentProcess,
    leader: {
      reportTaskStatuses: async ({ changes }) => {
        if (leader.statusError !== undefined) throw leader.statusError;
        batches.push(changes);
      },
      reportLiveness: async (digest) => {
        if (leader.digestError !== undefined) throw leader.digestError;
        digests.push(digest);
        return {};
      },
      reportSamples: async () => undefined,
      awaitApplied: (request, signal) => {
        const answer = Promise.withResolvers<AwaitAppliedResponse>();
        signal.addEventListener('abort', () => answer.reject(signal.reason), { once: true });
        asked.push({ request, answer });
        return answer.promise;
      },
    },
    log: silentLog,
  });
  const stop = new AbortController();
  const running = dispatcher.run(stop.signal);
  const connect = async (nodeId = 'n1') => {
    const agent = new FakeAgent(dispatcher, nodeId);
    agent.hello();
    await settle();
    return agent;
  };
  const takeBatches = () =>
    batches
      .splice(0)
      .map((changes) => changes.map(({ taskId, status }) => `${taskId} ${status?.state}`));
  return {
    ...fixture,
    dispatcher,
    batches,
    digests,
    asked,
    takeBatches,
    host,
    leader,
    stop,
    running,
    connect,
  };
}

const assigned = (id: string, nodeId = 'n1') =>
  taskFixture({ id, nodeId, status: { state: TaskState.ASSIGNED } });
const statusOf = (taskId: string, state: TaskState): TaskStatusChange => ({
  taskId,
  status: TaskStatus.fromPartial({ state }),
});

test('a session starts with a welcome and the full set, followed by batched changes', async (t) => {
  const { connect, writer, clock } = await setUp([assigned('t1')]);
  const agent = await connect();
  t.deepEqual(agent.take(), ['welcome', 'complete task/t1']);
  await writer.write([createAction('task', assigned('t2'))]);
  await settle();
  t.deepEqual(agent.take(), ['changes task/t2'], 'an idle manager does not wait');
  await writer.write([createAction('task', assigned('t3')), removeAction('task', 't1')]);
  await writer.write([createAction('task', assigned('t4'))]);
  await clock.advance(1);
  t.deepEqual(agent.take(), [], 'more may come');
  await clock.advance(1);
  t.deepEqual(agent.take(), ['changes -task/t1 task/t3 task/t4']);
});

test('continuous changes are still flushed', async (t) => {
  const { connect, writer, clock } = await setUp();
  const agent = await connect();
  agent.take();
  for (let i = 0; i < 62; i++) {
    await writer.write([createAction('task', assigned(`t${i}`))]);
    await clock.advance(1);
  }
  const sizes = agent.take().map((summary) => summary.split(' ').length - 1);
  t.deepEqual(sizes, [1, 1, 4, 8, 16, 16, 16], 'the batches grow up to a limit');
});

test('assignments are not sent until the replica has caught up with the leader', async (t) => {
  const { connect, consensus, clock, writer } = await setUp();
  const barrier = consensus.readBarrier.bind(consensus);
  consensus.readBarrier = async () => {
    throw new ShoalError('unavailable', 'no leader');
  };
  const agent = await connect();
  await clock.advance(1_000);
  t.deepEqual(agent.take(), ['welcome']);
  await writer.write([createAction('task', assigned('t1'))]);
  consensus.readBarrier = barrier;
  await clock.advance(300);
  t.deepEqual(agent.take(), ['complete task/t1']);
});

test('assignments are delayed for up to 3 s while the node is marked down', async (t) => {
  for (const isFound of [true, false]) {
    const { connect, clock, writer, store } = await setUp([assigned('t1')]);
    const stateIs = async (state: NodeState) => {
      const node = store.get('node', 'n1');
      if (node === undefined) throw new Error('no node');
      await writer.write([
        updateAction('node', { ...node, status: { state, address: '', message: '' } }),
      ]);
    };
    await stateIs(NodeState.DOWN);
    const agent = await connect();
    await clock.advance(2_900);
    t.deepEqual(agent.take(), ['welcome']);
    if (isFound) await stateIs(NodeState.READY);
    else await clock.advance(100);
    await settle();
    t.deepEqual(agent.take(), ['complete task/t1']);
  }
});

test('an agent that stopped reading gets one merged change when it resumes', async (t) => {
  const { connect, writer, clock } = await setUp();
  const agent = await connect();
  agent.take();
  agent.isReading = false;
  for (let i = 0; i < 20; i++) {
    await writer.write([createAction('task', assigned(`t${i}`))]);
    if (i > 1) await writer.write([removeAction('task', `t${i}`)]);
    agent.beat();
    await clock.advance(200);
  }
  agent.take();
  agent.readOn();
  await clock.advance(50);
  const came = agent.take();
  t.true(came.length <= 2, `one acknowledgement and one change: ${came.join('; ')}`);
  t.regex(came.join(), /task\/t1\b/);
});

test('an agent with an invalid resume token receives a complete set', async (t) => {
  const { dispatcher } = await setUp([assigned('t1')]);
  const agent = new FakeAgent(dispatcher, 'n1');
  await settle(); // The hello can arrive after the session was admitted.
  const topics = { resumeToken: 'not a token', held: ['network/unknown'] };
  agent.say({ $case: 'hello', value: { description: undefined, address: '10.0.0.1', topics } });
  await settle();
  t.like(agent.heard, [
    { value: { topics: true } },
    { value: { topics: { reportApplied: false } } },
  ]);
  t.deepEqual(agent.take(), ['welcome', 'complete task/t1']);
});

test('in a large cluster, the answer to a heartbeat is followed by the new hosts', async (t) => {
  const { connect, writer, clock } = await setUp();
  const join = (id: string) => createAction('node', nodeFixture({ id }));
  await writer.write([
    createAction('network', networkFixture({ spec: { name: 'ingress', ingress: true } })),
    ...Array.from({ length: 60 }, (_, i) => join(`w${i}`)),
  ]);
  const agent = await connect();
  agent.take();
  await writer.write([join('new')]);
  await clock.advance(1_000);
  t.deepEqual(agent.take(), []);
  agent.beat();
  await settle();
  t.deepEqual(agent.take(), ['ack 0', 'changes host/new']);
  await writer.write([join('newer')]);
  agent.beat();
  await settle();
  t.deepEqual(agent.take(), ['ack 0'], 'the heartbeat that reports an update causes no other');
});

test('each heartbeat is answered', async (t) => {
  const { connect } = await setUp();
  const agent = await connect();
  agent.take();
  agent.beat();
  await settle();
  agent.beat();
  await settle();
  t.deepEqual(agent.take(), ['ack 0', 'ack 0']);
});

test('status reports are acknowledged only after they are committed', async (t) => {
  const the = await setUp([assigned('t1'), assigned('t2', 'n2')]);
  const agent = await the.connect();
  agent.take();
  the.leader.statusError = new NotLeaderError(undefined);
  agent.report(1, [statusOf('t1', TaskState.RUNNING)]);
  await the.clock.advance(1_000);
  t.deepEqual(agent.take(), []);
  agent.report(2, [statusOf('t1', TaskState.FAILED)]);
  the.leader.statusError = undefined;
  await the.clock.advance(3_000);
  t.deepEqual(the.takeBatches(), [[`t1 ${TaskState.FAILED}`]], 'the last one counts');
  t.deepEqual(agent.take(), ['ack 2']);
});

test('a long error is truncated together with its reason, and keeps its code', async (t) => {
  const the = await setUp([assigned('t1')]);
  const agent = await the.connect();
  const fields = errorFields({ code: 'exited', exitCode: 3, error: 'x'.repeat(100_000) });
  agent.report(1, [
    { taskId: 't1', status: TaskStatus.fromPartial({ state: TaskState.FAILED, ...fields }) },
  ]);
  await the.clock.advance(100);
  const status = the.batches[0]?.[0]?.status;
  t.is(status?.err.length, 2_048);
  t.deepEqual(taskReason(status), { code: 'exited', exitCode: 3, error: 'x'.repeat(2_048) });
});

test('a node can report only its own tasks, and reports from several nodes are batched', async (t) => {
  const the = await setUp([assigned('t1'), assigned('t2', 'n2')]);
  const [one, two] = [await the.connect('n1'), await the.connect('n2')];
  one.report(1, [statusOf('t1', TaskState.RUNNING), statusOf('t2', TaskState.FAILED)]);
  two.report(7, [statusOf('t2', TaskState.RUNNING), statusOf('unknown', TaskState.FAILED)]);
  await the.clock.advance(100);
  t.deepEqual(the.takeBatches(), [[`t1 ${TaskState.RUNNING}`, `t2 ${TaskState.RUNNING}`]]);
  t.deepEqual([one.take().at(-1), two.take().at(-1)], ['ack 1', 'ack 7']);
});

test('a few status batches are sent without delay, and sustained reports are paced', async (t) => {
  const the = await setUp([assigned('t1')]);
  const agent = await the.connect();
  const batchesOf = async (reports: number) => {
    for (let i = 1; i <= reports; i++) {
      agent.report(i, [statusOf('t1', TaskState.RUNNING)]);
      await the.clock.advance(5);
    }
    return the.takeBatches().length;
  };
  t.is(await batchesOf(4), 4);
  t.true((await batchesOf(160)) <= 11);
});

test('a status for a task that this replica does not have yet is not lost', async (t) => {
  const the = await setUp();
  const agent = await the.connect();
  the.consensus.readBarrier = async () => {
    await the.writer.write([createAction('task', assigned('new'))]);
    return 1;
  };
  agent.report(1, [statusOf('new', TaskState.RUNNING)]);
  await the.clock.advance(100);
  t.deepEqual(the.takeBatches(), [[`new ${TaskState.RUNNING}`]]);
});

test('a new session of a node closes the old one', async (t) => {
  const { connect, dispatcher, writer, clock } = await setUp();
  const [old, fresh] = [await connect(), await connect()];
  t.true(isShoalError(old.end, 'cancelled'));
  t.is(fresh.end, 'open');
  t.deepEqual(dispatcher.nodes(), ['n1']);
  fresh.take();
  await writer.write([createAction('task', assigned('t1'))]);
  await clock.advance(50);
  t.deepEqual(fresh.take(), ['changes task/t1']);
});

test('a manager without a leader closes its sessions and rejects new ones', async (t) => {
  const { connect, consensus, clock, dispatcher } = await setUp();
  const agent = await connect();
  await clock.advance(1_000);
  const leaderHeardAtMs = clock.monotonicMs();
  consensus.setStatus({ isLeader: false, leaderRaftId: undefined, leaderHeardAtMs });
  await clock.advance(LEADER_LEASE_MS - 600);
  t.is(agent.end, 'open');
  await clock.advance(1_200);
  t.true(isShoalError(agent.end, 'unavailable'));
  t.deepEqual(dispatcher.nodes(), []);
  const refused = await connect();
  t.true(isShoalError(refused.end, 'unavailable'));
  consensus.setStatus({ leaderRaftId: '2', leaderHeardAtMs: clock.monotonicMs() });
  t.is((await connect()).end, 'open');
});

test('a follower that is in contact with its leader keeps its sessions', async (t) => {
  const { connect, consensus, clock } = await setUp();
  const agent = await connect();
  for (let second = 0; second < 10; second++) {
    consensus.setStatus({
      isLeader: false,
      leaderRaftId: '2',
      leaderHeardAtMs: clock.monotonicMs(),
    });
    agent.beat();
    await clock.advance(1_000);
  }
  t.is(agent.end, 'open');
});

test('a removed node is notified of its removal', async (t) => {
  const { connect, writer } = await setUp();
  const agent = await connect();
  await writer.write([removeAction('node', 'n1')]);
  await settle();
  t.true(isShoalError(agent.end, 'permission-denied'));
  const again = await connect();
  t.true(isShoalError(again.end, 'permission-denied'));
});

test('an agent receives changes to its node spec, but not its own reports', async (t) => {
  const { connect, store, writer } = await setUp();
  const agent = await connect();
  agent.take();
  const node = store.get('node', 'n1');
  if (node?.spec === undefined || node.status === undefined) throw new Error('no node');
  await writer.write([updateAction('node', { ...node, status: { ...node.status, message: 'x' } })]);
  await settle();
  t.deepEqual(agent.take(), []);
  const now = store.get('node', 'n1') ?? node;
  const spec = { ...node.spec, availability: NodeAvailability.DRAIN };
  await writer.write([updateAction('node', { ...now, spec })]);
  await settle();
  const [update] = agent.heard;
  t.is(update?.$case === 'update' && update.value.node?.spec?.availability, NodeAvailability.DRAIN);
  t.is(update?.$case === 'update' && update.value.node?.description, undefined);
});

test('a stream is closed if its hello is missing or is not the first message', async (t) => {
  const { dispatcher, clock } = await setUp();
  const rude = new FakeAgent(dispatcher, 'n1');
  rude.beat();
  const silent = new FakeAgent(dispatcher, 'n2');
  await clock.advance(4_900);
  t.true(isShoalError(rude.end, 'failed-precondition'));
  t.is(silent.end, 'open');
  await clock.advance(200);
  t.true(isShoalError(silent.end, 'deadline-exceeded'));
});

test('a node cannot connect while it lacks a feature that is in use and that all nodes need', async (t) => {
  for (const [label, expected] of [
    ['test.managers', /^open$/],
    ['test.nodes', /uses the label test\.nodes, for which Shoal 9\.0\.0 is required/],
  ] as const) {
    const { dispatcher, clock, writer } = await setUp();
    const config = configFixture({ spec: { labels: { [label]: 'a' } } });
    await writer.write([createAction('config', config)]);
    const [old, current] = [new FakeAgent(dispatcher, 'n1'), new FakeAgent(dispatcher, 'n2')];
    old.hello(PREVIOUS_RELEASE);
    current.hello({ features: [...FEATURES] });
    await clock.advance(100);
    t.regex(messageOf(old.end), expected);
    t.is(current.end, 'open');
  }
});

test('a node that is too old is refused, and is reported to the leader without a session', async (t) => {
  const { dispatcher, clock, digests } = await setUp();
  const old = new FakeAgent(dispatcher, 'n1');
  old.hello({ shoalVersion: '0.0.1' });
  await clock.advance(2_000);
  t.true(isShoalError(old.end, 'failed-precondition'));
  t.regex(
    messageOf(old.end),
    /^node h runs Shoal 0\.0\.1, but this cluster requires .*: on that node/,
  );
  t.deepEqual(
    digests.flatMap(({ sessions }) => sessions),
    [],
  );
  t.deepEqual(
    digests.flatMap(({ refused }) => Object.keys(refused?.descriptions ?? {})),
    ['n1'],
  );
});

test('a session without heartbeats is closed some time after its node is down', async (t) => {
  const { connect, clock } = await setUp();
  const agent = await connect();
  await clock.advance(8_000);
  t.is(agent.end, 'open');
  await clock.advance(2_000);
  t.true(isShoalError(agent.end, 'deadline-exceeded'));
});

test('liveness digests go to the leader at most twice a second, and immediately on changes', async (t) => {
  const { connect, clock, digests, writer, store } = await setUp();
  await clock.advance(490);
  digests.length = 0;
  const agent = await connect();
  await clock.advance(25);
  t.is(digests.length, 1);
  t.like(digests[0]?.sessions[0], {
    nodeId: 'n1',
    address: '10.0.0.1',
    description: { hostname: 'h' },
  });
  for (let i = 0; i < 20; i++) {
    agent.beat();
    await clock.advance(100);
  }
  t.is(digests.length, 6, 'twice a second, however many come');
  t.is(digests[2]?.sessions[0]?.description, undefined, 'it has that already');
  digests.length = 0;
  await clock.advance(1_100);
  t.is(digests.length, 2, 'also when none comes');
  agent.beat();
  agent.say({ $case: 'goodbye', value: { reason: 'off' } });
  await clock.advance(25);
  t.deepEqual(digests.at(-1), { managerId: 'm1', sessions: [], departed: ['n1'] });
  t.is(agent.end, 'open', 'the cluster does not know yet');
  await clock.advance(600);
  t.deepEqual(digests.at(-1), { managerId: 'm1', sessions: [], departed: [] });
  const node = store.get('node', 'n1');
  if (node === undefined) throw new Error('no node n1');
  const status = { state: NodeState.DOWN, message: 'the node shut down gracefully', address: '' };
  await writer.write([updateAction('node', { ...node, status })]);
  await clock.advance(1);
  t.is(agent.end, 'ended');
});

test('a manager whose only session is its own agent sends a digest with each heartbeat', async (t) => {
  const { connect, clock, digests, writer } = await setUp();
  await writer.write([createAction('node', nodeFixture({ id: 'm1' }))]);
  const agent = await connect('m1');
  agent.beat();
  await clock.advance(1);
  digests.length = 0;
  for (let second = 0; second < 5; second++) {
    await clock.advance(1_000);
    agent.beat();
    await clock.advance(1);
    t.is(digests.at(-1)?.sessions[0]?.silentMs, 0);
  }
  t.true(digests.length <= 6);
});

test('a manager reports its host as alive while the local agent restarts', async (t) => {
  const { connect, clock, digests, writer, host } = await setUp();
  await writer.write([createAction('node', nodeFixture({ id: 'm1' }))]);
  const agent = await connect('m1');
  agent.hangUp();
  const isVouched = async (afterMs: number) => {
    await clock.advance(afterMs);
    return digests.at(-1)?.sessions[0]?.vouched === true;
  };
  t.true(await isVouched(13_000));
  t.false(await isVouched(5_000), 'nobody starts it');
  host.agentProcess = 'second';
  t.true(await isVouched(2_000), 'its process is there');
  t.true(await isVouched(95_000));
  t.false(await isVouched(10_000), 'it does not get anywhere');
});

test('a manager reports another host as alive while its agent restarts and its responder answers', async (t) => {
  const { connect, clock, digests, writer } = await setUp();
  await writer.write([createAction('node', nodeFixture({ id: 'm1' }))]);
  const [local, other, restarting] = [await connect('m1'), await connect('n2'), await connect()];
  const asked = (agent: typeof local) => {
    const ack = agent.heard.findLast(({ $case }) => $case === 'ack');
    return ack?.$case === 'ack' ? ack.value.missing?.nodeIds : undefined;
  };
  const silenceAfter = async (agent: typeof local, ms: number) => {
    agent.say({
      $case: 'heartbeat',
      value: { appliedRevision: 0, responding: { nodeIds: ['n1'] } },
    });
    await clock.advance(ms);
    return digests.at(-1)?.sessions.find(({ vouched }) => vouched)?.silentMs;
  };
  restarting.hangUp();
  await clock.advance(1);
  t.deepEqual(asked(local), ['n1']);
  t.is(await silenceAfter(other, 600), undefined, 'only the local agent is trusted');
  t.is(asked(other), undefined);
  t.true(((await silenceAfter(local, 600)) ?? Infinity) <= 600);
  t.true(((await silenceAfter(local, 5_000)) ?? 0) > 4_000, 'the silence grows without answers');
  for (let second = 0; second < 9; second++) await silenceAfter(local, 1_000);
  t.is(await silenceAfter(local, 600), undefined, 'the time for a restart is limited');
  t.false(asked(local)?.includes('n1') ?? false);
});

test('a manager notices the restart of a local agent that is connected to another manager', async (t) => {
  const { clock, digests, writer, host } = await setUp();
  await writer.write([createAction('node', nodeFixture({ id: 'm1' }))]);
  const isVouched = async (process: string | undefined, afterMs: number) => {
    host.agentProcess = process;
    await clock.advance(afterMs);
    return digests.at(-1)?.sessions[0]?.vouched === true;
  };
  t.false(await isVouched('first', 5_000));
  t.true(await isVouched(undefined, 13_000));
  t.false(await isVouched(undefined, 5_000));
  t.true(await isVouched('second', 60_000));
  t.true(await isVouched('third', 30_000));
  t.false(await isVouched('fourth', 20_000), 'a crash loop does not extend the time');
});

test('a new leader receives every node description, and a goodbye is resent until delivered', async (t) => {
  const { connect, clock, digests, leader, consensus } = await setUp();
  await connect('n2');
  const agent = await connect('n1');
  await clock.advance(600);
  leader.digestError = new NotLeaderError(undefined);
  agent.say({ $case: 'goodbye', value: { reason: 'off' } });
  await clock.advance(1_000);
  t.is(agent.end, 'ended', 'an agent that leaves does not wait for a leader for ever');
  digests.length = 0;
  leader.digestError = undefined;
  consensus.setStatus({
    term: 2,
    isLeader: false,
    leaderRaftId: '2',
    leaderHeardAtMs: clock.monotonicMs(),
  });
  await clock.advance(600);
  t.deepEqual(digests[0]?.departed, ['n1']);
  t.is(digests[0]?.sessions[0]?.description?.hostname, 'h');
});

test('a node that has applied all its assignments counts as up to date with the store', async (t) => {
  const { connect, clock, digests, writer, store } = await setUp([assigned('t1')]);
  const agent = await connect();
  const first = agent.heard.find(({ $case }) => $case === 'assignments');
  const revision = first?.$case === 'assignments' ? first.value.revision : 0;
  await writer.write([createAction('task', assigned('far', 'n2'))]);
  await clock.advance(600);
  t.is(digests.at(-1)?.sessions[0]?.appliedRevision, 0, 'it has applied nothing yet');
  agent.beat(revision);
  await clock.advance(600);
  t.is(digests.at(-1)?.sessions[0]?.appliedRevision, store.index);
});

test('an applied revision from before a restore does not outlast the next heartbeat', async (t) => {
  const { connect, digests, clock } = await setUp([assigned('t1')]);
  const agent = await connect();
  agent.beat(1_000_000);
  await clock.advance(600);
  agent.beat(0);
  await clock.advance(600);
  t.is(digests.at(-1)?.sessions[0]?.appliedRevision, 0);
});

test('stopping the manager closes its sessions', async (t) => {
  const { connect, stop, running } = await setUp();
  const agent = await connect();
  stop.abort();
  await running;
  await settle();
  t.true(isShoalError(agent.end, 'unavailable'));
});

const backEnd = (id: string, nodeId: string) =>
  taskFixture({
    id,
    nodeId,
    serviceId: 's1',
    desiredState: TaskState.RUNNING,
    status: { state: TaskState.RUNNING, healthy: true },
    networks: [{ networkId: 'net', addresses: ['10.0.1.5/24'] }],
  });

/** Returns an action that asks a stored task to stop. */
function stopping(view: ReadView, id: string, desiredState: TaskState = TaskState.SHUTDOWN) {
  const task = view.get('task', id);
  if (task === undefined) throw new Error(`no task ${id}`);
  return updateAction('task', { ...task, desiredState });
}

/** Summarizes the task's state in the last message to the agent that included it. */
function lastOf(agent: FakeAgent, taskId: string): string | undefined {
  for (const message of agent.heard.toReversed()) {
    if (message.$case !== 'assignments') continue;
    const item = message.value.changes.find(({ key }) => key === `task/${taskId}`)?.item;
    if (item?.item?.$case !== 'task') continue;
    const drain = item.draining === true ? `draining ${item.drainWaitsFor ?? ''}` : 'free';
    return `${item.item.value.desiredState} ${drain}`.trim();
  }
  return undefined;
}

test('a stopping backend drains until the leader confirms that all hosts have the change', async (t) => {
  const { connect, writer, clock, asked, store } = await setUp([backEnd('t1', 'n1')]);
  const agent = await connect();
  t.is(lastOf(agent, 't1'), `${TaskState.RUNNING} free`);
  const index = await writer.write([stopping(store, 't1')]);
  await clock.advance(20);
  t.is(lastOf(agent, 't1'), `${TaskState.SHUTDOWN} draining`);
  t.deepEqual(
    asked.map(({ request }) => [request.revision, request.networkIds]),
    [[index, ['net']]],
  );
  await clock.advance(500);
  t.is(lastOf(agent, 't1'), `${TaskState.SHUTDOWN} draining`);
  asked[0]?.answer.resolve({ lagging: [] });
  await clock.advance(20);
  t.is(lastOf(agent, 't1'), `${TaskState.SHUTDOWN} free`);
  t.is(asked.length, 1);
});

test('a drain ends after a minute when no leader responds', async (t) => {
  const { connect, writer, clock, asked, store } = await setUp([backEnd('t1', 'n1')]);
  const agent = await connect();
  await writer.write([stopping(store, 't1', TaskState.REMOVE)]);
  await clock.advance(20);
  asked[0]?.answer.reject(new NotLeaderError(undefined));
  for (let second = 0; second < 59; second++) {
    agent.beat();
    await clock.advance(1_000);
  }
  t.is(asked.length, 2, 'a leader that is not one is asked again');
  t.is(lastOf(agent, 't1'), `${TaskState.REMOVE} draining`);
  agent.beat();
  await clock.advance(1_050);
  t.is(lastOf(agent, 't1'), `${TaskState.REMOVE} free`);
  t.is(asked.length, 2);
});

test("tasks that stop together share one drain request, which omits other managers' tasks", async (t) => {
  const tasks = [backEnd('t1', 'n1'), backEnd('t2', 'n1'), backEnd('t3', 'n2')];
  const { connect, writer, clock, asked, store } = await setUp(tasks);
  const agent = await connect('n1');
  for (const id of ['t1', 't2']) await writer.write([stopping(store, id)]);
  await clock.advance(20);
  await writer.write([stopping(store, 't3')]);
  await clock.advance(20);
  t.is(asked.length, 1);
  // The third task's node connects to this manager, which must now ask the leader.
  const other = await connect('n2');
  await clock.advance(20);
  t.is(lastOf(other, 't3'), `${TaskState.SHUTDOWN} draining`);
  await clock.advance(1_000);
  t.is(asked.length, 2);
  for (const { answer } of asked) answer.resolve({ lagging: [] });
  await clock.advance(20);
  t.is(lastOf(other, 't3'), `${TaskState.SHUTDOWN} free`);
  t.is(lastOf(agent, 't2'), `${TaskState.SHUTDOWN} free`);
});

test('a drain reports the hosts that the leader is still waiting for', async (t) => {
  const { connect, writer, clock, asked, store } = await setUp([backEnd('t1', 'n1')]);
  const agent = await connect();
  await writer.write([stopping(store, 't1')]);
  await clock.advance(20);
  const hostname = store.get('node', 'n2')?.description?.hostname;
  const busy = { nodeId: 'n2', fault: '', givenUp: false };
  asked[0]?.answer.resolve({ lagging: [busy] });
  await clock.advance(20);
  t.is(lastOf(agent, 't1'), `${TaskState.SHUTDOWN} draining ${hostname}`);
  t.is(asked.length, 2);
  const broken = { nodeId: 'n2', fault: 'nft: no', givenUp: true };
  asked[1]?.answer.resolve({ lagging: [broken] });
  await clock.advance(20);
  t.is(lastOf(agent, 't1'), `${TaskState.SHUTDOWN} free`);
});

test("during a drain a node's applied revision is reported immediately, for that node only", async (t) => {
  const { connect, writer, clock, digests, store } = await setUp([backEnd('t1', 'n1')]);
  const agent = await connect('n1');
  await connect('n2');
  await clock.advance(600);
  agent.beat(1);
  await clock.advance(50);
  const before = digests.length;
  agent.beat(2);
  await clock.advance(50);
  t.is(digests.length, before, 'nobody waits for it');
  const index = await writer.write([stopping(store, 't1')]);
  agent.beat(index);
  await clock.advance(30);
  t.is(digests.length, before + 1);
  t.deepEqual(
    digests.at(-1)?.sessions.map(({ nodeId, appliedRevision }) => [nodeId, appliedRevision]),
    [['n1', index]],
  );
});
