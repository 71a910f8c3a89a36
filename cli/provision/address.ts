import { isPublic, isUsable } from '../../shared/model/network/public-address.ts';
import type { Facts } from './facts.ts';

/** The address and port to which the client's `ssh` connected. The address is empty if the client cannot resolve it. */
export type Dialed = Readonly<{ address: string; port: number }>;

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
