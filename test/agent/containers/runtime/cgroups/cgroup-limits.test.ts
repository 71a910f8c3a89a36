import test from 'ava';
import type { CgroupMounts } from '../../../../../agent/containers/runtime/cgroups/cgroup.ts';
import {
  cgroupLimits,
  cgroupSupport,
  limitWarnings,
} from '../../../../../agent/containers/runtime/cgroups/cgroup-limits.ts';

const V2: CgroupMounts = { version: 2, root: '/cg' };
const V1: CgroupMounts = {
  version: 1,
  roots: { memory: '/cg/memory', cpu: '/cg/cpu,cpuacct', cpuset: '/cg/cpuset', pids: '/cg/pids' },
};

function look(files: readonly string[], controllers = '') {
  return {
    exists: (path: string) => files.includes(path),
    controllers: () => controllers,
    groups: () => ['cgroup.procs', 'system.slice'],
  };
}

test('cgroup v2 supports all limits except OomKillDisable, and gives no warning', (t) => {
  const files = ['/cg/system.slice/memory.swap.max'];
  const limits = cgroupLimits(V2, look(files, 'cpuset cpu io memory hugetlb pids rdma misc'));
  const off = Object.entries(limits).filter(([, supported]) => !supported);
  t.deepEqual(off, [['OomKillDisable', false]]);
  t.deepEqual(limitWarnings(2, limits), []);
});

test('cgroup v2 gives a warning each for missing swap accounting, cpu and cpuset', (t) => {
  const limits = cgroupLimits(V2, look([], 'memory pids'));
  t.deepEqual(limitWarnings(2, limits), [
    'WARNING: No swap limit support',
    'WARNING: No cpu cfs period support',
    'WARNING: No cpu cfs quota support',
    'WARNING: No cpu shares support',
    'WARNING: No cpuset support',
  ]);
});

test('cgroup v1 supports a limit if the kernel has its file', (t) => {
  const files = [
    '/cg/memory/memory.limit_in_bytes',
    '/cg/memory/memory.oom_control',
    '/cg/cpu,cpuacct/cpu.shares',
    '/cg/cpuset/cpuset.cpus',
  ];
  t.deepEqual(cgroupLimits(V1, look(files)), {
    MemoryLimit: true,
    SwapLimit: false,
    OomKillDisable: true,
    CpuCfsPeriod: false,
    CpuCfsQuota: false,
    CPUShares: true,
    CPUSet: true,
    PidsLimit: true,
  });
});

test('each cgroup version lacks features that the other has', (t) => {
  const lacking = (mounts: CgroupMounts, files: readonly string[], controllers = '') =>
    Object.entries(cgroupSupport(mounts, look(files, controllers)))
      .filter(([, able]) => !able)
      .map(([name]) => name);
  const v2 = ['/cg/system.slice/memory.swap.max', '/cg/system.slice/io.bfq.weight'];
  t.deepEqual(lacking(V2, v2, 'cpuset cpu io memory pids'), [
    'OomKillDisable',
    'MemorySwappiness',
    'CpuRealtime',
  ]);
  const v1: CgroupMounts = { version: 1, roots: { ...V1.roots, blkio: '/cg/blkio' } };
  const files = [
    'memory/memory.limit_in_bytes',
    'memory/memory.memsw.limit_in_bytes',
    'memory/memory.oom_control',
    'memory/memory.soft_limit_in_bytes',
    'memory/memory.swappiness',
    'cpu,cpuacct/cpu.cfs_period_us',
    'cpu,cpuacct/cpu.cfs_quota_us',
    'cpu,cpuacct/cpu.shares',
    'cpuset/cpuset.cpus',
    'blkio/blkio.throttle.read_bps_device',
    'blkio/blkio.bfq.weight',
  ].map((file) => `/cg/${file}`);
  t.deepEqual(lacking(v1, files), ['CpuRealtime', 'BlkioWeightDevice', 'AppliesDeviceWeights']);
});

test('cgroup v2 without BFQ accepts weights for devices, but does not apply them', (t) => {
  t.like(cgroupSupport(V2, look([], 'io')), {
    BlkioWeightDevice: true,
    AppliesDeviceWeights: false,
  });
});
