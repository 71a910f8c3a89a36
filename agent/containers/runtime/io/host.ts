import { existsSync, globSync, readFileSync } from 'node:fs';
import { availableParallelism, release } from 'node:os';
import type { Log } from '../../../../shared/log.ts';
import { namesIn, readTextOrEmpty } from '../../../host/process/io/processes.ts';
import type { CgroupMounts } from '../cgroups/cgroup.ts';
import {
  type CgroupLimits,
  type CgroupProbe,
  cgroupLimits,
  cgroupSupport,
  type LimitFacts,
} from '../cgroups/cgroup-limits.ts';
import { capabilitiesIn } from '../security/capabilities.ts';
import type { SelinuxContexts } from '../security/selinux.ts';
import { hostDevices, readCdiSpecs } from '../spec/io/devices.ts';
import type { HostFacts } from '../spec/spec.ts';
import { hasSystemd } from './systemd.ts';

// Prefer static builds, because an image may not have the libc that the dynamic build needs.
const INITS = ['/usr/bin/tini-static', '/usr/libexec/docker/docker-init', '/usr/bin/tini'];

/** Detects the host's properties. `initPath` defaults to the first installed tini. */
export function hostFacts(
  mounts: CgroupMounts,
  options: Readonly<{
    initPath?: string | undefined;
    secretEnvPath?: string | undefined;
    nativeSystemCallsOnly?: boolean | undefined;
    selinux: SelinuxContexts | undefined;
    log: Log;
  }>,
): Omit<HostFacts, 'apparmorProfile' | 'cgroupParent' | 'processOf'> {
  return {
    architecture: process.arch,
    kernelVersion: release(),
    cgroupVersion: mounts.version,
    abilities: cgroupSupport(mounts, CGROUP_PROBE),
    selinux: options.selinux,
    thermalPaths: globSync('/sys/devices/system/cpu/cpu*/thermal_throttle'),
    nativeSystemCallsOnly: options.nativeSystemCallsOnly ?? false,
    initPath: options.initPath ?? INITS.find((path) => existsSync(path)) ?? '/usr/bin/tini',
    secretEnvPath: options.secretEnvPath ?? '',
    capabilities: capabilitiesIn(
      /^CapEff:\s*([0-9a-f]+)$/m.exec(readTextOrEmpty('/proc/self/status'))?.[1] ?? '0',
    ),
    devices: hostDevices,
    cdiSpecs: () => readCdiSpecs(options.log),
  };
}

const CGROUP_PROBE: CgroupProbe = {
  exists: existsSync,
  controllers: (root) => readOr(`${root}/cgroup.controllers`, ''),
  groups: namesIn,
};

/** Returns the limits that this host's cgroups can enforce. */
export function hostLimits(mounts: CgroupMounts): CgroupLimits {
  return cgroupLimits(mounts, CGROUP_PROBE);
}

export function limitFacts(mounts: CgroupMounts): LimitFacts {
  return {
    cpus: availableParallelism(),
    cgroupVersion: mounts.version,
    hasSlices: mounts.version === 2 && hasSystemd(),
    abilities: cgroupSupport(mounts, CGROUP_PROBE),
    processors: readOr('/sys/devices/system/cpu/online', '0'),
    // A kernel without NUMA support has a single node.
    memoryNodes: readOr('/sys/devices/system/node/online', '0'),
  };
}

export function coreCount(): number {
  return availableParallelism();
}

function readOr(path: string, fallback: string): string {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    return fallback;
  }
}
