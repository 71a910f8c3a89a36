import test from 'ava';
import { Entry } from '../../../../agent/containers/runtime/entry.ts';
import { INITIAL_STATUS } from '../../../../agent/containers/runtime/record.ts';
import { Starter, type StarterDeps } from '../../../../agent/containers/runtime/starter.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { silentLog } from '../../../../shared/log.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';

test('a failed start is still cleaned up if containerd is unavailable at the time', async (t) => {
  let isAway = true;
  const parts = partialFake<StarterDeps>({
    table: partialFake({ holds: () => true, saveStatus: async () => undefined }),
    store: partialFake({
      createTask: async () => 7,
      startTask: () => Promise.reject(new ShoalError('internal', 'no answer to Start')),
      killAndDeleteTask: async () => {
        if (isAway) throw new ShoalError('unavailable', 'containerd is away');
        return true;
      },
    }),
    streams: partialFake({
      during: (_, create) => create(partialFake({})),
      connectWaiting: async () => undefined,
    }),
    logSupervisor: partialFake({ supervise: async () => undefined }),
    clock: new ManualClock(),
    log: silentLog,
    selinux: undefined,
  });
  const start = async () => {
    const entry = new Entry(containerConfig('true'), INITIAL_STATUS, '');
    entry.isSpecified = true;
    entry.mounts = [];
    const started = new Starter(parts).start(entry, new AbortController().signal);
    await t.throwsAsync(started, { message: 'no answer to Start' });
    return entry.taskLeft;
  };
  t.true(await start());
  isAway = false;
  t.false(await start());
});
