// Checks that an alert sink gets one message for each beginning and end of an alert, at a bounded rate. Two replicas of
// one log take turns as the leader, and the service fails in every documented way. A seed determines each run.

import test from 'ava';
import { alertOf } from '../../../../manager/integrations/events/alert-rules.ts';
import { AlertSinks } from '../../../../manager/integrations/events/alert-sinks.ts';
import type { Outcome } from '../../../../manager/integrations/events/messages/outcome.ts';
import { runEvents } from '../../../../manager/integrations/events/runner.ts';
import type { SendMessage } from '../../../../manager/integrations/events/sink.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction, removeAction } from '../../../../manager/store/tables.ts';
import type { Writer } from '../../../../manager/store/types.ts';
import { StoreWriter } from '../../../../manager/store/writer.ts';
import { aborted } from '../../../../shared/async/abort.ts';
import { EVENT_SINK_LABEL } from '../../../../shared/labels/names.ts';
import { silentLog } from '../../../../shared/log.ts';
import { randomInt } from '../../../../shared/random.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import {
  clusterFixture,
  configFixture,
  secretFixture,
  serviceFixture,
} from '../../../support/objects.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { InMemoryConsensus } from '../../../support/store.ts';

const MINUTE = 60_000;
const SENT: Outcome = { kind: 'sent', error: '' };
const EMAIL = {
  type: 'email',
  url: 'smtp://mail',
  from: 'a@b',
  to: ['ann@b', 'bob@b'],
  username: 'a',
  'password-secret': 'key',
};
const never = new AbortController().signal;

class World {
  readonly clock = new ManualClock();
  readonly random: SeededRandom;
  readonly writer: StoreWriter;
  readonly attempts: { atMs: number; title: string; body: string; to: unknown; kind: string }[] =
    [];
  respond: () => Outcome | 'hang' = () => SENT;
  /** Replaces the leader's writes. */
  write: Writer['write'] | undefined;
  readonly #stores: [Store, Store];
  #leader: { sinks: AlertSinks; stop: AbortController; ended: Promise<void> } | undefined;

  constructor(seed = 1, historyChanges = 4096) {
    this.random = new SeededRandom(seed);
    const stores = [new Store({ historyChanges }), new Store({ historyChanges })] as const;
    this.#stores = [...stores];
    const consensus = new InMemoryConsensus({
      apply: (index, data) => {
        for (const store of stores) store.apply(index, data);
      },
      snapshot: () => stores[0].snapshot(),
      restore: () => undefined,
    });
    const { clock, random } = this;
    this.writer = new StoreWriter({ consensus, store: stores[0], clock, random });
  }

  get store(): Store {
    return this.#stores[0];
  }

  get sinks(): AlertSinks {
    if (this.#leader === undefined) throw new TypeError('there is no leader');
    return this.#leader.sinks;
  }

  get titles(): string[] {
    return this.attempts.filter(({ kind }) => kind === 'sent').map(({ title }) => title);
  }

  async addSink(): Promise<this> {
    const spec = {
      name: 'ops',
      labels: { [EVENT_SINK_LABEL]: '' },
      data: Buffer.from(JSON.stringify(EMAIL)),
    };
    await this.writer.write([
      createAction('cluster', clusterFixture()),
      createAction('config', configFixture({ spec })),
    ]);
    await this.changeLeader();
    return this;
  }

  /** Begins or ends the alert of a node, and returns the heading that reports the change. */
  async toggle(name: string): Promise<string> {
    const alert = alertOf('node-down', { id: name, name }, 'no heartbeat');
    const isActive = this.store.get('alert', alert.id) !== undefined;
    await this.writer.write([
      isActive ? removeAction('alert', alert.id) : createAction('alert', alert),
    ]);
    return `${isActive ? 'RESOLVED' : 'ALERT'} Node down: ${name}`;
  }

  async changeLeader(): Promise<void> {
    await this.stop();
    this.#stores.reverse();
    const { store, clock, random } = this;
    const writer: Writer = Object.assign(Object.create(this.writer), {
      write: (...args: Parameters<Writer['write']>) =>
        (this.write ?? this.writer.write.bind(this.writer))(...args),
    });
    const deps = { store, writer, clock, random, log: silentLog };
    const sinks = new AlertSinks({ ...deps, sendMessage: this.#send });
    const stop = new AbortController();
    const openSink = () => {
      throw new TypeError('there is no event sink');
    };
    this.#leader = {
      sinks,
      stop,
      ended: runEvents({ ...deps, openSink, alertSinks: sinks }, stop.signal),
    };
    await clock.advance(0);
  }

  async stop(): Promise<void> {
    this.#leader?.stop.abort(new Error('leadership ended'));
    await this.#leader?.ended;
  }

  readonly #send: SendMessage = async ({ target }, message, signal) => {
    const outcome = this.respond();
    const kind = outcome === 'hang' ? outcome : outcome.kind;
    this.attempts.push({
      ...message,
      atMs: this.clock.now(),
      to: 'to' in target && target.to,
      kind,
    });
    if (outcome !== 'hang') return outcome;
    await aborted(signal);
    throw signal.reason;
  };
}

for (let seed = 1; seed <= 20; seed++) {
  test(`each beginning and end is reported once through outages and leader changes, seed ${seed}`, async (t) => {
    const world = await new World(seed).addSink();
    const { random, clock } = world;
    await clock.advance(5_000);
    const faults = [
      { kind: 'retry', error: 'x' },
      { kind: 'refused', error: 'x' },
      'hang',
    ] as const;
    world.respond = () => faults[randomInt(random, 0, 6)] ?? SENT;
    const headings = () =>
      world.attempts.flatMap(({ kind, body }) =>
        kind === 'sent' ? (body.match(/^(ALERT|RESOLVED).*/gm) ?? []) : [],
      );
    const changes: string[] = [];
    for (let step = 0; step < 200; step++) {
      const name = `h${randomInt(random, 0, 10)}`;
      const ofNode = (all: string[]) => all.filter((heading) => heading.endsWith(name)).length;
      const dice = random.next();
      if (dice < 0.2) await world.changeLeader();
      else if (dice < 0.3) await world.writer.write([createAction('service', serviceFixture())]);
      // Two changes of one alert would be merged, so the previous one must have been reported.
      else if (ofNode(changes) === ofNode(headings())) changes.push(await world.toggle(name));
      await clock.advance(randomInt(random, 0, random.next() < 0.3 ? 10 * MINUTE : 8_000));
    }
    world.respond = () => SENT;
    await clock.advance(60 * MINUTE);
    t.true(changes.length > 20);
    t.deepEqual(headings().sort(), changes.sort());
    const { index } = world.store;
    await clock.advance(60 * MINUTE);
    t.is(world.store.index, index, 'nothing is written while nothing happens');
    t.is(clock.timers, 0);
    await world.stop();
  });
}

test('a storm is one message, and a day of flapping stays within the limits of all services', async (t) => {
  const world = await new World().addSink();
  for (let i = 0; i < 300; i++) await world.toggle(`h${i}`);
  await world.clock.advance(5_000);
  t.deepEqual(world.titles, ['300 alerts']);
  for (let step = 0; step < 1_438; step++) {
    await world.toggle('flapping');
    await world.clock.advance(step < 100 ? 1_000 : 64_000);
  }
  await world.clock.advance(6 * MINUTE);
  const times = world.attempts.map(({ atMs }) => atMs);
  t.true(times.length > 200 && times.length <= 250, `${times.length} messages`);
  t.true(times.every((atMs, i) => atMs - (times[i - 1] ?? Number.NEGATIVE_INFINITY) >= 5_000));
  t.is(world.titles.at(-1), 'Resolved: Node down: flapping');
  await world.stop();
});

test('a new sink receives the active alerts once, even if the leader changes first', async (t) => {
  const world = new World();
  await world.toggle('h1');
  await world.addSink();
  for (const delayMs of [3_000, 5_000, MINUTE]) {
    await world.clock.advance(delayMs);
    await world.changeLeader();
  }
  await world.clock.advance(MINUTE);
  t.deepEqual(world.titles, ['Node down: h1']);
  await world.stop();
});

test('a leader without a quorum sends nothing, and a leader with a full disk still sends', async (t) => {
  const world = await new World().addSink();
  await world.clock.advance(MINUTE);
  await world.toggle('h1');
  world.write = (_, signal = never) => aborted(signal).then(() => Promise.reject(signal.reason));
  await world.clock.advance(MINUTE);
  t.deepEqual(world.titles, []);
  world.write = () => Promise.reject(new Error('the disk is full'));
  await world.changeLeader();
  await world.clock.advance(MINUTE);
  t.deepEqual(world.titles, ['Node down: h1']);
  await world.stop();
});

test('an outage that outlasts the history loses nothing, and a new leader then reports the gap', async (t) => {
  for (const hasNewLeader of [false, true]) {
    const world = await new World(1, 20).addSink();
    await world.clock.advance(MINUTE);
    world.respond = () => ({ kind: 'retry', error: 'down' });
    for (const name of ['h1', 'h2', 'h2']) await world.toggle(name);
    for (let i = 0; i < 60; i++)
      await world.writer.write([createAction('service', serviceFixture())]);
    await world.clock.advance(MINUTE);
    t.like(world.sinks.list(), [{ name: 'ops', type: 'email', secrets: ['key'], error: 'down' }]);
    if (hasNewLeader) await world.changeLeader();
    world.respond = () => SENT;
    await world.clock.advance(10 * MINUTE);
    t.deepEqual(world.titles, [hasNewLeader ? 'Node down: h1' : '1 alert, 1 resolved']);
    t.is(world.attempts.at(-1)?.body.startsWith('Alerts may have'), hasNewLeader);
    t.like(world.sinks.list(), [{ error: '' }]);
    await world.stop();
  }
});

test('the pause that a service requires is kept, and a rejected message is not repeated', async (t) => {
  const world = await new World().addSink();
  const outcomes: Outcome[] = [
    { kind: 'retry', error: '429', waitMs: 20 * MINUTE },
    { kind: 'rejected', error: '400' },
    { ...SENT, waitMs: 20 * MINUTE },
  ];
  world.respond = () => outcomes.shift() ?? SENT;
  const attemptsAfter = async (minutes: number, name?: string) => {
    if (name) await world.toggle(name);
    await world.clock.advance(minutes * MINUTE);
    return world.attempts.length;
  };
  t.deepEqual([await attemptsAfter(19, 'h1'), await attemptsAfter(60)], [1, 2]);
  t.deepEqual(
    [await attemptsAfter(1, 'h2'), await attemptsAfter(18, 'h3'), await attemptsAfter(2)],
    [3, 3, 4],
  );
  t.deepEqual(world.titles, ['Node down: h2', 'Node down: h3']);
  await world.stop();
});

test('a revoked webhook is not used again until its secret is replaced or a test succeeds', async (t) => {
  const repairs = [
    (world: World) =>
      world.writer.write([createAction('secret', secretFixture({ spec: { name: 'key' } }))]),
    (world: World) => world.sinks.test('ops', never),
  ];
  for (const repair of repairs) {
    const world = await new World().addSink();
    world.respond = () => ({ kind: 'revoked', error: 'status 404' });
    for (const name of ['h1', 'h2']) {
      await world.toggle(name);
      await world.clock.advance(24 * 60 * MINUTE);
    }
    t.is(world.attempts.length, 1);
    await t.throwsAsync(world.sinks.test('ops', never), {
      message: 'the test message failed: status 404',
    });
    world.respond = () => SENT;
    await repair(world);
    await world.clock.advance(MINUTE);
    t.is(world.titles.at(-1), '2 alerts');
    await world.stop();
  }
});

test('a mail is repeated only for a deferred recipient, who does not delay the others', async (t) => {
  const world = await new World().addSink();
  const partial: Outcome = { kind: 'sent', error: 'bob@b: 451', deferred: ['bob@b'] };
  const outcomes = [partial];
  world.respond = () => outcomes.shift() ?? SENT;
  await world.toggle('h1');
  await world.clock.advance(MINUTE);
  await world.toggle('h2');
  await world.clock.advance(60 * MINUTE);
  t.deepEqual(
    world.attempts.map(({ title, to }) => `${title} ${to}`),
    ['Node down: h1 ann@b,bob@b', 'Node down: h2 ann@b,bob@b', 'Node down: h1 bob@b'],
  );
  outcomes.push(partial);
  await t.throwsAsync(world.sinks.test('ops', never), {
    message: /reached only some recipients: bob@b: 451/,
  });
  await world.stop();
});
