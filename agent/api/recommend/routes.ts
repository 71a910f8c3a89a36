import {
  MAX_MEASURED_SERVICES,
  MAX_RECOMMENDED_SERVICES,
} from '../../../shared/docker/api/advice.ts';
import type { ControlAccess } from '../engine/control-access.ts';
import { type Call, HttpError, json, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import {
  type CollectDeps,
  CURRENT_USAGE_PATH,
  collectCurrentUsage,
  collectUsage,
  USAGE_PATH,
} from './collect.ts';
import { serviceUsageJson } from './current-usage.ts';
import { recommendationJson } from './report.ts';

type Deps = CollectDeps & Readonly<{ access: Pick<ControlAccess, 'control'> }>;

/** Returns the routes that clients call on a manager. */
export function recommendationRoutes(deps: Deps): Route[] {
  return [
    ['GET /recommendations', (call) => recommendations(deps, call)],
    ['GET /cluster/service-usage', (call) => currentUsage(deps, call)],
  ];
}

/** Returns the routes that managers call on this node. The manager has already authorized the user. */
export function usageRoutes(usage: CollectDeps['usage']): Route[] {
  return [
    [`GET ${USAGE_PATH}`, (call) => json(usage.profiles(servicesOf(call)))],
    [
      `GET ${CURRENT_USAGE_PATH}`,
      (call) => json(usage.current(servicesOf(call, MAX_MEASURED_SERVICES))),
    ],
  ];
}

async function recommendations(deps: Deps, call: Call): Promise<Reply> {
  const control = deps.access.control(call.caller);
  const services = await Promise.all(
    servicesOf(call).map((reference) => control.get('service', reference, call.signal)),
  );
  const ids = services.map(({ id }) => id);
  const found = await control.findUsageNodes({ services: ids, running: false }, call.signal);
  const responses = await collectUsage(deps, call, found.nodes, ids);
  return json(
    found.services.flatMap((nodes, index) => {
      const service = services[index];
      return service === undefined ? [] : recommendationJson(service, nodes, responses);
    }),
  );
}

async function currentUsage(deps: Deps, call: Call): Promise<Reply> {
  const request = { services: servicesOf(call, MAX_MEASURED_SERVICES), running: true };
  const found = await deps.access.control(call.caller).findUsageNodes(request, call.signal);
  const ids = found.services.map(({ serviceId }) => serviceId);
  const results = await collectCurrentUsage(deps, call, found.nodes, ids);
  return json(found.services.map((service) => serviceUsageJson(service, results)));
}

function servicesOf({ query }: Call, max = MAX_RECOMMENDED_SERVICES): string[] {
  const services = query.getAll('service');
  const isValid = services.length > 0 && services.length <= max;
  if (isValid && !services.includes('')) return services;
  const expected = `1 to ${max} services`;
  throw new HttpError(400, `invalid parameter "service": expected ${expected}`);
}
