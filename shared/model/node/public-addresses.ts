import type { Node } from '../../gen/shoal/v1/objects.ts';
import { PUBLIC_ADDRESS_LABEL, SSH_ADDRESS_LABEL } from '../../labels/names.ts';
import { formatIp, parseIp } from '../network/cidr.ts';
import { isPublic } from '../network/public-address.ts';

/** Returns an IP address in the form in which addresses are compared, or undefined if the text is none. */
export function canonicalIp(text: string): string | undefined {
  const ip = parseIp(text.trim());
  return ip && formatIp(ip);
}

/** Returns the addresses at which visitors reach a node. */
export function publicAddressesOf({ spec, status }: Node): string[] {
  const label = spec?.labels[PUBLIC_ADDRESS_LABEL];
  if (label !== undefined) return label.split(',').flatMap((text) => canonicalIp(text) ?? []);
  // With another port, the address can be that of a router in front of several servers.
  const [, ofSsh = ''] =
    /^ssh:\/\/(?:.*@)?([\d.]+)$/.exec(spec?.labels[SSH_ADDRESS_LABEL] ?? '') ?? [];
  return [status?.address ?? '', ofSsh].filter(isPublic).slice(0, 1);
}

export function isPublicAddressLabel(value: string): boolean {
  return value === 'none' || value.split(',').every((text) => canonicalIp(text) !== undefined);
}
