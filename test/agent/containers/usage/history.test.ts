import test from 'ava';
import {
  isNodeHistory,
  isStoredHistory,
  UsageHistory,
} from '../../../../agent/containers/usage/history.ts';
import { DAY_MS } from '../../../../agent/containers/usage/profile.ts';
import type { HistoryRange } from '../../../../shared/docker/api/advice.ts';
import { MIB } from '../../../../shared/docker/units.ts';

const MINUTE_MS = 60_000;
const at = (minutes: number) => Date.UTC(2026, 0, 1) + minutes * MINUTE_MS;
const USAGE = { cores: 0.5, memoryBytes: 100 * MIB };

/** Records the host and a task of `web` in each minute of an interval. */
function run(history: UsageHistory, from: number, to: number): void {
  for (let minute = from + 1; minute <= to; minute++) {
    history.addHost({ cores: 2, memoryBytes: 900 * MIB }, MINUTE_MS, at(minute));
    history.addTask('web', USAGE, MINUTE_MS, at(minute));
  }
}

const web = (history: UsageHistory, end: number, range: HistoryRange = 'day') =>
  history.read({ range, endMs: at(end), serviceId: 'web' }, true);

test('samples that are not aligned with the steps add up to the usage of a service', (t) => {
  const history = new UsageHistory();
  for (let index = 1; index <= 4; index++)
    history.addTask('web', USAGE, 70_000, at(0) + index * 70_000);
  history.addTask('web', USAGE, 3 * MINUTE_MS, at(5));
  t.deepEqual(web(history, 4).cores.slice(-5), [null, 0.5, 0.5, 1, 1]);
  t.is(web(history, 4).memoryBytes.at(-1), 200 * MIB);
});

test("the host's average covers only the measured part of a step", (t) => {
  const history = new UsageHistory();
  run(history, 0, 5);
  const { cores, memoryBytes } = history.read({ range: 'week', endMs: at(15) }, false);
  t.deepEqual([cores.at(-1), memoryBytes.at(-1)], [2, 900 * MIB]);
});

test('the history is bounded, survives a restart and expires', (t) => {
  const history = new UsageHistory();
  const sizeAt = (minute: number) => JSON.stringify(history.stored(at(minute))).length;
  run(history, 0, 8 * 1_440);
  const size = sizeAt(8 * 1_440);
  run(history, 8 * 1_440, 9 * 1_440);
  t.is(sizeAt(9 * 1_440), size);
  const stored = JSON.parse(JSON.stringify(history.stored(at(9 * 1_440))));
  t.true(isStoredHistory(stored));
  const restored = new UsageHistory(stored);
  for (const range of ['day', 'week'] as const) {
    const read = web(restored, 9 * 1_440, range);
    t.true(isNodeHistory(read));
    t.deepEqual(new Set(read.cores), new Set([0.5]));
  }
  t.deepEqual(restored.stored(at(0) + 17 * DAY_MS).services, {});
});

test('an outage of the node is reported, but the time after the last task is not', (t) => {
  const history = new UsageHistory();
  run(history, 0, 10);
  run(history, 13, 20);
  history.addHost(USAGE, 5 * MINUTE_MS, at(25));
  t.is(web(history, 60).unrecordedMs, 3 * MINUTE_MS);
});

test('recording continues after the clock has stepped in either direction', (t) => {
  const history = new UsageHistory();
  run(history, 1e6, 1e6 + 5);
  run(history, 0, 10);
  t.deepEqual(web(history, 10).cores.slice(-11), [null, ...Array(10).fill(0.5)]);
  run(history, 5, 8);
  t.is(web(history, 8).cores.at(-1), 0.5);
  run(history, 1e6, 1e6 + 1);
  t.deepEqual(web(history, 1e6 + 1).cores.slice(-2), [null, 0.5]);
});

test('a host with too many services reports the skipped ones, and replaces stopped ones', (t) => {
  const history = new UsageHistory();
  for (let index = 0; index < 250; index++) history.addTask(`s${index}`, USAGE, MINUTE_MS, at(1));
  run(history, 0, 1);
  t.true(web(history, 1).isSkipped);
  run(history, 20, 21);
  t.false(web(history, 21).isSkipped);
  t.is(Object.keys(history.stored(at(21)).services).length, 250);
});
