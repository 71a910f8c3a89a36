// The rules of forward authentication. `forward-auth-script.ts` has their Lua actions.

import type { HttpRoute } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import {
  forwardAuthUrl,
  identityHeadersOf,
  parseForwardAuth,
  parseForwardAuthHeaders,
} from '../../../../shared/model/http/forward-auth.ts';
import type { RuleEffect } from './effect.ts';
import { AUTH_COOKIE_VARIABLES, forwardAuthScript, TARGET_HEADER } from './forward-auth-script.ts';
import { holdRules } from './hold-rules.ts';
import { REMOVE_IDENTITY_RULE } from './identity-headers.ts';
import type { Layout } from './layout.ts';
import { abandonedRule } from './response-rules.ts';
import { FORWARDED_CLIENT_RULE, field, found, has, reject } from './rule-syntax.ts';
import type { Entry } from './tables.ts';
import { canaryRules } from './task-rules.ts';

/** Maximum time for a target's response, unless the route's timeout is shorter. */
const MAX_WAIT_MS = 30_000;
const UNAVAILABLE = reject(503, 'The authentication service is unavailable.');
const HAS_FAILED = found('var(txn.auth_error)');

/** The rule of every route's backend that rejects the requests of `failRules`. */
export const AUTH_FAILURE_RULE = `${UNAVAILABLE} if ${HAS_FAILED}`;

/** Passes the request to the route's backend for rejection, because only a backend's responses count as the route's errors. */
const failRules = (condition: string) => [
  `http-request set-var(txn.auth_error) str(unavailable) if ${condition}`,
  `http-request allow if ${HAS_FAILED}`,
  // If the variable could not be set, the request is still rejected.
  `${UNAVAILABLE} if ${condition}`,
];

/** All routes of the service remove the headers, because a task cannot determine through which route a request came. */
export const FORWARD_AUTH_HEADERS: RuleEffect = {
  kind: 'rules',
  encode(_, { routes }) {
    const names = identityHeadersOf(routes);
    if (names.length === 0 && !routes.some(({ forwardAuth }) => forwardAuth)) return undefined;
    // The target needs the client's credentials. The action `add-identity` replaces them afterwards.
    return { value: names.filter((name) => name !== 'authorization').join(',') };
  },
  rules: {
    guard: () => [
      `${REMOVE_IDENTITY_RULE} if ${has('forward-auth-headers')}`,
      `http-request set-var(txn.identity_headers) ${field('forward-auth-headers')} if ${has('forward-auth-headers')}`,
      `http-request lua.remove-identity if ${has('forward-auth-headers')}`,
      ...failRules(`${has('forward-auth-headers')} !${found('var(txn.anonymous)')}`),
    ],
  },
};

export const FORWARD_AUTH: RuleEffect = {
  kind: 'rules',
  encode({ forwardAuth, forwardAuthHeaders, timeoutMs }) {
    if (forwardAuth === undefined) return undefined;
    const { service, port, path } = forwardAuth;
    const waitMs = Math.min(timeoutMs, MAX_WAIT_MS);
    return { value: [`${service}:${port}`, btoa(path), waitMs, ...forwardAuthHeaders].join(',') };
  },
  rules: {
    guard: () => [
      `http-request set-var(txn.auth) ${field('forward-auth')} if ${has('forward-auth')}`,
      `http-request lua.authenticate if ${has('forward-auth')}`,
      abandonedRule(`${has('forward-auth')} !${found('var(txn.authenticated)')}`),
      // After a reload, the request is relayed to the next worker, which authenticates it again.
      ...failRules(`${has('forward-auth')} !${found('var(txn.authenticated)')} !{ stopping }`),
    ],
    request: () => [
      `http-request lua.add-identity if ${found('var(txn.authenticated)')}`,
      ...failRules(`${has('forward-auth')} !${found('var(txn.identified)')}`),
    ],
    // With these cookies, a target renews a session. The previous session can be invalid, so the proxy's own responses need them too.
    response: () => [
      // A cookie that does not fit is omitted, instead of failing the response.
      'http-after-response strict-mode off',
      ...AUTH_COOKIE_VARIABLES.map(
        (name) =>
          `http-after-response add-header set-cookie %[var(${name})] if ${found(`var(${name})`)}`,
      ),
      'http-after-response strict-mode on',
    ],
  },
  script: forwardAuthScript,
};

/** Returns the entry through which other routes find a route's tasks. `route` has the format of the `routes` map. */
export function authTargetEntries(service: string, port: number, route: string): Entry[] {
  return /^[\w-]+$/.test(service) ? [['auth-targets', `${service}:${port}`, route]] : [];
}

/** The rules of the internal frontend that passes authentication requests to their target. */
export function authFrontendRules(layout: Layout): string[] {
  const owner = `var(txn.backend),map(${layout.map('owners')})`;
  return [
    `http-request set-var(txn.route) req.fhdr(${TARGET_HEADER}),map(${layout.map('auth-targets')})`,
    `${UNAVAILABLE} unless ${found('var(txn.route)')}`,
    `http-request del-header ${TARGET_HEADER}`,
    `http-request set-var(txn.backend) ${field('backend')}`,
    `http-request set-var(txn.flags) ${field('flags')}`,
    `http-request set-var(txn.owner) ${owner}`,
    FORWARDED_CLIENT_RULE,
    ...holdRules(),
    `${UNAVAILABLE} if { stopping } || !{ ${owner},strcmp(txn.owner) eq 0 }`,
    ...canaryRules(layout),
    'use_backend %[var(txn.backend)]',
  ];
}

/** Reports whether the route's values are safe to write into a map. */
export function isUsableForwardAuth({ forwardAuth, forwardAuthHeaders }: HttpRoute): boolean {
  const headers = forwardAuthHeaders.join(',');
  return (
    (headers === '' || sameValue(parseForwardAuthHeaders(headers), { forwardAuthHeaders })) &&
    (!forwardAuth || sameValue(parseForwardAuth(forwardAuthUrl(forwardAuth)), { forwardAuth }))
  );
}
