import type { AddressStatus } from '../../../shared/gen/shoal/v1/address.ts';
import { HANDOVER_MS } from '../../../shared/model/network/floating-address.ts';
import { betterThan, RANK, type Standing } from '../../model/routes/floating-addresses.ts';

/** What the leader has learned from the provider of an address. */
export type Route = Readonly<{
  /** The node to which the address leads, or an empty string for any other destination. Undefined until the first response. */
  nodeId: string | undefined;
  /** Why the last attempt has failed, or an empty string. */
  error: string;
  /** The nodes to which an assignment has failed. The most recent one is last. */
  refused: readonly string[];
}>;

export type Facts = Readonly<{
  standings: readonly Standing[];
  /** A number that is higher than every earlier generation. */
  generation: number;
  /** Undefined for an address on a local network. */
  route: Route | undefined;
  /** Returns for how long every step has asked for `key`. The first call returns 0. */
  elapsedMs(key: string): number;
}>;

/** A fault that affects all nodes, such as a restart of the gateway, is reported by each of them at another moment. */
const FAULT_MS = 3_000;
const NO_HANDOVER = { previousId: '', previousAddress: '' };

/** Returns the next status of a floating address. */
export function step(status: AddressStatus, facts: Facts): AddressStatus {
  const moved = facts.route ? moveRouted(status, facts, facts.route) : moveOnLink(status, facts);
  const holder = standingOf(moved.holderId, facts);
  const report = holder?.report?.generation === moved.generation ? holder.report : undefined;
  const routedId = facts.route?.nodeId;
  const isRouted = routedId === undefined ? undefined : routedId === moved.holderId;
  const confirmed = facts.route ? isRouted : report?.isHeld;
  const wasActive = status.isActive && moved.holderId === status.holderId;
  const isActive = !isLost(holder) && (confirmed ?? wasActive);
  const problem = problemOf(moved, holder, facts) ?? status.problem;
  return { ...moved, isActive, isClaimed: status.isClaimed || isActive, problem };
}

function moveOnLink(status: AddressStatus, facts: Facts): AddressStatus {
  const { generation } = facts;
  const holder = standingOf(status.holderId, facts);
  const next = destinationOf(status, holder, facts);
  if (next !== undefined && (isLost(holder) || !status.isClaimed))
    return { ...status, ...NO_HANDOVER, holderId: next.id, nextId: '', generation };
  if (status.previousId !== '') {
    const isOver =
      facts.elapsedMs(`handover ${status.generation}`) >= HANDOVER_MS ||
      isLost(standingOf(status.previousId, facts));
    // Connections are forwarded to one node only, so a second planned move waits.
    if (!isOver && !(next && holder?.fault)) return status;
    return { ...status, ...NO_HANDOVER };
  }
  if (next === undefined)
    return status.nextId === '' ? status : { ...status, nextId: '', generation };
  if (status.nextId === '') return { ...status, nextId: next.id, generation };
  if (holder?.report?.generation !== status.generation) return { ...status, nextId: next.id };
  const handover = { previousId: holder.id, previousAddress: holder.report.linkAddress };
  return { ...status, ...handover, holderId: next.id, nextId: '', generation };
}

function moveRouted(status: AddressStatus, facts: Facts, route: Route): AddressStatus {
  // A new address stays on the node to which it already leads.
  if (route.nodeId === undefined && status.holderId === '') return status;
  const nextId = destinationOf(status, standingOf(status.holderId, facts), facts)?.id ?? '';
  const hasArrived = nextId !== '' && nextId === route.nodeId;
  return {
    ...status,
    ...NO_HANDOVER,
    ...(hasArrived ? { holderId: nextId, nextId: '', generation: facts.generation } : { nextId }),
  };
}

/** Returns the node to which the address should move now, if there is one. */
function destinationOf(
  { nextId }: AddressStatus,
  holder: Standing | undefined,
  { standings, route, elapsedMs }: Facts,
): Standing | undefined {
  const better = betterThan(holder?.rank ?? RANK.unfit, standings);
  const isFaultNew = () => nextId === '' && elapsedMs(`fault ${holder?.id}`) < FAULT_MS;
  if (better.length === 0 || (holder?.rank === RANK.faulty && isFaultNew())) return undefined;
  const refusal = ({ id }: Standing) => route?.refused.indexOf(id) ?? 0;
  const prefer = (a: Standing, b: Standing, has: (one: Standing) => boolean) =>
    Number(has(b)) - Number(has(a));
  return better.sort(
    (a, b) =>
      refusal(a) - refusal(b) ||
      a.rank - b.rank ||
      prefer(a, b, ({ id }) => id === route?.nodeId) ||
      prefer(a, b, ({ id }) => id === nextId) ||
      prefer(a, b, ({ report }) => !report?.isUnready) ||
      prefer(a, b, ({ isMaintained }) => isMaintained),
  )[0];
}

/** Returns undefined while a new leader has no result from the provider. */
function problemOf(
  { nextId }: AddressStatus,
  holder: Standing | undefined,
  { standings, route }: Facts,
): string | undefined {
  if (route?.error) return route.error;
  if (isLost(holder) && nextId === '') {
    const unfit = standings.filter(({ rank }) => rank === RANK.unfit);
    const example = unfit.find(({ report }) => report?.obstacle) ?? unfit[0];
    // Nodes that have not reported on a new address yet can still take it.
    const isOpen = holder === undefined && unfit.length < standings.length;
    if (example && !isOpen)
      return `no node can hold the address (${example.name}: ${example.fault})`;
  }
  const rival = holder?.report?.rival;
  if (rival) return `another machine answers for the address (MAC address ${rival})`;
  return route !== undefined && route.nodeId === undefined ? undefined : '';
}

function standingOf(nodeId: string, { standings }: Facts): Standing | undefined {
  return standings.find(({ id }) => id === nodeId);
}

function isLost(standing: Standing | undefined): boolean {
  return standing === undefined || standing.rank === RANK.unfit;
}
