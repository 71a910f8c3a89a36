import type { ServiceVip } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { PortConfig } from '../../../shared/gen/shoal/v1/objects.ts';
import { hostAddressesOf } from '../../../shared/model/network/port-address.ts';
import type { Backend } from '../kernel/slots.ts';
import { addressIn, type Family } from '../model/family.ts';
import type { NetworkSlice } from '../model/slice.ts';

/**
 * Returns the ready tasks of a service that have an address in the family. While a Compose service has none, its starting
 * tasks take their place.
 */
export function backendsOf(slice: NetworkSlice, serviceId: string, family: Family): Backend[] {
  const inState = (state: 'ready' | 'starting') => {
    const backends: Backend[] = [];
    for (const endpoint of slice.endpointsOf(serviceId)) {
      const address = endpoint[state] ? addressIn(family, endpoint) : '';
      if (address !== '') backends.push({ taskId: endpoint.taskId, address });
    }
    return backends;
  };
  const ready = inState('ready');
  return ready.length === 0 && slice.vips.get(serviceId)?.reachesStarting
    ? inState('starting')
    : ready;
}

/**
 * Returns a function that adds the target of a published port to the address of each backend. A task that does not serve
 * the port is omitted, unless no task does.
 */
export function portTargets({ previousTargets }: ServiceVip, backends: readonly Backend[]) {
  const byTask = new Map<string, ReadonlyMap<string, number>>();
  for (const { taskIds, ports } of previousTargets?.groups ?? []) {
    const targets = new Map(ports.map((port) => [keyOf(port), port.targetPort]));
    for (const id of taskIds) byTask.set(id, targets);
  }
  return ({ key, targetPort }: Readonly<{ key: string; targetPort: number }>): Backend[] => {
    const targetOf = ({ taskId }: Backend) => byTask.get(taskId)?.get(key) ?? targetPort;
    const serving = backends.filter((one) => targetOf(one) !== 0);
    return (serving.length > 0 ? serving : backends).map((one) => ({
      taskId: one.taskId,
      address: `${one.address} . ${targetOf(one) || targetPort}`,
    }));
  };
}

const keyOf = ({ protocol, publishedPort }: PortConfig) =>
  `${protocol || 'tcp'} . ${publishedPort}`;

/** Returns a service's ingress ports, keyed as in the host's nftables table. */
export function publishedKeys({ ports: published }: ServiceVip) {
  return published
    .filter(({ publishMode, publishedPort }) => publishMode !== 'host' && publishedPort !== 0)
    .map((port) => ({
      key: keyOf(port),
      targetPort: port.targetPort,
    }));
}

/** Returns a service's ingress ports that are published only on loopback addresses, keyed like `publishedKeys`. */
export function loopbackKeys({ loopback }: ServiceVip) {
  return (loopback?.ports ?? []).map((port) => ({
    key: keyOf(port),
    port: port.publishedPort,
    targetPort: port.targetPort,
    addresses: hostAddressesOf(port),
  }));
}

/** Returns the keys of those ingress ports of a service on which connections can be held until a task starts. */
export function heldPortKeys(vip: ServiceVip): string[] {
  return [...publishedKeys(vip), ...loopbackKeys(vip)]
    .map(({ key }) => key)
    .filter((key) => /^(tcp|udp) /.test(key));
}
