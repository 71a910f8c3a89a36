import test from 'ava';
import type { RestartPolicy } from '../../../../agent/containers/runtime/standalone-record.ts';
import {
  restartDelayMs,
  startsWithDaemon,
} from '../../../../agent/containers/standalone/restart-policy.ts';

const kept = (name: RestartPolicy['name'], stopped = false, restartCount = 0, most = 0) => ({
  restartPolicy: { name, maximumRetryCount: most },
  restartCount,
  stopped,
});

for (const [title, record, exitCode, again, withDaemon] of [
  ['no', kept('no'), 1, false, false],
  ['always, after success', kept('always'), 0, true, true],
  ['always, after a failure', kept('always'), 1, true, true],
  ['always, stopped by its user', kept('always', true), 137, false, true],
  ['unless-stopped, after success', kept('unless-stopped'), 0, true, true],
  ['unless-stopped, stopped by its user', kept('unless-stopped', true), 143, false, false],
  ['on-failure, after success', kept('on-failure'), 0, false, false],
  ['on-failure, after a failure', kept('on-failure'), 1, true, true],
  ['on-failure, stopped by its user', kept('on-failure', true), 137, false, false],
  ['on-failure:3, after two restarts', kept('on-failure', false, 2, 3), 1, true, true],
  ['on-failure:3, after three restarts', kept('on-failure', false, 3, 3), 1, false, false],
] as const) {
  test(`restart policy ${title}: the container ${again ? 'restarts' : 'does not restart'} and ${withDaemon ? 'starts' : 'does not start'} with the daemon`, (t) => {
    const pause = restartDelayMs(record, { exitCode, ranMs: 50, lastPauseMs: 0 });
    t.is(pause !== undefined, again);
    t.is(startsWithDaemon(record, exitCode), withDaemon);
  });
}

test('the restart delay doubles up to a minute and resets after ten seconds of running', (t) => {
  const pauses: number[] = [];
  let lastPauseMs = 0;
  for (let run = 0; run < 12; run += 1) {
    lastPauseMs = restartDelayMs(kept('always'), { exitCode: 1, ranMs: 9_999, lastPauseMs }) ?? -1;
    pauses.push(lastPauseMs);
  }
  const expected = [100, 200, 400, 800, 1600, 3200, 6400, 12_800, 25_600, 51_200, 60_000, 60_000];
  t.deepEqual(pauses, expected);
  t.is(restartDelayMs(kept('always'), { exitCode: 1, ranMs: 10_000, lastPauseMs }), 100);
});
