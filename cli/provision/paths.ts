// Decides which paths between the servers `node add` tests, and turns the results into findings.

import { isPublic } from '../../shared/model/network/public-address.ts';
import type { Finding } from './checks.ts';
import type { Facts } from './facts.ts';
import { allowCommand, blockedPorts, type Port, portText } from './firewall.ts';

/** A server of the command, or a node that it needs paths to. */
export type Machine = Readonly<{
  name: string;
  /** The advertised address. */
  address: string;
  /** The public address at which the client reaches the machine, if any. */
  publicAddress: string | undefined;
  isManager: boolean;
  /** True for a server that the command names. */
  isNamed: boolean;
  /** The ports on which the machine receives traffic from other nodes. */
  ports: readonly Port[];
  /** Undefined if the client has no shell on the machine. */
  facts: Facts | undefined;
}>;

export type Probe = Readonly<{ from: Machine; to: Machine; address: string; port: Port }>;

/** `source` is the sender's address as the receiver saw it. */
export type Outcome = Probe &
  Readonly<{ state: 'open' | 'blocked' | 'untested'; source?: string | undefined }>;

/** A finding, and the server of the command that it is printed for. */
export type PathFinding = Finding & Readonly<{ server: Machine }>;

/** Reports whether a machine is a manager that has already joined the cluster. */
export function isCurrentManager({ isManager, isNamed, facts }: Machine): boolean {
  return isManager && (!isNamed || facts?.membership?.ControlAvailable === true);
}

/** Returns the ordered pairs of machines in which at least one is a server of the command. */
export function pairsOf(machines: readonly Machine[]): { from: Machine; to: Machine }[] {
  return machines.flatMap((from) =>
    machines.flatMap((to) => (from !== to && (from.isNamed || to.isNamed) ? { from, to } : [])),
  );
}

/** Returns a probe for every port and direction that the servers of the command need. */
export function portProbes(machines: readonly Machine[]): Probe[] {
  return pairsOf(machines)
    .filter(({ to }) => !hasHiddenAddress(to, machines))
    .flatMap(({ from, to }) =>
      to.ports
        .filter(({ isTunneled, isBetweenManagers }) => {
          return !isTunneled && (from.isManager || !isBetweenManagers);
        })
        .map((port) => ({ from, to, address: to.address, port })),
    );
}

/** Reports whether a machine has a private address although all managers have public ones. It is then behind NAT. */
function hasHiddenAddress({ address }: Machine, machines: readonly Machine[]): boolean {
  const managers = machines.filter(isCurrentManager);
  return (
    !isPublic(address) && managers.length > 0 && managers.every((one) => isPublic(one.address))
  );
}

/** Returns a finding for each receiver and set of blocked ports, and a warning for each machine that was not tested. */
export function pathFindings(outcomes: readonly Outcome[], hasMesh: boolean): PathFinding[] {
  const blocked = outcomes.filter(isBlocked);
  const findings = [...Map.groupBy(blocked, ({ to }) => to)].flatMap(([to, inbound]) => {
    const level = levelOf(to, outcomes, hasMesh);
    if (level === undefined) return [];
    const bySender = [...Map.groupBy(inbound, ({ from }) => from)].map(([from, own]) => ({
      from,
      ports: own.map(({ port }) => port),
    }));
    const groups = Map.groupBy(bySender, ({ ports }) => ports.map(portText).join(', '));
    return [...groups].flatMap(([ports, group]): PathFinding[] => {
      const senders = group.map(({ from }) => from);
      const server = [to, ...senders].find(({ isNamed }) => isNamed);
      if (server === undefined) return [];
      const where = to.name === to.address ? to.name : `${to.name} (${to.address})`;
      const text = `${senders.map(({ name }) => name).join(', ')} cannot reach ${where} on ${ports}`;
      const effect = hasMesh
        ? 'a manager relays its traffic to other workers'
        : 'it is outward only';
      const sources = senders.map((from) => sourceOf(from, to, outcomes));
      return [
        {
          server,
          check: 'firewall',
          level,
          text: level === 'problem' ? text : `${text}, so ${effect}`,
          remedy: remedyOf(to, group[0]?.ports ?? [], [...new Set(sources)]),
        },
      ];
    });
  });
  return [...findings, ...untestedFindings(outcomes)];
}

/** A path that could not be tested counts as blocked if the rules of the receiver's firewall leave no doubt. */
function isBlocked({ state, to, port }: Outcome): boolean {
  if (state !== 'untested') return state === 'blocked';
  return to.facts !== undefined && blockedPorts(to.facts, [port])?.isCertain === true;
}

/** With the mesh, a worker needs no inbound port. Without it, a worker behind NAT can still run some tasks. */
function levelOf(
  to: Machine,
  outcomes: readonly Outcome[],
  hasMesh: boolean,
): Finding['level'] | undefined {
  if (to.isManager) return 'problem';
  const own = [to.address, ...(to.facts?.addresses ?? [])];
  const isMasqueraded = outcomes.some(
    ({ from, source }) => from === to && source !== undefined && !own.includes(source),
  );
  if (hasMesh) return isMasqueraded ? undefined : 'warning';
  return isMasqueraded ? 'warning' : 'problem';
}

/** Returns the address from which the packets of `from` arrive at `to`. */
function sourceOf(from: Machine, to: Machine, outcomes: readonly Outcome[]): string {
  const seen = outcomes.find((one) => one.from === from && one.to === to && one.source)?.source;
  const isTranslated = isPublic(to.address) && !isPublic(from.address);
  return seen ?? (isTranslated ? from.publicAddress : undefined) ?? from.address;
}

function remedyOf(to: Machine, ports: readonly Port[], sources: readonly string[]): string {
  const command = to.facts && allowCommand(to.facts, ports, sources);
  const rule = `${ports.map(portText).join(', ')} from ${sources.join(', ')}`;
  return command === undefined
    ? `allow ${rule} in the firewalls of ${to.name} and of its provider`
    : `on ${to.name}, run "${command}". If its provider has a firewall, allow ${rule} there too`;
}

function untestedFindings(outcomes: readonly Outcome[]): PathFinding[] {
  const untested = outcomes.filter((one) => one.state === 'untested' && !isBlocked(one));
  const byServer = Map.groupBy(untested, ({ from, to }) => (to.isNamed ? to : from));
  return [...byServer].map(([server, own]) => {
    const others = new Set(own.map(({ from, to }) => (to === server ? from : to).name));
    return {
      server,
      check: 'network',
      level: 'warning',
      text: `some ports between this server and ${[...others].join(', ')} were not tested`,
      remedy: 'the test needs perl, and a login to both as root or with sudo that does not prompt',
    };
  });
}
