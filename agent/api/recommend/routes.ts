import {
  HISTORY_RANGES,
  type HistoryRange,
  MAX_MEASURED_SERVICES,
  MAX_RECOMMENDED_SERVICES,
} from '../../../shared/docker/api/advice.ts';
import type { HistoryQuery } from '../../containers/usage/history.ts';
import type { ControlAccess } from '../engine/control-access.ts';
import { type Call, HttpError, json, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import {
  type CollectDeps,
  CURRENT_USAGE_PATH,
  collectCurrentUsage,
  collectHistory,
  collectUsage,
  HISTORY_PATH,
  USAGE_PATH,
} from './collect.ts';
import { serviceUsageJson } from './current-usage.ts';
import { historyEndMs, historyJson } from './history.ts';
import { recommendationJson } from './report.ts';

type Deps = CollectDeps & Readonly<{ access: Pick<ControlAccess, 'control'> }>;

/** Returns the routes that clients call on a manager. */
export function recommendationRoutes(deps: Deps): Route[] {
  return [
    ['GET /recommendations', (call) => recommendations(deps, call)],
    ['GET /cluster/service-usage', (call) => currentUsage(deps, call)],
    ['GET /cluster/usage-history', (call) => history(deps, call)],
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
    [`GET ${HISTORY_PATH}`, (call) => json(usage.history(historyQueryOf(call)))],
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

async function history(deps: Deps, call: Call): Promise<Reply> {
  const range = rangeOf(call);
  const [services, nodes] = [call.query.getAll('service'), call.query.getAll('node')];
  const subjects = [...services, ...nodes];
  if (subjects.length !== 1 || subjects.includes(''))
    throw new HttpError(400, 'invalid parameters: expected either one "service" or one "node"');
  const control = deps.access.control(call.caller);
  const found = await control.findUsageNodes(
    { services, running: false, node: nodes[0] },
    call.signal,
  );
  const [service] = found.services;
  const endMs = historyEndMs(range, deps.clock.now());
  const query = { range, endMs, ...(service && { serviceId: service.serviceId }) };
  const results = await collectHistory(deps, call, found.nodes, query);
  const ids = results.flatMap(({ value }) => value?.events.map(({ serviceId }) => serviceId) ?? []);
  const readable = service
    ? found
    : await control.findUsageNodes({ services: ids, running: true }, call.signal);
  return json(historyJson(query, results, readable.services, service?.skippedNodes ?? 0));
}

function historyQueryOf(call: Call): HistoryQuery {
  const range = rangeOf(call);
  const endMs = Number(call.query.get('end') ?? Number.NaN);
  if (!Number.isSafeInteger(endMs) || endMs % HISTORY_RANGES[range].stepMs !== 0)
    throw new HttpError(400, 'invalid parameter "end": expected the end of a step in milliseconds');
  const serviceId = call.query.get('service');
  return { range, endMs, ...(serviceId && { serviceId }) };
}

function rangeOf({ query }: Call): HistoryRange {
  const range = query.get('range') ?? 'day';
  if (range === 'day' || range === 'week') return range;
  throw new HttpError(400, 'invalid parameter "range": expected "day" or "week"');
}

function servicesOf({ query }: Call, max = MAX_RECOMMENDED_SERVICES): string[] {
  const services = query.getAll('service');
  const isValid = services.length > 0 && services.length <= max;
  if (isValid && !services.includes('')) return services;
  const expected = `1 to ${max} services`;
  throw new HttpError(400, `invalid parameter "service": expected ${expected}`);
}
