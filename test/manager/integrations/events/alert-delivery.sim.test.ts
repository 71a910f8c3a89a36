// Checks that an alert sink gets one message for each beginning and end of an alert, at a bounded rate. Two replicas of
// one log take turns as the leader, and the service fails in every documented way. A seed determines each run.

import test from 'ava';
import { AlertSinks } from '../../../../manager/integrations/events/alert-sinks.ts';
import type { Outcome } from '../../../../manager/integrations/events/messages/outcome.ts';
import { runEvents } from '../../../../manager/integrations/events/runner.ts';
import type { SendMessage } from '../../../../manager/integrations/events/sink.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction, removeAction, updateAction } from '../../../../manager/store/tables.ts';
import type { Writer } from '../../../../manager/store/types.ts';
import { StoreWriter } from '../../../../manager/store/writer.ts';
import { aborted } from '../../../../shared/async/abort.ts';
import { Alert, type ProblemDetails, Release } from '../../../../shared/gen/shoal/v1/objects.ts';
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
import { trackProblems } from '../../../support/problems.ts';
import { seeds } from '../../../support/sample.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { InMemoryConsensus } from '../../../support/store.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const CRITICAL = { severity: 'critical' };
const HEARTBEAT = { type: 'heartbeat', 'url-secret': 'url' };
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

function alertOf(name: string, details: Partial<ProblemDetails>): Alert {
  return Alert.fromPartial({
    id: `node-down/${name}`,
    kind: 'node-down',
    subjectId: name,
    subjectName: name,
    message: 'no heartbeat',
    details: { severity: 'warning', ...details },
  });
}

class World {
  readonly clock = new ManualClock();
  readonly random: SeededRandom;
  readonly writer: StoreWriter;
  readonly attempts: { atMs: number; title: string; body: string; to: unknown; kind: string }[] =
    [];
  respond: (type: string) => Outcome | 'hang' = () => SENT;
  hasQuorum = true;
  /** Whether the next leader derives the problems from the state. Otherwise the test writes them. */
  derivesProblems = false;
  /** Replaces the leader's writes. */
  write: Writer['write'] | undefined;
  readonly #stores: [Store, Store];
  #leader: { sinks: AlertSinks; stop: AbortController; ended: Promise<unknown> } | undefined;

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

  /** The stored error of the sink, from which the problem `sink-failing` is derived. */
  get failure(): string {
    return this.store.get('sink', this.sinkId)?.failure ?? '';
  }

  get sinkId(): string {
    return this.store.byName('config', 'ops')?.id ?? '';
  }

  async addSink(settings: object = EMAIL): Promise<this> {
    const spec = {
      name: 'ops',
      labels: { [EVENT_SINK_LABEL]: '' },
      data: Buffer.from(JSON.stringify(settings)),
    };
    await this.writer.write([
      createAction('cluster', clusterFixture()),
      createAction('config', configFixture({ spec })),
    ]);
    await this.changeLeader();
    return this;
  }

  async addSecret(): Promise<void> {
    await this.writer.write([createAction('secret', secretFixture({ spec: { name: 'key' } }))]);
  }

  /** Begins or ends the alert of a node, and returns the heading that reports the change. */
  async toggle(name: string, details: Partial<ProblemDetails> = {}): Promise<string> {
    const alert = alertOf(name, details);
    const isActive = this.store.get('alert', alert.id) !== undefined;
    await this.writer.write([
      isActive ? removeAction('alert', alert.id) : createAction('alert', alert),
    ]);
    return `${isActive ? 'RESOLVED' : 'ALERT'} Node down: ${name}`;
  }

  async update(name: string, details: Partial<ProblemDetails>): Promise<void> {
    const alert = alertOf(name, details);
    const { meta } = this.store.get('alert', alert.id) ?? {};
    await this.writer.write([updateAction('alert', { ...alert, meta })]);
  }

  /** Records a release, and ends it in the state `deployed` unless the fields have another one. */
  async release(number: number, fields: Partial<Release> = {}): Promise<void> {
    const id = `shop/${number}`;
    const base = { id, number, stack: 'shop', kind: 'deploy', author: { name: 'git' } };
    const release = Release.fromPartial({ ...base, state: 'deployed', ...fields });
    await this.writer.write([createAction('release', { ...release, state: 'deploying' })]);
    // A finished release is written again when its verdict changes.
    for (const message of ['', 'again']) {
      const { meta } = this.store.get('release', id) ?? {};
      await this.writer.write([updateAction('release', { ...release, message, meta })]);
    }
  }

  /** Returns the titles of the messages that arrive within `durationMs`. */
  async titlesWithin(durationMs: number): Promise<string[]> {
    const before = this.titles.length;
    await this.clock.advance(durationMs);
    return this.titles.slice(before);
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
    const readBarrier = () =>
      this.hasQuorum ? Promise.resolve(store.index) : Promise.reject(new Error('no leader'));
    const sinks = new AlertSinks({ ...deps, consensus: { readBarrier }, sendMessage: this.#send });
    const stop = new AbortController();
    const openSink = () => {
      throw new TypeError('there is no event sink');
    };
    this.#leader = {
      sinks,
      stop,
      ended: Promise.all([
        runEvents({ ...deps, openSink, alertSinks: sinks }, stop.signal),
        this.derivesProblems &&
          trackProblems({ ...deps, consensus: { onStatus: () => () => undefined } }, stop.signal),
      ]),
    };
    await clock.advance(0);
  }

  async stop(): Promise<void> {
    this.#leader?.stop.abort(new Error('leadership ended'));
    await this.#leader?.ended;
  }

  readonly #send: SendMessage = async ({ target }, message, signal) => {
    const outcome = this.respond(target.kind);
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

for (const seed of seeds(20)) {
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

for (const severity of ['warning', 'critical'])
  test(`a storm is one message, and a day of ${severity} flapping stays within the limits of all services`, async (t) => {
    const world = await new World().addSink();
    for (let i = 0; i < 300; i++) await world.toggle(`h${i}`);
    await world.clock.advance(5_000);
    t.deepEqual(world.titles, ['300 alerts']);
    for (let step = 0; step < 1_438; step++) {
      await world.toggle('flapping', { severity });
      await world.clock.advance(step < 100 ? 1_000 : 64_000);
    }
    await world.clock.advance(7 * MINUTE);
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
    t.regex(world.sinks.list()[0]?.error ?? '', /^secret key not found/);
    await world.addSecret();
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
    SENT,
    { ...SENT, waitMs: 20 * MINUTE },
  ];
  world.respond = () => outcomes.shift() ?? SENT;
  const attemptsAfter = async (minutes: number, name?: string) => {
    if (name) await world.toggle(name);
    await world.clock.advance(minutes * MINUTE);
    return world.attempts.length;
  };
  t.deepEqual([await attemptsAfter(19, 'h1'), await attemptsAfter(60)], [1, 3]);
  t.deepEqual(
    [await attemptsAfter(1, 'h2'), await attemptsAfter(18, 'h3'), await attemptsAfter(2)],
    [4, 4, 5],
  );
  t.deepEqual(world.titles, ['This sink works again', 'Node down: h2', 'Node down: h3']);
  await world.stop();
});

test('a refused sink is tried again: slowly, or at once after a new secret, a test or a critical alert', async (t) => {
  const repairs = [
    (world: World) => world.addSecret(),
    (world: World) => world.sinks.test('ops', never),
    (world: World) => world.update('h1', CRITICAL),
    (world: World) => world.clock.advance(30 * MINUTE),
  ];
  for (const repair of repairs) {
    const world = await new World().addSink();
    world.respond = () => ({ kind: 'refused', error: 'status 404' });
    for (const name of ['h1', 'h2']) {
      await world.toggle(name);
      await world.clock.advance(24 * 60 * MINUTE);
    }
    t.true(world.attempts.length > 90 && world.attempts.length < 200);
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

test('a critical alert is sent at once although warnings have used up their budget', async (t) => {
  const world = await new World().addSink();
  for (let i = 0; i < 30; i++) {
    await world.toggle(`warning${i}`);
    await world.clock.advance(6_000);
  }
  t.is(world.titles.length, 10);
  for (let i = 0; i < 10; i++) {
    await world.toggle(`h${i}`, CRITICAL);
    t.is((await world.titlesWithin(5_000)).length, 1);
    t.true(world.attempts.at(-1)?.body.startsWith(`ALERT Node down: h${i}\n`));
  }
  await world.stop();
});

test('critical alerts are repeated once a day while they last, however often the leader changes', async (t) => {
  for (const hasElections of [false, true]) {
    const world = await new World().addSink();
    const pass = async (hours: number) => {
      const titles: string[] = [];
      for (let hour = 0; hour < hours; hour++) {
        titles.push(...(await world.titlesWithin(HOUR)));
        if (hasElections) await world.changeLeader();
      }
      return titles;
    };
    await world.toggle('warning');
    await world.toggle('h1', CRITICAL);
    t.deepEqual(await pass(23), ['2 alerts']);
    t.deepEqual(await pass(24), ['Still active: Node down: h1']);
    await world.toggle('h2', CRITICAL);
    t.deepEqual(await pass(24), ['Node down: h2', 'Still active: 2 alerts']);
    for (const name of ['h1', 'h2']) await world.toggle(name);
    t.deepEqual(await pass(72), ['Resolved: 2 alerts']);
    t.is(world.clock.timers, 0);
    await world.stop();
  }
});

test('a repetition that waits for a failing sink is sent once, and not for an alert that has ended', async (t) => {
  const world = await new World().addSink();
  for (const name of ['h1', 'h2']) await world.toggle(name, CRITICAL);
  await world.clock.advance(HOUR);
  world.respond = () => ({ kind: 'refused', error: '403' });
  await world.clock.advance(60 * HOUR);
  await world.toggle('h1');
  world.respond = () => SENT;
  t.deepEqual(await world.titlesWithin(HOUR), ['1 alert, 1 resolved']);
  await world.stop();
});

for (const [settings, expected] of [
  [{}, ['critical', 'warning']],
  [{ 'min-severity': 'critical' }, ['critical']],
  [{ 'min-severity': 'info', previews: true }, ['critical', 'info', 'preview', 'warning']],
] as const) {
  test(`a sink with the settings ${JSON.stringify(settings)} receives ${expected}`, async (t) => {
    const world = new World();
    const toggleAll = async () => {
      for (const severity of ['critical', 'warning', 'info'])
        await world.toggle(severity, { severity });
      await world.toggle('preview', { ...CRITICAL, isPreview: true });
    };
    await toggleAll();
    await world.addSink({ ...EMAIL, ...settings });
    for (let round = 0; round < 3; round++) {
      await world.clock.advance(MINUTE);
      const names = world.attempts[round]?.body.match(/(?<=^[A-Z]+ Node down: ).*/gm);
      t.deepEqual(names?.sort(), [...expected]);
      await toggleAll();
    }
    await world.stop();
  });
}

test('a change of a problem is sent only if it is worse, or if the sink will not receive its end', async (t) => {
  for (const [minSeverity, expected] of [
    ['warning', ['ALERT', '', 'ALERT', 'ALERT', '', 'RESOLVED']],
    ['critical', ['', '', 'ALERT', 'ALERT', 'MUTED', '']],
  ] as const) {
    const world = await new World().addSink({ ...EMAIL, 'min-severity': minSeverity });
    const states: string[] = [];
    for (const step of [
      () => world.toggle('h1'),
      () => world.update('h1', { isUnobserved: true }),
      () => world.update('h1', CRITICAL),
      () => world.update('h1', { ...CRITICAL, sinceMs: 1 }),
      () => world.update('h1', { sinceMs: 1 }),
      () => world.toggle('h1'),
    ]) {
      await step();
      const [title] = await world.titlesWithin(MINUTE);
      states.push((title && world.attempts.at(-1)?.body.split(' ')[0]) ?? '');
    }
    t.deepEqual(states, [...expected]);
    await world.stop();
  }
});

test('a lasting failure is stored through elections until a message arrives, and a single one is not', async (t) => {
  for (const kind of ['retry', 'refused', 'rejected'] as const) {
    const world = await new World().addSink();
    await world.addSecret();
    const failures = new Set<string>();
    world.store.onCommit(() => failures.add(world.failure));
    const outcomes: Outcome[] = [{ kind, error: 'once' }];
    world.respond = () => outcomes.shift() ?? SENT;
    await world.toggle('h1');
    t.is((await world.titlesWithin(MINUTE)).length, 1);
    t.deepEqual([...failures], ['']);
    world.respond = () => ({ kind, error: 'always' });
    await world.toggle('h2');
    await world.clock.advance(5 * MINUTE);
    failures.clear();
    await world.toggle(world.sinkId);
    await world.changeLeader();
    t.like(world.sinks.list(), [{ error: 'always' }]);
    await world.clock.advance(HOUR);
    t.deepEqual([...failures], ['always']);
    world.respond = () => SENT;
    t.deepEqual(await world.titlesWithin(HOUR), [
      kind === 'rejected' ? 'This sink works again' : 'Node down: h2',
    ]);
    t.is(world.failure, '');
    await world.stop();
  }
});

test('a heartbeat is sent twice a minute without a write, and only while there is a quorum', async (t) => {
  const world = await new World().addSink(HEARTBEAT);
  await world.toggle('h1', CRITICAL);
  await world.clock.advance(MINUTE);
  const { index } = world.store;
  t.is((await world.titlesWithin(10 * MINUTE)).length, 20);
  world.hasQuorum = false;
  t.deepEqual(await world.titlesWithin(10 * MINUTE), []);
  await t.throwsAsync(world.sinks.test('ops', never), { message: /cannot confirm the quorum/ });
  t.is(world.store.index, index);
  world.hasQuorum = true;
  const before = world.titles.length;
  await world.changeLeader();
  t.is(world.titles.length, before + 1, 'a new leader does not wait');
  await world.stop();
  t.is(world.clock.timers, 0);
});

test('a heartbeat URL that fails is stored as failing until it responds again', async (t) => {
  const world = await new World().addSink(HEARTBEAT);
  const outcomes: Outcome[] = [{ kind: 'retry', error: 'once' }];
  world.respond = () => outcomes.shift() ?? SENT;
  t.is((await world.titlesWithin(35_000)).length, 1, 'a single failure is retried early');
  world.respond = () => 'hang';
  await world.clock.advance(3 * MINUTE);
  t.is(world.failure, 'no response within 20 s');
  world.respond = () => SENT;
  await world.clock.advance(MINUTE);
  t.is(world.failure, '');
  await world.stop();
});

test('a failing sink is reported through another one, and an election does not resolve that', async (t) => {
  const world = new World();
  world.derivesProblems = true;
  await world.addSink();
  const data = Buffer.from(JSON.stringify(HEARTBEAT));
  const monitor = configFixture({
    spec: { name: 'monitor', labels: { [EVENT_SINK_LABEL]: '' }, data },
  });
  world.respond = (type) =>
    type === 'heartbeat' ? { kind: 'refused', error: 'status 404' } : SENT;
  await world.writer.write([createAction('config', monitor)]);
  t.deepEqual(await world.titlesWithin(2 * MINUTE), ['Sink failing: monitor']);
  await world.changeLeader();
  t.deepEqual(await world.titlesWithin(10 * MINUTE), []);
  world.respond = () => SENT;
  const titles = await world.titlesWithin(MINUTE);
  t.deepEqual(
    titles.filter((title) => title !== ''),
    ['Resolved: Sink failing: monitor'],
  );
  await world.stop();
});

test('a sink announces each successful deployment once, if it has the setting', async (t) => {
  const plain = await new World().addSink();
  await plain.release(1);
  t.deepEqual(await plain.titlesWithin(HOUR), []);
  await plain.stop();

  const world = await new World().addSink({ ...EMAIL, deployments: true });
  await world.clock.advance(MINUTE);
  await world.release(1, { note: '3f2a9c1 Open\nthe shop' });
  await world.release(2, { state: 'failed' });
  await world.release(3, { kind: 'undo' });
  await world.release(4, { expiresAtMs: 1 });
  world.respond = () => ({ kind: 'retry', error: 'down' });
  await world.clock.advance(10_000);
  world.respond = () => SENT;
  await world.changeLeader();
  t.deepEqual(await world.titlesWithin(HOUR), ['Deployed: shop']);
  t.regex(
    world.attempts.at(-1)?.body ?? '',
    /^DEPLOYED shop: release 1 by git, 3f2a9c1 Open the shop\n\nShoal cluster/,
  );
  await world.release(5, { kind: 'rollback' });
  await world.toggle('h1');
  t.deepEqual(await world.titlesWithin(HOUR), ['Node down: h1']);
  t.regex(world.attempts.at(-1)?.body ?? '', /^ROLLED BACK shop: release 5 by git$/m);
  await world.stop();
});

test('frequent deployments do not delay a warning', async (t) => {
  const world = await new World().addSink({ ...EMAIL, deployments: true });
  for (let number = 1; number <= 20; number++) {
    await world.release(number);
    await world.clock.advance(10_000);
  }
  await world.toggle('h1');
  t.deepEqual(await world.titlesWithin(10_000), ['Node down: h1']);
  t.is(world.attempts.flatMap(({ body }) => body.match(/^DEPLOYED/gm) ?? []).length, 20);
  await world.stop();
});
