import type { RuleEffect } from './effect.ts';
import { field, has } from './rule-syntax.ts';

export const STRIP_PREFIX: RuleEffect = {
  kind: 'rules',
  encode: ({ stripPrefix }) => (stripPrefix === '' ? undefined : { value: stripPrefix }),
  rules: { guard: slashRules, request: stripRules },
};

/**
 * Returns the rules that set `txn.rest` to the request's path and query without a prefix. HAProxy 2.6 cannot cut a
 * variable number of bytes, so a regular expression matches the prefix against its copy.
 */
export function restRules(prefix: string, condition: string): string[] {
  return [
    `http-request set-var(txn.rest) pathq if ${condition}`,
    `http-request set-var(txn.rest) '${prefix},concat(|,txn.rest),regsub("^([^|]*?)/?[|]\\1",)' if ${condition}`,
  ];
}

/**
 * Redirects a browser from `/app` to `/app/`, against which the page's relative links resolve. Other clients may not
 * follow redirects. The location is relative, because another proxy can have removed a prefix of its own.
 */
function slashRules(): string[] {
  const isBarePrefix = `${has('strip-prefix')} { ${field('strip-prefix')},strcmp(txn.path) eq 0 }`;
  const isPage = '{ method GET HEAD } { req.hdr(accept) -m beg text/html }';
  return [
    `http-request redirect location ./%[path,word(-1,/)]/%[pathq,regsub(^[^?]*,)] code 307 if ${isBarePrefix} ${isPage}`,
  ];
}

function stripRules(): string[] {
  const strips = has('strip-prefix');
  return [
    ...restRules(field('strip-prefix'), strips),
    `http-request set-pathq /%[var(txn.rest),regsub(^/,)] if ${strips}`,
    // Only a trusted proxy's header is still present. That proxy has removed its own prefix before.
    `http-request set-var(txn.outer_prefix) req.fhdr(x-forwarded-prefix),rtrim(/) if ${strips}`,
    `http-request set-header x-forwarded-prefix %[var(txn.outer_prefix)]%[${field('strip-prefix')}] if ${strips}`,
  ];
}
