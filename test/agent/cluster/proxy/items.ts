import {
  type AssignmentChange,
  Assignments,
  Endpoint,
  Host,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import {
  HttpIngressSettings,
  type HttpRoute,
  ServiceRoutes,
} from '../../../../shared/gen/shoal/v1/ingress.ts';
import { Network } from '../../../../shared/gen/shoal/v1/objects.ts';

type Item = NonNullable<NonNullable<AssignmentChange['item']>['item']>;

const change = (key: string, item: Item): AssignmentChange => ({ key, item: { item } });

export const removal = ({ key }: AssignmentChange): AssignmentChange => ({ key, item: undefined });

export const settingsOf = (httpPort = 80) =>
  HttpIngressSettings.fromPartial({ httpPort, httpsPort: 443 });

export const settings = (httpPort?: number) =>
  change('proxy/settings', { $case: 'proxy', value: settingsOf(httpPort) });

export const ingress = (id = 'in') =>
  change(`network/${id}`, {
    $case: 'network',
    value: Network.fromPartial({ id, spec: { ingress: true } }),
  });

export const routes = (serviceId: string, hold = false, list: Partial<HttpRoute>[] = []) =>
  change(`routes/${serviceId}`, {
    $case: 'routes',
    value: ServiceRoutes.fromPartial({ serviceId, hold, routes: list }),
  });

export const certificate = (host: string, keyPem = 'key') =>
  change(`certificate/${host}`, { $case: 'certificate', value: { host, chainPem: '', keyPem } });

export const challenge = (token: string, keyAuthorization = 'answer') =>
  change(`challenge/${token}`, { $case: 'challenge', value: { token, keyAuthorization } });

/** Task `a1` belongs to service `a` and has the address 10.0.0.1. */
export const endpoint = (taskId: string, ready = true, networkId = 'in', nodeId = '') =>
  change(`endpoint/${networkId}/${taskId}`, {
    $case: 'endpoint',
    value: Endpoint.fromPartial({
      networkId,
      nodeId,
      taskId,
      serviceId: taskId.slice(0, 1),
      address: `10.0.0.${taskId.slice(1)}`,
      ready,
    }),
  });

export const host = (nodeId: string, dataPathAddress: string) =>
  change(`host/${nodeId}`, { $case: 'host', value: Host.fromPartial({ nodeId, dataPathAddress }) });

export const message = (revision: number, changes: AssignmentChange[], complete = false) => ({
  ...Assignments.fromPartial({ revision, complete }),
  changes,
});

export const network = (id: string) =>
  change(`network/${id}`, { $case: 'network', value: Network.fromPartial({ id, spec: {} }) });

const CALLS = { routes: [{ internal: true, port: 8000 }] };

export const internalRoutes = (
  serviceId: string,
  byNetwork: Record<string, string>,
  isClosing = false,
) =>
  change(`routes/${serviceId}/internal`, {
    $case: 'routes',
    value: ServiceRoutes.fromPartial({
      serviceId,
      ...(isClosing ? { closing: CALLS } : CALLS),
      internal: { byNetwork },
    }),
  });
