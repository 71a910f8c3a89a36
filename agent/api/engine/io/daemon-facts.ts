import { SHOAL_VERSION } from '../../../../shared/version.ts';
import { cgroupMounts } from '../../../containers/runtime/cgroups/io/cgroup-files.ts';
import { hostLimits } from '../../../containers/runtime/io/host.ts';
import { isSelinuxEnforcing } from '../../../containers/runtime/security/io/confinement.ts';
import { isForwarding } from '../../../network/kernel/io/forwarding.ts';
import type { AgentFlags } from '../../../settings/flags.ts';
import { plainHostWarnings } from '../../../settings/tcp-host.ts';
import type { HostFacts } from '../types.ts';
import { hostFacts } from './host-facts.ts';

/** Collects what `docker info` and `docker version` report about this daemon, its settings and its host. */
export async function daemonFacts(
  flags: AgentFlags,
  runtime: Pick<HostFacts, 'containerd' | 'containerdVersion'> & Readonly<{ ociRuntime: string }>,
): Promise<HostFacts> {
  const cgroups = cgroupMounts();
  return hostFacts({
    ...runtime,
    hostname: flags.hostname,
    stateDirectory: flags.stateDir,
    labels: Object.entries(flags.labels).map(([key, value]) => `${key}=${value}`),
    genericResources: flags.genericResources,
    registries: {
      insecure: flags.insecureRegistries,
      mirrors: flags.registryMirrors,
      proxies: flags.proxies,
    },
    confinement: {
      selinux: isSelinuxEnforcing(),
      noNewPrivileges: flags.taskDefaults.noNewPrivileges ?? false,
    },
    logDriver: flags.taskDefaults.logDriver,
    forwardsIpv4: flags.forwarding.enable || (await isForwarding('ip')),
    shoalVersion: SHOAL_VERSION,
    cgroupVersion: cgroups.version,
    limits: hostLimits(cgroups),
    warnings: plainHostWarnings(flags.tcpHosts),
  });
}
