import type { Ulimit } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  type Codec,
  flag,
  int64,
  list,
  mapOf,
  maybe,
  sparse,
  struct,
  text,
  textMap,
  texts,
  uint32,
  uint64,
  words,
} from '../../../../shared/json/codec.ts';
import { ulimit } from '../../common/docker-json.ts';
import { RESTART_POLICIES, type RestartPolicy } from '../../runtime/standalone-record.ts';
import { type MountRequest, mount, nullable } from './json.ts';

/** Resource limits as sent by `docker run` and `docker update`. */
export type LimitsRequest = {
  cpuShares: number;
  memory: number;
  nanoCpus: number;
  blkioWeight: number;
  blkioWeightDevice: PathAnd<'weight'>[];
  blkioDeviceReadBps: PathAnd<'rate'>[];
  blkioDeviceWriteBps: PathAnd<'rate'>[];
  blkioDeviceReadIOps: PathAnd<'rate'>[];
  blkioDeviceWriteIOps: PathAnd<'rate'>[];
  cpuPeriod: number;
  cpuQuota: number;
  cpuRealtimePeriod: number;
  cpuRealtimeRuntime: number;
  cpusetCpus: string;
  cpusetMems: string;
  memoryReservation: number;
  memorySwap: number;
  memorySwappiness: number | undefined;
  oomKillDisable: boolean | undefined;
  pidsLimit: number | undefined;
  kernelMemory: number;
  kernelMemoryTcp: number;
  cpuCount: number;
  cpuPercent: number;
  ioMaximumIOps: number;
  ioMaximumBandwidth: number;
};
type PathAnd<Field extends string> = { path: string } & { [K in Field]: number };

export type DeviceRequest = {
  driver: string;
  count: number;
  deviceIds: string[];
  capabilities: string[][];
  options: { [key: string]: string };
};
export type PortBinding = { hostIp: string; hostPort: string };

/** The `HostConfig` part of `POST /containers/create`. */
export type HostConfigRequest = LimitsRequest & {
  binds: string[];
  containerIdFile: string;
  logConfig: { type: string; config: { [key: string]: string } };
  networkMode: string;
  portBindings: { [port: string]: PortBinding[] };
  restartPolicy: RestartPolicy;
  autoRemove: boolean;
  volumeDriver: string;
  volumesFrom: string[];
  consoleSize: number[];
  annotations: { [key: string]: string };
  capAdd: string[];
  capDrop: string[];
  cgroupnsMode: string;
  dns: string[];
  dnsOptions: string[];
  dnsSearch: string[];
  extraHosts: string[];
  groupAdd: string[];
  ipcMode: string;
  cgroup: string;
  links: string[];
  oomScoreAdj: number;
  pidMode: string;
  privileged: boolean;
  publishAllPorts: boolean;
  readonlyRootfs: boolean;
  securityOpt: string[];
  storageOpt: { [key: string]: string };
  tmpfs: { [key: string]: string };
  utsMode: string;
  usernsMode: string;
  shmSize: number;
  sysctls: { [key: string]: string };
  runtime: string;
  isolation: string;
  cgroupParent: string;
  devices: { pathOnHost: string; pathInContainer: string; cgroupPermissions: string }[];
  deviceCgroupRules: string[];
  deviceRequests: DeviceRequest[];
  ulimits: Ulimit[];
  mounts: MountRequest[];
  maskedPaths: string[] | undefined;
  readonlyPaths: string[] | undefined;
  init: boolean | undefined;
};

export const restartPolicy = struct<{ name: RestartPolicy['name']; maximumRetryCount: number }>({
  name: ['Name', words(Object.fromEntries(RESTART_POLICIES.map((name) => [name, name])))],
  maximumRetryCount: ['MaximumRetryCount', int64],
});

const rates = nullable(struct<PathAnd<'rate'>>({ path: ['Path', text], rate: ['Rate', uint64] }));

/** The resource limit fields. They are defined separately because `docker update` sends only these. */
export const LIMIT_FIELDS = {
  cpuShares: ['CpuShares', int64],
  memory: ['Memory', int64],
  nanoCpus: ['NanoCpus', int64],
  blkioWeight: ['BlkioWeight', uint32],
  blkioWeightDevice: [
    'BlkioWeightDevice',
    nullable(struct<PathAnd<'weight'>>({ path: ['Path', text], weight: ['Weight', uint32] })),
  ],
  blkioDeviceReadBps: ['BlkioDeviceReadBps', rates],
  blkioDeviceWriteBps: ['BlkioDeviceWriteBps', rates],
  blkioDeviceReadIOps: ['BlkioDeviceReadIOps', rates],
  blkioDeviceWriteIOps: ['BlkioDeviceWriteIOps', rates],
  cpuPeriod: ['CpuPeriod', int64],
  cpuQuota: ['CpuQuota', int64],
  cpuRealtimePeriod: ['CpuRealtimePeriod', int64],
  cpuRealtimeRuntime: ['CpuRealtimeRuntime', int64],
  cpusetCpus: ['CpusetCpus', text],
  cpusetMems: ['CpusetMems', text],
  memoryReservation: ['MemoryReservation', int64],
  memorySwap: ['MemorySwap', int64],
  memorySwappiness: ['MemorySwappiness', orNull(int64)],
  oomKillDisable: ['OomKillDisable', orNull(flag)],
  pidsLimit: ['PidsLimit', orNull(int64)],
  kernelMemory: ['KernelMemory', sparse(int64)],
  kernelMemoryTcp: ['KernelMemoryTCP', sparse(int64)],
  cpuCount: ['CpuCount', int64],
  cpuPercent: ['CpuPercent', int64],
  ioMaximumIOps: ['IOMaximumIOps', uint64],
  ioMaximumBandwidth: ['IOMaximumBandwidth', uint64],
} as const satisfies { [K in keyof LimitsRequest]: readonly [string, Codec<LimitsRequest[K]>] };

export const hostConfig = struct<HostConfigRequest>({
  binds: ['Binds', nullable(text)],
  containerIdFile: ['ContainerIDFile', text],
  logConfig: [
    'LogConfig',
    struct<HostConfigRequest['logConfig']>({ type: ['Type', text], config: ['Config', textMap] }),
  ],
  networkMode: ['NetworkMode', text],
  portBindings: [
    'PortBindings',
    mapOf(list(struct<PortBinding>({ hostIp: ['HostIp', text], hostPort: ['HostPort', text] }))),
  ],
  restartPolicy: ['RestartPolicy', restartPolicy as Codec<RestartPolicy>],
  autoRemove: ['AutoRemove', flag],
  volumeDriver: ['VolumeDriver', text],
  volumesFrom: ['VolumesFrom', nullable(text)],
  consoleSize: ['ConsoleSize', list(uint32)],
  annotations: ['Annotations', sparse(textMap)],
  capAdd: ['CapAdd', nullable(text)],
  capDrop: ['CapDrop', nullable(text)],
  cgroupnsMode: ['CgroupnsMode', text],
  dns: ['Dns', texts],
  dnsOptions: ['DnsOptions', texts],
  dnsSearch: ['DnsSearch', texts],
  extraHosts: ['ExtraHosts', nullable(text)],
  groupAdd: ['GroupAdd', nullable(text)],
  ipcMode: ['IpcMode', text],
  cgroup: ['Cgroup', text],
  links: ['Links', nullable(text)],
  oomScoreAdj: ['OomScoreAdj', int64],
  pidMode: ['PidMode', text],
  privileged: ['Privileged', flag],
  publishAllPorts: ['PublishAllPorts', flag],
  readonlyRootfs: ['ReadonlyRootfs', flag],
  securityOpt: ['SecurityOpt', nullable(text)],
  storageOpt: ['StorageOpt', sparse(textMap)],
  tmpfs: ['Tmpfs', sparse(textMap)],
  utsMode: ['UTSMode', text],
  usernsMode: ['UsernsMode', text],
  shmSize: ['ShmSize', int64],
  sysctls: ['Sysctls', sparse(textMap)],
  runtime: ['Runtime', text],
  isolation: ['Isolation', text],
  ...LIMIT_FIELDS,
  cgroupParent: ['CgroupParent', text],
  devices: [
    'Devices',
    nullable(
      struct<HostConfigRequest['devices'][number]>({
        pathOnHost: ['PathOnHost', text],
        pathInContainer: ['PathInContainer', text],
        cgroupPermissions: ['CgroupPermissions', text],
      }),
    ),
  ],
  deviceCgroupRules: ['DeviceCgroupRules', nullable(text)],
  deviceRequests: [
    'DeviceRequests',
    nullable(
      struct<DeviceRequest>({
        driver: ['Driver', text],
        count: ['Count', int64],
        deviceIds: ['DeviceIDs', nullable(text)],
        capabilities: ['Capabilities', nullable(texts)],
        options: ['Options', textMap],
      }),
    ),
  ],
  ulimits: ['Ulimits', nullable(ulimit)],
  mounts: ['Mounts', sparse(list(mount))],
  maskedPaths: ['MaskedPaths', orNull(texts)],
  readonlyPaths: ['ReadonlyPaths', orNull(texts)],
  init: ['Init', maybe(flag)],
});

/** A codec for Go pointer fields without `omitempty`, which encode a missing value as null. */
function orNull<T>(inner: Codec<T>): Codec<T | undefined> {
  return {
    decode: maybe(inner).decode,
    encode: (value) => (value === undefined ? null : inner.encode(value)),
  };
}
