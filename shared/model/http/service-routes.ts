// The routes of stored services and tasks. The dashboard loads `routes.ts`, which therefore cannot import their types.

import type { HttpRoute } from '../../gen/shoal/v1/ingress.ts';
import type { ServiceSpec, Task, TaskSpec } from '../../gen/shoal/v1/objects.ts';
import { isJob } from '../jobs/jobs.ts';
import { isPreStart } from '../service/pre-start.ts';
import type { HttpRoute as ParsedRoute } from './http-route.ts';
import { routesOf } from './routes.ts';

/** Makes all fields required, because assignability ignores an optional field that only one type has. */
type Complete<T> = { [K in keyof T]-?: Complete<NonNullable<T[K]>> };
type Same<A, B> = [A, B] extends [B, A] ? true : false;

// Fails to compile if the type in `http-route.ts` differs from the generated one.
true satisfies Same<Complete<ParsedRoute>, Complete<HttpRoute>>;

const NO_ROUTES = routesOf({});

/** Returns the routes that are in effect for a service. Stored labels can be invalid, and then have no effect. */
export function routesOfSpec(spec: ServiceSpec | undefined): HttpRoute[] {
  if (spec === undefined) return NO_ROUTES;
  const routes = routesOf(spec.labels);
  return routes.length === 0 || unroutableReason(spec) === undefined ? routes : NO_ROUTES;
}

/**
 * Returns the routes that a task's service had when the task was created. A task with routes is attached to the ingress
 * network, and also serves the routes that its service gets later.
 */
export function routesOfTask(
  task: Pick<Task, 'serviceLabels' | 'jobIteration' | 'preStart' | 'spec'>,
): HttpRoute[] {
  const routes = routesOf(task.serviceLabels);
  if (routes.length === 0) return routes;
  const isReplica = task.jobIteration === undefined && !isPreStart(task);
  return isReplica && !isolatedNetwork(task.spec) ? routes : NO_ROUTES;
}

/** Returns the reason why a service cannot have routes, if there is one. */
export function unroutableReason(spec: ServiceSpec): string | undefined {
  if (isJob(spec)) {
    return 'a job cannot have an HTTP route: use a replicated or global service';
  }
  if (spec.endpoint?.mode === 'dnsrr') {
    return 'a service with an HTTP route cannot use the endpoint mode dnsrr: use vip';
  }
  const isolated = isolatedNetwork(spec.task);
  return isolated && `a service with an HTTP route cannot use the network "${isolated}"`;
}

function isolatedNetwork(task: TaskSpec | undefined): string | undefined {
  return task?.networks.find(({ target }) => target === 'host' || target === 'none')?.target;
}
