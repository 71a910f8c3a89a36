import type { RouteOption } from '../../../../shared/model/http/route-options.ts';
import { ALLOW } from './allow-rules.ts';
import { TIMEOUT } from './backend-rules.ts';
import { MAX_BODY } from './body-rules.ts';
import { COMPRESS } from './compression-rules.ts';
import {
  CORS_CREDENTIALS,
  CORS_EXPOSE_HEADERS,
  CORS_HEADERS,
  CORS_MAX_AGE,
  CORS_METHODS,
  CORS_ORIGINS,
} from './cors-rules.ts';
import type { Effect, Stage } from './effect.ts';
import { FORWARD_AUTH, FORWARD_AUTH_HEADERS } from './forward-auth-rules.ts';
import { HSTS, REQUEST_HEADERS, RESPONSE_HEADERS } from './header-rules.ts';
import type { Layout } from './layout.ts';
import { BASIC_AUTH } from './login-rules.ts';
import { STRIP_PREFIX } from './prefix-rules.ts';
import { RATE_LIMIT } from './rate-limit-rules.ts';
import { REDIRECT, REDIRECT_TO } from './redirect-rules.ts';
import { STICKY } from './task-rules.ts';

/** The effect of each option of `ROUTE_OPTIONS`. Within a stage, the rules run in the order of this table. */
export const EFFECTS: Readonly<Record<RouteOption, Effect>> = {
  host: { kind: 'selection', file: 'route-entries.ts' },
  path: { kind: 'selection', file: 'route-entries.ts', value: ({ path }) => path },
  port: { kind: 'selection', file: 'route-entries.ts' },
  protocol: { kind: 'selection', file: 'route-entries.ts', value: ({ protocol }) => protocol },
  certificate: { kind: 'selection', file: 'certificates.ts' },
  probe: { kind: 'selection', file: 'probe.ts' },
  queue: { kind: 'selection', file: 'queue-rules.ts' },
  internal: { kind: 'selection', file: 'internal-rules.ts' },
  hsts: HSTS,
  redirect: REDIRECT,
  allow: ALLOW,
  'cors-origins': CORS_ORIGINS,
  'cors-methods': CORS_METHODS,
  'cors-headers': CORS_HEADERS,
  'cors-expose-headers': CORS_EXPOSE_HEADERS,
  'cors-credentials': CORS_CREDENTIALS,
  'cors-max-age': CORS_MAX_AGE,
  // A browser hides the status of a rejected preflight from the script, so preflights are answered before this limit.
  'rate-limit': RATE_LIMIT,
  'basic-auth': BASIC_AUTH,
  'forward-auth-headers': FORWARD_AUTH_HEADERS,
  'forward-auth': FORWARD_AUTH,
  'redirect-to': REDIRECT_TO,
  'max-body': MAX_BODY,
  sticky: STICKY,
  timeout: TIMEOUT,
  'strip-prefix': STRIP_PREFIX,
  'request-headers': REQUEST_HEADERS,
  'response-headers': RESPONSE_HEADERS,
  // A `Vary` or an `ETag` in `response-headers` needs the same changes as the task's.
  compress: COMPRESS,
};

/** Returns the rules of all options for one stage. A comment names each option. */
export function optionRules(stage: Stage, layout: Layout): string[] {
  return Object.entries(EFFECTS).flatMap(([option, effect]) => {
    const rules = effect.kind === 'rules' ? effect.rules[stage]?.(layout) : undefined;
    return rules ? [`# Option ${option}`, ...rules] : [];
  });
}

/** Returns the Lua code of all options. Each option has its own block, and thus its own local variables. */
export function optionScripts(layout: Layout): string {
  return Object.entries(EFFECTS)
    .flatMap(([option, effect]) =>
      effect.kind === 'rules' && effect.script
        ? `\n-- Option ${option}\ndo\n${effect.script(layout)}end\n`
        : [],
    )
    .join('');
}
