import type { RouteStatus } from '../../shared/gen/shoal/v1/route_status.ts';
import { addressOf } from '../integrations/traffic/route-status.ts';
import { type Finding, UNOBSERVED } from './finding.ts';

const REJECTED_SHARE = 0.01;
const ABANDONED_SHARE = 0.1;

/** Reports a route whose request queue has recently rejected visitors. `recheckAtMs` is when to look for the end. */
export function requestsRejected(routes: readonly RouteStatus[], recheckAtMs: number): Finding {
  if (routes.some(({ traffic }) => traffic === undefined)) return UNOBSERVED;
  const route = routes.find(
    ({ traffic }) =>
      (traffic?.rejectedPerSecond ?? 0) > REJECTED_SHARE * (traffic?.requestsPerSecond ?? 0),
  );
  if (route === undefined) return {};
  const cause = `the request queue of ${addressOf(route)} rejects visitors, because the tasks cannot take more requests`;
  return { cause, recheckAtMs };
}

/** Extends the remedy for an overload in which visitors give up, and no queue holds them back. */
export function withQueueAdvice(overload: Finding, routes: () => readonly RouteStatus[]): Finding {
  if (overload.remedy === undefined) return overload;
  const route = routes().find(
    ({ traffic }) =>
      traffic &&
      traffic.waiting === undefined &&
      (traffic.abandonedPerSecond ?? 0) > ABANDONED_SHARE * traffic.requestsPerSecond,
  );
  if (route === undefined) return overload;
  const advice = `Visitors of ${addressOf(route)} give up inside the tasks. If the server queues requests internally, set the route's option "queue" to the number of requests that a task works on at once`;
  return { ...overload, remedy: `${overload.remedy}. ${advice}` };
}
