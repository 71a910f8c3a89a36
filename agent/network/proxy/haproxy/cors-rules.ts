// Cross-origin resource sharing. `CORS_ORIGINS` decides, and the other options add their headers to its responses.

import type { HttpRoute } from '../../../../shared/gen/shoal/v1/ingress.ts';
import type { RouteOption } from '../../../../shared/model/http/route-options.ts';
import type { RuleEffect } from './effect.ts';
import type { Layout } from './layout.ts';
import { field, found, has } from './rule-syntax.ts';
import { encodeText, optionTextExpression } from './texts.ts';

const DEFAULT_METHODS = 'GET, HEAD, POST, PUT, PATCH, DELETE';

const isAllowed = found('var(txn.allowed_origin)');
const isPreflight = found('var(txn.preflight)');

export const CORS_ORIGINS: RuleEffect = {
  kind: 'rules',
  encode({ corsOrigins }, { owner, digest }) {
    if (corsOrigins.length === 0) return undefined;
    if (corsOrigins.includes('*')) return { value: '*' };
    const list = digest(owner);
    return {
      value: list,
      entries: corsOrigins.map((origin) => ['origins', `${list}/${origin}`, '1']),
    };
  },
  rules: { prepare: originRules, guard: preflightRules, response: responseRules },
};

export const CORS_METHODS = headerOption(
  'cors-methods',
  'access-control-allow-methods',
  isPreflight,
  (route) => route.corsMethods.join(', '),
  'var(txn.requested_method)',
);
export const CORS_HEADERS = headerOption(
  'cors-headers',
  'access-control-allow-headers',
  isPreflight,
  (route) => route.corsHeaders.join(', '),
  'var(txn.requested_headers)',
);
export const CORS_MAX_AGE = headerOption(
  'cors-max-age',
  'access-control-max-age',
  isPreflight,
  ({ corsMaxAgeMs }) => (corsMaxAgeMs > 0 ? `${Math.ceil(corsMaxAgeMs / 1000)}` : ''),
);
export const CORS_EXPOSE_HEADERS = headerOption(
  'cors-expose-headers',
  'access-control-expose-headers',
  `!${isPreflight}`,
  (route) => route.corsExposeHeaders.join(', '),
  'res.hdr_names',
);
export const CORS_CREDENTIALS = headerOption(
  'cors-credentials',
  'access-control-allow-credentials',
  '',
  (route) => (route.corsCredentials ? 'true' : ''),
);

function originRules(layout: Layout): string[] {
  const cors = has('cors-origins');
  const key = `${field('cors-origins')},concat(/,txn.origin)`;
  const origins = `map(${layout.map('origins')})`;
  const origin = found('var(txn.origin)');
  return [
    `http-request set-var(txn.origin) req.fhdr(origin) if ${cors} { req.fhdr_cnt(origin) eq 1 } { req.fhdr(origin) -m reg '^[a-z0-9+.-]{1,32}://[a-z0-9.:-]{1,260}$' }`,
    `http-request set-var(txn.allowed_origin) var(txn.origin) if ${origin} ${found(`${key},${origins}`)} || ${origin} ${found(`${key},regsub(://[a-z0-9-]+,://*),${origins}`)}`,
    `http-request set-var(txn.allowed_origin) str(*) if ${cors} { ${field('cors-origins')} -m str * }`,
  ];
}

/** A browser sends no credentials in a preflight, so these rules precede those that authenticate. */
function preflightRules(): string[] {
  return [
    `http-request set-var(txn.preflight) bool(1) if ${has('cors-origins')} { method OPTIONS } ${found('req.hdr(origin)')} ${found('req.hdr(access-control-request-method)')}`,
    `http-request set-var(txn.requested_headers) req.fhdr(access-control-request-headers) if ${isPreflight}`,
    `http-request set-var(txn.requested_method) req.fhdr(access-control-request-method) if ${isPreflight}`,
    `http-request return status 204 if ${isPreflight}`,
  ];
}

function responseRules(): string[] {
  const cors = has('cors-origins');
  return [
    // Only the route decides which origins are allowed.
    `http-after-response del-header access-control-allow- -m beg if ${cors}`,
    `http-after-response add-header vary Origin if ${cors}`,
    `http-after-response set-header access-control-allow-origin %[var(txn.allowed_origin)] if ${isAllowed}`,
    `http-after-response set-header access-control-allow-methods "${DEFAULT_METHODS}" if ${isAllowed} ${isPreflight}`,
    `http-after-response set-header access-control-allow-headers %[var(txn.requested_headers)] if ${isAllowed} ${found('var(txn.requested_headers)')}`,
  ];
}

/**
 * Returns the effect of an option that sets one header in the responses to allowed origins. The sample expression `all`
 * replaces the value `*`, which browsers apply neither to requests with credentials nor to the Authorization header.
 */
function headerOption(
  option: RouteOption,
  header: string,
  condition: string,
  valueIn: (route: HttpRoute) => string,
  all?: string,
): RuleEffect {
  const applies = `${isAllowed} ${has(option)} ${condition}`.trimEnd();
  return {
    kind: 'rules',
    encode: (route, context) => encodeText(option, valueIn(route), context),
    rules: {
      response: (layout) => [
        `http-after-response set-header ${header} %[${optionTextExpression(option, layout)}] if ${applies}`,
        ...(all
          ? [
              `http-after-response set-header ${header} %[${all}] if ${applies} { res.hdr(${header}) -m str * }`,
            ]
          : []),
      ],
    },
  };
}
