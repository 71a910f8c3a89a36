import type { RuleEffect } from './effect.ts';
import type { Layout } from './layout.ts';
import { restRules } from './prefix-rules.ts';
import { field, has, reject } from './rule-syntax.ts';

export const REDIRECT: RuleEffect = {
  kind: 'rules',
  encode: ({ redirect }) => (redirect ? {} : undefined),
  rules: { redirect: httpsRules },
  isHttpOnly: true,
};

export const REDIRECT_TO: RuleEffect = {
  kind: 'rules',
  encode: ({ redirectTo }) =>
    redirectTo && { value: `${redirectTo.temporary ? 307 : 308},${redirectTo.url}` },
  rules: { guard: targetRules },
};

function httpsRules(layout: Layout): string[] {
  return [
    `http-request redirect location https://%[var(txn.host)]%[str(https-port),map(${layout.map('settings')})]%[pathq] code 308 if ${has('redirect')} !{ req.hdr(x-forwarded-proto) -m str https }`,
  ];
}

/** The rest of the path is empty or starts with a slash, so a request cannot change the target's host name. */
function targetRules(): string[] {
  const redirects = has('redirect-to');
  const isBelowTarget = `{ '${field('redirect-to')},field(3,/,0),concat(/|,txn.host),concat(,txn.path,/)' -m reg '^(?<target>[^|]*)[|]\\k<target>' }`;
  return [
    // Only the proxy can detect this loop, because a route of another service can serve the target.
    `${reject(508, 'The route redirects to itself. Add a route for the target of its redirect.')} if ${redirects} ${isBelowTarget}`,
    ...restRules(field('path'), redirects),
    ...[307, 308].map(
      (status) =>
        `http-request redirect location %[${field('redirect-to')},bytes(4)]%[var(txn.rest)] code ${status} if ${redirects} { ${field('redirect-to')} -m beg ${status} }`,
    ),
  ];
}
