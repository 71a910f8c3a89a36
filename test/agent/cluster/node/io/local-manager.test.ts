import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { localManager } from '../../../../../agent/cluster/node/io/local-manager.ts';
import { systemClock } from '../../../../../shared/io/system.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { partialFake } from '../../../../support/partial-fake.ts';
import { until } from '../../../../support/until.ts';

test('a preloaded manager receives its settings only when it is started', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-local-manager-'));
  const input = join(directory, 'input');
  let unlockKeyReads = 0;
  const manager = localManager({
    argv: ['sh', '-c', 'cat >"$0"; exec sleep 600', input],
    pidFile: join(directory, 'manager.pid'),
    start: partialFake({ nodeId: 'n1', socketPath: join(directory, 'manager.sock') }),
    mode: { kind: 'run', remotes: ['n2:2377'] },
    identity: partialFake({}),
    unlockKey: () => void unlockKeyReads++,
    remotes: () => [],
    clock: systemClock,
    log: silentLog,
  });
  t.teardown(async () => {
    await manager.stop();
    rmSync(directory, { recursive: true });
  });
  manager.preload();
  await until('the process to run', async () => existsSync(input));
  t.deepEqual([readFileSync(input, 'utf8'), unlockKeyReads], ['', 0]);
  manager.start();
  const text = await until('the settings', async () => readFileSync(input, 'utf8') || undefined);
  t.like(JSON.parse(text), { nodeId: 'n1', mode: { remotes: ['n2:2377'] } });
  t.is(manager.ended(), undefined);
});
