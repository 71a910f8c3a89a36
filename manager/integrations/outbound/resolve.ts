import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import type { Address } from '../../../shared/net/address.ts';

/** The service lookups that address resolution needs from the store. */
export interface ServiceLookup {
  byId(id: string): Service | undefined;
  byName(name: string): Service | undefined;
  all(): Iterable<Service>;
}

export type Resolution =
  /** The address is a service, reachable through the routing mesh at `port` on every node, including this one. */
  | Readonly<{ kind: 'published'; port: number; service: string }>
  /**
   * The address is treated as an external host. If a service has that name but managers cannot reach the service,
   * `hint` explains why. The hint is shown if the external host is unreachable too.
   */
  | Readonly<{ kind: 'host'; hint?: string }>;

/**
 * Resolves an address that the service `referrerId` refers to. A name can be the short name of a service in the same
 * stack, the full name of any service, or a short name that exists in only one stack. Managers are not attached to
 * overlay networks, so the target service must publish the port in ingress mode.
 *
 * All services are scanned only for a name that has no dot and no direct match.
 */
export function resolveAddress(
  services: ServiceLookup,
  referrerId: string,
  { host, port }: Address,
): Resolution {
  // Service names contain no dots or colons, so this is an IP address or a qualified host name.
  if (/[.:]/.test(host)) return { kind: 'host' };
  const stack = services.byId(referrerId)?.spec?.labels[STACK_LABEL] ?? '';
  const own = stack === '' ? undefined : services.byName(`${stack}_${host}`);
  const named = own ?? services.byName(host);
  const candidates = named === undefined ? findInAllStacks(services, host) : [named];
  const found = candidates.flatMap((service) => {
    const publishedPort = ingressPort(service, port);
    return publishedPort === undefined ? [] : [{ service, publishedPort }];
  });
  const [first, second] = found;
  if (first === undefined) {
    const [service] = candidates;
    if (service === undefined) return { kind: 'host' };
    return {
      kind: 'host',
      hint: `service ${nameOf(service)} does not publish port ${port} in ingress mode, so managers cannot reach it`,
    };
  }
  if (second !== undefined) {
    const names = `${nameOf(first.service)} and ${nameOf(second.service)}`;
    return { kind: 'host', hint: `both ${names} publish port ${port}: use the full service name` };
  }
  return { kind: 'published', port: first.publishedPort, service: nameOf(first.service) };
}

function findInAllStacks(services: ServiceLookup, host: string): Service[] {
  const found: Service[] = [];
  for (const service of services.all()) {
    const stack = service.spec?.labels[STACK_LABEL] ?? '';
    if (stack !== '' && nameOf(service) === `${stack}_${host}`) found.push(service);
  }
  return found;
}

/** Returns the allocated ingress port. It is read from the endpoint because the spec's port can be 0. */
function ingressPort(service: Service, targetPort: number): number | undefined {
  return service.endpoint?.ports.find(
    (port) =>
      port.targetPort === targetPort &&
      port.protocol === 'tcp' &&
      port.publishMode !== 'host' &&
      port.publishedPort > 0,
  )?.publishedPort;
}

function nameOf(service: Service): string {
  return service.spec?.name ?? service.id;
}
