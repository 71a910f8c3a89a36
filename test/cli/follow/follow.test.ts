import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test from 'ava';
import {
  type Connection,
  ConnectionLostError,
  NoDaemonError,
} from '../../../cli/engine/io/connection.ts';
import { EngineError, NotManagerError } from '../../../cli/engine/io/engine.ts';
import { untilSilent } from '../../../cli/engine/io/liveness.ts';
import { engineFor } from '../../../cli/follow/io/engine-for.ts';
import { DeadlineError, follow, OutageError } from '../../../cli/follow/io/follow.ts';
import type { Clock } from '../../../shared/clock.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { partialFake } from '../../support/partial-fake.ts';

/** Returns a clock that advances by each delay at once. */
function fastClock(): Clock {
  let nowMs = 0;
  return {
    now: () => nowMs,
    monotonicMs: () => nowMs,
    after(delayMs, fn) {
      nowMs += delayMs;
      const timer = setImmediate(fn);
      return { cancel: () => clearImmediate(timer) };
    },
  };
}

const operationOn = (clock: Clock) => ({
  subject: 'the backup',
  check: 'shoal backup status',
  clock,
});
const NO_LEADER = new EngineError(503, 'no leader');

test('follow() outlasts any number of outages that each end in time', async (t) => {
  const clock = fastClock();
  let polls = 0;
  const result = await follow(operationOn(clock), async () => {
    polls += 1;
    if (polls % 4 !== 0) throw polls % 2 ? NO_LEADER : new ConnectionLostError('lost');
    return clock.monotonicMs() > 300_000 ? 'done' : undefined;
  });
  t.is(result, 'done');
});

test('follow() gives up with the cause, and with the command that shows the operation', async (t) => {
  await t.throwsAsync(
    follow(operationOn(fastClock()), () => Promise.reject(NO_LEADER)),
    {
      instanceOf: OutageError,
      message:
        /^gave up waiting for the backup after 12\d s .*: no leader\nThe result is unknown, and the operation may still be running\. To check, run "shoal backup status"$/,
    },
  );
});

test('follow() does not use its whole time on a daemon that is no longer a manager', async (t) => {
  const operation = { ...operationOn(fastClock()), outageMs: 3_600_000 };
  const demoted = new NotManagerError(503, 'This node is not a swarm manager');
  await t.throwsAsync(
    follow(operation, () => Promise.reject(demoted)),
    {
      message:
        /after 2\d s .*not a swarm manager\nThe result is unknown, and the operation may still be running/,
    },
  );
});

for (const error of [
  new EngineError(403, 'not allowed'),
  new NoDaemonError('wrong address'),
  new Error('the backup has failed'),
]) {
  test(`follow() throws "${error.message}" at once`, async (t) => {
    const clock = fastClock();
    await t.throwsAsync(
      follow(operationOn(clock), () => Promise.reject(error)),
      { is: error },
    );
    t.is(clock.monotonicMs(), 0);
  });
}

const hang = () => new Promise(() => undefined);
const fail = () => Promise.reject(NO_LEADER);

for (const [name, poll, lostAtMs, endMs] of [
  ['hang before the timeout', hang, 1_000, 20_000],
  ['fail before the timeout', fail, 1_000, 20_000],
  ['hang after the timeout', hang, 30_000, 34_750],
] as const) {
  test(`follow() ends after ${endMs} ms if its polls start to ${name}`, async (t) => {
    const clock = new ManualClock();
    const operation = { ...operationOn(clock), deadlineMs: () => 20_000 };
    const result = follow(operation, async () =>
      clock.monotonicMs() < lostAtMs ? undefined : poll(),
    );
    const endedAtMs = t
      .throwsAsync(result, { instanceOf: DeadlineError })
      .then(() => clock.monotonicMs());
    await clock.advance(60_000);
    t.is(await endedAtMs, endMs);
    t.is(clock.timers, 0);
  });
}

test('follow() ends on its signal while a poll hangs', async (t) => {
  const stop = new AbortController();
  const operation = { ...operationOn(fastClock()), signal: stop.signal };
  const result = follow(operation, hang);
  stop.abort(new Error('interrupted'));
  await t.throwsAsync(result, { message: 'interrupted' });
});

test('a command that waits does not retry a wrong address, a worker or a registry', async (t) => {
  const paths: string[] = [];
  const server = createServer(({ url = '' }, response) => {
    paths.push(url);
    const message = url.endsWith('/nodes') ? 'This node is not a swarm manager.' : 'no registry';
    response.writeHead(503).end(JSON.stringify({ message }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const at = (address: string) => engineFor({ waits: true }, () => ({ addresses: [address] }));
  const engine = at(`tcp://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await t.throwsAsync(engine.get('/nodes'), { instanceOf: NotManagerError });
  await t.throwsAsync(engine.get('/distribution/web/json'), { message: 'no registry' });
  t.is(paths.length, 2);
  await t.throwsAsync(at('unix:///missing.sock').get('/nodes'), { instanceOf: NoDaemonError });
});

test('untilSilent() counts only the pings that fail in a row', async (t) => {
  const responds = [false, false, true, false, false, false];
  const server = createServer((_, response) =>
    responds.shift() ? response.end() : response.destroy(),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const connection = partialFake<Connection>({
    route: { host: '127.0.0.1', port: (server.address() as AddressInfo).port },
    pathPrefix: '',
    headers: {},
    isCongested: () => false,
  });
  t.true(await untilSilent(connection, 3, fastClock(), new AbortController().signal));
  t.deepEqual(responds, []);
});
