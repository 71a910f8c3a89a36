// The addresses that the DNS records of the routes should have, and what a planned stop of a node waits for.

import type { DnsName, DnsSettings } from '../../../shared/gen/shoal/v1/dns.ts';
import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { problemOf } from '../../../shared/model/http/dns-settings.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { isInSubnet, isPublic } from '../../../shared/model/network/public-address.ts';
import { publicAddressesOf } from '../../../shared/model/node/public-addresses.ts';
import { ANY_ROUTE } from '../../store/route-keys.ts';
import type { ReadView } from '../../store/types.ts';
import { isDrained } from '../nodes/node-state.ts';
import { claimedAddresses } from './floating-addresses.ts';
import { isRebooting, workingProxies } from './serving.ts';

/** Keeps a response small enough for UDP. */
const MAX_NODES = 12;

const parsedAddresses = new WeakMap<Node, readonly string[]>();

/** Returns a node's public addresses. They are cached, because each pass of the DNS loop reads those of all nodes. */
export function addressesOfNode(node: Node): readonly string[] {
  const addresses = parsedAddresses.get(node) ?? publicAddressesOf(node);
  parsedAddresses.set(node, addresses);
  return addresses;
}

/** Returns the settings if the leader may change records. */
export function activeDns(view: Pick<ReadView, 'cluster'>): DnsSettings | undefined {
  const { dns, drill } = view.cluster()?.spec ?? {};
  return dns?.provider && !dns.suspended && !drill ? dns : undefined;
}

export function routedHosts(view: ReadView): string[] {
  const routes = view
    .byKey('service', 'route', ANY_ROUTE)
    .flatMap(({ spec }) => routesOfSpec(spec));
  return [...new Set(routes.flatMap(({ hosts }) => hosts))].sort();
}

/** Returns the names whose records are not up to date. A name that has lost its route has no visitors to protect. */
export function failingNames(view: ReadView): DnsName[] {
  const failing = (view.cluster()?.dns?.names ?? []).filter((name) => problemOf(name) !== '');
  const routed = failing.length > 0 ? routedHosts(view) : [];
  return failing.filter(({ host }) => routed.includes(host));
}

/** Returns the public nodes whose proxy works. */
export function workingNodes(view: ReadView): Node[] {
  return workingProxies(view, (node) => addressesOfNode(node).length > 0);
}

/** Returns the nodes that should receive visitors. Those that are about to stop count only if there is no other. */
export function servingNodes(view: ReadView, serving = workingNodes(view)): Node[] {
  const steady = serving.filter((node) => !isRebooting(node));
  const choices = [steady.filter((node) => !isDrained(node)), steady, serving];
  return (choices.find(({ length }) => length > 0) ?? []).slice(0, MAX_NODES);
}

/**
 * Returns the addresses that the records should have while these nodes serve. Floating addresses replace the nodes' addresses
 * of their family. A private one does not replace public ones, because visitors from the internet would not reach it.
 */
export function recordAddresses(view: ReadView, nodes: readonly Node[]): string[] {
  const floating = claimedAddresses(view).map(({ address }) => address);
  const own = nodes.flatMap(addressesOfNode);
  if (floating.length === 0) return own;
  const isGlobal = (address: string) => isPublic(address) || isInSubnet(address, '2000::/3');
  // The choice must not depend on which nodes serve at the moment.
  const known = [...view.all('node')].flatMap(addressesOfNode);
  const isPrivate = ![...floating, ...known].some(isGlobal);
  const usable = floating.filter((address) => isPrivate || isGlobal(address));
  const isReplaced = (address: string) =>
    usable.some((one) => one.includes(':') === address.includes(':'));
  return [...usable, ...own.filter((address) => !isReplaced(address))];
}

/** Returns why visitors can still get the address of a node that has been instructed to stop, or undefined. */
export function dnsWait(view: ReadView, node: Node): string | undefined {
  const settings = activeDns(view);
  const { published = [], withdrawn = [], names = [], error } = view.cluster()?.dns ?? {};
  if (settings === undefined || !names.some(({ origin }) => origin !== '')) return undefined;
  const wanted = recordAddresses(view, servingNodes(view));
  const address = addressesOfNode(node).find(
    (one) => [...published, ...withdrawn].includes(one) && !wanted.includes(one),
  );
  if (address === undefined || wanted.length === 0) return undefined;
  const failing = failingNames(view).find(({ origin }) => origin !== '');
  return error || failing
    ? `the address ${address} cannot be removed from ${failing?.host ?? 'DNS'} (see "shoal dns ls", or run "shoal dns disable")`
    : `the address ${address} stays in DNS caches for up to ${settings.ttlSeconds} s`;
}
