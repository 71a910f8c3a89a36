// Finds the services outside of its stack that a service connects to. A shared network alone is not a connection.

import type { Service } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { replicaTasks } from '../model/services/replica-tasks.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import { hasStarted, isActive } from '../model/volumes/locations/volume-set.ts';
import type { ReadView } from '../store/types.ts';
import { type Doubt, doubt } from './server-doubts.ts';

export type Peers = Readonly<{ services: readonly Service[]; doubts: readonly Doubt[] }>;

/** The services on a network by their lower-case names and aliases, and the keys of their stacks. */
type Neighbors = Readonly<{
  name: string;
  byName: ReadonlyMap<string, Service[]>;
  units: ReadonlySet<string>;
}>;

/** Identifies the stack of a service. A service without a stack counts as its own. */
export function unitOf({ id, spec }: Service): string {
  return spec?.labels[STACK_LABEL] ?? `service ${id}`;
}

/**
 * Returns a function that lists the peers of a service. They are the services whose names its tasks have resolved, and those
 * that its environment or its command names, because a program can connect long after its start.
 */
export function peerFinder(view: ReadView): (service: Service) => Peers {
  const networks = new Map<string, Neighbors | undefined>();
  const neighborsOn = (id: string) => {
    if (!networks.has(id)) networks.set(id, neighborsOf(view, id));
    return networks.get(id) ?? [];
  };
  return (service) => {
    const own = (service.spec?.task?.networks ?? []).flatMap(({ target }) => neighborsOn(target));
    const { peerIds, isComplete } = lookupsOf(view, service);
    const observed = peerIds.flatMap((id) => view.get('service', id) ?? []);
    const shared = own.filter(({ units }) => units.size > 1);
    const all = [...observed, ...(shared.length > 0 ? namedBy(service, own) : [])];
    const name = nameOf(service);
    return {
      services: [...new Set(all)].filter((other) => unitOf(other) !== unitOf(service)),
      doubts: [
        ...(peerIds.includes('')
          ? [doubt('peer-at-risk', { service: name, peer: 'a standalone container' })]
          : []),
        ...(isComplete ? [] : shared).map(({ name: network }) =>
          doubt('peers-unobserved', { service: name, network }),
        ),
      ],
    };
  };
}

function neighborsOf(view: ReadView, networkId: string): Neighbors | undefined {
  const { name, driver } = view.get('network', networkId)?.spec ?? {};
  if (name === undefined || (driver || 'overlay') !== 'overlay') return undefined;
  const services = view.byKey('service', 'network', networkId);
  const byName = new Map<string, Service[]>();
  for (const service of services) {
    const attachment = service.spec?.task?.networks.find(({ target }) => target === networkId);
    for (const one of [nameOf(service), ...(attachment?.aliases ?? [])]) {
      const known = byName.get(one.toLowerCase());
      if (known) known.push(service);
      else byName.set(one.toLowerCase(), [service]);
    }
  }
  return { name, byName, units: new Set(services.map(unitOf)) };
}

/** As in DNS, the names of a service's own stack hide those of other stacks. */
function namedBy(service: Service, networks: readonly Neighbors[]): Service[] {
  const { env = [], command = [], args = [] } = service.spec?.task?.container ?? {};
  const texts = [...env.map((entry) => entry.slice(entry.indexOf('=') + 1)), ...command, ...args];
  const words = new Set(texts.flatMap((text) => text.toLowerCase().split(/[^\w.-]+/)));
  return [...words].flatMap((word) => {
    const found = networks.flatMap(({ name, byName }) => {
      const [host, tail] = [word.replace(/^tasks\./, ''), `.${name.toLowerCase()}`];
      return byName.get(host.endsWith(tail) ? host.slice(0, -tail.length) : host) ?? [];
    });
    return found.some((other) => unitOf(other) === unitOf(service)) ? [] : found;
  });
}

/** The lookups are incomplete if a task is older than its node's report, because it can keep a connection open. */
function lookupsOf(view: ReadView, { id, specVersion }: Service) {
  const tasks = replicaTasks(view, id).filter(hasStarted);
  const running = tasks.filter(isActive);
  const oldest = running.reduce((min, task) => Math.min(min, task.specVersion), specVersion);
  const reportOf = (nodeId: string) => view.get('node', nodeId)?.description?.peers;
  const peerIds = [...new Set(tasks.map(({ nodeId }) => nodeId))]
    .flatMap((nodeId) => reportOf(nodeId)?.lookups ?? [])
    .filter((lookup) => lookup.serviceId === id && lookup.specVersion >= oldest)
    .map(({ peerId }) => peerId);
  const isComplete = running.every(
    ({ nodeId, meta }) => (reportOf(nodeId)?.sinceMs ?? Infinity) <= (meta?.createdAtMs ?? 0),
  );
  return { peerIds, isComplete };
}
