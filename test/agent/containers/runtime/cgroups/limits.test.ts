import test from 'ava';
import {
  type CgroupSupport,
  cgroupSupport,
} from '../../../../../agent/containers/runtime/cgroups/cgroup-limits.ts';
import { enforceableLimits } from '../../../../../agent/containers/runtime/cgroups/enforceable-limits.ts';
import { ociLimits } from '../../../../../agent/containers/runtime/cgroups/limits.ts';
import type { ContainerResources } from '../../../../../agent/containers/runtime/types.ts';
import { SPEC_HOST } from '../../../../support/spec.ts';

const MIB = 1024 * 1024;
const NONE = { nanoCpus: 0, memoryBytes: 0, memoryReservationBytes: 0, pids: 0 };
const of = (limits: Partial<ContainerResources>, changes: Partial<CgroupSupport> = {}) =>
  ociLimits(
    { ...NONE, ...limits },
    { ...SPEC_HOST, abilities: { ...SPEC_HOST.abilities, ...changes } },
  );

test('unset limits are omitted from the spec', (t) => {
  t.deepEqual(of({}), {});
});

test('swap defaults to the memory limit and can be overridden where swap limits are supported', (t) => {
  const memoryBytes = 64 * MIB;
  t.deepEqual(of({ memoryBytes }).memory, { limit: 64 * MIB, swap: 128 * MIB });
  t.is(of({ memoryBytes, memorySwapBytes: 64 * MIB }).memory?.swap, 64 * MIB);
  t.deepEqual(of({ memoryBytes, memorySwapBytes: -1 }).memory, { limit: 64 * MIB });
  t.deepEqual(of({ memoryBytes }, { SwapLimit: false }).memory, { limit: 64 * MIB });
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

test('weights for devices are omitted if the host does not apply them', (t) => {
  const block = { weight: 300, weights: { '/dev/sda': 10 } };
  const { blockIO } = of({ block }, { AppliesDeviceWeights: false });
  t.deepEqual([blockIO?.weight, blockIO?.weightDevice], [300, []]);
});

const BY_CONTROLLER: Record<string, Partial<ContainerResources>> = {
  memory: { memoryBytes: 64 * MIB, memoryReservationBytes: 32 * MIB, memorySwapBytes: 96 * MIB },
  cpu: { cpuShares: 512, cpuQuotaUs: 5_000, cpuPeriodUs: 20_000 },
  cpuset: { cpuset: '0', memoryNodes: '0' },
  pids: { pids: 50 },
  io: { block: { weight: 300, weights: { '/dev/sda': 10 }, readBytes: { '/dev/sda': 1 } } },
};

/** Returns the abilities of a cgroup v2 host that lacks one controller. */
const without = (missing: string) =>
  cgroupSupport(
    { version: 2, root: '/cgroup' },
    {
      controllers: () =>
        Object.keys(BY_CONTROLLER)
          .filter((name) => name !== missing)
          .join(' '),
      groups: () => ['system.slice'],
      exists: () => missing !== 'memory',
    },
  );

for (const [missing, limits] of Object.entries(BY_CONTROLLER)) {
  test(`without the ${missing} controller, only its limits are discarded, with a warning`, (t) => {
    const abilities = without(missing);
    t.deepEqual(of(limits, abilities), {});
    t.regex(enforceableLimits({ ...NONE, ...limits }, abilities).warnings[0] ?? '', /discarded/);
    for (const other of Object.values(BY_CONTROLLER).filter((each) => each !== limits)) {
      const resources = { ...NONE, ...other };
      t.deepEqual(enforceableLimits(resources, abilities), { resources, warnings: [] });
    }
  });
}

test('without the cpu controller, a number of CPUs is rejected, as in Docker', (t) => {
  t.throws(() => of({ nanoCpus: 1e9 }, without('cpu')), { message: /^NanoCPUs can not be set/ });
});
