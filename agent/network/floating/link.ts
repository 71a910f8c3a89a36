import { asArray, asObject, asString, type JsonFields } from '../../../shared/json/fields.ts';
import { bitsOf, parseCidr, parseIp } from '../../../shared/model/network/cidr.ts';
import { isInSubnet } from '../../../shared/model/network/public-address.ts';
import { isOwnLink } from '../host-routes/route-tables.ts';

/** The link on which a floating address is announced. `ownAddress` and `gateway` are empty for `lo`, and `gateway` if there is none. */
export type Link = Readonly<{ name: string; ownAddress: string; gateway: string }>;

export const LOOPBACK: Link = { name: 'lo', ownAddress: '', gateway: '' };

/**
 * Returns the link whose network contains the address. `routes` is the output of `ip -json route show match ADDRESS`.
 * Throws if that network reserves the address.
 */
export function linkOf(
  address: string,
  routes: unknown,
  addressesOf: (link: string) => readonly string[],
): Link | undefined {
  const all = asArray(routes).map(asObject);
  const prefixOf = ({ dst }: JsonFields) => Number(asString(dst).split('/')[1] ?? Infinity);
  const direct = all
    .filter(({ dst, dev, gateway }) => dst !== 'default' && dev && !gateway)
    .filter(({ dev }) => dev !== 'lo' && !isOwnLink(asString(dev)))
    .sort((a, b) => prefixOf(b) - prefixOf(a));
  for (const { dst, dev } of direct) {
    const name = asString(dev);
    const own = addressesOf(name).filter(
      (one) => one !== address && parseIp(one)?.family === parseIp(address)?.family,
    );
    const neighbor = own.find((one) => isInSubnet(one, asString(dst)));
    if (neighbor !== undefined) checkHostAddress(address, asString(dst));
    const ownAddress = neighbor ?? own[0];
    const gateway = asString(all.find((one) => one.dst === 'default' && one.dev === dev)?.gateway);
    if (ownAddress !== undefined) return { name, ownAddress, gateway };
  }
  return undefined;
}

/** Throws for the first address of a subnet, and for the last one in IPv4. Point-to-point subnets reserve neither. */
function checkHostAddress(address: string, subnet: string): void {
  const [ip, cidr] = [parseIp(address), parseCidr(subnet)];
  if (ip === undefined || cidr === undefined) return;
  const size = 1n << BigInt(bitsOf(cidr.family) - cidr.prefix);
  if (size <= 2n) return;
  if (ip.value === cidr.base) throw new Error(`${address} is the network address of ${subnet}`);
  if (ip.family === 4 && ip.value === cidr.base + size - 1n)
    throw new Error(`${address} is the broadcast address of ${subnet}`);
}
