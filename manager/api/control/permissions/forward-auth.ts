// Rules for the targets of forward authentication. They follow those of metric sources in `managers.ts`.

import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { identityHeadersOf, parseForwardAuth } from '../../../../shared/model/http/forward-auth.ts';
import { routesOf } from '../../../../shared/model/http/routes.ts';
import { isStackServiceName } from '../../../../shared/net/address.ts';
import { isOwnServiceName } from './managers.ts';
import { hasScopePrefix } from './other-teams.ts';
import { type Context, ownsService, type Restriction, setting } from './rules.ts';

/**
 * The proxies send requests to the target past the guards of its own routes, and reveal its responses. The permission is
 * checked again if the URL or the headers that reach the tasks change.
 */
export function authTarget(url: string, context: Context<ServiceSpec>): Restriction[] {
  const parsed = parseForwardAuth(url);
  const target = typeof parsed === 'string' ? undefined : parsed.forwardAuth;
  if (target === undefined || isOwnServiceName(target.service, context)) return [];
  const reason = `forward authentication by ${target.service}, which is not the full name of a service in the scope, such as shop_auth`;
  const headers = identityHeadersOf(routesOf(context.spec.labels)).sort();
  return [setting('hosts', reason, [target, headers])];
}

/** A service with the name of another team's target would receive its users' cookies and decide who is admitted. */
export function capturedAuthentication(context: Context<ServiceSpec>): Restriction[] {
  const { name } = context.spec;
  if (isStackServiceName(name) && hasScopePrefix(context, name)) return [];
  return context.view
    .byKey('service', 'authTarget', name)
    .some(({ spec }) => !ownsService(context, spec))
    ? [setting('unscoped', `the name ${name}, which another team uses for forward authentication`)]
    : [];
}
