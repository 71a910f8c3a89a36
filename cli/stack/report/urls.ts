import { routeUrl } from '../../../shared/dashboard/route-text.ts';
import type { PortJson } from '../../../shared/docker/api/service-spec.ts';
import type { NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import type { HttpRoute } from '../../../shared/model/http/http-route.ts';
import { routesOf } from '../../../shared/model/http/routes.ts';
import { joinHostPort } from '../../../shared/model/network/host-port.ts';
import { hostAddressesOf } from '../../../shared/model/network/port-address.ts';

/** The parts of a URL that depend on the cluster. */
export type UrlBase = Readonly<{
  /** The HTTPS port of the proxies. */
  httpsPort: number;
  /** The address of a node that is ready. Every node serves the ports that are published in ingress mode. */
  nodeAddress: string | undefined;
}>;

/** Stands for the address of a node that the URL does not determine. */
const SOME_NODE = 'NODE';

/** A URL, and the route or port whose visit requests it. A visit requests only one URL of a route or a port. */
export type Address = Readonly<{
  url: string;
  serviceId: string;
  serviceName: string;
  /** The host name of a route. */
  host?: string | undefined;
  route?: string;
  publishedPort?: number;
}>;

/**
 * Returns the URLs of the services' HTTP routes, followed by their published ports. A port has no scheme, because its
 * protocol is unknown.
 */
export function serviceUrls(services: readonly ServiceJson[], base: UrlBase): string[] {
  return serviceAddresses(services, base).map(({ url }) => url);
}

export function serviceAddresses(services: readonly ServiceJson[], base: UrlBase): Address[] {
  const sorted = services.toSorted((a, b) => a.Spec.Name.localeCompare(b.Spec.Name, 'en'));
  const routes = sorted
    .flatMap(({ ID, Spec }) => routesOf(Spec.Labels ?? {}).map((route) => ({ ID, Spec, route })))
    .sort(
      (a, b) => Number(a.route.redirectTo !== undefined) - Number(b.route.redirectTo !== undefined),
    )
    .flatMap(({ ID, Spec, route }) => {
      const visited = Math.max(
        0,
        route.hosts.findIndex((host) => !host.startsWith('*')),
      );
      return routeUrls(route, base).map((url, at) => ({
        url,
        serviceId: ID,
        serviceName: Spec.Name,
        host: route.hosts[at],
        ...(at === visited && { route: route.name }),
      }));
    });
  const ports = sorted.flatMap(({ ID, Spec, Endpoint }) =>
    (Endpoint?.Ports ?? []).flatMap((port) => {
      const { PublishedPort: publishedPort = 0, Protocol = 'tcp' } = port;
      return portAddresses(port, base).map((url, at) => ({
        url,
        serviceId: ID,
        serviceName: Spec.Name,
        ...(at === 0 && Protocol === 'tcp' && { publishedPort }),
      }));
    }),
  );
  return [...new Map([...routes, ...ports].map((address) => [address.url, address])).values()];
}

/** Returns the address of the first node that is ready, and prefers managers. */
export function readyAddress(nodes: readonly NodeJson[]): string | undefined {
  const ready = nodes
    .filter(({ Status }) => Status.State === 'ready' && Status.Addr)
    .sort((a, b) =>
      (a.Description.Hostname ?? '').localeCompare(b.Description.Hostname ?? '', 'en'),
    );
  return (ready.find(({ Spec }) => Spec.Role === 'manager') ?? ready[0])?.Status.Addr;
}

function routeUrls({ hosts, path }: HttpRoute, { httpsPort }: UrlBase): string[] {
  return hosts.map((host) => routeUrl(host, path, httpsPort));
}

function portAddresses(port: PortJson, { nodeAddress = SOME_NODE }: UrlBase): string[] {
  const { Name, PublishedPort, PublishMode, Protocol = 'tcp' } = port;
  if (!PublishedPort) return [];
  const bound = hostAddressesOf({ name: Name });
  const addresses = bound.length > 0 ? bound : [PublishMode === 'host' ? SOME_NODE : nodeAddress];
  const suffix = Protocol === 'tcp' ? '' : `/${Protocol}`;
  return addresses.map((address) => joinHostPort(address, PublishedPort) + suffix);
}
