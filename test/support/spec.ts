import { capabilities } from '../../agent/containers/runtime/security/capabilities.ts';
import type { OciDevice, OciSpec } from '../../agent/containers/runtime/spec/oci.ts';
import { buildSpec, type HostFacts } from '../../agent/containers/runtime/spec/spec.ts';
import type { ContainerConfig } from '../../agent/containers/runtime/types.ts';
import { ShoalError } from '../../shared/errors.ts';
import { containerConfig } from './container-config.ts';
import { LIMIT_FACTS } from './options-host.ts';

const device = (path: string, major: number, minor: number, type = 'c'): OciDevice => ({
  path,
  type,
  major,
  minor,
});
const DEVICES: Readonly<Record<string, readonly OciDevice[]>> = {
  '/etc': [],
  '/dev/fuse': [device('', 10, 229)],
  '/dev/sda': [device('', 8, 0, 'b')],
  '/dev/snd': [device('/timer', 116, 33), device('/seq', 116, 1)],
};

/** A host with a few devices, on which the container `db` is running. */
export const SPEC_HOST: HostFacts = {
  architecture: 'x64',
  kernelVersion: '6.1.0-42-amd64',
  cgroupVersion: 1,
  abilities: LIMIT_FACTS.abilities,
  nativeSystemCallsOnly: false,
  apparmorProfile: undefined,
  selinux: undefined,
  thermalPaths: [],
  cgroupParent: '/shoal',
  initPath: '/usr/bin/tini-static',
  secretEnvPath: '/usr/lib/shoal/shoal-secret-env',
  capabilities: capabilities(['ALL'], []),
  devices: { at: (path) => DEVICES[path], all: () => [device('/dev/kvm', 10, 232)] },
  cdiSpecs: () => [],
  processOf: (id) => {
    if (id === 'db') return 42;
    throw new ShoalError('failed-precondition', `container ${id} is not running`);
  },
};
const PATHS = {
  hostname: '/s/hostname',
  hosts: '/s/hosts',
  resolvConf: '/s/resolv.conf',
  files: [],
};
const USERS = {
  passwd: 'root:x:0:0:root:/root:/bin/sh\nweb:x:1000:1001::/:\n',
  group: 'root:x:0:\nweb:x:1001:\nlog:x:5:web\n',
};

/** Returns the OCI specification of a container that runs `true`. */
export function specOf(
  fields: Partial<ContainerConfig> = {},
  host: Partial<HostFacts> = {},
  sharedMemory?: string,
): OciSpec {
  const paths = { ...PATHS, sharedMemory };
  return buildSpec(containerConfig('true', fields), { ...SPEC_HOST, ...host }, paths, USERS);
}
