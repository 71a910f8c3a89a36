// Reserves host-mode ports that are published on one address.
//
// Several tasks can publish the same port number on different addresses, but a network's namespace receives all of them on
// one NAT address. Each such port therefore gets a transit port, which is unique on this host. The host's table translates
// the address and port to the transit port, and the network's table translates the transit port to the task.
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { joinHostPort } from '../../../shared/model/network/host-port.ts';
import { LOOPBACK_ADDRESS } from '../../../shared/model/network/port-address.ts';
import type { PortReservation, PortReserver } from '../kernel/ports.ts';

export type AddressPortRequest = Readonly<{
  protocol: string;
  address: string;
  /** 0 selects a free port. */
  published: number;
  /** The transit port from before shoald restarted. */
  knownTransit: number | undefined;
}>;

export type AddressPort = Readonly<{
  published: number;
  transit: number;
  /** See `HostPort.binding`. */
  binding: string;
  /** Why the port could not be bound. */
  problem: string | undefined;
}>;

/** Reserves a port and its transit port, and adds the reservations to `held`. A dynamic port equals its transit port. */
export async function reserveAddressPort(
  ports: PortReserver,
  { protocol, address, published: requested, knownTransit }: AddressPortRequest,
  held: PortReservation[],
): Promise<AddressPort> {
  const known = knownTransit && (await ports.hold(protocol, knownTransit, LOOPBACK_ADDRESS));
  const transitHold = known || (await reserveFreePort(ports, protocol));
  held.push(transitHold);
  // SCTP ports have no socket that could pick a number.
  const transit = transitHold.port || requested;
  const published = requested || transit;
  // The kernel cannot translate IPv6 to IPv4, or forward from ::1, so shoald relays to the transit port on 127.0.0.1.
  const isRelayed = address.includes(':');
  const binding = isRelayed ? `${transit} . ${LOOPBACK_ADDRESS}` : `${published} . ${address}`;
  const result = { published, transit, binding, problem: undefined };
  if (address === LOOPBACK_ADDRESS && published === transit) return result;
  const relay = () => (isRelayed ? { host: LOOPBACK_ADDRESS, port: transit } : undefined);
  const name = `port ${joinHostPort(address, published)}/${protocol}`;
  try {
    const hold = await ports.hold(protocol, published, address, relay);
    if (hold === undefined) return { ...result, problem: `${name} is already in use on this host` };
    held.push(hold);
    return result;
  } catch (error) {
    return { ...result, problem: `cannot bind ${name}: ${messageOf(error)}` };
  }
}

/** The kernel can pick a number that an ingress port has, which `hold` rejects. */
const FREE_PORT_ATTEMPTS = 16;

async function reserveFreePort(ports: PortReserver, protocol: string): Promise<PortReservation> {
  for (let attempt = 0; attempt < FREE_PORT_ATTEMPTS; attempt++) {
    const hold = await ports.hold(protocol, 0, LOOPBACK_ADDRESS);
    if (hold !== undefined) return hold;
  }
  throw new ShoalError('failed-precondition', `no ${protocol} port is free on this host`);
}
