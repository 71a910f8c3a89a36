import { cidrContains, parseCidr, parseIp } from '../../shared/model/network/cidr.ts';
import type { Facts } from './facts.ts';

/** The address and port to which the client's `ssh` connected. The address is empty if the client cannot resolve it. */
export type Dialed = Readonly<{ address: string; port: number }>;

const UNROUTABLE = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16'];
const PRIVATE = ['10.0.0.0/8', '100.64.0.0/10', '172.16.0.0/12', '192.168.0.0/16'];

export function isInSubnet(address: string, subnet: string): boolean {
  const [ip, cidr] = [parseIp(address), parseCidr(subnet)];
  return ip !== undefined && cidr !== undefined && cidrContains(cidr, ip);
}

function isUsable(address: string): boolean {
  return parseIp(address)?.family === 4 && !UNROUTABLE.some((one) => isInSubnet(address, one));
}

export function isPublic(address: string): boolean {
  return isUsable(address) && !PRIVATE.some((one) => isInSubnet(address, one));
}

/**
 * Returns the IPv4 address at which the other nodes can reach a server, or undefined if it has none. `manager` is the
 * address of the cluster that the server joins. `isShared` is true if probes pass between the two without NAT. If that
 * was not measured, they must be on one link.
 */
export function advertiseAddress(
  {
    addresses,
    ssh,
    routeSource,
    isRouteOnLink,
  }: Pick<Facts, 'addresses' | 'ssh' | 'routeSource' | 'isRouteOnLink'>,
  dialed: Dialed,
  manager: string | undefined,
  isShared = isRouteOnLink,
): string | undefined {
  // A public address that is on no interface is one-to-one NAT, unless a router forwards another port to sshd.
  const isTranslated =
    isPublic(dialed.address) &&
    !addresses.includes(dialed.address) &&
    !isPublic(ssh.server) &&
    dialed.port === ssh.port;
  if (manager === undefined) {
    return [isTranslated ? dialed.address : ssh.server, routeSource].find(isUsable);
  }
  // A cluster on a private network is joined through that network, if the server has an interface for it.
  const isOnPrivateNetwork = !isPublic(manager) && isShared;
  const own = [routeSource, ssh.server];
  const candidates = isTranslated && !isOnPrivateNetwork ? [dialed.address] : own;
  return (isPublic(manager) ? candidates.find(isPublic) : undefined) ?? candidates.find(isUsable);
}
