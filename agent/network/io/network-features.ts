import { existsSync, readFileSync } from 'node:fs';
import { release } from 'node:os';
import type { NetworkFeature } from '../../../shared/model/network-features.ts';
import { TOOL_ENV } from './run.ts';

/** What this host can do for networks of the cluster. */
export function networkFeatures(): NetworkFeature[] {
  return [
    'allow-from',
    'bridge',
    'node-local',
    ...(hasIpv6() ? ['ipv6' as const] : []),
    ...(canEncrypt() ? ['encrypted' as const] : []),
  ];
}

/** By the kernel's module or by a program that stands in for it. */
function canEncrypt(): boolean {
  kernelHasWireguard ??= looksForModule();
  return hasTool('wg') && (kernelHasWireguard || hasTool('wireguard-go'));
}

let kernelHasWireguard: boolean | undefined;

function looksForModule(): boolean {
  if (existsSync('/sys/module/wireguard')) return true;
  const folder = `/lib/modules/${release()}`;
  return ['modules.dep', 'modules.builtin'].some((name) => {
    try {
      return /\/wireguard\.ko/.test(readFileSync(`${folder}/${name}`, 'utf8'));
    } catch {
      return false; // a host that shares another's kernel has no such folder
    }
  });
}

function hasTool(name: string): boolean {
  return TOOL_ENV.PATH.split(':').some((folder) => existsSync(`${folder}/${name}`));
}

/** Where the kernel has it and the administrator has not switched it off. */
export function hasIpv6(): boolean {
  try {
    return readFileSync('/proc/sys/net/ipv6/conf/lo/disable_ipv6', 'utf8').trim() === '0';
  } catch {
    return false; // a kernel without IPv6 has no such file
  }
}
