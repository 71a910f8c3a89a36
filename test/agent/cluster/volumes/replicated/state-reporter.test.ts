import test, { type ExecutionContext } from 'ava';
import type { KernelState } from '../../../../../agent/cluster/volumes/replicated/kernel-state.ts';
import { StateReporter } from '../../../../../agent/cluster/volumes/replicated/state-reporter.ts';
import { Replication } from '../../../../../shared/gen/shoal/v1/replication.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

const SYNCED: KernelState = {
  role: 'Secondary',
  disk: 'UpToDate',
  connection: 'Connected',
  peerRole: 'Primary',
  peerDisk: 'UpToDate',
  suspended: false,
  minor: 100,
  sizeBytes: 1000,
  resyncBytes: undefined,
};

function start(t: ExecutionContext) {
  const clock = new ManualClock();
  const copy = { record: Replication.fromPartial({ copies: ['a', 'b'] }), kernel: { ...SYNCED } };
  const managers = { reports: 0, isOld: false };
  const stop = new AbortController();
  const running = new StateReporter({
    nodeId: 'b',
    volumeId: 'v',
    copy,
    async propose({ state }) {
      managers.reports += 1;
      if (managers.isOld) throw new Error('unknown kind of replication proposal');
      if (state) copy.record.states.b = state;
      return { accepted: true, reason: '' };
    },
    clock,
    log: silentLog,
  }).run(stop.signal);
  t.teardown(() => {
    stop.abort();
    return running;
  });
  return { clock, copy, managers };
}

test('an unchanged state is reported once, and again if the record loses it', async (t) => {
  const { clock, copy, managers } = start(t);
  await clock.advance(600_000);
  t.is(managers.reports, 1);
  copy.record.states = {};
  await clock.advance(2_000);
  t.like(copy.record.states.b, { disk: 'UpToDate', link: 'connected', sizeBytes: 1000 });
});

test('a link counts as unreachable only after several attempts to connect', async (t) => {
  const { clock, copy } = start(t);
  copy.kernel.connection = 'Connecting';
  await clock.advance(10_000);
  t.is(copy.record.states.b?.link, 'connecting');
  await clock.advance(10_000);
  t.is(copy.record.states.b?.link, 'unreachable');
});

test('a resync is reported at once, and its progress in a bounded number of steps', async (t) => {
  const { clock, copy, managers } = start(t);
  copy.kernel.disk = 'Inconsistent';
  for (let left = 1000; left > 0; left--) {
    copy.kernel.resyncBytes = left;
    await clock.advance(2_000);
    const { disk, resyncBytes = 0, resyncTotalBytes } = copy.record.states.b ?? {};
    t.deepEqual([disk, resyncTotalBytes, resyncBytes - left < 100], ['Inconsistent', 1000, true]);
  }
  t.is(managers.reports, 10);
  copy.kernel = SYNCED;
  await clock.advance(2_000);
  t.like(copy.record.states.b, { disk: 'UpToDate', resyncTotalBytes: 0 });
});

test('managers that reject the report receive it about once a minute', async (t) => {
  const { clock, copy, managers } = start(t);
  managers.isOld = true;
  await clock.advance(600_000);
  t.true(managers.reports <= 15);
  managers.isOld = false;
  await clock.advance(60_000);
  t.is(copy.record.states.b?.disk, 'UpToDate');
});
