import type { RuleEffect } from './effect.ts';
import type { Layout } from './layout.ts';
import { has } from './rule-syntax.ts';

export const REDIRECT: RuleEffect = {
  kind: 'rules',
  encode: ({ redirect }) => (redirect ? {} : undefined),
  rules: { redirect: httpsRules },
  isGuard: false,
  isHttpOnly: true,
};

function httpsRules(layout: Layout): string[] {
  return [
    `http-request redirect location https://%[var(txn.host)]%[str(https-port),map(${layout.map('settings')})]%[pathq] code 308 if ${has('redirect')} !{ req.hdr(x-forwarded-proto) -m str https }`,
  ];
}
