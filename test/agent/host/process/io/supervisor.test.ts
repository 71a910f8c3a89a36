import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import { Supervisor } from '../../../../../agent/host/process/io/supervisor.ts';
import { systemClock } from '../../../../../shared/io/system.ts';
import { silentLog } from '../../../../../shared/log.ts';

test('the supervisor starts a blocked daemon as soon as starting is allowed', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-supervisor-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const pidFile = join(folder, 'daemon.pid');
  const asked: boolean[] = [];
  const check = async () => {
    asked.push(existsSync(pidFile));
    if (asked.length < 3) throw new Error('not now');
  };
  const spec = { name: 'daemon', argv: ['sleep', '600'] as const, pidFile, check };
  const supervisor = new Supervisor(spec, systemClock, silentLog);
  supervisor.start();
  while (supervisor.pid === 0) await delay(10);
  t.deepEqual(asked, [false, false, false], 'nothing ran before');

  // A new supervisor adopts the running daemon without calling the check again.
  await supervisor.release();
  const next = new Supervisor(spec, systemClock, silentLog);
  next.start();
  while (next.pid === 0) await delay(10);
  t.is(next.pid, supervisor.pid);
  t.is(asked.length, 3);
  await next.stop(5_000);
});
