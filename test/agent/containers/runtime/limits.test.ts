import test from 'ava';
import { ociLimits } from '../../../../agent/containers/runtime/limits.ts';
import type { ContainerResources } from '../../../../agent/containers/runtime/types.ts';
import { SPEC_HOST } from '../../../support/spec.ts';

const MIB = 1024 * 1024;
const NONE = { nanoCpus: 0, memoryBytes: 0, memoryReservationBytes: 0, pids: 0 };
const of = (limits: Partial<ContainerResources>, swapLimit = true) =>
  ociLimits({ ...NONE, ...limits }, { ...SPEC_HOST, swapLimit });

test('unset limits are omitted from the spec', (t) => {
  t.deepEqual(of({}), {});
});

test('swap defaults to the memory limit and can be overridden where swap limits are supported', (t) => {
  const memoryBytes = 64 * MIB;
  t.deepEqual(of({ memoryBytes }).memory, { limit: 64 * MIB, swap: 128 * MIB });
  t.is(of({ memoryBytes, memorySwapBytes: 64 * MIB }).memory?.swap, 64 * MIB);
  t.deepEqual(of({ memoryBytes, memorySwapBytes: -1 }).memory, { limit: 64 * MIB });
  t.deepEqual(of({ memoryBytes }, false).memory, { limit: 64 * MIB });
  t.deepEqual(of({ memorySwappiness: 0, oomKillDisable: true }).memory, {
    swappiness: 0,
    disableOOMKiller: true,
  });
});

test('CPU is limited by count, by quota or by cpuset', (t) => {
  t.deepEqual(of({ nanoCpus: 1_500_000_000 }).cpu, { quota: 150_000, period: 100_000 });
  t.deepEqual(of({ cpuQuotaUs: 5_000, cpuPeriodUs: 20_000, cpuShares: 512 }).cpu, {
    shares: 512,
    quota: 5_000,
    period: 20_000,
  });
  t.deepEqual(of({ cpuset: '0-1', memoryNodes: '0', realtimeRuntimeUs: 5 }).cpu, {
    realtimeRuntime: 5,
    cpus: '0-1',
    mems: '0',
  });
});

test('block devices are identified by their device numbers', (t) => {
  const { blockIO } = of({
    block: { weight: 300, weights: { '/dev/sda': 10 }, readBytes: { '/dev/sda': 1024 } },
  });
  t.like(blockIO, {
    weight: 300,
    weightDevice: [{ major: 8, minor: 0, weight: 10 }],
    throttleReadBpsDevice: [{ major: 8, minor: 0, rate: 1024 }],
    throttleWriteBpsDevice: [],
  });
  t.throws(() => of({ block: { writeOperations: { '/dev/none': 1 } } }), {
    message: 'stat /dev/none: no such file or directory',
  });
});
