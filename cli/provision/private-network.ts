// Finds the private networks that the servers share. Prefixes cannot show that, because one network can have several
// subnets, and two unrelated networks can have the same addresses.

import { isPublic } from '../../shared/model/network/public-address.ts';
import type { Port } from './firewall.ts';
import { isCurrentManager, type Machine, type Outcome, type Probe, pairsOf } from './paths.ts';

/** A machine's address in a private network. Only machines with the same `network` can use it. */
export type PrivateLink = Readonly<{ network: string; address: string }>;

/** Limits the number of probes for a server with many interfaces. */
const MAX_ADDRESSES = 4;

/** Returns the probes to the private addresses of the machines. */
export function privateProbes(machines: readonly Machine[], port: Port): Probe[] {
  return pairsOf(machines)
    .filter(({ from }) => privateAddresses(from).length > 0)
    .flatMap(({ from, to }) =>
      privateAddresses(to).map((address) => ({ from, to, address, port })),
    );
}

function privateAddresses({ facts, address }: Machine): string[] {
  if (facts === undefined) return [];
  const routed = [address, facts.routeSource].filter((one) => facts.addresses.includes(one));
  const all = new Set([...routed, ...facts.ethernetAddresses]);
  return [...all].filter((one) => !isPublic(one)).slice(0, MAX_ADDRESSES);
}

/**
 * Reports whether a server and a manager exchange packets without NAT, at the manager's advertised address. One
 * direction is enough, because a firewall can still block the other. Returns undefined if no such path was tested.
 */
export function sharesNetworkWithManager(
  server: Machine,
  outcomes: readonly Outcome[],
): boolean | undefined {
  const own = server.facts?.routeSource;
  const tested = outcomes.filter(({ from, to, address, state }) => {
    const isOutbound = from === server && isCurrentManager(to) && address === to.address;
    return (
      state !== 'untested' &&
      (isOutbound || (to === server && isCurrentManager(from) && address === own))
    );
  });
  if (tested.length === 0) return undefined;
  return tested.some(({ from, source }) => source === (from === server ? own : from.address));
}

/**
 * Returns the machines that join a private network, with their addresses. `known` has the machines that are already in
 * one. A machine joins only if probes passed in both directions between it and every machine of that network.
 */
export function assignPrivateNetworks(
  machines: readonly Machine[],
  outcomes: readonly Outcome[],
  known: ReadonlyMap<Machine, PrivateLink>,
  newName: () => string,
): Map<Machine, PrivateLink> {
  // A machine is compared by its facts, because its address can have been chosen after the probes.
  const passes = (from: Machine, source: string, to: Machine, address: string) =>
    outcomes.some(
      (one) =>
        one.from.facts === from.facts &&
        one.to.facts === to.facts &&
        one.address === address &&
        one.source === source,
    );
  const links = new Map(known);
  const join = (machine: Machine, members: readonly (readonly [Machine, PrivateLink])[]) => {
    const network = members[0]?.[1].network;
    const address = privateAddresses(machine).find((own) =>
      members.every(
        ([other, link]) =>
          passes(machine, own, other, link.address) && passes(other, link.address, machine, own),
      ),
    );
    if (network === undefined || address === undefined) return false;
    // Machines that advertise their private addresses already use the network.
    const isInUse = members.every(([other, link]) => other.address === link.address);
    if (isInUse && machine.address === address) return false;
    for (const [other, link] of members) links.set(other, link);
    links.set(machine, { network, address });
    return true;
  };
  for (const machine of machines.filter(({ isNamed }) => isNamed)) {
    if (links.has(machine)) continue;
    const networks = Map.groupBy(links, ([, { network }]) => network);
    if ([...networks.values()].some((members) => join(machine, members))) continue;
    const network = newName();
    machines
      .filter((other) => other !== machine && !links.has(other))
      .flatMap((other) => privateAddresses(other).map((address) => ({ other, address })))
      .some(({ other, address }) => join(machine, [[other, { network, address }]]));
  }
  return new Map([...links].filter(([machine]) => !known.has(machine)));
}
