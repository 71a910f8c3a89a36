import { existsSync, readFileSync } from 'node:fs';
import type { NetworkCapability } from '../../../../shared/model/network/capabilities.ts';
import { hasModule } from '../../../host/kernel/io/modules.ts';
import { TOOL_ENV } from './run.ts';

/** Returns the cluster network features that this host supports. */
export function networkFeatures(): NetworkCapability[] {
  return [...(hasIpv6() ? ['ipv6' as const] : []), ...(canEncrypt() ? ['encrypted' as const] : [])];
}

/** Reports whether WireGuard is available, as a kernel module or as wireguard-go. */
function canEncrypt(): boolean {
  kernelHasWireguard ??= hasModule('wireguard');
  return hasTool('wg') && (kernelHasWireguard || hasTool('wireguard-go'));
}

let kernelHasWireguard: boolean | undefined;

/** Reports whether the host's namespace has a link. /sys can belong to another namespace. */
export function hasLink(name: string): boolean {
  return existsSync(`/proc/sys/net/ipv4/conf/${name}`);
}

export function hasTool(name: string): boolean {
  return TOOL_ENV.PATH.split(':').some((directory) => existsSync(`${directory}/${name}`));
}

/** Reports whether the kernel has IPv6 and it is not disabled. */
export function hasIpv6(): boolean {
  try {
    return readFileSync('/proc/sys/net/ipv6/conf/lo/disable_ipv6', 'utf8').trim() === '0';
  } catch {
    return false; // A kernel without IPv6 has no `disable_ipv6` sysctl.
  }
}
