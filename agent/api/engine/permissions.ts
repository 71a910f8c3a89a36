import type { Caller } from '../../../shared/access/caller.ts';
import { type AccessObject, can, denialReason } from '../../../shared/access/can.ts';
import { hasRole } from '../../../shared/access/roles.ts';
import { ShoalError } from '../../../shared/errors.ts';

const HOST: AccessObject = { kind: 'host', name: '', labels: {} };

/**
 * Routes that need no permission to use this host, because they are harmless or are cluster calls that the managers
 * authorize. Every other route requires that permission, so a new route is restricted by default.
 */
export const UNRESTRICTED_ROUTES: ReadonlySet<string> = new Set([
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
  // Unless the caller `usesHosts`, the handler looks up only the volumes in its scope.
  'GET /cluster/bind-sources',
  'GET /cluster/replication',
  // The handler returns only the caller's volumes, unless the caller `usesHosts`.
  'GET /cluster/disk-usage',
  'GET /cluster/service-usage',
  'GET /cluster/usage-history',
  'GET /cluster/task-summary',
  'GET /cluster/task-page',
  'GET /cluster/image-policy',
  'POST /cluster/image-policy',
  'GET /cluster/hosts',
  'POST /cluster/hosts',
  'GET /cluster/alert-sinks',
  'POST /cluster/alert-sinks/{name}/test',
  'GET /cluster/maintenance',
  'GET /cluster/operations',
  'GET /cluster/server-loss',
  'GET /cluster/imbalances',
  'GET /cluster/dns',
  'POST /cluster/dns',
  'DELETE /cluster/dns',
  'POST /cluster/dns/adopt',
  'POST /cluster/dns/resume',
  'GET /cluster/floating-addresses',
  'POST /cluster/floating-addresses',
  'DELETE /cluster/floating-addresses/{address}',
  'GET /cluster/ingress',
  'POST /cluster/ingress',
  'GET /cluster/ingress/acme',
  'POST /cluster/ingress/acme',
  'DELETE /cluster/ingress/acme',
  'GET /cluster/ingress/certificates',
  'POST /cluster/ingress/certificates/{host}/renew',
  'GET /caller',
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
  'GET /services/{id}/failures',
  'GET /recommendations',
  'GET /problems',
  // The handler returns only the tasks that the caller is allowed to read.
  'GET /local-tasks',
  'POST /services/check',
  'POST /services/plan',
  'POST /services/{id}/plan',
  'DELETE /services/{id}',
  'GET /services/{id}/logs',
  'GET /services/{id}/autoscale',
  'POST /services/{id}/autoscale',
  'GET /stacks/{name}/releases',
  'GET /stacks/{name}/releases/{number}',
  'POST /stacks/{name}/releases',
  'POST /stacks/{name}/check',
  // The handlers authorize the volume of the bind.
  'POST /stacks/{name}/binds/compare',
  'POST /stacks/{name}/binds/prepare',
  'POST /stacks/{name}/rollback',
  'POST /stacks/{name}/cancel',
  'GET /git',
  'GET /stacks/{name}/git',
  'POST /stacks/{name}/git',
  'DELETE /stacks/{name}/git',
  ...['approve', 'sync', 'pause', 'resume'].map((action) => `POST /stacks/{name}/git/${action}`),
  'POST /stacks/{name}/prune',
  'DELETE /stacks/{name}/releases',
  'GET /stacks/{name}/volumes',
  'DELETE /stacks/{name}/volumes',
  'GET /stacks/{name}/values',
  'POST /stacks/{name}/values',
  'GET /autoscale',
  'GET /routes',
  'GET /routes/logs',
  'GET /logs',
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
  'GET /secrets/{id}/blob',
  'POST /secrets/{id}/blob',
  // These routes are unrestricted only for cluster networks. The handlers check `usesHosts` for host-local networks.
  'GET /networks',
  'POST /networks/create',
  'GET /networks/{id}',
  'DELETE /networks/{id}',
  // The same applies to cluster volumes and local volumes.
  'GET /volumes',
  'GET /cluster/volumes',
  'POST /volumes/create',
  'GET /volumes/{name}',
  'PUT /volumes/{name}',
  'DELETE /volumes/{name}',
  'DELETE /nodes/{node}/volumes/{name}',
  'POST /volumes/{name}/expand',
  'POST /volumes/{name}/snapshots',
  'DELETE /volumes/{name}/snapshots/{snapshot}',
  'POST /volumes/{name}/detach',
  'POST /volumes/{name}/promote',
  // `docker inspect` also queries these routes when it searches for an object.
  'GET /plugins',
  'GET /plugins/{name*}/json',
]);

/** Routes of this host that users with the operator role need to deploy a service. */
export const OPERATOR_ROUTES: ReadonlySet<string> = new Set([
  'GET /distribution/{name*}/json',
  'GET /distribution/{name*}/volumes',
  'POST /auth',
  // The handlers confine a caller without the hosts permission to the images of its scope.
  'POST /service-images/missing',
  'POST /service-images/chunks',
  'POST /service-images/build',
  'POST /service-images/load',
  'GET /images/{name*}/files',
  // For such a caller, `relayedRoutes` has the manager authorize the task's service.
  'GET /containers/{id}/written-files',
  'GET /containers/{id}/hidden-files',
]);

const EXEC_ADVICE =
  '. A command can run as root in a task, so this also applies to your own services. Ask an administrator for a user with --use-hosts, or run the command as a job or a pre_start step';

/** Authorizes a route. Throws ShoalError `permission-denied`, which names the missing permission. */
export function checkRoute(caller: Caller, route: string): void {
  if (UNRESTRICTED_ROUTES.has(route)) return;
  if (OPERATOR_ROUTES.has(route) && hasRole(caller.role, 'operator')) return;
  checkHostUse(caller, route === 'POST /containers/{id}/exec' ? EXEC_ADVICE : '');
}

/** Reports whether the caller is allowed to make this host contact a registry. */
export function canQueryRegistries(caller: Caller): boolean {
  return hasRole(caller.role, 'operator') || usesHosts(caller);
}

/** Throws ShoalError `permission-denied` unless the caller is allowed to use hosts. */
export function checkHostUse(caller: Caller, advice = ''): void {
  const missing = denialReason(caller, 'use', HOST);
  if (missing !== undefined) throw new ShoalError('permission-denied', missing + advice);
}

/** Reports whether the caller is allowed to view and change this host's containers and networks. */
export function usesHosts(caller: Caller): boolean {
  return can(caller, 'use', HOST);
}
