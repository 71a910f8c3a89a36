// The rules of internal routes. The address that a caller has connected to selects the route, so no header of a request can.

import type { HttpRoute, ServiceRoutes } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { isIpv4 } from '../../model/names.ts';
import { UPGRADE_RULES } from './client-rules.ts';
import { GATE_RULE } from './gate-rules.ts';
import { REMOVE_IDENTITY_RULE } from './identity-headers.ts';
import type { Layout } from './layout.ts';
import { found, has } from './rule-syntax.ts';
import type { Entry } from './tables.ts';

/** Callers are tasks of the cluster, and their connection pools do not expect a proxy that closes idle connections. */
export const INTERNAL_TIMEOUTS = [
  'timeout http-request 1h',
  'timeout http-keep-alive 1h',
  'timeout client 24h',
];

/** Callers can be proxies themselves, so their forwarding headers stay unchanged. */
export const CALLER_RULES = [
  GATE_RULE,
  // A call comes from the proxy's address, from which a task can be set up to trust these headers.
  REMOVE_IDENTITY_RULE,
  'http-request set-var(txn.scheme) str(http)',
  // The managers discount the abandoned requests of a single client, but one caller can act for many visitors.
  'http-request set-var-fmt(txn.client) 0.0.0.%[rand(256)]',
  ...UPGRADE_RULES,
];

/** Asks an HTTP/1.1 caller of a removed route to connect again, which bypasses the proxy. HAProxy sends no `GOAWAY` for it. */
export const CLOSING_RULE = `http-after-response set-header connection close if ${has('closing')} !{ status 101 }`;

/** Sets `txn.route`. If the route has been removed, the connection is closed, so that the caller connects to a task. */
export function internalRoutingRules(layout: Layout): string[] {
  return [
    'http-request set-var-fmt(txn.site) %[dst]:%[dst_port]',
    `http-request set-var(txn.route) var(txn.site),map(${layout.map('internal')})`,
    `http-request reject unless ${found('var(txn.route)')}`,
  ];
}

/** `value` has the format of the `routes` map. */
export function internalEntries(service: ServiceRoutes, route: HttpRoute, value: string): Entry[] {
  return Object.values(route.internal ? (service.internal?.byNetwork ?? {}) : {})
    .filter(isIpv4)
    .map((address) => ['internal', `${address}:${route.port}`, value]);
}
