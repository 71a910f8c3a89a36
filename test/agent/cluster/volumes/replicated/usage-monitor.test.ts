import test, { type ExecutionContext } from 'ava';
import { UsageMonitor } from '../../../../../agent/cluster/volumes/replicated/usage-monitor.ts';
import { Replication } from '../../../../../shared/gen/shoal/v1/replication.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { wantedSize } from '../../../../../shared/model/volume/auto-replication.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

const MIB = 2 ** 20;
const GIB = 2 ** 30;

/** Monitors an empty volume of 1 GiB. */
function start(t: ExecutionContext, diskFreeBytes = 0) {
  const [clock, stop] = [new ManualClock(), new AbortController()];
  const record = Replication.fromPartial({ sizeBytes: GIB, capacityBytes: GIB });
  const device = { inFlight: 0, reads: 0, writes: 0, usedBytes: 0, hangs: false, reports: 0 };
  const running = new UsageMonitor({
    nodeId: 'a',
    volumeId: 'v',
    meter: {
      requests: () => device,
      async space() {
        if (device.hangs) await new Promise(() => undefined);
        return { usedBytes: device.usedBytes, freeBytes: record.capacityBytes - device.usedBytes };
      },
    },
    mounted: () => record,
    diskFreeBytes: () => diskFreeBytes,
    async propose({ usage }) {
      record.usage = usage;
      device.reports++;
      return { accepted: true, reason: '' };
    },
    clock,
    log: silentLog,
  }).run(stop.signal);
  t.teardown(() => {
    stop.abort();
    return running;
  });
  return { clock, record, device };
}

test('a volume is reported only when it needs space, or its requests hang', async (t) => {
  const { clock, record, device } = start(t);
  await clock.advance(120_000);
  t.is(device.reports, 0, 'an idle volume is not stalled');

  device.usedBytes = 0.62 * GIB;
  await clock.advance(1_000);
  t.like(record.usage, { usedBytes: Math.ceil(0.65 * GIB), isStalled: false });

  Object.assign(device, { hangs: true, writes: 2, inFlight: 3 });
  await clock.advance(55_000);
  t.is(device.reports, 1);
  await clock.advance(15_000);
  t.like(record.usage, { isStalled: true });
  device.writes = 3;
  await clock.advance(1_000);
  t.like(record.usage, { isStalled: false });
});

for (const [diskGib, usedMib, growthSeconds] of [
  [20, 0, 12],
  [20, 600, 12],
  [4, 0, 6],
  [4, 600, 3],
] as const) {
  test(`100 MiB/s fit from ${usedMib} MiB on, with ${diskGib} GiB free and growth in ${growthSeconds} s`, async (t) => {
    const { clock, record, device } = start(t, diskGib * GIB);
    device.usedBytes = usedMib * MIB;
    for (let second = 0, doneAt = 0; second < 150; second++) {
      if (second > 30) device.usedBytes += 100 * MIB;
      t.true(device.usedBytes < record.capacityBytes, `second ${second}`);
      await clock.advance(1_000);
      if (second >= doneAt) record.capacityBytes = record.sizeBytes;
      if (second < doneAt || wantedSize(record, 0) <= record.sizeBytes) continue;
      [record.sizeBytes, doneAt] = [wantedSize(record, 0), second + growthSeconds];
    }
    t.true(record.sizeBytes < 2.2 * device.usedBytes);
  });
}

test('a use that varies around a step causes few reports', async (t) => {
  const { clock, device } = start(t, 20 * GIB);
  device.usedBytes = 0.65 * GIB - MIB / 2;
  for (let second = 0; second < 60; second++) {
    device.usedBytes += second % 2 === 0 ? MIB : -MIB;
    await clock.advance(1_000);
  }
  t.true(device.reports <= 6, `${device.reports} reports`);
});
