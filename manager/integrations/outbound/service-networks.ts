// Resolves the address of a metric source as a task of the scaled service would, on that service's overlay networks.

import type { Network, Service, ServiceSpec, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { ALLOW_FROM_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import { withoutPrefix } from '../../../shared/model/network/cidr.ts';
import { usesHostNetwork } from '../../../shared/model/network/host-network.ts';
import { type Address, isStackServiceName } from '../../../shared/net/address.ts';
import { endpointOf, isIngress, takesTraffic } from '../../model/nodes/items.ts';
import { allowedServices } from '../../model/services/allow-from.ts';
import type { ReadView } from '../../store/types.ts';

export interface NetworkLookup {
  /** Returns a network by its id or name. */
  network(target: string): Network | undefined;
  servicesOn(networkId: string): Iterable<Service>;
}

/** A service that shares an overlay network with the scaled service. */
export type Neighbor = Readonly<{ service: Service; network: Network }>;

export type NetworkResolution =
  /** `taskId` is set if the address belongs to one task of the service. */
  | (Neighbor & Readonly<{ kind: 'service'; taskId?: string }>)
  /** `hint` explains why a service that matches the address cannot be used. */
  | Readonly<{ kind: 'none'; hint?: string }>;

type TaskView = Pick<ReadView, 'get' | 'tasksOfService'>;

export function networkLookup(view: Pick<ReadView, 'get' | 'byName' | 'byKey'>): NetworkLookup {
  return {
    network: (target) => view.get('network', target) ?? view.byName('network', target),
    servicesOn: (networkId) => view.byKey('service', 'network', networkId),
  };
}

/**
 * Finds the service that `host` names on the networks of `referrer`. In order of precedence, a name is the short name of
 * a service in the same stack, a full name, an alias in the same stack, or an alias of exactly one other service.
 */
export function resolveOnNetworks(
  lookup: NetworkLookup,
  referrer: ServiceSpec,
  host: string,
): NetworkResolution {
  if (/[.:]/.test(host)) return { kind: 'none' };
  const name = host.toLowerCase();
  const stack = stackOf(referrer);
  const isNamed =
    (wanted: string) =>
    ({ service }: Neighbor) =>
      service.spec?.name.toLowerCase() === wanted;
  const hasAlias = (neighbor: Neighbor) => aliasesOf(lookup, neighbor).includes(name);
  const rules: readonly ((neighbor: Neighbor) => boolean)[] = [
    (each) => stack !== '' && isNamed(`${stack.toLowerCase()}_${name}`)(each),
    isNamed(name),
    (each) => stack !== '' && stackOf(each.service.spec) === stack && hasAlias(each),
    // A scoped operator is allowed to use any name with the team's prefix, so such a name must not match a foreign alias.
    (each) => !isStackServiceName(host) && hasAlias(each),
  ];
  const all = neighborsOf(lookup, referrer);
  const matches = rules.map((rule) => all.filter(rule)).find((found) => found.length > 0) ?? [];
  const names = [...new Set(matches.map(({ service }) => service.spec?.name))].sort();
  if (names.length <= 1) return admitted(referrer, matches);
  return {
    kind: 'none',
    hint: `both ${names[0]} and ${names[1]} have the name ${host}: use the full service name`,
  };
}

/**
 * Finds the task or service that has the IP address `host` on the networks of `referrer`. Only use it for an address
 * that a service has returned, because a configured IP address refers to the hosts' network, whose range can overlap.
 */
export function resolveIpOnNetworks(
  lookup: NetworkLookup,
  view: TaskView,
  referrer: ServiceSpec,
  { host }: Address,
): NetworkResolution {
  for (const neighbor of neighborsOf(lookup, referrer)) {
    const { service, network } = neighbor;
    const isVip = service.endpoint?.virtualIps.some(
      ({ networkId, address }) => networkId === network.id && withoutPrefix(address) === host,
    );
    if (isVip) return admitted(referrer, [neighbor]);
    for (const task of view.tasksOfService(service.id)) {
      const endpoint = endpointOf(task, network.id, true);
      if (endpoint?.address !== host && endpoint?.address6 !== host) continue;
      const found = admitted(referrer, [neighbor]);
      return found.kind === 'service' ? { ...found, taskId: task.id } : found;
    }
  }
  return { kind: 'none' };
}

/** Returns the tasks of a service that accept connections on the network, ordered by id. */
export function readyTasks(view: TaskView, { service, network }: Neighbor): Task[] {
  return (
    [...view.tasksOfService(service.id)]
      // The ports of a task on the host network are those of its host.
      .filter(({ spec }) => !usesHostNetwork(spec))
      .filter(
        (task) => endpointOf(task, network.id, takesTraffic(view.get('node', task.nodeId)))?.ready,
      )
      .sort((a, b) => (a.id < b.id ? -1 : 1))
  );
}

function neighborsOf(lookup: NetworkLookup, referrer: ServiceSpec): Neighbor[] {
  return (referrer.task?.networks ?? []).flatMap(({ target }) => {
    const network = lookup.network(target);
    if (network === undefined || !isOverlay(network)) return [];
    return [...lookup.servicesOn(network.id)].map((service) => ({ service, network }));
  });
}

/** Other networks are excluded because their ports can be those of a host, and the ingress network carries no traffic between tasks. */
function isOverlay(network: Network): boolean {
  return (network.spec?.driver || 'overlay') === 'overlay' && !isIngress(network);
}

/** Returns the first of a service's networks on which its network policy allows connections from `referrer`. */
function admitted(referrer: ServiceSpec, matches: readonly Neighbor[]): NetworkResolution {
  const allowed = matches.find(({ service: { spec }, network }) => {
    const names = allowedServices(spec?.labels ?? {}, network.spec?.labels ?? {});
    return names === undefined || spec?.name === referrer.name || names.includes(referrer.name);
  });
  if (allowed !== undefined) return { kind: 'service', ...allowed };
  const name = matches[0]?.service.spec?.name;
  if (name === undefined) return { kind: 'none' };
  return {
    kind: 'none',
    hint: `service ${name} does not accept connections from ${referrer.name}: add it to ${ALLOW_FROM_LABEL}`,
  };
}

function aliasesOf(lookup: NetworkLookup, { service, network }: Neighbor): string[] {
  const { networks = [], container } = service.spec?.task ?? {};
  const aliases = networks.flatMap(({ target, aliases }) =>
    lookup.network(target)?.id === network.id ? aliases : [],
  );
  return [...aliases, container?.hostname ?? ''].map((name) => name.toLowerCase());
}

function stackOf(spec: ServiceSpec | undefined): string {
  return spec?.labels[STACK_LABEL] ?? '';
}
