import { NO_TASK_DEFAULTS } from '../../agent/containers/common/task-defaults.ts';
import type { LimitFacts } from '../../agent/containers/runtime/cgroups/cgroup-limits.ts';
import type { OptionsHost } from '../../agent/containers/standalone/options/container-config.ts';

/** A host with two CPUs and cgroup v1 that supports every resource limit. */
export const LIMIT_FACTS: LimitFacts = {
  cpus: 2,
  cgroupVersion: 1,
  hasSlices: false,
  processors: '0-1',
  memoryNodes: '0',
  abilities: {
    MemoryLimit: true,
    SwapLimit: true,
    OomKillDisable: true,
    CpuCfsPeriod: true,
    CpuCfsQuota: true,
    CPUShares: true,
    CPUSet: true,
    PidsLimit: true,
    MemoryReservation: true,
    MemorySwappiness: true,
    CpuRealtime: true,
    BlkioWeight: true,
    BlkioWeightDevice: true,
    AppliesDeviceWeights: true,
    BlkioThrottle: true,
  },
};

export const OPTIONS_HOST: OptionsHost = {
  hostname: 'h1',
  gateway: '',
  resolvConf: 'nameserver 192.0.2.53\n',
  hosts: '127.0.0.1 localhost\n',
  limits: LIMIT_FACTS,
  confinement: { apparmor: { isAvailable: true, warnings: [] }, selinux: true },
  ociRuntime: 'crun',
  defaults: NO_TASK_DEFAULTS,
};
