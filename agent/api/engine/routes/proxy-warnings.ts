import { messageOf } from '../../../../shared/errors.ts';
import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { routesOfSpec } from '../../../../shared/model/http/service-routes.ts';
import type { Call } from '../../http/http.ts';
import type { EngineDeps } from '../deps.ts';

const MAX_WARNINGS = 5;

/** Returns warnings for the proxy nodes whose HAProxy cannot serve a service's routes. Never throws, because the service is stored. */
export async function proxyWarnings(
  deps: Pick<EngineDeps, 'access' | 'log'>,
  spec: ServiceSpec,
  { caller, signal }: Call,
): Promise<string[]> {
  if (routesOfSpec(spec).length === 0) return [];
  const control = deps.access.control(caller);
  try {
    const { objects: nodes } = await control.list('node', {}, signal);
    const unable = new Set(
      nodes.flatMap(({ id, description }) => (description?.haproxyProblem ? id : [])),
    );
    if (unable.size === 0) return [];
    // Only the managers know which nodes run a proxy.
    const { problems } = await control.listRoutes(signal);
    return problems
      .filter(({ nodeId }) => unable.has(nodeId))
      .slice(0, MAX_WARNINGS)
      .map(({ hostname, message }) => `proxy on ${hostname}: ${message}`);
  } catch (error) {
    deps.log.debug('cannot check the nodes that run a proxy', { error: messageOf(error) });
    return [];
  }
}
