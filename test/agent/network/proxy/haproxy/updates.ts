import type { ProxiedService, ProxyUpdate } from '../../../../../agent/network/proxy/types.ts';
import {
  HttpIngressSettings,
  type HttpRoute,
  ServiceRoutes,
} from '../../../../../shared/gen/shoal/v1/ingress.ts';
import { ROUTE_DEFAULTS } from '../../../../../shared/model/http/http-route.ts';

export function routeOf(host: string, port: number, fields: Partial<HttpRoute> = {}): HttpRoute {
  return {
    ...ROUTE_DEFAULTS,
    name: 'default',
    hosts: [host],
    port,
    redirect: false,
    ...fields,
  };
}

/** Task N has the ID `tN` and the address 127.0.0.N. */
export function serviceOf(
  routes: HttpRoute[],
  tasks: readonly number[] = [1],
  fields: Partial<ServiceRoutes> = {},
): ProxiedService {
  return {
    routes: { ...ServiceRoutes.create(), routes, ...fields },
    backends: new Map(tasks.map((task) => [`t${task}`, `127.0.0.${task}`])),
  };
}

export function updateOf(
  services: Record<string, ProxiedService | undefined>,
  fields: Partial<ProxyUpdate> = {},
): ProxyUpdate {
  return {
    complete: false,
    settings: HttpIngressSettings.create(),
    services: new Map(Object.entries(services)),
    certificates: new Map(),
    challenges: new Map(),
    ...fields,
  };
}
