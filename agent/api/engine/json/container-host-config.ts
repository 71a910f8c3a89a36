// The `HostConfig` and `Mounts` of a container.
import { withLargeIntegers } from '../../../containers/common/large-integers.ts';
import { defaultSwapBytes } from '../../../containers/runtime/cgroups/limits.ts';
import { MASKED_PATHS, READONLY_PATHS } from '../../../containers/runtime/spec/defaults.ts';
import type { DockerJson } from '../../../containers/runtime/standalone-record.ts';
import type { ContainerConfig, ContainerMount } from '../../../containers/runtime/types.ts';
import { hostConfig } from '../../../containers/standalone/options/host-config.ts';
import { DEFAULT_NETWORK, linkOf } from '../../../containers/standalone/options/networks.ts';
import { hostConfigJson } from '../../../containers/standalone/options/request.ts';
import type { HostFacts } from '../types.ts';
import { networkMode } from './container-networks.ts';
import { portMapJson } from './ports.ts';

/**
 * Codec that restores the exact values of 64-bit integers in a stored `HostConfig`, which JavaScript numbers would
 * round.
 */
const exactHostConfig = withLargeIntegers<{ json: DockerJson }>({
  decode: (json) => ({ json: json as DockerJson }),
  encode: ({ json }) => json,
});

/** Returns the `HostConfig` of inspect: the stored request with the defaults that Docker fills in. */
export function shownHostConfig(
  config: ContainerConfig,
  ociRuntime: string,
  cgroupVersion: HostFacts['cgroupVersion'],
  hasStarted: boolean,
): DockerJson {
  const { standalone } = config;
  const json = standalone?.hostConfig ?? taskHostConfig(config, ociRuntime, cgroupVersion);
  const stored = hostConfig.decode(json, 'HostConfig');
  const { privileged, securityOpt, links } = stored;
  const isUnlabelled =
    (privileged || stored.ipcMode === 'host' || stored.pidMode === 'host') &&
    !securityOpt.some((option) => option.startsWith('label'));
  // cgroup v2 cannot disable the OOM killer. Docker resets the field at creation, and clears it at the first start.
  const discarded = hasStarted ? null : false;
  const hasLinks = links.length > 0 && [DEFAULT_NETWORK, 'none'].includes(networkMode(config));
  return {
    ...(exactHostConfig.encode({ json, largeIntegers: standalone?.largeIntegers }) as DockerJson),
    ConsoleSize: stored.consoleSize.length > 0 ? stored.consoleSize : [0, 0],
    // On user-defined networks, Docker lists links in the endpoint settings instead of in `HostConfig`.
    Links: hasLinks
      ? links.map(linkOf).map(([alias, target]) => `/${target}:/${config.name}/${alias}`)
      : null,
    ...(isUnlabelled && { SecurityOpt: [...securityOpt, 'label=disable'] }),
    OomKillDisable: cgroupVersion === 1 ? (stored.oomKillDisable ?? false) : discarded,
    MaskedPaths: stored.maskedPaths ?? (privileged ? null : MASKED_PATHS),
    ReadonlyPaths: stored.readonlyPaths ?? (privileged ? null : READONLY_PATHS),
  };
}

/** Returns the `Mounts` field for inspect and list responses. As in Docker, `--tmpfs` mounts are omitted. */
export function mountPointsJson({ mounts, standalone }: ContainerConfig) {
  const request = standalone?.hostConfig;
  const key = (path: unknown) => String(path).split('/').filter(Boolean).join('/');
  const binds = ((request?.Binds ?? []) as string[]).map((bind) => bind.split(':'));
  const modes = new Map(binds.map(([, target, mode = '']) => [key(target), mode]));
  const declared = new Set(
    ((request?.Mounts ?? []) as DockerJson[]).map(({ Target }) => key(Target)),
  );
  return mounts.flatMap((mount) => {
    const target = key(mount.target);
    const isDeclared = request === undefined || declared.has(target);
    if (mount.type === 'tmpfs' && !isDeclared) return [];
    // Volumes that the create request lists get the mode `z` (shared SELinux label) by default.
    const isShared = mount.type === 'volume' && (isDeclared || modes.has(target));
    return mountPointJson(mount, modes.get(target) || (isShared ? 'z' : ''));
  });
}

function mountPointJson(mount: ContainerMount, mode: string) {
  const common = {
    Type: mount.type,
    Source: '',
    Destination: mount.target,
    Mode: mode,
    RW: !mount.readOnly,
    Propagation: '',
  };
  switch (mount.type) {
    case 'bind':
      return { ...common, Source: mount.source, Propagation: mount.propagation || 'rprivate' };
    case 'volume':
      return { ...common, Name: mount.name, Source: mount.source, Driver: mount.driver || 'local' };
    case 'image':
      return { ...common, Name: mount.image, Propagation: 'rprivate' };
    default:
      return common;
  }
}

function hostConfigMount(mount: ContainerMount) {
  return {
    Type: mount.type,
    ...(mount.type === 'bind' && { Source: mount.source }),
    ...(mount.type === 'volume' && { Source: mount.name }),
    Target: mount.target,
    ...(mount.readOnly && { ReadOnly: true }),
    ...(mount.type === 'tmpfs' && {
      TmpfsOptions: { SizeBytes: mount.sizeBytes, Mode: mount.mode },
    }),
  };
}

function securityOptions({ security = {} }: ContainerConfig): string[] | null {
  const { noNewPrivileges, seccomp, apparmor, labels = [] } = security;
  const options = [
    ...(noNewPrivileges ? ['no-new-privileges'] : []),
    ...(seccomp ? [`seccomp=${seccomp}`] : []),
    ...(apparmor ? [`apparmor=${apparmor}`] : []),
    ...labels.map((label) => `label=${label}`),
  ];
  return options.length > 0 ? options : null;
}

function taskHostConfig(config: ContainerConfig, ociRuntime: string, cgroupVersion: 1 | 2) {
  const { resources } = config;
  return {
    ...hostConfigJson(hostConfig.decode({}, ''), undefined),
    LogConfig: {
      Type: config.logDriver,
      Config:
        config.logDriver === 'none'
          ? {}
          : (config.logOptions ?? {
              'max-size': String(config.logMaxBytes),
              'max-file': String(config.logMaxFiles),
            }),
    },
    NetworkMode: networkMode(config),
    PortBindings: portMapJson(config, [], ''),
    CapAdd: config.capabilityAdd.length > 0 ? config.capabilityAdd : null,
    CapDrop: config.capabilityDrop.length > 0 ? config.capabilityDrop : null,
    CgroupnsMode: config.namespaces?.cgroup ?? (cgroupVersion === 2 ? 'private' : 'host'),
    GroupAdd: config.groups.length > 0 ? config.groups : null,
    IpcMode: 'private',
    OomScoreAdj: config.oomScoreAdj,
    ReadonlyRootfs: config.readOnly,
    SecurityOpt: securityOptions(config),
    ShmSize: config.shmBytes ?? 67_108_864,
    Sysctls: config.sysctls,
    Runtime: ociRuntime,
    Isolation: 'default',
    Memory: resources.memoryBytes,
    NanoCpus: resources.nanoCpus,
    MemoryReservation: resources.memoryReservationBytes,
    MemorySwap: resources.memorySwapBytes ?? defaultSwapBytes(resources.memoryBytes),
    MemorySwappiness: resources.memorySwappiness ?? null,
    PidsLimit: resources.pids > 0 ? resources.pids : null,
    Ulimits: config.ulimits.map(({ name, soft, hard }) => ({ Name: name, Soft: soft, Hard: hard })),
    Init: config.init,
    Mounts: config.mounts.map(hostConfigMount),
  };
}
