import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { joinHostPort } from '../../../shared/model/network/host-port.ts';
import type { PortReservation, PortReserver, Relay } from '../kernel/ports.ts';
import { ALL_ADDRESSES } from './table.ts';
import type { PublishedPort, PublishRequest } from './types.ts';

/** Number of attempts to find a dynamic port that is free on all requested addresses. */
const ANY_PORT_TRIES = 16;

export type ReservedPorts = Readonly<{ ports: PublishedPort[]; held: PortReservation[] }>;

export type PortRules = Readonly<{
  /** Ports published by other containers. */
  taken: readonly PublishedPort[];
  /** The container's ports from before shoald restarted. They are kept even if another process has bound them since. */
  known: readonly PublishedPort[];
  /** Host addresses for ports that do not specify one. */
  defaultAddresses: readonly string[];
  /** Returns the container's current address, for relaying connections that the kernel cannot translate. */
  relayTo: () => string | undefined;
  /**
   * Reports whether the container's network uses the `routed` gateway mode for the IP family of this host address. In
   * that case, no host port is reserved.
   */
  isRouted?: (address: string) => boolean;
}>;

/** Reserves either all of a container's host ports or none. Throws `resource-exhausted` with Docker's message. */
export async function reservePorts(
  holder: PortReserver,
  requests: readonly PublishRequest[],
  { taken, known, defaultAddresses, relayTo, isRouted = () => false }: PortRules,
): Promise<ReservedPorts> {
  const ports: PublishedPort[] = [];
  const held: PortReservation[] = [];
  const left = [...known];
  try {
    for (const request of requests) {
      const requested = request.hostAddress === '' ? defaultAddresses : [request.hostAddress];
      for (const address of requested.filter(isRouted)) {
        const { protocol, target } = request;
        const hostAddress = address.includes(':') ? '::' : '0.0.0.0';
        ports.push({ protocol, target, hostAddress, published: 0 });
      }
      const addresses = requested.filter((address) => !isRouted(address));
      if (addresses.length === 0) continue;
      const relay = () => {
        const host = relayTo();
        return host === undefined ? undefined : { host, port: request.target };
      };
      const before = takeKnown(left, request, addresses);
      if (before.length > 0) {
        ports.push(...before);
        for (const { protocol, published, hostAddress } of before) {
          const hold = await holder.hold(protocol, published, hostAddress, relay);
          if (hold !== undefined) held.push(hold);
        }
      } else {
        const found = await reservePort(holder, request, addresses, [...taken, ...ports], relay);
        ports.push(...found.ports);
        held.push(...found.held);
      }
      // Many clients resolve `localhost` to ::1 first, so listen there too. It is not an error if that port is in use.
      const published = ports.at(-1)?.published ?? 0;
      if (request.protocol === 'tcp' && addresses.join() === '0.0.0.0') {
        const hold = await holder.hold('tcp', published, '::1', relay).catch(() => undefined);
        if (hold !== undefined) held.push(hold);
      }
    }
  } catch (error) {
    await release(held);
    throw error;
  }
  return { ports, held };
}

/** Reserves the first port in the requested range that is free on all addresses. */
async function reservePort(
  holder: PortReserver,
  { protocol, target, first, last }: PublishRequest,
  addresses: readonly string[],
  taken: readonly PublishedPort[],
  relay: Relay,
): Promise<ReservedPorts> {
  const candidates =
    first === 0
      ? new Array<number>(ANY_PORT_TRIES).fill(0)
      : Array.from({ length: Math.max(1, last - first + 1) }, (_, index) => first + index);
  let reason = '';
  for (const candidate of candidates) {
    const ports: PublishedPort[] = [];
    const held: PortReservation[] = [];
    for (const hostAddress of addresses) {
      const published = ports[0]?.published ?? candidate;
      const port = { protocol, target, hostAddress, published };
      const binding = joinHostPort(hostAddress, published);
      if (published !== 0 && taken.some((other) => collide(other, port))) {
        reason = `Bind for ${binding} failed: port is already allocated`;
        break;
      }
      const failure = `failed to bind host port ${binding}/${protocol}`;
      const hold = await holder
        .hold(protocol, published, hostAddress, relay)
        .catch(async (cause) => {
          await release(held);
          throw new ShoalError('resource-exhausted', `${failure}: ${messageOf(cause)}`, { cause });
        });
      if (hold === undefined) {
        reason = `${failure}: address already in use`;
        break;
      }
      held.push(hold);
      ports.push({ ...port, published: hold.port });
    }
    if (ports.length === addresses.length) return { ports, held };
    await release(held);
  }
  if (last > first) {
    const range = `${joinHostPort(addresses[0] ?? '', first)}-${last}`;
    reason = `Bind for ${range} failed: all ports are allocated`;
  }
  throw new ShoalError('resource-exhausted', reason);
}

function takeKnown(
  left: PublishedPort[],
  { protocol, target, first, last }: PublishRequest,
  addresses: readonly string[],
): PublishedPort[] {
  const fits = (port: PublishedPort) =>
    port.protocol === protocol &&
    port.target === target &&
    addresses.includes(port.hostAddress) &&
    (first === 0 || (port.published >= first && port.published <= Math.max(first, last)));
  const match = left.find(fits);
  if (match === undefined) return [];
  const found = left.filter((port) => fits(port) && port.published === match.published);
  for (const port of found) left.splice(left.indexOf(port), 1);
  return found;
}

function collide(a: PublishedPort, b: PublishedPort): boolean {
  const isIpv6 = (address: string) => address.includes(':');
  const addressesOverlap =
    a.hostAddress === b.hostAddress ||
    (isIpv6(a.hostAddress) === isIpv6(b.hostAddress) &&
      [a, b].some(({ hostAddress }) => ALL_ADDRESSES.includes(hostAddress)));
  return addressesOverlap && a.protocol === b.protocol && a.published === b.published;
}

async function release(held: readonly PortReservation[]): Promise<void> {
  await Promise.all(held.map((port) => port.release()));
}
