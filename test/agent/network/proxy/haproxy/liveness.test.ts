import test from 'ava';
import { Progress, watchWorker } from '../../../../../agent/network/proxy/haproxy/liveness.ts';
import type { Activity } from '../../../../../agent/network/proxy/haproxy/types.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

type Course = (second: number) => Activity | undefined;

const idle: Course = (second) => ({ pid: 1, demandMs: 10 * second });
const busy: Course = (second) => ({ pid: 1, demandMs: 900 * second });

for (const [title, course, expected] of [
  ['a process that works', busy, undefined],
  ['an idle process', idle, 15],
  ['a process that stops working', (second) => busy(Math.min(second, 100)), 115],
  ['a missing process', () => undefined, 2],
  ['one restart', (second) => (second < 2 ? undefined : busy(second)), undefined],
  ['repeated crashes', (second) => ({ pid: Math.floor(second / 10), demandMs: 900 * second }), 30],
] satisfies [string, Course, number | undefined][]) {
  test(`the wait for a start with ${title} ends ${expected ? `after ${expected} s` : 'never'}`, (t) => {
    const progress = new Progress();
    const seconds = Array.from({ length: 600 }, (_, second) => second);
    t.is(
      seconds.find((second) => progress.hasStalled(course(second), 1000 * second)),
      expected,
    );
  });
}

for (const [title, course, isSilent, expected] of [
  ['a stopped worker', idle, () => true, [18, 36, 54]],
  ['a worker in an endless loop', busy, () => true, [45]],
  ['a worker that sometimes responds', idle, (second) => second % 15 !== 0, []],
] satisfies [string, Course, (second: number) => boolean, number[]][]) {
  test(`the watchdog kills ${title} after [${expected}] s`, async (t) => {
    const clock = new ManualClock();
    const startMs = clock.monotonicMs();
    const second = () => (clock.monotonicMs() - startMs) / 1000;
    const kills: number[] = [];
    const stop = new AbortController();
    const watching = watchWorker(
      {
        process: { activity: () => course(second()), kill: () => kills.push(second()) },
        isSilent: async () => isSilent(second()),
        onPassed: () => undefined,
        clock,
        log: silentLog,
      },
      stop.signal,
    );
    await clock.advance(60_000);
    stop.abort();
    await watching;
    t.deepEqual(kills, [...expected]);
    t.is(clock.timers, 0);
  });
}
