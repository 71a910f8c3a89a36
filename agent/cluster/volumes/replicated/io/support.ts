// Checks the host's requirements. Every cluster member loads this file, so it starts no process and loads no module.
import { existsSync, readdirSync } from 'node:fs';
import type { StoreSettings } from '../../../../../shared/model/volume/backing-store.ts';
import { hasModule, hostModuleRemedy } from '../../../../host/kernel/io/modules.ts';
import { readTextOrEmpty } from '../../../../host/process/io/processes.ts';
import { hasTool } from '../../../../network/kernel/io/network-features.ts';

export const HANDLER_PARAMETER = '/sys/module/drbd/parameters/usermode_helper';
/** The module's default handler. drbd-utils loads the module at boot, so the default alone does not show that it is in use. */
export const DEFAULT_HANDLER = '/sbin/drbdadm';

export type ReplicationPaths = Readonly<{
  /** The shoal-drbd binary. */
  drbdHelper: string;
  /** A symbolic link to the binary, which the kernel runs. The binary connects to this path with `.sock` appended. */
  drbdHandler: string;
  replicatedRun: string;
  replicatedState: string;
}>;

/** Returns why this host cannot hold copies, or an empty string. */
export function hostProblem(settings: StoreSettings, paths: ReplicationPaths): string {
  const { directory, isDefault } = settings;
  // This sysctl exists only in the initial network namespace.
  if (!existsSync('/proc/sys/net/core/netdev_max_backlog')) {
    return 'replicated volumes are not supported in a container or a local cluster, because DRBD requires the initial network namespace';
  }
  if (!hasModule('drbd')) return `the kernel has no drbd module: ${hostModuleRemedy()}`;
  const tools = {
    drbdsetup: 'drbd-utils',
    drbdmeta: 'drbd-utils',
    modprobe: 'kmod',
    'mkfs.ext4': 'e2fsprogs',
    ...(directory === '' && { lvcreate: 'lvm2' }),
  };
  if (isDefault && !existsSync(directory)) {
    return 'no backing store is configured: run "shoal cluster prepare", or set replication-volume-group or replication-directory in shoald.yaml';
  }
  const missing = Object.entries(tools).find(([name]) => !hasTool(name));
  if (missing !== undefined)
    return `${missing[0]} was not found: install the package ${missing[1]}`;
  return moduleProblem(paths);
}

/** Returns why the loaded module cannot be used, or an empty string. */
export function moduleProblem({ drbdHandler }: ReplicationPaths): string {
  const version = readTextOrEmpty('/sys/module/drbd/version').trim();
  if (version !== '' && !version.startsWith('8.4.')) {
    return `DRBD ${version} is loaded, but Shoal requires the kernel's own DRBD 8.4`;
  }
  if (drbdHandler.length >= 80)
    return `the path ${drbdHandler} is too long for DRBD: use a shorter run-dir`;
  const handler = readTextOrEmpty(HANDLER_PARAMETER).trim();
  if (handler === '' || handler === drbdHandler) return '';
  const hasDevices = readdirSync('/sys/block').some((name) => name.startsWith('drbd'));
  if (handler === DEFAULT_HANDLER && !hasDevices) return '';
  return `another program uses DRBD on this host, with the handler ${handler}: Shoal needs the host's only handler`;
}

export function canEncrypt(): boolean {
  // wireguard-go is not used, because a process in the path of disk writes can deadlock under memory pressure.
  return hasTool('wg') && hasModule('wireguard');
}
