import test from 'ava';
import { UsageMonitor } from '../../../../../agent/cluster/volumes/replicated/usage-monitor.ts';
import { Replication } from '../../../../../shared/gen/shoal/v1/replication.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

test('the managers hear of a volume only when it needs space, or its requests hang', async (t) => {
  const [clock, stop] = [new ManualClock(), new AbortController()];
  const record = Replication.fromPartial({ capacityBytes: 1_000 });
  const device = { inFlight: 0, reads: 0, writes: 0 };
  let [share, reports] = [Promise.resolve(0.5), 0];
  const running = new UsageMonitor({
    nodeId: 'a',
    volumeId: 'v',
    meter: { requests: () => device, usedShare: () => share },
    mounted: () => record,
    async propose({ usage }) {
      [record.usage, reports] = [usage, reports + 1];
      return { accepted: true, reason: '' };
    },
    clock,
    log: silentLog,
  }).run(stop.signal);
  await clock.advance(600_000);
  t.is(reports, 0, 'an idle volume is not stalled');

  [share, device.writes] = [Promise.resolve(0.62), 1];
  await clock.advance(15_000);
  t.like(record.usage, { usedBytes: 650, isStalled: false });

  [share, device.writes, device.inFlight] = [new Promise(() => undefined), 2, 3];
  await clock.advance(55_000);
  t.is(reports, 1);
  await clock.advance(15_000);
  t.like(record.usage, { isStalled: true });
  device.writes = 3;
  await clock.advance(5_000);
  t.like(record.usage, { isStalled: false });
  stop.abort();
  await running;
});
