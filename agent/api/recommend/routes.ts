import { MAX_RECOMMENDED_SERVICES } from '../../../shared/docker/api/advice.ts';
import type { ControlAccess } from '../engine/control-access.ts';
import { type Call, HttpError, json, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import { type CollectDeps, collectUsage, USAGE_PATH } from './collect.ts';
import { recommendationJson } from './report.ts';

type Deps = CollectDeps & Readonly<{ access: Pick<ControlAccess, 'control'> }>;

/** Returns the route that clients call on a manager. */
export function recommendationRoutes(deps: Deps): Route[] {
  return [['GET /recommendations', (call) => recommendations(deps, call)]];
}

/** Returns the route that managers call on this node. The manager has already authorized the user. */
export function usageRoutes(usage: CollectDeps['usage']): Route[] {
  return [[`GET ${USAGE_PATH}`, (call) => json(usage.profiles(servicesOf(call)))]];
}

async function recommendations(deps: Deps, call: Call): Promise<Reply> {
  const control = deps.access.control(call.caller);
  const services = await Promise.all(
    servicesOf(call).map((reference) => control.get('service', reference, call.signal)),
  );
  const ids = services.map(({ id }) => id);
  const found = await control.findUsageNodes(ids, call.signal);
  const responses = await collectUsage(deps, call, found.nodes, ids);
  return json(
    found.services.flatMap((nodes, index) => {
      const service = services[index];
      return service === undefined ? [] : recommendationJson(service, nodes, responses);
    }),
  );
}

function servicesOf({ query }: Call): string[] {
  const services = query.getAll('service');
  const isValid = services.length > 0 && services.length <= MAX_RECOMMENDED_SERVICES;
  if (isValid && !services.includes('')) return services;
  const expected = `1 to ${MAX_RECOMMENDED_SERVICES} names or IDs`;
  throw new HttpError(400, `invalid parameter "service": expected ${expected}`);
}
