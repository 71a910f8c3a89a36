import { CPU_SHARES } from '../../../../shared/model/service/priority-labels.ts';
import type { OciResources } from '../spec/oci.ts';

type Limits = Omit<OciResources, 'devices'>;

/** A value to write to a file in a container's cgroup. */
export type CgroupWrite = Readonly<{ controller: string; file: string; value: string }>;

const write = (controller: string, file: string, value: string): CgroupWrite => ({
  controller,
  file: `${controller}.${file}`,
  value,
});

/**
 * Returns the cgroup writes that remove the limits that are set in `before` but not in `after`. OCI runtimes leave
 * omitted limits unchanged, and they disagree on how to express "unlimited".
 */
export function liftedLimits(before: Limits, after: Limits, cgroupVersion: 1 | 2): CgroupWrite[] {
  const isLifted = (of: (limits: Limits) => number | undefined) =>
    of(before) !== undefined && of(after) === undefined;
  const isV1 = cgroupVersion === 1;
  return [
    // Remove the swap limit first, because the limit for memory plus swap must never be below the memory limit.
    ...(isLifted(({ memory }) => memory?.swap)
      ? [isV1 ? write('memory', 'memsw.limit_in_bytes', '-1') : write('memory', 'swap.max', 'max')]
      : []),
    ...(isLifted(({ memory }) => memory?.limit)
      ? [isV1 ? write('memory', 'limit_in_bytes', '-1') : write('memory', 'max', 'max')]
      : []),
    ...(isLifted(({ memory }) => memory?.reservation)
      ? [isV1 ? write('memory', 'soft_limit_in_bytes', '-1') : write('memory', 'low', '0')]
      : []),
    ...(isLifted(({ cpu }) => cpu?.quota)
      ? [isV1 ? write('cpu', 'cfs_quota_us', '-1') : write('cpu', 'max', 'max')]
      : []),
    ...(isLifted(({ cpu }) => cpu?.shares)
      ? [isV1 ? write('cpu', 'shares', '1024') : write('cpu', 'weight', '100')]
      : []),
    ...(isLifted(({ pids }) => pids?.limit) ? [write('pids', 'max', 'max')] : []),
  ];
}

/** Returns the write that sets a CPU weight, which is given in shares. The default of 1024 shares is 100 on cgroup v2. */
export function cpuWeightWrite(shares: number | undefined, version: 1 | 2): CgroupWrite {
  const relative = (shares ?? CPU_SHARES.default) / CPU_SHARES.default;
  const weight = Math.min(Math.max(Math.round(100 * relative), 1), 10_000);
  return version === 1
    ? { controller: 'cpu', file: 'cpu.shares', value: String(shares ?? CPU_SHARES.default) }
    : { controller: 'cpu', file: 'cpu.weight', value: String(weight) };
}
