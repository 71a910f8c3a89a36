import type { NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { routesOf } from '../../../shared/model/http/routes.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { readyAddress, type UrlBase } from '../urls.ts';

/** Reads the settings that the URLs of these services depend on. It sends no request that the services do not need. */
export async function readUrlBase(
  engine: Pick<Engine, 'get'>,
  services: readonly ServiceJson[],
): Promise<UrlBase> {
  const hasRoutes = services.some(({ Spec }) => routesOf(Spec.Labels ?? {}).length > 0);
  const hasPorts = services.some(({ Endpoint }) => Endpoint?.Ports?.length);
  const [ingress, managers] = await Promise.all([
    hasRoutes ? engine.get<{ HTTPSPort: number }>('/cluster/ingress') : undefined,
    hasPorts ? engine.get<NodeJson[]>('/nodes', { role: ['manager'] }) : [],
  ]);
  return { httpsPort: ingress?.HTTPSPort, nodeAddress: readyAddress(managers) };
}
