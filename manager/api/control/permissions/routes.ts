// Rules for the labels of HTTP routes. The ownership of host names is checked in `../ingress/routes.ts`, under the lock that
// orders concurrent requests.
import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { HTTP_PREFIX } from '../../../../shared/labels/names.ts';
import { isRouteOption, type RouteOption } from '../../../../shared/model/http/route-options.ts';
import { splitRouteLabel } from '../../../../shared/model/http/routes.ts';
import { authTarget } from './forward-auth.ts';
import { secretRestrictions } from './managers.ts';
import { type Context, type Finding, own } from './rules.ts';

type RouteRule = (value: string, context: Context<ServiceSpec>) => readonly Finding[];

const OPTIONS: Readonly<Record<RouteOption, RouteRule>> = {
  host: own,
  port: own,
  path: own,
  protocol: own,
  redirect: own,
  sticky: own,
  allow: own,
  'basic-auth': routeSecret,
  'max-body': own,
  timeout: own,
  certificate: routeSecret,
  'request-headers': own,
  'response-headers': own,
  hsts: own,
  'cors-origins': own,
  'cors-methods': own,
  'cors-headers': own,
  'cors-expose-headers': own,
  'cors-credentials': own,
  'cors-max-age': own,
  'redirect-to': own,
  'strip-prefix': own,
  compress: own,
  'rate-limit': own,
  'forward-auth': authTarget,
  'forward-auth-headers': own,
  probe: own,
  queue: own,
  internal: own,
};

export function isRouteLabel(label: string): boolean {
  return label.startsWith(HTTP_PREFIX);
}

/** Validation rejects unknown options, with a better message than a missing permission. */
export function routeLabels(context: Context<ServiceSpec>): Finding[] {
  return Object.entries(context.spec.labels).flatMap(([label, value]) => {
    if (!isRouteLabel(label)) return [];
    const { option } = splitRouteLabel(label);
    return isRouteOption(option) ? OPTIONS[option](value.trim(), context) : [];
  });
}

/** The permission is checked again if the host names change, because the secret then serves other names. */
function routeSecret(name: string, context: Context<ServiceSpec>): Finding[] {
  const hosts = Object.entries(context.spec.labels)
    .filter(([label]) => isRouteLabel(label) && splitRouteLabel(label).option === 'host')
    .sort();
  return secretRestrictions(name, context, `the secret ${name} for an HTTP route`, hosts);
}
