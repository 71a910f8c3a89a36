import test from 'ava';
import { IncarnationKeeper } from '../../../../agent/cluster/node/incarnation.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

for (const [hasLeader, highest, expected] of [
  [false, 5, 'unchecked'],
  [false, 6, 'restored'],
  [true, 5, 'confirmed'],
  [true, 6, 'confirmed'],
] as const)
  test(`a disk with counter 5 is ${expected} after the answer ${highest}, leader: ${hasLeader}`, async (t) => {
    const keeper = new IncarnationKeeper({
      nodeId: 'n1',
      bootId: 'second',
      saved: { nodeId: 'n1', bootId: 'first', since: 1, counter: 5 },
      save: async () => undefined,
      targets: () => ['m1'],
      checkIn: async () => ({ highest, hasLeader, callerAddress: '' }),
      report: async () => ({ mayRejoin: false }),
      clock: new ManualClock(),
      log: silentLog,
    });
    await keeper.check(new AbortController().signal);
    t.is(keeper.diskState, expected);
  });
