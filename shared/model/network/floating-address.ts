import { ShoalError } from '../../errors.ts';
import type { FloatingAddress } from '../../gen/shoal/v1/address.ts';
import { formatIp, parseIp } from './cidr.ts';
import { isInSubnet } from './public-address.ts';

export const ADDRESS_PROVIDERS = ['hetzner', 'digitalocean', 'program'] as const;
/** After a planned move on a local network, the previous holder serves its open connections for this long. */
export const HANDOVER_MS = 30_000;
export const SUSPENDED_ADDRESS_TEXT =
  'the cluster was restored from a backup, and the original cluster can still use the address';
/** Each address costs a process on every node. */
const MAX_ADDRESSES = 8;
const UNUSABLE = [
  ...['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/3'],
  ...['::/8', 'fe80::/10', 'ff00::/8'],
];

/** Throws ShoalError `invalid-argument`. */
export function checkFloatingAddresses(addresses: readonly FloatingAddress[]): void {
  if (addresses.length > MAX_ADDRESSES)
    throw invalid(`a cluster can have at most ${MAX_ADDRESSES} floating addresses`);
  const seen = new Map<string, string>();
  for (const { address, provider, secret } of addresses) {
    const ip = parseIp(address);
    if (ip === undefined || formatIp(ip) !== address)
      throw invalid(
        `${JSON.stringify(address.slice(0, 50))} is not an IP address: use for example 203.0.113.10, without a prefix length`,
      );
    if (UNUSABLE.some((subnet) => isInSubnet(address, subnet)))
      throw invalid(`${address} cannot be a floating address, because visitors cannot reach it`);
    if (provider !== '' && !ADDRESS_PROVIDERS.some((known) => known === provider))
      throw invalid(`the provider must be one of ${ADDRESS_PROVIDERS.join(', ')}`);
    const needsToken = provider !== '' && provider !== 'program';
    if (needsToken !== (secret !== ''))
      throw invalid(
        needsToken
          ? `${provider} requires a secret with an API token`
          : 'a secret applies only to the providers hetzner and digitalocean',
      );
    if (seen.has(address)) throw invalid(`${address} is listed twice`);
    // Hetzner routes a whole /64 to one server, and a Droplet has one reserved address of each family.
    const isExclusive = provider === 'digitalocean' || (provider === 'hetzner' && ip.family === 6);
    const unit = `${provider} ${provider === 'hetzner' ? ip.value >> 64n : ip.family}`;
    if (isExclusive && seen.has(unit))
      throw invalid(`${provider} cannot move ${address} independently of ${seen.get(unit)}`);
    seen.set(address, address).set(unit, address);
  }
}

function invalid(text: string): ShoalError {
  return new ShoalError('invalid-argument', text);
}
