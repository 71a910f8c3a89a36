import type { Caller } from '../../shared/access/caller.ts';
import { type AccessObject, can, missingRight } from '../../shared/access/can.ts';
import { hasRole } from '../../shared/access/roles.ts';
import { ShoalError } from '../../shared/errors.ts';

const HOST: AccessObject = { kind: 'host', name: '', labels: {} };

/**
 * Routes that do not reach this host itself: about the cluster, where managers judge each call, or harmless. A route that is not
 * here needs the right to use hosts, so one that is added and forgotten is closed.
 */
export const OPEN_ROUTES: ReadonlySet<string> = new Set([
  'GET /_ping',
  'HEAD /_ping',
  'GET /version',
  'GET /info',
  'GET /healthz',
  'GET /readyz',
  'GET /events',
  'GET /swarm',
  'GET /swarm/unlockkey',
  'POST /swarm/update',
  'GET /cluster/load',
  'GET /cluster/image-policy',
  'POST /cluster/image-policy',
  'GET /cluster/hosts',
  'POST /cluster/hosts',
  'GET /users',
  'POST /users/create',
  'POST /users/{name}/update',
  'DELETE /users/{name}',
  'POST /users/{name}/link',
  'POST /users/{name}/unbind',
  'GET /tokens',
  'POST /tokens/create',
  'DELETE /tokens/{id}',
  'GET /audit',
  'GET /nodes',
  'GET /nodes/{id}',
  'POST /nodes/{id}/update',
  'DELETE /nodes/{id}',
  'GET /services',
  'POST /services/create',
  'GET /services/{id}',
  'POST /services/{id}/update',
  'POST /services/{id}/rollout',
  'POST /services/{id}/rebalance',
  'GET /services/{id}/explain',
  'POST /services/plan',
  'POST /services/{id}/plan',
  'DELETE /services/{id}',
  'GET /services/{id}/logs',
  'GET /services/{id}/autoscale',
  'POST /services/{id}/autoscale',
  'GET /autoscale',
  'GET /tasks',
  'GET /tasks/{id}',
  'GET /tasks/{id}/logs',
  ...['secrets', 'configs'].flatMap((files) => [
    `GET /${files}`,
    `POST /${files}/create`,
    `GET /${files}/{id}`,
    `POST /${files}/{id}/update`,
    `DELETE /${files}/{id}`,
  ]),
  // Of the cluster; those of the host are kept apart by `usesHosts`.
  'GET /networks',
  'POST /networks/create',
  'GET /networks/{id}',
  'DELETE /networks/{id}',
  // `docker inspect` asks here on its way.
  'GET /plugins',
  'GET /plugins/{name*}/json',
]);

/** Questions to a registry by this host, before a service is deployed. */
const OF_OPERATORS: ReadonlySet<string> = new Set(['GET /distribution/{name*}/json', 'POST /auth']);

/** Throws ShoalError `permission-denied`, with the right that is missing. */
export function checkRoute(caller: Caller, route: string): void {
  if (OPEN_ROUTES.has(route)) return;
  if (OF_OPERATORS.has(route) && hasRole(caller.role, 'operator')) return;
  checkHostUse(caller);
}

/** Reports whether the caller is allowed to make this host contact a registry. */
export function canQueryRegistries(caller: Caller): boolean {
  return hasRole(caller.role, 'operator') || usesHosts(caller);
}

/** Throws ShoalError `permission-denied`. */
export function checkHostUse(caller: Caller): void {
  const missing = missingRight(caller, 'use', HOST);
  if (missing !== undefined) throw new ShoalError('permission-denied', missing);
}

/** Whether containers and networks of this host are the caller's to see and to change. */
export function usesHosts(caller: Caller): boolean {
  return can(caller, 'use', HOST);
}
