import test from 'ava';
import { KeyedWorkers, type Urgency } from '../../../shared/async/keyed-workers.ts';
import { sleep } from '../../../shared/clock.ts';
import { ManualClock } from '../../support/manual-clock.ts';

const STEP_MS = 10;

/** Creates workers whose steps take `STEP_MS` and return the delays in turn. `events` lists the steps and exits. */
function setUp(...delaysMs: number[]) {
  const clock = new ManualClock();
  const stop = new AbortController();
  const workers = new KeyedWorkers(clock, stop.signal);
  const events: string[] = [];
  const newWorker = (key: string) => {
    const left = [...delaysMs];
    return {
      step: () => {
        events.push(`${key} at ${clock.monotonicMs()}`);
        return sleep(clock, STEP_MS).then(() => left.shift());
      },
      onExit: () => events.push(workers.has(key) ? `${key} is still listed` : `${key} exits`),
    };
  };
  const request = (key: string, urgency?: Urgency) =>
    workers.request(key, () => newWorker(key), urgency);
  return { clock, stop, workers, events, request };
}

test('keys run concurrently, and the requests during a step cause one further step', async (t) => {
  const { clock, events, request } = setUp();
  for (const key of ['a', 'a', 'b']) request(key);
  t.is(events.length, 0);
  await clock.advance(5);
  request('a', 'soon');
  request('a', 'soon');
  await clock.advance(100);
  t.deepEqual(events, ['a at 0', 'b at 0', 'a at 10', 'b exits', 'a exits']);
});

for (const [when, atMs, urgency, nextMs] of [
  ['step', 5, 'now', 10],
  ['delay', 50, 'now', 50],
  ['step', 5, 'soon', 110],
  ['delay', 50, 'soon', 110],
] as const) {
  test(`a request for ${urgency} during a ${when} starts the next step at ${nextMs} ms`, async (t) => {
    const { clock, events, request } = setUp(100);
    request('a');
    await clock.advance(atMs);
    request('a', urgency);
    request('a', 'soon');
    await clock.advance(200);
    t.deepEqual(events, ['a at 0', `a at ${nextMs}`, 'a exits']);
  });
}

test('wakeAll() ends an infinite delay', async (t) => {
  const { clock, workers, events, request } = setUp(0, Infinity);
  request('a');
  await clock.advance(500);
  workers.wakeAll();
  await clock.advance(500);
  t.deepEqual(events, ['a at 0', 'a at 10', 'a at 500', 'a exits']);
});

test('an abort ends delays, lets running steps finish, and prevents further steps', async (t) => {
  const { clock, stop, workers, events, request } = setUp(1_000);
  request('a');
  await clock.advance(20);
  request('b');
  await clock.advance(5);
  stop.abort();
  request('c');
  const exited = workers.exited().then(() => clock.monotonicMs());
  await clock.advance(100);
  t.is(await exited, 30);
  t.deepEqual(events.toSorted(), ['a at 0', 'a exits', 'b at 20', 'b exits', 'c exits']);
  t.deepEqual([workers.size, clock.timers], [0, 0]);
});
