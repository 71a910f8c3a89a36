// Decides which pages of a task its node requests.
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  hostOf,
  isUnprobedHttp2,
  type Probe,
  portProbeOf,
  probePathOf,
} from '../../../shared/model/http/probe.ts';
import { routesOfTask } from '../../../shared/model/http/service-routes.ts';
import { isWebPort } from '../../../shared/model/http/web-ports.ts';
import { runsToCompletion } from '../../../shared/model/jobs/jobs.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { HANDSHAKE_PATH } from './port-check.ts';

export type Page = Readonly<{
  request: Omit<Probe, 'address' | 'port'>;
  /** The scheme, the host and the path prefix that visitors use. Redirects refer to that URL. */
  base: string;
}>;

/** Without this header, many applications only redirect to HTTPS. */
const FORWARDED = { name: 'x-forwarded-proto', value: 'https' };

/**
 * Returns the page that shows whether a port works, or undefined if the port gets no request. A web port of a Compose
 * service needs no route, because many sites run behind the project's own proxy.
 */
export function pageOf(task: Task, port: number): Page | undefined {
  const routes = routesOfTask(task).filter((route) => route.port === port);
  const probed = routes.find((route) => probePathOf(route) !== undefined);
  const route = probed ?? routes.find(isUnprobedHttp2);
  if (route !== undefined) {
    const path = probePathOf(route) ?? HANDSHAKE_PATH;
    const { protocol, requestHeaders, internal, stripPrefix } = route;
    const host = hostOf(route);
    const headers = internal ? requestHeaders : [FORWARDED, ...requestHeaders];
    const base = `${internal ? 'http' : 'https'}://${host}${stripPrefix}`;
    return { request: { protocol, host, path, headers }, base };
  }
  const { serviceLabels, probeHost: host = 'localhost' } = task;
  if (routes.length > 0 || !hasComposeLifecycle(serviceLabels) || runsToCompletion(task))
    return undefined;
  const setting = portProbeOf(serviceLabels);
  const published = task.ports.filter(({ targetPort }) => targetPort === port);
  if (
    setting === 'false' ||
    ![{ targetPort: port, publishedPort: 0 }, ...published].some(isWebPort)
  )
    return undefined;
  const request = { protocol: 'http', host, path: setting || '/', headers: [] };
  return { request, base: `http://${host}` };
}
